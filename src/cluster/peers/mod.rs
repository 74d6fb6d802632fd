//! Probes the cluster's servers from a single task, and shares the results in a [table of
//! peers](quorate_autojoin::peers).

pub mod datacenters;
mod prober;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use prober::{Prober, loses_large};
use quorate_autojoin::peers::{Probe, Question, Table, WriteTimeouts};
use quorate_autojoin::why::ServerReport;
use quorate_base::host::lock;
use quorate_base::types::{Member, NodeId, RaftId, Reason};
use quorate_gossip::Gossip;
use quorate_gossip::members::other_servers;
use quorate_server::rpc::Pool;
use quorate_state::RemovalEntry;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

/// Maximum number of queued probe batches, and also of batches in flight. Further callers wait.
const BATCHES_MAX: usize = 256;

/// The outcome of a client's last attempt to ask the servers whether the cluster is ready. It is
/// `None` before the first attempt, and `Some(Err(_))` if no server responded.
pub type ServerReason = Option<Result<ServerReport, String>>;

/// A group of probes to send together. The channel notifies the requester once all results have
/// been recorded.
type Batch = (Vec<Probe>, oneshot::Sender<()>);

/// The peer table, and the servers in gossip that it was last updated from.
type Synced = (Table, Arc<[Member]>);

/// Shared access to the table of peers.
#[derive(Debug)]
pub struct Peers {
    table: Mutex<Synced>,
    gossip: Gossip,
    own: NodeId,
    started: Instant,
    batches: mpsc::Sender<Batch>,
    /// The server that [`Self::answers`] last found unresponsive, and the time of that check.
    ///
    /// This avoids duplicate probes when thousands of blocking reads check the same server at once.
    /// The first caller holds the lock while it probes, and the other callers reuse its result.
    last_silent: tokio::sync::Mutex<Option<(RaftId, Duration)>>,
    write_timeouts: Mutex<WriteTimeouts>,
    reason: watch::Sender<ServerReason>,
    removal: watch::Sender<Option<RemovalEntry>>,
}

impl Peers {
    /// Creates an empty peer table, and the prober that will fill it with probe results.
    pub fn new(gossip: Gossip, pool: Pool) -> (Arc<Self>, Prober) {
        let (batches, asked) = mpsc::channel(BATCHES_MAX);
        let peers = Arc::new(Self {
            table: Mutex::default(),
            own: gossip.own().node_id,
            gossip,
            started: Instant::now(),
            batches,
            last_silent: None.into(),
            write_timeouts: Mutex::default(),
            reason: watch::Sender::new(None),
            removal: watch::Sender::new(None),
        });
        (Arc::clone(&peers), Prober::new(peers, pool, asked))
    }

    /// The time since startup. The peer table uses this clock for its timestamps.
    pub fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// The number of live members, by which intervals grow.
    pub fn fleet(&self) -> usize {
        self.gossip.roster().alive()
    }

    /// Locks the table of probe results and passes it to `work`, along with the time since startup.
    /// The table is first synced with the gossip member list.
    pub fn table<T>(&self, work: impl FnOnce(&mut Table, Duration) -> T) -> T {
        let (table, known) = &mut *lock(&self.table);
        let members = self.gossip.servers();
        let now = self.now();
        if !Arc::ptr_eq(known, &members) {
            table.set_members(&members, self.own, now, |n| rand::random_range(0..=n));
            *known = members;
        }
        work(table, now)
    }

    /// Records that a write through this agent has failed after waiting this long.
    pub(crate) fn write_timed_out(&self, waited: Duration) {
        let now = self.now();
        lock(&self.write_timeouts).record(now.saturating_sub(waited), now);
    }

    /// How many writes have timed out in the last minute, up to two. Overlapping ones count once.
    pub fn write_timeouts(&self) -> usize {
        lock(&self.write_timeouts).recent(self.now())
    }

    /// Has the background prober send `probes` immediately. Waits until the results are recorded or
    /// the agent stops.
    pub async fn probe(&self, probes: Vec<Probe>) {
        let (done, finished) = oneshot::channel();
        if self.batches.send((probes, done)).await.is_ok() {
            let _finished_or_stopping = finished.await;
        }
    }

    /// Whether a server answers now, and is neither stopping nor leaving. Gossip tells that too late,
    /// and not at all to an agent that has left.
    pub async fn stays(&self, to: RaftId, addr: SocketAddr) -> bool {
        let reason = self.ask_reason(to, addr).await;
        !matches!(reason, None | Some(Reason::Leaving | Reason::Removed))
    }

    /// Probes a server, and returns its reason code if it has answered.
    pub async fn ask_reason(&self, to: RaftId, addr: SocketAddr) -> Option<Reason> {
        let question = Question::Reason;
        self.probe(vec![Probe { to, addr, question }]).await;
        Some(self.table(|table, _| table.reason(to)).ok()?.reason)
    }

    /// Returns whether server `to` has responded since the time `since`, probing it if necessary. A
    /// failed probe is repeated once, because the server may just be busy.
    pub async fn answers(&self, to: RaftId, addr: SocketAddr, since: Duration) -> bool {
        let has_answered = || self.table(|table, _| table.has_answered(to, since));
        let mut last_silent = self.last_silent.lock().await;
        if last_silent.is_some_and(|(server, at)| server == to && at >= since) {
            return has_answered();
        }
        for _ in 0..2 {
            if !has_answered() {
                self.ask_reason(to, addr).await;
            }
        }
        let answered = has_answered();
        if !answered {
            *last_silent = Some((to, self.now()));
        }
        answered
    }

    /// On a client, subscribes to the readiness status that the servers report.
    pub fn reason(&self) -> watch::Receiver<ServerReason> {
        self.reason.subscribe()
    }

    /// Returns once another server reports that an operator has removed this server.
    pub async fn removed(&self) -> Option<RemovalEntry> {
        let mut removal = self.removal.subscribe();
        removal.wait_for(Option::is_some).await.ok()?.clone()
    }
}

/// The server ports of the other live servers that are `wanted`.
pub fn other_server_ports(gossip: &Gossip, wanted: impl Fn(&Member) -> bool) -> Vec<SocketAddr> {
    let members = gossip.servers();
    let others = other_servers(&members, gossip.own().node_id).filter(|server| wanted(server));
    others
        .filter_map(|server| Some(server.info.server()?.rpc_addr))
        .collect()
}
