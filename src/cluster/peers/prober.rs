//! The task that probes servers. It sends probes periodically, and also when another task requests
//! them.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use quorate_api::node::{NodeError, RaftPeer};
use quorate_autojoin::bootstrap::Message;
use quorate_autojoin::peers::datacenters::ExchangeFailureKind;
use quorate_autojoin::peers::{
    Answer, Failure, Leader, Position, Probe, Question, Round, UNPROBED_ROUNDS,
};
use quorate_autojoin::why::Readiness;
use quorate_base::acl::ApiCaller;
use quorate_base::host::every;
use quorate_base::log::{info, warn};
use quorate_base::types::{ClusterId, FleetInterval, RaftId, chain};
use quorate_raft::{Raft, Status};
use quorate_server::protocol::call::{self, CallError};
use quorate_server::protocol::upgrade::{OLDEST, check_receiver};
use quorate_server::protocol::{Envelope, Request, encode};
use quorate_server::rpc::{Pool, RpcError};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::datacenters::kind_of;
use super::{BATCHES_MAX, Batch, Peers};
use crate::tasks::publish;

/// Timeout for one probe. This is enough for a hundred round trips within a datacenter, and for a
/// server whose disk is busy.
const TIMEOUT: Duration = Duration::from_secs(1);
/// More than a jumbo frame holds.
const LARGE_BYTES: usize = 10_000;
/// Enough for a large request at 256 kbit/s, and for a lost packet.
const LARGE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Interval at which a server probes the other servers. The timeouts in `quorate_autojoin::peers` assume this
/// value.
const SERVER_EVERY: Duration = Duration::from_secs(1);
/// A server counts as answering this long after its last response. Heartbeats pause while a
/// connection that is blocked by a lost packet is replaced.
const ANSWERING: Duration = Duration::from_secs(3);
/// Interval at which a client asks a server whether the cluster is still ready. A client thus
/// notices a lost leader within seconds, yet the clients do not burden a server.
const CLIENT_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_secs(2),
    per_second: 1_000,
};
/// A client's probe interval while the cluster is not ready. It then asks up to three servers, so
/// the fleet's limit on probes is the same.
const CLIENT_RETRY: FleetInterval = FleetInterval {
    least: Duration::from_millis(250),
    per_second: 333,
};
/// Maximum number of servers that a client asks each time it checks whether the cluster is ready.
/// The client tries further servers only if the first is unresponsive or has no leader. Three tries
/// reach a live server even if two of five are down.
const CLIENT_TRIES: usize = 3;
/// Interval at which a client probes all servers and picks the server to send its requests to. Up
/// to 50% jitter is added, as in Consul.
/// The rate is low because each ranking opens connections.
const RANK_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_mins(2),
    per_second: 20,
};
/// Maximum random delay before a client reconsiders which server to use, after a server was added
/// or removed. A new server thus gets its share of clients soon, but not all at once.
const RANK_WITHIN: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 100,
};

/// Sends probes to other servers and records the results in the peer table.
#[derive(Debug)]
pub struct Prober {
    peers: Arc<Peers>,
    pool: Pool,
    batches: mpsc::Receiver<Batch>,
}

impl Prober {
    /// Asks a server for its reason on behalf of a caller. The table never sees the result, because
    /// other callers may not.
    pub async fn ask_for(
        caller: &ApiCaller,
        pool: &Pool,
        addr: SocketAddr,
    ) -> Result<Readiness, CallError> {
        call::why().send_for(caller, pool, addr, TIMEOUT).await
    }

    pub(super) const fn new(peers: Arc<Peers>, pool: Pool, batches: mpsc::Receiver<Batch>) -> Self {
        Self {
            peers,
            pool,
            batches,
        }
    }

    /// Runs on a server agent until the agent stops. Probes the other servers, both periodically
    /// and when another task asks.
    pub(crate) async fn run_server(self, raft: Raft, cluster: watch::Receiver<Option<ClusterId>>) {
        let peers = Arc::clone(&self.peers);
        tokio::join!(server_rounds(&peers, raft, cluster), self.send_batches());
    }

    /// Runs on a client agent until the agent stops. Probes the servers, both periodically and when
    /// another task asks.
    pub(crate) async fn run_client(self, registered: watch::Receiver<bool>) {
        let peers = Arc::clone(&self.peers);
        let pool = self.pool.clone();
        tokio::join!(
            client_rounds(&peers, &pool, registered),
            self.send_batches()
        );
    }

    /// Sends the queued probes and records their results.
    pub(crate) async fn send_batches(mut self) {
        let peers = &*self.peers;
        let pool = &self.pool;
        let batches = stream::poll_fn(|context| self.batches.poll_recv(context));
        let sending = batches.for_each_concurrent(BATCHES_MAX, |(probes, done)| async move {
            join_all(probes.into_iter().map(|probe| send(peers, pool, probe))).await;
            let _caller_may_be_gone = done.send(());
        });
        sending.await;
    }
}

#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
async fn server_rounds(peers: &Peers, raft: Raft, cluster: watch::Receiver<Option<ClusterId>>) {
    let mut tick = every(SERVER_EVERY);
    loop {
        tick.tick().await;
        let status = raft.status();
        let cluster = *cluster.borrow();
        peers.table(|table, _| table.note_progress(behind(&status)));
        match peers.table(|table, _| table.round(status.id, cluster, position(&status))) {
            Round::Probe(probes) => peers.probe(probes).await,
            Round::HandOver => hand_over(&raft, &status).await,
        }
    }
}

/// On a leader with a quorum, the answering servers that lack entries. A server that needs a
/// snapshot is left out, because its index stands still until the transfer ends.
fn behind(status: &Status) -> impl Iterator<Item = (RaftId, Option<u64>)> {
    let leads = status.is_leader() && status.leader.is_some();
    let [last, snapshot] = [status.last_log, status.snapshot].map(|at| at.map(|(index, _)| index));
    let others = status.peers.iter().filter(move |peer| {
        let answers = peer.last_answer.is_some_and(|ago| ago <= ANSWERING);
        peer.id != status.id && answers && peer.matched >= snapshot
    });
    let reached = others.map(|peer| (peer.id, peer.matched));
    let all = reached.chain([(status.id, status.commit)]);
    all.filter(move |(_, index)| leads && *index < last)
}

fn position(status: &Status) -> Position {
    match status.peer(status.id).and(status.leader.as_ref()) {
        None => Position::Leaderless,
        Some(_) if status.is_leader() => {
            let others = status.voters().filter(|voter| voter.id != status.id);
            let answers = others.filter_map(|voter| voter.last_answer);
            Position::Leader {
                voters: status.voters().count(),
                answering: answers.filter(|ago| *ago <= TIMEOUT).count(),
            }
        }
        Some((id, peer)) => Position::Follower(Leader {
            name: peer.name.clone(),
            addr: peer.rpc_addr,
            id: *id,
        }),
    }
}

async fn hand_over(raft: &Raft, status: &Status) {
    let addr = status
        .peer(status.id)
        .map(|own| own.peer.rpc_addr.to_string());
    warn!(target: "agent.server", addr, seconds = UNPROBED_ROUNDS,
        "handing leadership over: no other server can connect to this server's port; open it for \
         them, or correct `advertise_addr`");
    match raft.transfer_leader(None).await {
        Ok(()) => info!(target: "agent.server", "leadership handed over"),
        Err(error) => warn!(target: "agent.server", %error, "cannot hand leadership over"),
    }
}

async fn client_rounds(peers: &Peers, pool: &Pool, mut registered: watch::Receiver<bool>) {
    let mut members = peers.gossip.watch_servers();
    let mut known = BTreeSet::new();
    let mut rank_at = Instant::now();
    let mut failures = 0_u32;
    loop {
        let servers: Vec<Probe> = peers.table(|table, _| table.servers().collect());
        let is_ready = ask_reason(peers, &servers).await;
        let now = Instant::now();
        let fleet = peers.fleet();
        let addresses: BTreeSet<_> = servers.iter().map(|server| server.addr).collect();
        if addresses != known {
            known = addresses;
            rank_at = rank_at.min(now + RANK_WITHIN.at(fleet).mul_f64(rand::random()));
        }
        if now >= rank_at && !known.is_empty() {
            // The first probes open the connections, so that the second ones compare fairly.
            peers.probe(servers.clone()).await;
            peers.probe(servers).await;
            peers.table(|table, _| table.rank(rand::random));
            rank_at = now + RANK_EVERY.at(fleet).mul_f64(rand::random_range(1.0..1.5));
        }
        let pause = if is_ready {
            // With one connection for each client, more servers hold more clients.
            if let Some(server) = peers.table(|table, _| table.servers().next()) {
                pool.close_others(server.addr);
            }
            CLIENT_EVERY.at(fleet)
        } else {
            CLIENT_RETRY.backoff(fleet, failures)
        };
        failures = if is_ready {
            0
        } else {
            failures.saturating_add(1)
        };
        let pause = pause.mul_f64(rand::random_range(0.75..=1.0));
        tokio::select! {
            () = sleep_until(now + pause), if !known.is_empty() => {}
            Ok(()) = members.changed(), if known.is_empty() => {}
            // This agent has just registered in the catalog, so there must be a leader. Check
            // readiness again immediately.
            Ok(()) = registered.changed() => {}
            else => return,
        }
    }
}

/// Asks the client's preferred server whether the cluster is ready, and returns `true` if so. If
/// that server is unresponsive, has no leader, joins or leaves, a few other servers are asked too. The
/// best answer is published to `peers.reason`.
async fn ask_reason(peers: &Peers, servers: &[Probe]) -> bool {
    let turn = servers.get(..CLIENT_TRIES).unwrap_or(servers);
    let Some((first, others)) = turn.split_first() else {
        return false;
    };
    peers.probe(vec![*first]).await;
    let mut best = peers.table(|table, _| table.choose(&[*first]));
    if !matches!(&best, Some(Ok(told)) if !told.is_leaderless() && !told.is_in_transit()) {
        peers.probe(others.to_vec()).await;
        best = peers.table(|table, _| table.choose(turn));
    }
    let is_ready = matches!(&best, Some(Ok(told)) if told.is_ready());
    publish(&peers.reason, best);
    is_ready
}

async fn send(peers: &Peers, pool: &Pool, probe: Probe) {
    let sent = peers.now();
    // `kind_of` takes only a failed TLS handshake for a refusal.
    let is_refused = |error: &RpcError| kind_of(error) == ExchangeFailureKind::Refused;
    let result = ask(peers, pool, probe).await.map_err(|error| Failure {
        error: chain(&error),
        is_tls: matches!(&error, CallError::Rpc(rpc) if is_refused(rpc)),
    });
    peers.table(|table, now| table.record(probe, result, sent, now));
}

/// Sends one probe.
async fn ask(peers: &Peers, pool: &Pool, probe: Probe) -> Result<Answer, CallError> {
    let Probe { to, addr, question } = probe;
    Ok(match question {
        Question::Reason => {
            // A client is not ready by the word of a server that it sends no requests to.
            check_receiver(OLDEST, addr, &*peers.gossip.servers())?;
            Answer::Reason(call::why().send(pool, addr, TIMEOUT).await?)
        }
        Question::Standing => {
            let answer = call::bootstrap(Message::Ask)
                .send(pool, addr, TIMEOUT)
                .await?;
            if answer.from != to {
                return Err(NodeError::Failed(format!("another server answers at {addr}")).into());
            }
            Answer::Standing(answer.standing)
        }
        Question::Ping => {
            call::leader().send(pool, addr, TIMEOUT).await?;
            Answer::Alive
        }
        Question::LeaderOf(own) => {
            let asked = call::raft_configuration(true).send(pool, addr, TIMEOUT);
            Answer::Leader(leader_of(own, &asked.await?.peers))
        }
        Question::Removal(own) => {
            let entry = call::removal(own).send(pool, addr, TIMEOUT).await?;
            if entry
                .as_ref()
                .is_some_and(|entry| entry.removal.raft_id == own)
            {
                peers.removal.send_replace(entry);
            }
            Answer::Alive
        }
    })
}

/// Whether the server answers a small request but not a large one. That blocks the connection of `pool`.
pub async fn loses_large(pool: &Pool, addr: SocketAddr) -> bool {
    let is_last_hop = true;
    let request = Request::Why;
    // A server ignores bytes after a request.
    let padded = encode(&(
        Envelope {
            is_last_hop,
            request,
        },
        vec![0_u8; LARGE_BYTES],
    ));
    let (Ok(_), Ok(padded)) = (call::why().send(pool, addr, LARGE_TIMEOUT).await, padded) else {
        return false;
    };
    let sent = pool.call(addr, padded, LARGE_TIMEOUT).await;
    matches!(sent, Err(RpcError::Deadline { .. }))
}

/// Finds the leader in `peers`, a raft configuration that another server reported. Returns `None`
/// if this server (`own`) is missing from `peers`, or is itself listed as the leader.
fn leader_of(own: RaftId, peers: &[RaftPeer]) -> Option<Leader> {
    let is_in = peers.iter().any(|peer| peer.raft_id == own);
    let leader = peers.iter().find(|peer| peer.is_leader)?;
    (is_in && leader.raft_id != own).then(|| Leader {
        name: leader.name.clone(),
        addr: leader.address,
        id: leader.raft_id,
    })
}
