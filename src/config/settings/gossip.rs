//! Settings of the gossip protocol's timing.

use std::time::Duration;

use super::reader::{Reader, duration};

/// The shortest interval. Below it, timers are too coarse and agents do little else.
const INTERVAL_MIN: Duration = Duration::from_millis(10);

/// The longest interval; twelve times what Consul uses between datacenters.
const INTERVAL_MAX: Duration = Duration::from_mins(1);

settings! {
    /// How often this agent probes a member. Longer intervals detect failures later. Use the same
    /// gossip_lan settings on all members.
    "gossip_lan.probe_interval" => gossip_lan.probe_interval = interval,
        default("1s"), zero_is_default;

    /// How long to wait for the answer to a probe before asking other members to try.
    "gossip_lan.probe_timeout" => gossip_lan.probe_timeout = interval,
        default("500ms"), zero_is_default;

    /// Scales the time in which a suspected member can show that it is alive.
    "gossip_lan.suspicion_mult" => gossip_lan.suspicion_mult = |it| it.number::<u32>(1..=100),
        default("4"), zero_is_default;

    /// How often pending updates are gossiped.
    "gossip_lan.gossip_interval" => gossip_lan.gossip_interval = interval,
        default("200ms"), zero_is_default;

    /// How many members get each round of gossip, and are asked to probe a silent member.
    "gossip_lan.gossip_nodes" => gossip_lan.gossip_nodes = |it| it.number::<usize>(1..=100),
        default("3"), zero_is_default;

    /// Scales how often each update is sent.
    "gossip_lan.retransmit_mult" => gossip_lan.retransmit_mult = |it| it.number::<u32>(1..=100),
        default("4"), zero_is_default;
}

/// Consul accepts any duration, so one that is out of range does not stop the agent.
fn interval(it: &mut Reader<'_>) -> Option<Duration> {
    let given = it.parse_required(duration)?;
    let used = given.clamp(INTERVAL_MIN, INTERVAL_MAX);
    if used != given {
        let key = it.setting.key;
        it.report
            .warn(format!("{key} is not between 10ms and 1m; using {used:?}"));
    }
    Some(used)
}
