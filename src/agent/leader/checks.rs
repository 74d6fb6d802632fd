//! The leader's own checks of members that gossip lists as down (ADR 36).
//!
//! The leader's member list may be wrong, for example because this server was cut off a moment
//! ago. So no node loses its sessions, its catalog entry or its vote before a check has failed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use quorate_base::host::propagate_panic;
use quorate_base::types::{MemberStatus, NodeId};
use quorate_gossip::Gossip;
use quorate_raft::{Freshness, Raft};
use tokio::sync::{OnceCell, Semaphore};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use super::answering_voters;

/// How many pings must fail. One outage of the leader itself can spoil only one of them, because
/// a quorum must answer before each.
const PINGS: usize = 2;

/// How many live clients are asked for a sign that this server's gossip works, if no server gives it.
const WITNESSES_MAX: usize = 2;

/// Maximum number of concurrent checks. 500 vanished nodes then take 4 s, and the connections fit
/// into the third of 1,024 descriptors that neither the API nor the server port may use.
const AT_ONCE: usize = 256;

/// Minimum time between two checks of a node that was not found gone.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The checks within this time share one exchange of member lists with the other servers.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(10);

/// How long a node with sessions has been suspected before it is checked. A suspicion begins 1 to 2 s
/// after a process has ended. So sessions outlast an absence of 3 s, and a dead node is still critical
/// within 5 s. The time of gossip's verdict varies too much to count from there.
const RESTART_GRACE: Duration = Duration::from_millis(2_400);

/// Runs checks in the background. Dropping it cancels them, so no result outlives a leadership.
#[derive(Debug)]
pub(crate) struct Checks {
    raft: Raft,
    gossip: Gossip,
    permits: Arc<Semaphore>,
    caught_up: Arc<OnceCell<Instant>>,
    tasks: JoinSet<(NodeId, bool)>,
    running: BTreeSet<NodeId>,
    found_gone: BTreeSet<NodeId>,
    gone: BTreeSet<NodeId>,
}

impl Checks {
    pub(crate) fn new(raft: Raft, gossip: Gossip) -> Self {
        Self {
            raft,
            gossip,
            permits: Arc::new(Semaphore::new(AT_ONCE)),
            caught_up: Arc::default(),
            tasks: JoinSet::new(),
            running: BTreeSet::new(),
            found_gone: BTreeSet::new(),
            gone: BTreeSet::new(),
        }
    }

    /// Whether the node has announced its leave, or has just failed a check. Otherwise starts a
    /// check.
    pub(crate) fn is_gone(&mut self, node: NodeId) -> bool {
        if self.gone.contains(&node) {
            return true;
        }
        if self.running.contains(&node) {
            return false;
        }
        let has_left = self.gossip.has_announced_leave(node);
        if !has_left {
            self.start(node);
        }
        has_left
    }

    /// Waits until a check ends. Cancel safe.
    pub(crate) async fn next(&mut self) {
        match self.tasks.join_next().await {
            Some(ended) => self.record(ended),
            None => std::future::pending().await,
        }
    }

    /// Replaces the results with those that are new. So each result counts for one round of the
    /// leader's duties, and a write that has to be retried needs a new check.
    pub(crate) fn collect(&mut self) {
        while let Some(ended) = self.tasks.try_join_next() {
            self.record(ended);
        }
        self.gone = std::mem::take(&mut self.found_gone);
    }

    fn record(&mut self, ended: Result<(NodeId, bool), JoinError>) {
        if let Some((node, is_gone)) = propagate_panic(ended) {
            self.running.remove(&node);
            self.found_gone.extend(is_gone.then_some(node));
        }
    }

    fn start(&mut self, node: NodeId) {
        let is_old = |at: &Instant| at.elapsed() >= CATCH_UP_INTERVAL;
        if self.caught_up.get().is_some_and(is_old) {
            self.caught_up = Arc::default();
        }
        let (raft, gossip) = (self.raft.clone(), self.gossip.clone());
        let (permits, caught_up) = (Arc::clone(&self.permits), Arc::clone(&self.caught_up));
        self.running.insert(node);
        self.tasks.spawn(async move {
            if raft.shared_state().has_sessions(node)
                && let Some(since) = gossip.suspected_since(node)
            {
                sleep_until(since + RESTART_GRACE).await;
            }
            let permit = permits.acquire().await;
            let is_gone = fails_pings(&raft, &gossip, &caught_up, node).await;
            drop(permit);
            if !is_gone {
                sleep(RETRY_DELAY).await;
            }
            (node, is_gone)
        });
    }
}

/// Whether `node` fails all pings while this server is in touch with a quorum, and its pings work.
///
/// The other servers may know the node at a new address, or know a node that this server has never
/// heard of. Their lists are merged during the first ping, so the second one profits from them.
async fn fails_pings(
    raft: &Raft,
    gossip: &Gossip,
    caught_up: &OnceCell<Instant>,
    node: NodeId,
) -> bool {
    for _ in 0..PINGS {
        if raft.read_barrier(Freshness::Quorum).await.is_err() {
            return false;
        }
        let catching_up = caught_up.get_or_init(|| async {
            gossip.catch_up().await;
            Instant::now()
        });
        if !join(gossip.is_unreachable(node), catching_up).await.0 {
            return false;
        }
    }
    pings_work(raft, gossip).await
}

/// Returns `false` if nobody answers a ping, although other voters answer over raft. Then the fault
/// is at this server's gossip port.
async fn pings_work(raft: &Raft, gossip: &Gossip) -> bool {
    let mut voters = answering_voters(&raft.status(), &gossip.servers());
    if voters.is_empty() {
        return true;
    }
    voters.sort_by_key(|it| it.status != MemberStatus::Alive);
    let mut witnesses: Vec<NodeId> = voters.iter().map(|voter| voter.info.node_id).collect();
    let roster = gossip.roster();
    let clients = roster
        .iter()
        .filter(|member| member.info.server().is_none());
    let clients = clients.filter(|it| it.status == MemberStatus::Alive);
    witnesses.extend(
        clients
            .take(WITNESSES_MAX)
            .map(|client| client.info.node_id),
    );
    for witness in witnesses {
        if gossip.answers(witness).await {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::io;
    use std::net::SocketAddr;

    use futures_util::future::BoxFuture;
    use quorate_base::host::{Datagrams, Host, Listener, Real, Stream};
    use quorate_base::types::testing::server;
    use quorate_base::types::{Announcement, MemberStatus, RaftId};
    use quorate_gossip::{GossipConfig, Tuning};
    use quorate_raft::testing::{Cluster, leader};

    use super::*;

    /// A host that sends no datagrams, so that gossip cannot repair its own list.
    #[derive(Debug, Clone, Copy)]
    enum Mute {
        Connects,
        Hangs,
    }

    impl Host for Mute {
        fn listen(&self, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
            Real.listen(addr)
        }

        fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
            match self {
                Self::Connects => Real.connect(to),
                Self::Hangs => Box::pin(pending()),
            }
        }

        fn datagrams(&self, _addr: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
            Ok(Arc::new(*self))
        }

        fn now_ms(&self) -> u64 {
            0
        }
    }

    impl Datagrams for Mute {
        fn addr(&self) -> SocketAddr {
            announcement(1).gossip_addr
        }

        fn send(&self, _to: SocketAddr, _datagram: &[u8]) -> io::Result<()> {
            Ok(())
        }

        fn receive<'a>(
            &'a self,
            _: &'a mut [u8],
        ) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
            Box::pin(pending())
        }
    }

    fn announcement(n: u16) -> Announcement {
        Announcement {
            node_id: NodeId::new(n.into()),
            gossip_addr: ([127, 0, 0, 1], 0).into(),
            ..Announcement::clone(&server(1, &format!("s{n}"), MemberStatus::Alive).info)
        }
    }

    fn gossip(n: u16, host: Mute) -> Gossip {
        let config = GossipConfig {
            host: Arc::new(host),
            ..quorate_gossip::testing::config(announcement(n).gossip_addr, announcement(n))
        };
        Gossip::start(config).unwrap()
    }

    /// The checks of a leader, and its only follower.
    async fn leading(host: Mute) -> (Checks, Raft) {
        let ids = [RaftId::new(1), RaftId::new(2)];
        let nodes = Cluster::in_memory().bootstrap(&ids).await;
        let raft = leader(&nodes).await;
        let follower = nodes.iter().find(|it| it.status().id != raft.status().id);
        (
            Checks::new(raft, gossip(1, host)),
            follower.unwrap().clone(),
        )
    }

    /// The result of one whole check.
    async fn check(checks: &mut Checks, n: u16) -> bool {
        let node = announcement(n).node_id;
        assert!(!checks.is_gone(node));
        checks.next().await;
        checks.collect();
        checks.gone.contains(&node)
    }

    #[tokio::test]
    async fn only_the_node_itself_passes_its_check() {
        let (mut checks, _follower) = leading(Mute::Connects).await;
        let healthy = gossip(2, Mute::Connects);
        assert!(checks.gossip.add_failed(healthy.own()));
        assert!(checks.gossip.add_failed(Announcement {
            gossip_addr: healthy.local_addr(),
            ..announcement(3)
        }));
        assert!(check(&mut checks, 3).await, "its address has a new owner");
        assert!(!check(&mut checks, 2).await);
        assert_eq!(checks.gossip.members()[1].status, MemberStatus::Alive);
    }

    #[tokio::test]
    async fn node_that_only_another_server_knows_is_not_gone() {
        let (mut checks, _follower) = leading(Mute::Connects).await;
        let [other, unknown] = [2, 3].map(|n| gossip(n, Mute::Connects));
        checks.gossip.join(&[other.local_addr()]).await;
        unknown.join(&[other.local_addr()]).await;
        assert!(!check(&mut checks, 3).await);
        assert!(check(&mut checks, 4).await);
    }

    #[tokio::test(start_paused = true)]
    async fn leader_that_loses_its_quorum_finds_nobody_gone() {
        let (mut checks, follower) = leading(Mute::Hangs).await;
        assert!(checks.gossip.add_failed(announcement(2)));
        let cut = async {
            sleep(Tuning::default().confirmation / 2).await;
            follower.shutdown().await;
        };
        assert!(!join(check(&mut checks, 2), cut).await.0);
    }

    #[tokio::test(start_paused = true)]
    async fn five_hundred_vanished_nodes_take_four_timeouts() {
        let (mut checks, _follower) = leading(Mute::Hangs).await;
        let mut left = BTreeSet::new();
        for node in (2..502).map(announcement) {
            left.insert(node.node_id);
            assert!(checks.gossip.add_failed(node));
        }
        let began = Instant::now();
        loop {
            left.retain(|node| !checks.is_gone(*node));
            if left.is_empty() {
                break;
            }
            checks.next().await;
            checks.collect();
        }
        assert_eq!(began.elapsed().as_secs(), 4);
    }
}
