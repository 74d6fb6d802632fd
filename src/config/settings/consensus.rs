//! Settings of raft and autopilot.

use serde_json::json;

use super::setting::Group::Consensus;
use super::setting::{Kind, Setting};
use super::shown;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "raft_snapshot_threshold",
        Kind::Integer,
        Consensus,
        |c| json!(c.raft_snapshot_threshold),
        "Number of log entries between two snapshots; up to 8 times as many with a large state.",
    )
    .default("16384"),
    Setting::new(
        "raft_trailing_logs",
        Kind::Integer,
        Consensus,
        |c| json!(c.raft_trailing_logs),
        "Log entries that are kept after a snapshot, so that a server that is slightly behind \
         doesn't need the whole snapshot.",
    )
    .default("10240"),
    Setting::new(
        "performance.raft_multiplier",
        Kind::Integer,
        Consensus,
        |c| json!(c.raft_multiplier),
        "Scales raft's timeouts, 1 to 10: a smaller value replaces a dead leader sooner, a larger \
         one tolerates slower machines and networks. With -dev, 1.",
    )
    .default("5"),
    Setting::new(
        "performance.rpc_hold_timeout",
        Kind::Duration,
        Consensus,
        |c| shown(c.rpc_hold_timeout),
        "How long a request waits for a leader.",
    )
    .default("7s"),
    Setting::new(
        "autopilot.cleanup_dead_servers",
        Kind::Switch,
        Consensus,
        |c| json!(c.autopilot.cleanup_dead_servers),
        "Remove dead servers from the raft configuration when they are replaced or no longer \
         needed. The first leader of a cluster stores this and the other autopilot settings; after \
         that, change them with `quorate operator autopilot set-config`.",
    )
    .default("true"),
    Setting::new(
        "autopilot.last_contact_threshold",
        Kind::Duration,
        Consensus,
        |c| shown(c.autopilot.last_contact_threshold),
        "A server is unhealthy if it has not answered the leader for longer than this.",
    )
    .default("200ms"),
    Setting::new(
        "autopilot.max_trailing_logs",
        Kind::Integer,
        Consensus,
        |c| json!(c.autopilot.max_trailing_logs),
        "A server is unhealthy if it lacks more log entries than this.",
    )
    .default("250"),
    Setting::new(
        "autopilot.min_quorum",
        Kind::Integer,
        Consensus,
        |c| json!(c.autopilot.min_quorum),
        "Dead servers are not removed if fewer voters than this would remain.",
    )
    .default("0"),
    Setting::new(
        "autopilot.server_stabilization_time",
        Kind::Duration,
        Consensus,
        |c| shown(c.autopilot.server_stabilization_time),
        "How long a new server must be healthy before it becomes a voter.",
    )
    .default("10s"),
];
