//! Reports the health of each server as the leader sees it. `/v1/operator/autopilot/health` serves
//! this report.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_autojoin::autopilot::{ServerHealth, Stability, View, failure_tolerance};
use quorate_base::host::Host;
use quorate_base::types::duration::millis;
use quorate_base::types::{Member, RaftId};
use quorate_gossip::members::has_raft_id;
use quorate_http::{AutopilotReport, AutopilotServer};
use quorate_raft::{PeerStatus, Status};
use tokio::sync::watch;
use tokio::time::Instant;

/// Tracks how long each server has been healthy or unhealthy, and publishes the health report.
#[derive(Debug)]
pub(crate) struct Health {
    host: Arc<dyn Host>,
    started: Instant,
    stability: Stability,
    report: Arc<watch::Sender<AutopilotReport>>,
}

impl Health {
    /// Publishes to `report`.
    pub(crate) fn new(host: Arc<dyn Host>, report: Arc<watch::Sender<AutopilotReport>>) -> Self {
        Self {
            host,
            started: Instant::now(),
            stability: Stability::default(),
            report,
        }
    }

    /// Records the health of all servers. Returns the servers that have been healthy for long
    /// enough to become voters.
    pub(crate) fn observe(&mut self, view: &View) -> Vec<RaftId> {
        let (now, stability) = (self.started.elapsed(), &mut self.stability);
        stability.observe(now, &view.health());
        stability.stable(now, view.config.server_stabilization_time)
    }

    /// Publishes the health of all servers. The failure tolerance does not count on `stopping` ones.
    pub(crate) fn publish(
        &self,
        view: &View,
        status: &Status,
        members: &[Member],
        stopping: &BTreeSet<RaftId>,
    ) {
        let mut health = view.health();
        let elapsed = self.started.elapsed();
        let ago = |id| elapsed.saturating_sub(self.stability.since(id).unwrap_or(elapsed));
        let now_ms = self.host.now_ms();
        let server = |entry: &ServerHealth| {
            let peer = status.peer(entry.raft_id)?;
            let since_ms = now_ms.saturating_sub(millis(ago(entry.raft_id)));
            Some(describe(entry, peer, status, members, since_ms))
        };
        let mut servers: Vec<AutopilotServer> = health.iter().filter_map(server).collect();
        servers.sort_by(|a, b| a.name.cmp(&b.name));
        for server in &mut health {
            server.is_healthy &= !stopping.contains(&server.raft_id);
        }
        let tolerance = u64::try_from(failure_tolerance(&health)).unwrap_or(u64::MAX);
        self.report.send_replace(AutopilotReport {
            servers,
            failure_tolerance: tolerance,
        });
    }
}

fn describe(
    health: &ServerHealth,
    peer: &PeerStatus,
    status: &Status,
    members: &[Member],
    stable_since_ms: u64,
) -> AutopilotServer {
    let member = members.iter().find(|member| has_raft_id(member, peer.id));
    let is_leader = peer.id == status.id;
    let last_contact = if is_leader {
        Some(Duration::ZERO)
    } else {
        peer.last_answer
    };
    let own_index = status.last_log.map(|(index, _term)| index);
    let matched = if is_leader { own_index } else { peer.matched };
    AutopilotServer {
        node_id: peer.peer.node_id,
        name: peer.peer.name.clone(),
        address: peer.peer.rpc_addr,
        status: member.map(|member| member.status),
        build: member.map_or_default(|member| member.info.build.clone()),
        is_leader,
        is_voter: health.is_voter,
        is_healthy: health.is_healthy,
        last_contact,
        last_term: last_contact.map_or(0, |_heard| status.term),
        last_index: matched.unwrap_or(0),
        stable_since_ms,
    }
}

#[cfg(test)]
mod tests {
    use quorate_autojoin::autopilot::{Peer, Server};
    use quorate_base::host::Real;
    use quorate_base::types::{AutopilotConfig, ClusterId, MemberStatus, NodeId};

    use super::*;

    /// A leader and a learner that keeps up.
    fn view() -> View {
        let addr = |n| ([192, 0, 2, n], 8300).into();
        let peer = |n: u8| Peer {
            raft_id: RaftId::new(n.into()),
            name: format!("s{n}"),
            addr: addr(n),
            is_voter: n == 1,
            matched: 10,
            is_answering: true,
            last_answer: Some(Duration::ZERO),
        };
        let server = |n: u8| Server {
            raft_id: RaftId::new(n.into()),
            node_id: NodeId::new(n.into()),
            name: format!("s{n}").parse().unwrap(),
            addr: addr(n),
            cluster: None,
            status: MemberStatus::Alive,
        };
        View {
            own: RaftId::new(1),
            cluster: ClusterId::new(7),
            servers: [1, 2].map(server).into(),
            peers: [1, 2].map(peer).into(),
            last_index: 10,
            expected: None,
            stable: Vec::new(),
            removed: BTreeSet::new(),
            config: AutopilotConfig::default(),
            heartbeat: Duration::from_millis(150),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn server_is_stable_after_stabilisation_time() {
        let (mut health, view) = (Health::new(Arc::new(Real), Arc::default()), view());
        let time = view.config.server_stabilization_time;
        let learner = RaftId::new(2);
        let mut is_stable = || health.observe(&view).contains(&learner);
        assert!(!is_stable());
        tokio::time::advance(time.saturating_sub(Duration::from_millis(1))).await;
        assert!(!is_stable());
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(is_stable());
    }
}
