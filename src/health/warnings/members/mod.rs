//! On a server, connects once to the advertised address of every member, and warns of those that
//! cannot be reached. The member in turn notices if no such connection arrives.
//!
//! Gossip does not find these members: one that can connect to others refutes every suspicion.

mod restarts;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_api::warnings::{PROBE_INTERVAL, TICK, Warnings};
use quorate_base::host::{Host, every};
use quorate_base::types::{Member, MemberStatus, NodeId, Warning, WarningCode};
use quorate_cluster::Cluster;
use quorate_gossip::Roster;
use tokio::time::{Instant, timeout};

use self::restarts::Restarts;

/// Allows for one lost SYN.
const TIMEOUT: Duration = Duration::from_secs(2);
const AT_ONCE: usize = 64;

/// A member that has not been reached yet.
#[derive(Default)]
struct Attempts {
    failures: u32,
    last: Option<Instant>,
}

impl Attempts {
    fn is_due(&self) -> bool {
        self.failures < 2 || self.last.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL)
    }

    /// An unreachable member alternates between alive and failed, so its last attempt counts for a while.
    fn is_recent(&self) -> bool {
        let counts_for = WarningCode::MemberUnreachable.clear_after();
        self.last.is_some_and(|at| at.elapsed() < counts_for)
    }
}

/// Runs until the agent stops. Returns at once on a client.
pub(super) async fn run(cluster: &Cluster, host: &dyn Host, warnings: &Warnings) {
    let mut tick = every(TICK);
    let own = cluster.gossip.own().node_id;
    let mut members = Roster::default();
    let mut open = BTreeMap::new();
    let mut restarts = Restarts::default();
    while cluster.is_server() {
        tick.tick().await;
        let before = std::mem::replace(&mut members, cluster.gossip.roster());
        add_new(&mut open, &before, &members);
        for (old, new) in members.changes_since(&before) {
            if let Some((old, new)) = old.zip(new)
                && old.info.generation != new.info.generation
            {
                restarts.count(&new.info.name);
            }
        }
        // Every server counts, so that a new leader knows the loop too.
        let leads = cluster.raft_view.borrow().is_leader;
        // This also forgets old starts, so followers call it too.
        let restart_loop = restarts.warning();
        warnings.set(
            WarningCode::RestartLoop,
            if leads { restart_loop } else { None },
        );
        let alive = |id: &NodeId| members.get(*id).filter(|member| is_alive(member));
        open.retain(|id, attempts| *id != own && (alive(id).is_some() || attempts.is_recent()));
        let due: Vec<(NodeId, SocketAddr)> = open
            .iter()
            .filter(|(_, attempts)| attempts.is_due())
            .filter_map(|(id, _)| Some((*id, alive(id)?.info.gossip_addr)))
            .collect();
        let attempts = stream::iter(due).map(|(id, addr)| async move {
            let connected = timeout(TIMEOUT, host.connect(addr)).await;
            (id, matches!(connected, Ok(Ok(_))))
        });
        for (id, is_reached) in attempts.buffer_unordered(AT_ONCE).collect::<Vec<_>>().await {
            if let Some(before) = open.remove(&id)
                && !is_reached
            {
                let failures = before.failures.saturating_add(1);
                let last = Some(Instant::now());
                open.insert(id, Attempts { failures, last });
            }
        }
        let unreachable = open
            .iter()
            .filter(|(_, attempts)| attempts.failures > 1 && attempts.is_recent());
        let names = unreachable
            .filter_map(|(id, _)| members.get(*id))
            .map(|member| format!("{} at {}", member.info.name, member.info.gossip_addr));
        let warning = Warning::naming(
            "this server cannot connect to the advertised address of",
            names,
            "Correct `advertise_addr` of the named agents, or allow incoming TCP and UDP to these \
             addresses in every firewall on the way.",
        );
        warnings.set(WarningCode::MemberUnreachable, warning);
    }
}

/// Adds the members that have started or returned.
fn add_new(open: &mut BTreeMap<NodeId, Attempts>, before: &Roster, now: &Roster) {
    for (old, new) in now.changes_since(before) {
        let Some(new) = new else { continue };
        let old = old.filter(|before| before.info.generation == new.info.generation);
        if old.is_none() {
            open.remove(&new.info.node_id);
        }
        if is_alive(new) && !old.is_some_and(is_alive) {
            open.entry(new.info.node_id).or_default();
        }
    }
}

fn is_alive(member: &Member) -> bool {
    member.status == MemberStatus::Alive
}
