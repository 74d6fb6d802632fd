//! The part of raft's status that seldom changes.
//!
//! The full status changes with every heartbeat and every write. A single task watches it, so that
//! other tasks wake only when the leader or the raft configuration changes.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::publish;
use crate::raft::Raft;
use crate::types::RaftId;

/// Interval at which the status is polled, because raft sends no notification when the leader's
/// heartbeats stop.
const SILENCE_CHECK: Duration = Duration::from_millis(500);

/// The leader and the configuration. On a client it is empty and never changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RaftView {
    /// Whether this server leads.
    pub(crate) is_leader: bool,
    /// The leader's address, which may be this server's own.
    pub(crate) leader: Option<SocketAddr>,
    /// The servers of the raft configuration.
    pub(crate) peers: Vec<(RaftId, SocketAddr)>,
}

/// Publishes the view until raft shuts down.
pub(crate) async fn follow(raft: Raft, view: watch::Sender<RaftView>) {
    let mut watch = raft.watch_status();
    loop {
        let status = watch.status();
        let peers = status.peers.iter();
        let now = RaftView {
            is_leader: status.is_leader(),
            leader: status.leader.as_ref().map(|(_, peer)| peer.rpc_addr),
            peers: peers.map(|entry| (entry.id, entry.peer.rpc_addr)).collect(),
        };
        publish(&view, now);
        if let Ok(Err(_ended)) = timeout(SILENCE_CHECK, watch.changed()).await {
            return publish(&view, RaftView::default());
        }
    }
}

/// Waits until the view meets the caller's condition. Returns false if raft shuts down first.
pub(crate) async fn until(
    view: &mut watch::Receiver<RaftView>,
    is_wanted: impl FnMut(&RaftView) -> bool,
) -> bool {
    view.wait_for(is_wanted).await.is_ok()
}
