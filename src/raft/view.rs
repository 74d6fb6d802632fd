//! The part of raft's status that seldom changes: the leader and the configuration.
//!
//! The full status changes with every heartbeat and every write. By watching only the view, a task
//! can stay asleep while the cluster is stable.

use std::net::SocketAddr;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use quorate_base::host::sleep_to_tick;
use quorate_base::types::RaftId;
use tokio::sync::watch;

use super::measure::Elections;
use super::status::{Metrics, ServerMetrics, Status, StatusWatch};

/// The interval for polling the raft status. Polling is needed because openraft sends no event when
/// a leader stops responding.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The raft leader and configuration. On a client agent, the view is empty and never changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RaftView {
    /// Whether this server is the leader.
    pub is_leader: bool,
    /// The leader's address, which may be this server's own.
    pub leader: Option<SocketAddr>,
    /// The servers of the raft configuration.
    pub peers: Vec<(RaftId, SocketAddr)>,
}

impl From<&Status> for RaftView {
    fn from(status: &Status) -> Self {
        let peers = status.peers.iter();
        Self {
            is_leader: status.is_leader(),
            leader: status.leader.as_ref().map(|(_, peer)| peer.rpc_addr),
            peers: peers.map(|entry| (entry.id, entry.peer.rpc_addr)).collect(),
        }
    }
}

/// Spawns a task that publishes the raft configuration and the current leader on the returned
/// channel. When raft stops, the task publishes an empty `RaftView` and closes the channel.
pub(super) fn spawn(
    status: StatusWatch,
    all: Metrics,
    server: ServerMetrics,
) -> watch::Receiver<RaftView> {
    let (sender, view) = watch::channel(RaftView::default());
    tokio::spawn(publish(status, all, server, sender));
    view
}

async fn publish(
    mut watch: StatusWatch,
    all: Metrics,
    mut server: ServerMetrics,
    view: watch::Sender<RaftView>,
) {
    let mut elections = Elections::default();
    loop {
        // `status` is read from the `all` metrics channel, which can lag behind the `server`
        // channel. Test for that lag before reading `status`. Otherwise, `all` could catch up
        // between the read and the test, and an outdated `status` would look current.
        let is_current = has_caught_up(&all, &server);
        let status = watch.status();
        elections.record(&status);
        let now = RaftView::from(&status);
        if *view.borrow() != now {
            view.send_replace(now);
        }
        let is_running = async {
            if is_current && status.leader.is_some() {
                server.changed().await.is_ok()
            } else {
                // Either no leader is known, or `status` is outdated. Wake on every status change,
                // because the next heartbeat may restore contact with a leader.
                watch.changed().await.is_ok()
            }
        };
        if status.failure.is_some() {
            break;
        }
        tokio::select! {
            is_running = is_running => if !is_running { break },
            () = sleep_to_tick(POLL_INTERVAL) => {}
        }
    }
    view.send_replace(RaftView::default());
}

/// Whether openraft's two metrics channels agree on the vote, role, leader and membership. openraft
/// updates `server` first, so `all` can lag behind.
fn has_caught_up(all: &Metrics, server: &ServerMetrics) -> bool {
    let (all, server) = (all.borrow_watched(), server.borrow_watched());
    (all.vote, all.state, all.current_leader) == (server.vote, server.state, server.current_leader)
        && all.membership_config.log_id() == server.membership_config.log_id()
}

/// Waits until the value in the `view` channel satisfies `is_wanted`. Returns false if raft stops
/// first.
pub async fn until(
    view: &mut watch::Receiver<RaftView>,
    is_wanted: impl FnMut(&RaftView) -> bool,
) -> bool {
    view.wait_for(is_wanted).await.is_ok()
}
