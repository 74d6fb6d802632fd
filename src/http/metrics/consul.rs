//! Gauges that keep existing Consul dashboards and alerts working. The names here are Consul's,
//! minus the `consul.` prefix.

use procfs_core::FromRead as _;
use procfs_core::process::Status;
use quorate_api::node::{Node, Own};
use quorate_base::types::{CONSUL_VERSION, MemberStatus};

use super::Gauge;

/// Gauges taken from the output of `quorate info`, as (gauge name, section, key in that section).
const FROM_INFO: &[(&str, &str, &str)] = &[
    ("agent.tls.cert.expiry", "tls", "certificate_expires_in"),
    (
        "autopilot.failure_tolerance",
        "autopilot",
        "failure_tolerance",
    ),
    ("autopilot.healthy", "autopilot", "healthy"),
    ("datacenters.known", "consul", "known_datacenters"),
    (
        "datacenters.unreachable",
        "consul",
        "unreachable_datacenters",
    ),
    ("memberlist.health.score", "serf_lan", "health_score"),
    ("raft.applied_index", "raft", "applied_index"),
    ("raft.last_index", "raft", "last_log_index"),
    ("runtime.num_goroutines", "runtime", "goroutines"),
    ("server.isLeader", "consul", "leader"),
    ("state.bytes", "consul", "state_bytes"),
    ("state.quota_bytes", "consul", "state_quota"),
];

/// Builds the Consul-compatible gauges. A gauge is omitted if this agent has no value for it.
pub(super) fn gauges(node: &dyn Node, own: &Own) -> Vec<Gauge> {
    let datacenter = own.info.datacenter.as_str();
    let from_info = FROM_INFO.iter().filter_map(|(name, group, key)| {
        let value = match own.stats.get(*group)?.get(*key)?.as_str() {
            "true" => 1.0,
            "false" => 0.0,
            number => number.parse().ok()?,
        };
        let help = format!("The value of {group}.{key} in `quorate info`");
        Some(Gauge::new(name, value, &help))
    });
    let mut all: Vec<Gauge> = from_info.collect();
    for (kind, count) in node.state_counts() {
        let count = u32::try_from(count).map_or(f64::INFINITY, f64::from);
        let gauge = Gauge::new(
            &format!("state.{kind}"),
            count,
            "Entries in the state store",
        );
        all.push(gauge.with("datacenter", datacenter));
    }
    let members = node.members();
    for (name, is_server) in [("members.clients", false), ("members.servers", true)] {
        let alive = members.iter().filter(|it| it.status == MemberStatus::Alive);
        let of_role = alive.filter(|member| member.info.server().is_some() == is_server);
        let count = of_role.fold(0.0, |count, _| count + 1.0);
        all.push(Gauge::new(name, count, "Members that are alive").with("datacenter", datacenter));
    }
    if let Ok(status) = Status::from_file("/proc/self/status") {
        let gauge = |name, kib: Option<u64>, help| {
            let kib = u32::try_from(kib?).ok()?;
            Some(Gauge::new(name, f64::from(kib) * 1_024.0, help))
        };
        all.extend(gauge(
            "runtime.alloc_bytes",
            status.rssanon,
            "Resident heap and stacks",
        ));
        all.extend(gauge(
            "runtime.sys_bytes",
            status.vmrss,
            "All resident memory",
        ));
    }
    let version = Gauge::new("version", 1.0, "The version of Consul whose API is served");
    all.push(version.with("version", CONSUL_VERSION));
    all
}
