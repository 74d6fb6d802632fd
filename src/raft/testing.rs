//! Runs complete raft nodes in one process, over a network that tests can partition.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test panics after an unexpected result"
)]

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt};
use quorate_base::host::Location;
use quorate_base::types::{NodeId, RaftId};

use crate::{Peer, Raft, RaftConfig, Status, Transport, TransportError};

/// Far longer than any wait here; reaching it fails the test.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The one-way latency to a distant node, in virtual time.
pub const ONE_WAY_LATENCY: Duration = Duration::from_millis(50);

/// A simulated network: the node at each address, and the links that drop messages.
#[derive(Default)]
pub struct Net {
    pub nodes: Mutex<HashMap<SocketAddr, Raft>>,
    pub cuts: Mutex<HashSet<(SocketAddr, SocketAddr)>>,
    /// The node whose incoming messages are delayed.
    pub far: Mutex<Option<SocketAddr>>,
    /// How long every message takes.
    pub way: Mutex<Duration>,
    /// The node behind a slow link, and the bytes per second that reach it.
    pub slow: Mutex<Option<(SocketAddr, u32)>>,
    pub refusals: Mutex<Vec<String>>,
    /// While this is set, pieces of snapshots find no peer, and are counted here.
    pub pieces_refused: Mutex<Option<usize>>,
}

impl Net {
    pub fn cut(&self, from: RaftId, to: RaftId) {
        self.cuts.lock().unwrap().insert((addr(from), addr(to)));
    }

    pub fn isolate(&self, node: RaftId, others: &[RaftId]) {
        for other in others.iter().filter(|other| **other != node) {
            self.cut(node, *other);
            self.cut(*other, node);
        }
    }

    pub fn heal(&self) {
        self.cuts.lock().unwrap().clear();
    }

    pub fn is_cut(&self, from: SocketAddr, to: SocketAddr) -> bool {
        self.cuts.lock().unwrap().contains(&(from, to))
    }

    /// Everything that is sent to this node takes [`ONE_WAY_LATENCY`] from now on.
    pub fn remove_far(&self, node: RaftId) {
        *self.far.lock().unwrap() = Some(addr(node));
    }

    /// Sets the round-trip time of all later messages.
    pub fn set_round_trip(&self, time: Duration) {
        *self.way.lock().unwrap() = time / 2;
    }

    pub async fn travel(&self, to: SocketAddr) {
        let way = *self.way.lock().unwrap();
        if !way.is_zero() {
            tokio::time::sleep(way).await;
        }
        let is_far = *self.far.lock().unwrap() == Some(to);
        if is_far {
            tokio::time::sleep(ONE_WAY_LATENCY).await;
        }
    }

    /// The error messages with which receivers rejected raft messages.
    pub fn refusals(&self) -> Vec<String> {
        self.refusals.lock().unwrap().clone()
    }
}

pub struct Wire {
    pub own: SocketAddr,
    pub net: Arc<Net>,
}

impl Wire {
    pub async fn carry(&self, to: SocketAddr, payload: Bytes) -> Result<Bytes, TransportError> {
        let lost = std::future::pending();
        if self.net.is_cut(self.own, to) {
            return lost.await;
        }
        self.net.travel(to).await;
        let slow = self
            .net
            .slow
            .lock()
            .unwrap()
            .filter(|(node, _)| *node == to);
        if let Some((_, rate)) = slow {
            tokio::time::sleep(Duration::from_secs(payload.len().try_into().unwrap()) / rate).await;
        }
        let mut node = self.net.nodes.lock().unwrap().get(&to).cloned();
        if let Some(count) = &mut *self.net.pieces_refused.lock().unwrap()
            && crate::network::is_piece(&payload)
        {
            *count += 1;
            node = None;
        }
        let Some(node) = node else {
            return Err(TransportError::Failed(format!("nobody listens on {to}")));
        };
        let answer = node.handle(payload).await;
        self.net.travel(self.own).await;
        if self.net.is_cut(to, self.own) {
            return lost.await;
        }
        answer.map_err(|error| {
            let reason = error.to_string();
            self.net.refusals.lock().unwrap().push(reason.clone());
            TransportError::Failed(reason)
        })
    }
}

impl Transport for Wire {
    fn call<'a>(
        &'a self,
        to: &'a Peer,
        _target: RaftId,
        payload: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Bytes, TransportError>> {
        let to = to.rpc_addr;
        async move {
            tokio::time::timeout(deadline, self.carry(to, payload))
                .await
                .unwrap_or(Err(TransportError::TimedOut))
        }
        .boxed()
    }
}

/// Raft nodes numbered from 1. Each has an address derived from its number, and optionally a data
/// directory.
pub struct Cluster {
    pub net: Arc<Net>,
    pub config: RaftConfig,
    pub dirs: Option<tempfile::TempDir>,
    /// The milliseconds by which the wall clock is ahead of tokio's clock.
    pub wall_ahead: Arc<AtomicU64>,
}

pub fn id(number: u8) -> RaftId {
    RaftId::new(u128::from(number))
}

pub fn addr(id: RaftId) -> SocketAddr {
    let port = 10_000 + u16::try_from(id.bits()).unwrap();
    SocketAddr::from(([127, 0, 0, 1], port))
}

pub fn peer(id: RaftId) -> Peer {
    Peer {
        node_id: NodeId::new(id.bits()),
        name: format!("s{}", id.bits()),
        rpc_addr: addr(id),
    }
}

pub fn voters(ids: &[RaftId]) -> BTreeMap<RaftId, Peer> {
    ids.iter().map(|id| (*id, peer(*id))).collect()
}

impl Cluster {
    /// Sets the round-trip time of all later messages.
    pub fn set_round_trip(&self, time: Duration) {
        self.net.set_round_trip(time);
    }

    pub fn in_memory() -> Self {
        Self {
            net: Arc::default(),
            config: RaftConfig::default(),
            dirs: None,
            wall_ahead: Arc::default(),
        }
    }

    pub fn on_disk() -> Self {
        Self {
            dirs: Some(tempfile::tempdir().unwrap()),
            ..Self::in_memory()
        }
    }

    pub fn dir(&self, id: RaftId) -> Option<PathBuf> {
        let dirs = self.dirs.as_ref()?;
        Some(dirs.path().join(id.bits().to_string()))
    }

    /// Starts a node on its directory and lets it listen.
    pub async fn start(&self, id: RaftId) -> Raft {
        self.start_on(id, self.dir(id).map(Location::real)).await
    }

    pub async fn start_on(&self, id: RaftId, dir: Option<Location>) -> Raft {
        let wire = Wire {
            own: addr(id),
            net: Arc::clone(&self.net),
        };
        let (began, ahead) = (tokio::time::Instant::now(), Arc::clone(&self.wall_ahead));
        let wall = Box::new(move || {
            u64::try_from(began.elapsed().as_millis()).unwrap() + ahead.load(Ordering::Relaxed)
        });
        let config = self.config.clone();
        let started = Raft::start(config, id, dir, Arc::new(wire), wall).await;
        let raft = started.unwrap();
        self.net
            .nodes
            .lock()
            .unwrap()
            .insert(addr(id), raft.clone());
        raft
    }

    /// Stops a node without transferring leadership, so that its peers see a crash.
    pub async fn stop(&self, raft: Raft) {
        self.net
            .nodes
            .lock()
            .unwrap()
            .remove(&addr(raft.status().id));
        raft.shutdown().await;
    }

    /// Starts the nodes, and has the first one bootstrap a cluster of all of them.
    pub async fn bootstrap(&self, ids: &[RaftId]) -> Vec<Raft> {
        let mut nodes = Vec::new();
        for id in ids {
            nodes.push(self.start(*id).await);
        }
        nodes[0].initialize(voters(ids)).await.unwrap();
        leader(&nodes).await;
        nodes
    }
}

/// Waits until a node's status satisfies the predicate.
pub async fn until(raft: &Raft, what: &str, is_wanted: impl FnMut(&Status) -> bool) -> Status {
    let mut watch = raft.watch_status();
    match tokio::time::timeout(DEADLINE, watch.wait_for(is_wanted)).await {
        Ok(reached) => reached.unwrap(),
        Err(tokio::time::error::Elapsed { .. }) => {
            panic!("not reached: {what}; {:?}", raft.status())
        }
    }
}

/// Waits for one of the nodes to lead and to have committed an entry of its term.
pub async fn leader(nodes: &[Raft]) -> Raft {
    let leading = nodes.iter().map(|node| {
        async move {
            until(node, "leads", |status| {
                let local_term = status.last_log.is_some_and(|(_, term)| term == status.term);
                let all = status.last_log.map(|(index, _)| index);
                status.is_leader() && local_term && status.applied >= all
            })
            .await;
            node.clone()
        }
        .boxed()
    });
    futures_util::future::select_all(leading).await.0
}
