//! Pointers to the manual, which is the Markdown files in `docs` of the repository.
//!
//! The pages link to each other as files, which rustdoc cannot follow. These modules keep the
//! released paths; a new page needs none.

macro_rules! pages {
    ($($name:ident: $file:literal,)+) => {$(
        #[doc = concat!("See `docs/", $file, "`.")]
        pub mod $name {}
    )+};
}

pages! {
    getting_started: "getting-started.md",
    install: "install.md",
    architecture: "internals/architecture.md",
    one_cluster: "internals/one-cluster.md",
    scenarios: "internals/scenarios.md",
    glossary: "glossary.md",
    http_api: "http-api.md",
    backups: "backups.md",
    monitoring: "monitoring.md",
    compatibility: "compatibility.md",
    settings: "settings.md",
    codes: "codes.md",
    gossip: "gossip.md",
    tls: "tls.md",
    services: "services.md",
    dns: "dns.md",
    web_page: "web-page.md",
    storage: "storage.md",
    recovery: "recovery.md",
    limits: "limits.md",
    upgrades: "upgrades.md",
    benchmarks: "benchmarks.md",
}

/// Decisions, one page each in `docs/internals/adr`.
pub mod adr {
    pages! {
        adr_0001_two_packages: "internals/adr/0001-two-packages.md",
        adr_0002_decisions_without_io: "internals/adr/0002-decisions-without-io.md",
        adr_0003_who_founds: "internals/adr/0003-who-founds.md",
        adr_0004_openraft: "internals/adr/0004-openraft-0.10.md",
        adr_0005_raft_log: "internals/adr/0035-our-own-log-writer.md",
        adr_0006_frames: "internals/adr/0006-frames.md",
        adr_0007_foca: "internals/adr/0044-one-member-table.md",
        adr_0008_hcl: "internals/adr/0008-hcl.md",
        adr_0009_aws_sdk: "internals/adr/0009-aws-sdk.md",
        adr_0010_measures: "internals/adr/0010-measures.md",
        adr_0011_one_life_of_a_node: "internals/adr/0011-one-life-of-a-node.md",
        adr_0012_recovery: "internals/adr/0012-recovery.md",
        adr_0013_log_mark: "internals/adr/0013-log-mark.md",
        adr_0014_a_host_to_simulate: "internals/adr/0014-a-host-to-simulate.md",
        adr_0015_removed_by_an_operator: "internals/adr/0015-removed-by-an-operator.md",
        adr_0016_one_way_to_amazon: "internals/adr/0016-one-way-to-amazon.md",
        adr_0017_a_smaller_histogram: "internals/adr/0017-a-smaller-histogram.md",
        adr_0018_own_sources_first: "internals/adr/0018-own-sources-first.md",
        adr_0019_a_leader_that_cannot_be_used: "internals/adr/0019-a-leader-that-cannot-be-used.md",
        adr_0020_raft_times_are_ours: "internals/adr/0020-raft-times-are-ours.md",
        adr_0021_one_table_of_peers: "internals/adr/0021-one-table-of-peers.md",
        adr_0022_keyring: "internals/adr/0022-keyring.md",
        adr_0023_config_is_plain_data: "internals/adr/0039-all-settings-for-embedding.md",
        adr_0024_watch_and_join: "internals/adr/0024-watch-and-join.md",
    }
}
