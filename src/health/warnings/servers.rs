//! Probes servers for trouble that heartbeats do not show.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::warnings::{PROBE_INTERVAL, Warnings};
use quorate_autojoin::peers::{Probe, Question};
use quorate_base::host::sleep_to_tick;
use quorate_base::types::{FleetInterval, Warning, WarningCode, short_list};
use quorate_cluster::Cluster;
use quorate_cluster::peers::loses_large;
use quorate_gossip::members::other_servers;
use tokio::time::Instant;

use crate::status::Why;

/// The interval at which a server asks others for their status.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The interval at which a server sends a large request to the other servers. For clients it grows
/// with the fleet, because each request opens a connection.
const LARGE_EVERY: FleetInterval = FleetInterval {
    least: PROBE_INTERVAL,
    per_second: 200,
};
/// A server keeps the connections for these requests this long, because their TLS handshakes would be
/// a large part of its idle work. New ones show whether the servers still accept each other.
const CONNECTIONS_KEPT: Duration = Duration::from_secs(30);
/// A client sends one only in every so many intervals (5 min), because there may be thousands. It
/// uses every interval while it warns.
const CLIENT_INTERVALS: u8 = 60;
/// A client also sends one when a write has timed out, but only once in this many intervals (1 min).
/// Overload makes the writes of all clients time out, and their probes must not add to it.
const TIMEOUT_INTERVALS: u8 = 12;

/// How many intervals remain until a client may send a large request again, for each of its reasons.
#[derive(Debug, Default)]
struct ClientSchedule {
    routine: u8,
    after_timeout: u8,
}

impl ClientSchedule {
    /// Counts an interval, and returns whether a large request is due in it.
    fn tick(&mut self, has_timeouts: bool) -> bool {
        let tick = |left: &mut u8, intervals, is_wanted| {
            *left = left.saturating_sub(1);
            let is_due = is_wanted && *left == 0;
            if is_due {
                *left = intervals;
            }
            is_due
        };
        let is_routine = tick(&mut self.routine, CLIENT_INTERVALS, true);
        tick(&mut self.after_timeout, TIMEOUT_INTERVALS, has_timeouts) || is_routine
    }
}

/// On a server, fetches the status of those whose trouble it repeats: of the leader, which alone
/// knows whether entries get through, or of all servers while there is no cluster.
pub(super) async fn ask_reasons(cluster: &Cluster, why: &Why) {
    let own = cluster.gossip.own().node_id;
    while let Some(raft) = cluster.raft() {
        sleep_to_tick(ASK_EVERY).await;
        let members = cluster.gossip.servers();
        let leader = raft.status().leader;
        let has_cluster = cluster.membership.cluster().is_some();
        let asked = other_servers(&members, own).filter_map(|member| {
            let role = member.info.server()?;
            let leads = leader.as_ref().is_some_and(|(id, _)| *id == role.raft_id);
            let to = role.raft_id;
            let addr = role.rpc_addr;
            let question = Question::Reason;
            let name = member.info.name.to_string();
            (leads || !has_cluster).then_some((name, Probe { to, addr, question }))
        });
        let asked: BTreeMap<String, Probe> = asked.collect();
        cluster.peers.probe(asked.values().copied().collect()).await;
        why.reported.send_modify(|reported| {
            reported.retain(|name, _| asked.contains_key(name));
            for (name, probe) in asked {
                // Keep the last status after a failed probe: a stall can block this connection too.
                if let Ok(readiness) = cluster.peers.table(|table, _| table.reason(probe.to)) {
                    reported.insert(name, readiness);
                }
            }
        });
    }
}

/// Warns of servers that answer small requests but no large ones, before a write runs into that.
#[expect(clippy::infinite_loop, reason = "it ends with the monitor")]
pub(super) async fn send_large(cluster: &Cluster, warnings: &Warnings) {
    let own = cluster.gossip.own();
    let mut schedule = ClientSchedule::default();
    let mut is_raised = false;
    // A lost packet blocks everything behind it, so no other request may use these connections.
    let new_pool = || cluster.router.pool().sibling();
    let mut kept = new_pool();
    let mut kept_since = Instant::now();
    loop {
        let pause = if own.server().is_some() {
            LARGE_EVERY.least
        } else {
            let jitter = rand::random_range(0.75..=1.0);
            LARGE_EVERY.at(cluster.peers.fleet()).mul_f64(jitter)
        };
        sleep_to_tick(pause).await;
        let is_due = schedule.tick(cluster.peers.write_timeouts() > 0);
        if own.server().is_none() && !is_due && !is_raised {
            continue;
        }
        let members = cluster.gossip.servers();
        let pool = &kept;
        let probes = other_servers(&members, own.node_id).map(|member| async move {
            let addr = member.info.server()?.rpc_addr;
            let is_lost = loses_large(pool, addr).await && loses_large(&new_pool(), addr).await;
            is_lost.then(|| member.info.name.to_string())
        });
        let lost: BTreeSet<String> = join_all(probes).await.into_iter().flatten().collect();
        is_raised = !lost.is_empty();
        if is_raised || own.server().is_none() || kept_since.elapsed() >= CONNECTIONS_KEPT {
            kept = new_pool();
            kept_since = Instant::now();
        }
        let warning = is_raised.then(|| {
            let name = &own.name;
            let lost = short_list(lost);
            Warning::new(
                format!("small requests from {name} reach {lost}, but large ones are lost"),
                format!(
                    "Set the MTU of {name} and {lost} to what the network between them carries. \
                     Test it with `ping -M do -s 1472 ADDRESS`."
                ),
            )
        });
        warnings.set(WarningCode::LargePacketsLost, warning);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_probes_at_the_first_timeout_and_then_once_a_minute() {
        let mut schedule = ClientSchedule::default();
        let due = (0..70).filter(|interval| schedule.tick((3..30).contains(interval)));
        assert_eq!(due.collect::<Vec<_>>(), [0, 3, 15, 27, 60]);
    }
}
