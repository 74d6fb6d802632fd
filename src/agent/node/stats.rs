//! Collects the statistics that `quorate info` prints, under Consul's section and key names.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_api::AccessControl as _;
use quorate_api::fleet::Fleet;
use quorate_cluster::peers::datacenters::Datacenters;
use quorate_gossip::{Counters, KeyUse, ShownKeys};
use quorate_http::{AutopilotReport, Stats};
use quorate_raft::Status;
use quorate_server::protocol::cluster_version::cluster_version;
use quorate_server::serve::local::Local;
use quorate_services::Counts;

use super::Backends;

/// The keys and values of one section of `quorate info`, such as `raft`.
type Group = BTreeMap<String, String>;

/// The current values of all sections.
pub(crate) fn collect(backends: &Backends) -> Stats {
    let mut stats = Stats::new();
    stats.insert(
        "agent".to_owned(),
        agent(backends.own_node.services.counts()),
    );
    stats.insert("build".to_owned(), build());
    stats.insert("runtime".to_owned(), runtime(backends.host.cores()));
    stats.insert(
        "serf_lan".to_owned(),
        gossip(&backends.cluster.gossip.counters()),
    );
    if let Some(shown) = backends.cluster.gossip.shown_keys() {
        stats.insert("gossip_keys".to_owned(), keys(&shown));
    }
    let expiries = [
        backends.settings.tls().expiry(),
        backends.settings.https().expiry(),
    ];
    if let Some(first) = expiries.into_iter().flatten().min() {
        let left = first.left(backends.host.now_ms()).as_secs();
        stats.insert("tls".to_owned(), group([("certificate_expires_in", &left)]));
    }
    stats.insert("quorate".to_owned(), quorate(backends));
    match backends.cluster.raft() {
        Some(raft) => {
            let node = raft.status();
            stats.insert("consul".to_owned(), server(backends, &node));
            stats.insert("raft".to_owned(), consensus(&node));
            if let Some(report) = backends.cluster.local().and_then(Local::health) {
                stats.insert("autopilot".to_owned(), autopilot(&report));
            }
            if let Some(summary) = backends.cluster.local().and_then(Local::fleet) {
                stats.insert("fleet".to_owned(), fleet(&summary));
            }
            let backups = backends
                .cluster
                .local()
                .and_then(|local| backup(&local.backups.report()));
            stats.extend(backups.map(|section| ("backup".to_owned(), section)));
        }
        None => {
            stats.insert("consul".to_owned(), client(backends));
        }
    }
    stats
}

fn group<const N: usize>(rows: [(&str, &dyn Display); N]) -> Group {
    rows.into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_string()))
        .collect()
}

fn agent(counts: Counts) -> Group {
    group([
        ("check_monitors", &counts.scripts),
        ("check_ttls", &counts.ttls),
        ("checks", &counts.checks),
        ("services", &counts.services),
    ])
}

fn build() -> Group {
    group([
        ("prerelease", &""),
        ("revision", &""),
        ("version", &env!("CARGO_PKG_VERSION")),
        ("version_metadata", &""),
    ])
}

fn runtime(cores: usize) -> Group {
    group([
        ("arch", &architecture()),
        ("cpu_count", &cores),
        ("goroutines", &tasks()),
        ("max_procs", &cores),
        ("os", &std::env::consts::OS),
        ("version", &concat!("rust", env!("CARGO_PKG_RUST_VERSION"))),
    ])
}

/// Returns Go's name for the processor architecture, such as `amd64`. Scripts written for Consul
/// expect these names.
const fn architecture() -> &'static str {
    match std::env::consts::ARCH.as_bytes() {
        b"x86_64" => "amd64",
        b"aarch64" => "arm64",
        _ => std::env::consts::ARCH,
    }
}

/// Returns the number of live tokio tasks. `quorate info` reports it in place of Consul's goroutine
/// count.
fn tasks() -> usize {
    tokio::runtime::Handle::try_current().map_or(0, |handle| handle.metrics().num_alive_tasks())
}

fn quorate(backends: &Backends) -> Group {
    let cluster = backends
        .cluster
        .membership
        .cluster()
        .map_or_default(|id| id.to_string());
    let mut own = group([
        ("cluster_id", &cluster),
        ("founding", &backends.health.bootstrap_state()),
    ]);
    let replaces = backends.cluster.membership.predecessors().to_string();
    if !replaces.is_empty() {
        own.insert("replaces".to_owned(), replaces);
    }
    if let Some(raft) = backends.cluster.raft()
        && backends.cluster.membership.cluster().is_some()
    {
        let version = cluster_version(&raft.shared_state());
        own.insert("cluster_version".to_owned(), version.to_string());
    }
    if let Some(count @ 1..) = backends
        .cluster
        .local()
        .map(|local| local.issuer().rights.reduced_by_reload())
    {
        own.insert("nodes_reduced_by_reload".to_owned(), count.to_string());
    }
    if let Some(server) = backends.cluster.gossip.own().server() {
        own.insert("raft_id".to_owned(), server.raft_id.to_string());
    }
    own
}

fn gossip(counters: &Counters) -> Group {
    group([
        ("encrypted", &counters.encrypted),
        ("event_queue", &counters.queued),
        ("failed", &counters.failed),
        ("health_score", &counters.health_score),
        ("left", &counters.left),
        ("members", &counters.members),
        ("opened_by_accepted_key", &counters.opened_by_accepted_key),
        ("refused_cluster", &counters.turned_cluster),
        ("refused_duplicate", &counters.turned_duplicate),
        ("refused_key", &counters.turned_key),
        ("refused_malformed", &counters.turned_malformed),
        // In Consul, these keys describe internals of its gossip library, Serf. Quorate has no
        // equivalents, but reports constants so that existing scripts still find the keys.
        ("coordinate_resets", &"0"),
        ("event_time", &"1"),
        ("intent_queue", &"0"),
        ("member_time", &"1"),
        ("query_queue", &"0"),
        ("query_time", &"1"),
    ])
}

/// Usage statistics for each gossip encryption key, by fingerprint. Before removing a key, an
/// operator has to know which agents still encrypt with it.
fn keys(shown: &ShownKeys) -> Group {
    let used = |seen: &KeyUse| {
        let from = seen.from.ip();
        let seconds = seen.last.elapsed().as_secs();
        format!(
            "accepted, decrypted {}, last {seconds}s ago from {from}",
            seen.count
        )
    };
    let mut group = Group::new();
    for (key, seen) in &shown.accepted {
        let text = seen
            .as_ref()
            .map_or_else(|| "accepted, not used".to_owned(), used);
        group.insert(key.to_string(), text);
    }
    group.insert(shown.own.to_string(), "primary".to_owned());
    group
}

fn acl(backends: &Backends) -> &'static str {
    let policy = backends.credentials.access.default_policy();
    policy.map_or("disabled", |_| "enabled")
}

fn client(backends: &Backends) -> Group {
    group([
        ("acl", &acl(backends)),
        ("known_servers", &backends.cluster.router.servers().len()),
        ("server", &"false"),
    ])
}

fn server(backends: &Backends, status: &Status) -> Group {
    let leader = status
        .leader
        .as_ref()
        .map(|(_, peer)| peer.rpc_addr.to_string());
    let known = backends
        .cluster
        .router
        .datacenters()
        .map(Datacenters::listed);
    let known = known.unwrap_or_default();
    let silent = known
        .iter()
        .skip(1)
        .filter(|datacenter| datacenter.is_silent())
        .count();
    let (bytes, quota) = backends
        .cluster
        .local()
        .map_or_default(Local::size_and_quota);
    group([
        ("state_bytes", &bytes),
        ("state_quota", &quota),
        ("acl", &acl(backends)),
        ("bootstrap", &backends.settings.now().bootstrap),
        ("known_datacenters", &known.len()),
        ("unreachable_datacenters", &silent),
        // Raft keeps the role without a quorum, but alerts count the servers that really lead.
        ("leader", &(status.is_leader() && leader.is_some())),
        ("leader_addr", &leader.unwrap_or_default()),
        ("server", &"true"),
    ])
}

/// Reports the health of the voters, as seen by the leader. Monitoring can use this to alert on a
/// failed voter before quorum is lost.
fn autopilot(report: &AutopilotReport) -> Group {
    let voters = || report.servers.iter().filter(|server| server.is_voter);
    let healthy = voters().filter(|server| server.is_healthy).count();
    let is_healthy = report.servers.iter().all(|server| server.is_healthy);
    group([
        ("failure_tolerance", &report.failure_tolerance),
        ("healthy", &is_healthy),
        ("healthy_voters", &healthy),
        ("voters", &voters().count()),
    ])
}

/// The number of agents for each reported code, and under `unknown` of those without a report.
fn fleet(summary: &Fleet) -> Group {
    let mut counts = group([("unknown", &summary.unknown.count)]);
    for warning in &summary.warnings {
        counts.insert(warning.code.clone(), warning.count.to_string());
    }
    counts
}

/// The last verified backup. With several destinations, that of the one that is furthest behind.
fn backup(report: &quorate_api::backups::Report) -> Option<Group> {
    let verified = report
        .destinations
        .iter()
        .flat_map(|destination| &destination.verified);
    let oldest = verified.max_by_key(|backup| backup.age_seconds)?;
    Some(group([
        ("age_seconds", &oldest.age_seconds),
        ("bytes", &oldest.bytes),
        ("interval_seconds", &report.interval_seconds),
    ]))
}

fn consensus(status: &Status) -> Group {
    let servers: Vec<String> = status
        .peers
        .iter()
        .map(|entry| {
            let suffrage = if entry.is_voter { "Voter" } else { "Nonvoter" };
            format!(
                "{{Suffrage:{suffrage} ID:{} Address:{}}}",
                entry.id, entry.peer.rpc_addr
            )
        })
        .collect();
    let commit = status.commit.unwrap_or(0);
    let applied = status.applied.unwrap_or(0);
    let membership_index = status.membership_index.unwrap_or(0);
    let (last_index, last_term) = status.last_log.unwrap_or((0, 0));
    let (snapshot_index, snapshot_term) = status.snapshot.unwrap_or((0, 0));
    group([
        ("applied_index", &applied),
        ("commit_index", &commit),
        ("fsm_pending", &commit.saturating_sub(applied)),
        ("last_contact", &last_contact(status)),
        ("last_log_index", &last_index),
        ("last_log_term", &last_term),
        ("last_snapshot_index", &snapshot_index),
        ("last_snapshot_term", &snapshot_term),
        ("latest_configuration", &format!("[{}]", servers.join(" "))),
        ("latest_configuration_index", &membership_index),
        ("num_peers", &other_voters(status)),
        ("protocol_version", &"3"),
        ("protocol_version_max", &"3"),
        ("protocol_version_min", &"0"),
        ("snapshot_version_max", &"1"),
        ("snapshot_version_min", &"0"),
        ("state", &status.state.as_str()),
        ("term", &status.term),
    ])
}

/// The number of voters besides this one; 0 if this server is not a voter.
fn other_voters(status: &Status) -> usize {
    let votes = status.voters().any(|voter| voter.id == status.id);
    if votes {
        status.voters().count().saturating_sub(1)
    } else {
        0
    }
}

fn last_contact(status: &Status) -> String {
    match status.last_contact {
        _ if status.is_leader() => "0".to_owned(),
        Some(since) => format!("{since:.1?}"),
        None => "never".to_owned(),
    }
}
