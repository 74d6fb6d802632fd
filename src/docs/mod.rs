//! The documentation pages: how Quorate works, what its terms mean, how it differs from Consul, and
//! why it was built this way.
//!
//! This module contains no code. The pages describe the current version; the [decisions](adr) give
//! the reasons. A decision that no longer holds is replaced by a new one, not changed.

/// Starting a first cluster, discovering peers, and everyday commands.
#[doc = include_str!("getting-started.md")]
pub mod getting_started {}

#[doc = include_str!("install.md")]
pub mod install {}

#[doc = include_str!("architecture.md")]
pub mod architecture {}

#[doc = include_str!("one-cluster.md")]
pub mod one_cluster {}

#[doc = include_str!("scenarios.md")]
pub mod scenarios {}

#[doc = include_str!("glossary.md")]
pub mod glossary {}

#[doc = include_str!("http-api.md")]
pub mod http_api {}

#[doc = include_str!("backups.md")]
pub mod backups {}

#[doc = include_str!("monitoring.md")]
pub mod monitoring {}

#[doc = include_str!("compatibility.md")]
#[expect(
    clippy::doc_markdown,
    reason = "partly generated from the plain texts of messages"
)]
pub mod compatibility {}

#[doc = include_str!("settings.md")]
#[expect(
    clippy::doc_markdown,
    clippy::doc_link_with_quotes,
    reason = "generated from the plain texts of -help"
)]
pub mod settings {}

/// The codes with which an agent explains its status: what each means, and what to do.
#[doc = include_str!("codes.md")]
pub mod codes {}

/// Gossip failure detection, with measurements.
#[doc = include_str!("gossip.md")]
pub mod gossip {}

/// TLS between agents: certificate files, settings, reloading and error messages.
#[doc = include_str!("tls.md")]
pub mod tls {}

#[doc = include_str!("services.md")]
pub mod services {}

/// Names, record types, settings and limits of the DNS interface.
#[doc = include_str!("dns.md")]
pub mod dns {}

/// The built-in web page: what it shows, and how it is turned on.
#[doc = include_str!("web-page.md")]
pub mod web_page {}

#[doc = include_str!("storage.md")]
pub mod storage {}

/// The agent's limits on sizes, counts and durations.
#[doc = include_str!("limits.md")]
pub mod limits {}

/// Rolling upgrades, and the compatibility rules for code changes.
#[doc = include_str!("upgrades.md")]
pub mod upgrades {}

/// Benchmark commands and results.
#[doc = include_str!("benchmarks.md")]
pub mod benchmarks {}

/// Decisions, one page each: context, decision, consequences, rejected alternatives, and when to
/// reconsider.
pub mod adr {
    #[doc = include_str!("adr/0001-two-packages.md")]
    pub mod adr_0001_two_packages {}

    #[doc = include_str!("adr/0002-decisions-without-io.md")]
    pub mod adr_0002_decisions_without_io {}

    #[doc = include_str!("adr/0003-who-founds.md")]
    pub mod adr_0003_who_founds {}

    #[doc = include_str!("adr/0004-openraft-0.10.md")]
    pub mod adr_0004_openraft {}

    #[doc = include_str!("adr/0005-raft-log.md")]
    pub mod adr_0005_raft_log {}

    #[doc = include_str!("adr/0006-frames.md")]
    pub mod adr_0006_frames {}

    #[doc = include_str!("adr/0007-foca.md")]
    pub mod adr_0007_foca {}

    #[doc = include_str!("adr/0008-hcl.md")]
    pub mod adr_0008_hcl {}

    #[doc = include_str!("adr/0009-aws-sdk.md")]
    pub mod adr_0009_aws_sdk {}

    #[doc = include_str!("adr/0010-measures.md")]
    pub mod adr_0010_measures {}

    #[doc = include_str!("adr/0011-one-life-of-a-node.md")]
    pub mod adr_0011_one_life_of_a_node {}
    #[doc = include_str!("adr/0012-recovery.md")]
    pub mod adr_0012_recovery {}
    #[doc = include_str!("adr/0013-log-mark.md")]
    pub mod adr_0013_log_mark {}
    #[doc = include_str!("adr/0014-a-host-to-simulate.md")]
    pub mod adr_0014_a_host_to_simulate {}
    #[doc = include_str!("adr/0015-removed-by-an-operator.md")]
    pub mod adr_0015_removed_by_an_operator {}
    #[doc = include_str!("adr/0016-one-way-to-amazon.md")]
    pub mod adr_0016_one_way_to_amazon {}
    #[doc = include_str!("adr/0017-a-smaller-histogram.md")]
    pub mod adr_0017_a_smaller_histogram {}
    #[doc = include_str!("adr/0018-own-sources-first.md")]
    pub mod adr_0018_own_sources_first {}
    #[doc = include_str!("adr/0019-a-leader-that-cannot-be-used.md")]
    pub mod adr_0019_a_leader_that_cannot_be_used {}
    #[doc = include_str!("adr/0020-raft-times-are-ours.md")]
    pub mod adr_0020_raft_times_are_ours {}
    #[doc = include_str!("adr/0021-one-table-of-peers.md")]
    pub mod adr_0021_one_table_of_peers {}
    #[doc = include_str!("adr/0022-keyring.md")]
    pub mod adr_0022_keyring {}
    #[doc = include_str!("adr/0023-config-is-plain-data.md")]
    pub mod adr_0023_config_is_plain_data {}

    #[doc = include_str!("adr/0024-watch-and-join.md")]
    pub mod adr_0024_watch_and_join {}

    #[doc = include_str!("adr/0025-config-is-frozen.md")]
    pub mod adr_0025_config_is_frozen {}
}
