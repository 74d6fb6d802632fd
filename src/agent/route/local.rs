//! Handles requests using this server's own raft node and state, without forwarding them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::session_timers::SessionTimers;
use super::snapshots::Snapshots;
use super::voters;
use crate::agent::common::millis;
use crate::agent::protocol::upgrade;
use crate::agent::protocol::{Request, Response};
use crate::gossip::Gossip;
use crate::host::Host;
use crate::http::{
    Archive, AutopilotReport, Consistency, Found, NodeError, PeerName, RaftConfiguration, RaftPeer,
    Read, SavedSnapshot,
};
use crate::raft::{Freshness, Raft, ReadError, ServerState, Status, WriteError};
use crate::state::{Answer, Applied, Command, Query, Removal, SessionsOf, State};
use crate::types::{NodeName, RaftId, SessionId};

/// The request handler for this server's own raft node.
#[derive(Debug, Clone)]
pub(crate) struct Local {
    raft: Raft,
    gossip: Gossip,
    host: Arc<dyn Host>,
    stopping: CancellationToken,
    /// Server health, published by the leader.
    report: Arc<watch::Sender<AutopilotReport>>,
    /// When sessions expire, while this server leads.
    timers: Arc<SessionTimers>,
    snapshots: Arc<Snapshots>,
}

impl Local {
    /// Creates the handler. Once `stopping` is cancelled, blocking reads return `NotLeader`, so
    /// that the sender retries on another server.
    pub(crate) fn new(
        raft: Raft,
        gossip: Gossip,
        host: Arc<dyn Host>,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            raft,
            gossip,
            host,
            stopping,
            report: Arc::default(),
            timers: Arc::default(),
            snapshots: Arc::default(),
        }
    }

    /// The session expiry timers.
    pub(crate) fn timers(&self) -> Arc<SessionTimers> {
        Arc::clone(&self.timers)
    }

    /// The channel on which autopilot publishes its health report while this server leads.
    pub(crate) fn report(&self) -> Arc<watch::Sender<AutopilotReport>> {
        Arc::clone(&self.report)
    }

    /// Returns the latest health report for all servers. Returns `None` if this server is not the
    /// leader, or has not run its first health check yet.
    pub(crate) fn health(&self) -> Option<AutopilotReport> {
        let report = self.report.borrow().clone();
        (!report.servers.is_empty()).then_some(report)
    }

    /// Returns a token that is cancelled when the agent stops. Requests that are still waiting
    /// should then be retried on another server.
    pub(crate) const fn stopping(&self) -> &CancellationToken {
        &self.stopping
    }

    /// The leader's address, as this server knows it. It may be this server's own.
    pub(crate) fn leader(&self) -> Option<SocketAddr> {
        self.raft.contact().leader
    }

    /// Whether this server is in the raft configuration.
    pub(crate) fn is_peer(&self) -> bool {
        let status = self.raft.status();
        status.peer(status.id).is_some()
    }

    /// Returns once the leader differs from `from`.
    pub(crate) async fn leader_changed(&self, from: Option<SocketAddr>) {
        let mut changes = self.raft.view();
        while self.leader() == from && changes.changed().await.is_ok() {}
    }

    /// Handles a request locally. Returns `NotLeader` if another server has to handle it.
    pub(crate) async fn answer(&self, request: &Request) -> Response {
        // Box the futures of the large match arms. Otherwise they would enlarge this function's
        // future, and every read would pay for allocating and moving it.
        match request {
            Request::Write(command) => Box::pin(self.write(command.clone())).await,
            Request::Read(read) => self.read(read).await,
            Request::Leader => Response::Leader(self.leader()),
            Request::Peers => Response::Peers(addresses(&self.raft.status())),
            Request::RaftConfiguration { stale } => self.configuration(*stale),
            Request::RemovePeer(peer) => Box::pin(self.remove(peer, None)).await,
            Request::RemoveServer { peer, through } => {
                Box::pin(self.remove(peer, Some(through.clone()))).await
            }
            Request::Removal(raft_id) => self.removal(*raft_id),
            Request::Autopilot => self.autopilot(),
            Request::SaveSnapshot(consistency) => Box::pin(self.save_snapshot(*consistency)).await,
            Request::SnapshotChunk(id) => {
                let chunk = Box::pin(self.snapshots.next(*id)).await;
                chunk.map_or_else(Response::Failed, Response::SnapshotChunk)
            }
            Request::RenewSession(id) => self.renew(*id).await,
            Request::TransferLeader(to) => {
                Box::pin(voters::transfer(&self.raft, to.as_deref())).await
            }
            Request::Raft(_) | Request::Founding(_) | Request::Why => {
                Response::Failed(NodeError::Invalid("unexpected request type".to_owned()))
            }
        }
    }

    async fn remove(&self, peer: &PeerName, through: Option<NodeName>) -> Response {
        let at_ms = self.host.now_ms();
        let removal = |raft_id| Removal {
            raft_id,
            through,
            at_ms,
        };
        voters::remove(&self.raft, peer, removal).await
    }

    /// Looks up whether an operator removed the server `raft_id`. The removal is reported only once
    /// that server is out of the raft configuration.
    fn removal(&self, raft_id: RaftId) -> Response {
        let is_in = self.raft.status().peer(raft_id).is_some();
        let state = self.raft.state();
        let said = state.removals().get(raft_id).cloned();
        Response::Removal(said.filter(|_| !is_in))
    }

    /// Checks whether `command` may be appended to the raft log. Returns `None` if so, and
    /// otherwise the response that rejects it.
    ///
    /// A command is rejected in two cases: some server is too old to read it, or the command tries
    /// to lock a key during the key's lock delay. The lock delay is a waiting period after the
    /// previous holder's session ends.
    fn refusal(&self, command: &Command) -> Option<Response> {
        if !upgrade::is_new(command) {
            return None;
        }
        let status = self.raft.status();
        if !status.is_leader() {
            return Some(Response::NotLeader);
        }
        if let Err(error) = upgrade::check(&self.gossip.members(), &status.peers) {
            return Some(Response::Failed(error));
        }
        let refused = command.refusal_by_lock_delay(|key| self.raft.is_lock_delayed(key));
        refused.map(Response::Written)
    }

    async fn write(&self, command: Command) -> Response {
        if let Some(refused) = self.refusal(&command) {
            return refused;
        }
        let begun = match &command {
            Command::BeginSession(session) => Some(session.clone()),
            _ => None,
        };
        match self.raft.write(command).await {
            Ok(applied) => {
                if let Some(session) = begun.filter(|_| applied == Applied::Done) {
                    self.timers.renew(&session);
                }
                Response::Written(applied)
            }
            Err(WriteError::NotLeader { .. }) => Response::NotLeader,
            Err(error) => Response::Failed(NodeError::Failed(error.to_string())),
        }
    }

    async fn read(&self, read: &Read) -> Response {
        let barrier = match read.consistency {
            Consistency::Default => Some(Freshness::Lease),
            Consistency::Consistent => Some(Freshness::Quorum),
            Consistency::Stale => None,
        };
        match barrier {
            Some(barrier) => {
                if let Err(response) = self.barrier(barrier).await {
                    return response;
                }
            }
            // A server that has never heard from a leader has no state to serve, even for a stale
            // read.
            None if self.raft.state_age().is_none() => return Response::NotLeader,
            None => {}
        }
        if self.stopping.is_cancelled() {
            return Response::NotLeader;
        }
        let Some(min) = read.min_index else {
            return Response::Found(self.find(read));
        };
        Box::pin(self.wait_for_change(read, min)).await;
        if self.stopping.is_cancelled() {
            return Response::NotLeader;
        }
        // Leadership may have been lost while the read waited.
        if let Some(barrier) = barrier
            && let Err(response) = self.barrier(barrier).await
        {
            return response;
        }
        Response::Found(self.find(read))
    }

    /// This server's advertised RPC address.
    pub(crate) fn addr(&self) -> Option<SocketAddr> {
        self.gossip.own().server().map(|server| server.rpc_addr)
    }

    async fn save_snapshot(&self, consistency: Consistency) -> Response {
        if consistency != Consistency::Stale
            && let Err(response) = self.barrier(Freshness::Quorum).await
        {
            return response;
        }
        let (Some((state, age)), Some(addr)) = (self.state(), self.addr()) else {
            return Response::NotLeader;
        };
        let (status, now_ms) = (self.raft.status(), self.host.now_ms());
        let saved = SavedSnapshot {
            index: state.last_index(),
            known_leader: status.leader.is_some(),
            last_contact_ms: millis(age),
        };
        let offered = self
            .snapshots
            .offer(move || Archive::pack(&state, status.term, now_ms));
        offered.map_or_else(Response::Failed, |id| Response::Snapshot(addr, id, saved))
    }

    /// Renews a session, if it still exists.
    async fn renew(&self, id: SessionId) -> Response {
        if let Err(response) = self.barrier(Freshness::Lease).await {
            return response;
        }
        let query = Query::Sessions(SessionsOf::Id(id));
        let (_, Answer::Sessions(mut found)) = self.raft.state().query(&query) else {
            return Response::Session(None);
        };
        let entry = found.pop();
        if let Some(entry) = &entry {
            self.timers.renew(&entry.session);
        }
        Response::Session(entry)
    }

    async fn barrier(&self, barrier: Freshness) -> Result<(), Response> {
        // Fast path for followers: raft would return the same error, but only after a round trip to
        // its task.
        if self.raft.contact().state == ServerState::Follower {
            return Err(Response::NotLeader);
        }
        self.raft
            .read_barrier(barrier)
            .await
            .map_err(|error| match error {
                ReadError::NotLeader { .. } => Response::NotLeader,
                // Return a retryable error: quorum may be restored or a new leader elected shortly.
                ReadError::NoQuorum => Response::Failed(NodeError::NoLeader),
                error @ ReadError::Stopped { .. } => {
                    Response::Failed(NodeError::Failed(error.to_string()))
                }
            })
    }

    /// Blocks a read until its result has changed after raft index `min`. Returns early if
    /// `read.wait` elapses or the agent stops.
    async fn wait_for_change(&self, read: &Read, min: u64) {
        let watch = self.raft.watch(&read.query);
        let changed = async || {
            while self.raft.index_of(&read.query) <= min {
                watch.changed().await;
            }
        };
        tokio::select! {
            biased;
            () = changed() => {}
            () = sleep(read.wait) => {}
            () = self.stopping.cancelled() => {}
        }
    }

    /// Returns this server's copy of the replicated state, and the time since the server last heard
    /// from the leader. Returns `None` if the server has no state yet.
    pub(crate) fn state(&self) -> Option<(State, Duration)> {
        let age = self.raft.state_age()?;
        Some((self.raft.state(), age))
    }

    /// Runs the query against this server's copy of the state.
    fn find(&self, read: &Read) -> Found {
        let (index, answer) = self.raft.query(&read.query);
        let contact = self.raft.contact();
        let last_contact = contact.age.unwrap_or_default();
        Found {
            answer,
            index,
            known_leader: contact.leader.is_some(),
            last_contact_ms: millis(last_contact),
        }
    }

    fn autopilot(&self) -> Response {
        if self.raft.status().is_leader() {
            Response::Autopilot(self.report.borrow().clone())
        } else {
            Response::NotLeader
        }
    }

    fn configuration(&self, stale: bool) -> Response {
        let status = self.raft.status();
        if !stale && !status.is_leader() {
            return Response::NotLeader;
        }
        Response::RaftConfiguration(describe(&status))
    }
}

/// Addresses of the voters, sorted.
fn addresses(status: &Status) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = status.voters().map(|voter| voter.peer.rpc_addr).collect();
    addresses.sort_unstable();
    addresses
}

/// The raft configuration, as the API shows it.
fn describe(status: &Status) -> RaftConfiguration {
    let mut peers: Vec<RaftPeer> = status
        .peers
        .iter()
        .map(|entry| RaftPeer {
            raft_id: entry.id,
            name: entry.peer.name.clone(),
            address: entry.peer.rpc_addr,
            is_leader: status
                .leader
                .as_ref()
                .is_some_and(|(leader, _)| *leader == entry.id),
            is_voter: entry.is_voter,
            last_index: entry.matched.unwrap_or(0),
        })
        .collect();
    peers.sort_by(|a, b| a.name.cmp(&b.name));
    RaftConfiguration {
        peers,
        index: status.membership_index.unwrap_or(0),
    }
}
