//! Finds out, on a server that hears no leader, which servers can reach each other.
//!
//! If a server's port is closed, the server hears no leader, although its cluster has one and it
//! can call the others. So a server without a leader asks the other servers which leader they have,
//! and whether their raft configuration includes it. If so, that leader calls this server's port
//! many times a second, and this server would hear it unless something blocks the connection. A
//! server that does not answer here, although gossip sees it, cannot take part in an election
//! either: it hangs, or its port is closed. Gossip waits long before it declares a hanging process
//! failed, because it may only be paused; here it is known sooner.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::{ASK_DEADLINE, Founding, messages};
use crate::agent::common::lock;
use crate::agent::protocol::{self, Envelope, Request, Response};
use crate::http::RaftPeer;
use crate::types::{Member, MemberStatus, RaftId};
use crate::why::Said;

/// How often a server that hears no leader asks. Chosen: one small question per server and second.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long the port may get no raft message. Chosen: a leader sends ten a second and reconnects
/// within a second, and the correct reason must be shown within ten.
const PATIENCE: Duration = Duration::from_secs(3);
/// A server that has not answered for this long is not expected to take part in an election.
/// Chosen: two questions in a row; known by the time that a missing leader is reported.
const DEAF_AFTER: Duration = Duration::from_secs(2);
/// How many servers are asked at the same time. Chosen: a cluster has fewer voters.
const ASKED_MAX: usize = 16;

/// The raft messages that reached this port, and the leaders that other servers report.
#[derive(Debug)]
pub(super) struct Unheard {
    /// When the last raft message arrived, whether it was accepted or not. At first, the start of
    /// this process.
    called_at: Mutex<Instant>,
    /// Leaders whose configuration includes this server, and which cannot connect to it.
    leaders: Mutex<BTreeSet<Leader>>,
    /// Since when each server has not answered, of those that are alive in gossip.
    silent: Mutex<BTreeMap<RaftId, Instant>>,
}

/// A leader, as other servers report it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Leader {
    /// The node name.
    pub(super) name: String,
    /// The address of its server port.
    pub(super) addr: SocketAddr,
}

impl Unheard {
    pub(super) fn new() -> Self {
        Self {
            called_at: Mutex::new(Instant::now()),
            leaders: Mutex::default(),
            silent: Mutex::default(),
        }
    }

    fn silence(&self) -> Duration {
        lock(&self.called_at).elapsed()
    }
}

impl Founding {
    /// Records that a raft message reached this server's port.
    pub(crate) fn note_raft_call(&self) {
        *lock(&self.unheard.called_at) = Instant::now();
    }

    /// Why this server hears no leader, if others have one that cannot connect to it.
    pub(crate) fn cut_off(&self) -> Option<Said> {
        let leaders = lock(&self.unheard.leaders).clone();
        let own = self.terms.server.rpc_addr;
        let is_silent = self.unheard.silence() >= PATIENCE && !self.is_led();
        (is_silent && !leaders.is_empty())
            .then(|| messages::port_unreached(own, &leaders, PATIENCE))
    }

    /// Servers that are alive in gossip, but have not answered on their server port for a while.
    pub(super) fn deaf(&self) -> BTreeSet<RaftId> {
        let silent = lock(&self.unheard.silent);
        let long = silent
            .iter()
            .filter(|(_, since)| since.elapsed() >= DEAF_AFTER);
        long.map(|(disk, _)| *disk).collect()
    }

    /// Asks other servers while this one hears no leader. Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(super) async fn watch_port(&self) {
        let mut tick = interval(ASK_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut before = BTreeSet::new();
        loop {
            tick.tick().await;
            let now = if self.is_led() {
                lock(&self.unheard.silent).clear();
                BTreeSet::new()
            } else {
                self.leaders_elsewhere().await
            };
            // Only leaders that were named twice: a leader that has just added this server has not
            // called it yet.
            let named = now.intersection(&before).cloned().collect();
            *lock(&self.unheard.leaders) = named;
            before = now;
        }
    }

    fn is_led(&self) -> bool {
        self.rooms.raft.status().leader.is_some()
    }

    /// The leaders that other servers name, if their configuration includes this server.
    async fn leaders_elsewhere(&self) -> BTreeSet<Leader> {
        let members = self.rooms.gossip.members();
        let own_cluster = self.rooms.membership.cluster();
        let is_asked = |member: &&Member| {
            let is_of_ours = match own_cluster {
                Some(own) => member.says.cluster == Some(own),
                None => member.says.cluster.is_some(),
            };
            member.status == MemberStatus::Alive && is_of_ours
        };
        let servers = members.iter().filter(is_asked);
        let servers = servers.filter_map(|member| member.says.server());
        let others = servers.filter(|server| server.raft_id != self.terms.server.raft_id);
        let asked = others.take(ASKED_MAX).map(|server| async {
            let asked_at = Instant::now();
            let told = self.configuration_of(server.rpc_addr).await;
            (server.raft_id, asked_at, told)
        });
        let told = join_all(asked).await;
        self.note_silence(
            told.iter()
                .map(|(disk, at, told)| (*disk, *at, told.is_some())),
        );
        told.iter()
            .filter_map(|(_, _, peers)| self.leader_of(peers.as_deref()?))
            .collect()
    }

    /// Records which of the servers have answered, and when they were asked.
    fn note_silence(&self, asked: impl Iterator<Item = (RaftId, Instant, bool)>) {
        let mut silent = lock(&self.unheard.silent);
        let before = mem::take(&mut *silent);
        let gave_none = asked.filter(|(_, _, answered)| !answered);
        silent.extend(gave_none.map(|(disk, at, _)| (disk, *before.get(&disk).unwrap_or(&at))));
    }

    /// The raft configuration of another server; `None` if it does not answer.
    pub(super) async fn configuration_of(&self, server: SocketAddr) -> Option<Vec<RaftPeer>> {
        let envelope = Envelope {
            is_last_hop: true,
            request: Request::RaftConfiguration { stale: true },
        };
        let payload = protocol::encode(&envelope).ok()?;
        let answer = self.rooms.pool.call(server, payload, ASK_DEADLINE).await;
        match protocol::decode(&answer.ok()?) {
            Ok(Response::RaftConfiguration(told)) => Some(told.peers),
            _ => None,
        }
    }

    /// The leader in a configuration that includes this server; `None` if it is this server.
    fn leader_of(&self, peers: &[RaftPeer]) -> Option<Leader> {
        let own = self.terms.server.raft_id;
        let is_in = peers.iter().any(|peer| peer.raft_id == own);
        let leader = peers.iter().find(|peer| peer.is_leader)?;
        (is_in && leader.raft_id != own).then(|| Leader {
            name: leader.name.clone(),
            addr: leader.address,
        })
    }
}
