//! Settings of raft and autopilot.

use super::needs::ZONE_TAG;
use super::reader::COUNT_MAX;

settings! {
    /// Number of log entries between two snapshots; up to 8 times as many with a large state.
    "raft_snapshot_threshold" => raft_snapshot_threshold = |it| it.number::<u64>(1..=COUNT_MAX),
        default("16384"), zero_is_default, reloaded;

    /// Log entries that are kept after a snapshot, so that a server that is slightly behind doesn't
    /// need the whole snapshot.
    "raft_trailing_logs" => raft_trailing_logs = |it| it.number::<u64>(1..=COUNT_MAX),
        default("10240"), zero_is_default, reloaded;

    /// Scales raft's timeouts, 1 to 10: a smaller value replaces a dead leader sooner, a larger one
    /// tolerates slower machines and networks. Defaults to 1 with -dev.
    "performance.raft_multiplier" => raft_multiplier = |it| it.number::<u8>(1..=10),
        default("5"), dev("1");

    /// How long a request waits for a leader.
    "performance.rpc_hold_timeout" => rpc_hold_timeout, default("7s");

    /// Remove dead servers from the raft configuration when they are replaced or no longer needed.
    /// The autopilot settings in files apply only when a cluster is created. Change them later with
    /// `quorate operator autopilot set-config`.
    "autopilot.cleanup_dead_servers" => autopilot.cleanup_dead_servers, default("true");

    /// A server is unhealthy if it has not answered the leader for longer than this.
    "autopilot.last_contact_threshold" => autopilot.last_contact_threshold, default("200ms");

    /// A server is unhealthy if it trails the leader by more than this many log entries.
    "autopilot.max_trailing_logs" => autopilot.max_trailing_logs, default("250");

    /// Dead servers are not removed if fewer voters than this would remain.
    "autopilot.min_quorum" => autopilot.min_quorum, default("0");

    /// How long a new server must be healthy before it becomes a voter.
    "autopilot.server_stabilization_time" => autopilot.server_stabilization_time, default("10s");

    /// Name of the node_meta entry that holds a server's zone; with cloud.enabled, use
    /// "quorate-zone". If this is set, the leader spreads the voters over the zones and keeps spare
    /// servers as non-voters. By default all servers vote.
    "autopilot.redundancy_zone_tag" => autopilot.redundancy_zone_tag, needs(&[ZONE_TAG]);
}
