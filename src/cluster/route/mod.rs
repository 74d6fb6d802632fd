//! Routes a request to a server that can handle it, retrying while no such server is available.
//!
//! A client uses the first server in [`Peers`]; a server uses the leader. While there is no leader,
//! a request is retried for up to `performance.rpc_hold_timeout` (7 s by default, as in Consul). A
//! write with an unknown outcome is never retried: if the first attempt succeeded, the retry could
//! overwrite another client's later write.

pub mod download;
mod leaderless;
mod rates;
mod remote;
mod results;
pub(crate) mod secondaries;
#[cfg(test)]
mod tests;

pub use rates::warn_of_rate;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_api::{ApiCaller, INLINE_BYTES_MAX, NodeError, Workers, overloaded};
use quorate_autojoin::peers::Probe;
use quorate_base::host::Host;
use quorate_base::telemetry::series;
use quorate_base::types::{Datacenter, ExponentialBackoff, FleetInterval, MemberStatus, chain};
use quorate_gossip::Gossip;
use quorate_gossip::members::alive_servers;
use quorate_server::protocol::call::Call;
use quorate_server::protocol::table::Class;
use quorate_server::protocol::upgrade::check_receiver;
use quorate_server::protocol::{self, Request, Response};
use quorate_server::rpc::{Outcome, Pool, RpcError};
use quorate_server::serve::limits::{Limiter, write_turn};
use quorate_server::serve::local::Local;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::membership::evidence::Evidence;
use crate::peers::Peers;
use crate::peers::datacenters::Datacenters;

/// Initial retry backoff. It doubles up to [`PAUSE_MAX`], and is cut short when the leader changes.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// Maximum backoff between two attempts in a small cluster, and during an election.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// In a longer outage, a client's backoff grows to this, by a quarter each time.
const PAUSE_OUTAGE: FleetInterval = FleetInterval {
    least: Duration::from_millis(100),
    per_second: 1_000,
};
/// How long a client waits for the response to a read before probing whether the server hangs. The
/// wait doubles after each probe.
///
/// Most reads finish within one second. This value also leaves more than half of `rpc_hold_timeout`
/// for a retry on another server.
const CHECK_FIRST: Duration = Duration::from_secs(1);
/// While a blocking read waits, the client probes the server to detect a hang. This is the maximum
/// interval between those probes.
const CHECK_MAX: Duration = Duration::from_secs(30);

/// Sends each request to a server that can handle it. Requests come from this agent itself or from
/// other agents.
#[derive(Debug)]
pub struct Router {
    gossip: Gossip,
    pool: Pool,
    /// Connections for large requests and responses, so that those delay no session renewal.
    bulk: Pool,
    workers: Workers,
    local: Option<Local>,
    hold: Duration,
    peers: Arc<Peers>,
    /// Lets a client hold requests until its first attempt to join is over.
    pub(crate) join_evidence: Option<watch::Receiver<Evidence>>,
    /// Whether only a server that enforces ACLs may answer.
    pub(crate) needs_acls: bool,
    own: Datacenter,
    /// `None` on a client.
    pub datacenters: Option<Arc<Datacenters>>,
    pub limiter: Arc<Limiter>,
    /// On a server without a leader, another server that has one.
    current_server: Mutex<Option<SocketAddr>>,
}

/// The result of one attempt.
enum Attempt {
    Answer(Response),
    Retry(NodeError),
    Fatal(NodeError),
}

impl Router {
    /// Creates a router. A server passes its own raft node; a client has none.
    pub fn new(
        gossip: Gossip,
        pool: Pool,
        peers: Arc<Peers>,
        local: Option<Local>,
        hold: Duration,
        host: &dyn Host,
    ) -> Self {
        let workers = local
            .as_ref()
            .map_or_else(|| Workers::of(host), |local| local.workers().clone());
        let limiter = match &local {
            Some(local) => Arc::clone(&local.limiter),
            None => Arc::new(Limiter::new(workers.refusals().clone())),
        };
        Self {
            own: gossip.own().datacenter,
            join_evidence: None,
            current_server: Mutex::default(),
            datacenters: None,
            limiter,
            gossip,
            bulk: pool.sibling(),
            workers,
            pool,
            local,
            hold,
            peers,
            needs_acls: false,
        }
    }

    /// Whether a caller's requests are for another datacenter.
    pub fn is_remote(&self, caller: &ApiCaller) -> bool {
        let name = caller.datacenter.as_deref();
        name.is_some_and(|name| name != self.own.as_str())
    }

    /// Routes a request and returns its typed result.
    ///
    /// # Errors
    /// `NoServers` if this client knows no server after its first attempt to join. Otherwise the
    /// error of the last attempt, once `rpc_hold_timeout` has expired.
    pub fn ask<T>(&self, call: Call<T>) -> impl Future<Output = Result<T, NodeError>> {
        self.ask_for(ApiCaller::default(), call)
    }

    /// Like [`Self::ask`], on behalf of a caller.
    pub fn ask_for<T>(
        &self,
        caller: ApiCaller,
        call: Call<T>,
    ) -> impl Future<Output = Result<T, NodeError>> {
        series::CLIENT_RPC.count();
        let Call { request, answer } = call;
        self.forward(caller, request).map(move |response| {
            answer(response.inspect_err(|_| series::CLIENT_RPC_FAILED.count())?)
        })
    }

    /// Routes a request like [`Self::ask`] does, but returns the raw response. The response can
    /// then be relayed to the agent that sent the request.
    ///
    /// This is not an `async fn`, whose future would hold a second copy of the request for the whole
    /// duration of a blocking query.
    pub fn forward(
        &self,
        mut caller: ApiCaller,
        mut request: Request,
    ) -> impl Future<Output = Result<Response, NodeError>> {
        let is_status = caller.is_server || matches!(request, Request::Leader | Request::Peers);
        caller.needs_acls |= self.needs_acls && !is_status;
        caller.forces_deny |= self.needs_acls && self.local.is_some();
        if !self.is_remote(&caller) {
            caller.datacenter = None;
        }
        async move {
            if self.local.is_none() {
                self.limiter.admit_own(&request)?;
            }
            let _turn = write_turn(&self.workers, self.local(), &caller, &request).await?;
            let deadline = Instant::now() + self.hold + request.wait();
            let mut pause = PAUSE_MIN;
            loop {
                // A new leader ends the pause below, even if it came during the attempt. A stale
                // read does not go to the leader, so it looks for one only after it has failed.
                let leader = || self.local.as_ref().and_then(Local::leader);
                let tried = (!request.is_stale()).then(leader);
                let last = match self.attempt(&caller, &request, deadline).await {
                    Attempt::Answer(response) => return Ok(response),
                    Attempt::Fatal(error) => {
                        self.note_failure(&caller, &request, deadline);
                        return Err(error);
                    }
                    Attempt::Retry(_) if request.is_poll() => return Err(NodeError::NoLeader),
                    Attempt::Retry(error) => error,
                };
                // A server without a leader holds a request until up to `PAUSE_MAX` before its own
                // deadline. A further attempt would time out, and blame that server.
                if Instant::now() + pause.max(PAUSE_MAX) >= deadline || self.is_stopping() {
                    return Err(last);
                }
                Box::pin(self.wait(pause, tried.unwrap_or_else(leader))).await;
                pause = self.next_pause(pause);
                request.limit_wait(deadline.saturating_duration_since(Instant::now() + self.hold));
            }
        }
    }

    fn next_pause(&self, pause: Duration) -> Duration {
        if pause < PAUSE_MAX || self.local.is_some() {
            return (pause * 2).min(PAUSE_MAX);
        }
        let most = PAUSE_OUTAGE.at(self.peers.fleet());
        let next = (pause + pause / 4).min(most);
        next.mul_f64(rand::random_range(0.9..=1.0)).max(PAUSE_MAX)
    }

    /// Tells readiness about a write that has failed after a long wait.
    fn note_failure(&self, caller: &ApiCaller, request: &Request, deadline: Instant) {
        let waited = (Instant::now() + self.hold).saturating_duration_since(deadline);
        let is_own_write = caller.datacenter.is_none() && matches!(request, Request::Write(_));
        if is_own_write && waited > CHECK_FIRST {
            self.peers.write_timed_out(waited);
        }
    }

    /// This server's own raft node and state; `None` on a client.
    pub const fn local(&self) -> Option<&Local> {
        self.local.as_ref()
    }

    /// The threads for large work.
    pub const fn workers(&self) -> &Workers {
        &self.workers
    }

    /// The connections to other agents.
    pub const fn pool(&self) -> &Pool {
        &self.pool
    }

    /// The connections for large responses.
    pub const fn bulk(&self) -> &Pool {
        &self.bulk
    }

    /// Whether this agent is a server that is shutting down, so that requests should go to another
    /// server.
    pub(crate) fn is_stopping(&self) -> bool {
        let local = self.local.as_ref();
        local.is_some_and(|local| local.stopping().is_cancelled())
    }

    /// Sleeps for `pause`. Returns early if the leader is no longer `leader`, or the agent stops.
    async fn wait(&self, pause: Duration, leader: Option<SocketAddr>) {
        let Some(local) = &self.local else {
            return sleep(pause).await;
        };
        let changed = local.leader_changed(leader);
        let _either_is_fine = timeout(pause, local.stopping().run_until_cancelled(changed)).await;
    }

    async fn attempt(&self, caller: &ApiCaller, request: &Request, deadline: Instant) -> Attempt {
        let Some(local) = &self.local else {
            return Box::pin(self.attempt_as_client(caller, request, deadline)).await;
        };
        if caller.datacenter.is_some() {
            return Box::pin(self.attempt_remote(local, caller, request, deadline)).await;
        } else if let Request::Wan(request) = request {
            return Box::pin(self.attempt_wan(local, caller, request, deadline)).await;
        }
        if let Some(other) = self.stand_in(local, caller, request)
            && let Some(answered) = Box::pin(self.ask_stand_in(other, caller, request)).await
        {
            return answered;
        }
        match local.answer(None, caller, request).await {
            Response::NotLeader => {}
            response => return classify(response),
        }
        // The leader of a replaced cluster may not know that yet, and would acknowledge writes.
        let may_forward = !(local.backups.state().is_fenced && request.row().class == Class::Data);
        let leader = if may_forward { local.leader() } else { None };
        match leader {
            Some(leader) => {
                Box::pin(self.ask_leader(local, leader, caller, request, deadline)).await
            }
            None => Attempt::Retry(NodeError::NoLeader),
        }
    }

    async fn ask_leader(
        &self,
        local: &Local,
        leader: SocketAddr,
        caller: &ApiCaller,
        request: &Request,
        deadline: Instant,
    ) -> Attempt {
        // Reads are safe to retry, so abandon this attempt as soon as the leader changes.
        tokio::select! {
            tried = self.send(&leader, caller, request, true, deadline) => tried,
            () = local.leader_changed(Some(leader)), if !request.is_change() => {
                Attempt::Retry(NodeError::NoLeader)
            }
        }
    }

    async fn attempt_as_client(
        &self,
        caller: &ApiCaller,
        request: &Request,
        deadline: Instant,
    ) -> Attempt {
        self.await_first_join().await;
        let server = match self.first_server(request) {
            Ok(server) => server,
            Err(error) => return Attempt::Fatal(error),
        };
        // Stop waiting for a read if the server is no longer alive in gossip or stops answering
        // probes. Reads are safe to retry.
        let is_read = !request.is_change();
        let tried = tokio::select! {
            tried = self.send(&server.addr, caller, request, false, deadline) => tried,
            () = self.gone(server.addr), if is_read => Attempt::Retry(NodeError::NoLeader),
            () = self.silent(server), if is_read => Attempt::Retry(NodeError::NoLeader),
        };
        let is_good_server = match &tried {
            // The response is another datacenter's, and says nothing about this server.
            Attempt::Answer(_) | Attempt::Fatal(_) if caller.datacenter.is_some() => true,
            // A stale read succeeded, but another server may have newer data.
            Attempt::Answer(Response::Selected(reading)) => reading.known_leader,
            Attempt::Answer(_) | Attempt::Fatal(NodeError::Invalid(_)) => true,
            Attempt::Fatal(error) => {
                error.is_refusal()
                    // The caches of a large fleet fill every server, so moving on would never end.
                    || (request.is_refresh() && error.is_limit())
                    || error.exceeds_allowance()
            }
            Attempt::Retry(_) => false,
        };
        if !is_good_server {
            self.peers.table(|table, _| table.demote(server.to));
        }
        tried
    }

    /// Programs send requests as soon as the API listens, which is before any server is known. This
    /// waits at most until `rpc_hold_timeout` after the agent's start, so an outage holds nothing up.
    async fn await_first_join(&self) {
        let left = self.hold.saturating_sub(self.peers.now());
        if !left.is_zero()
            && let Some(mut evidence) = self.join_evidence.clone()
        {
            tokio::select! {
                biased;
                () = self.servers_known() => {}
                _ = evidence.wait_for(|evidence| evidence.is_first_round_over) => {}
                () = sleep(left) => {}
            }
        }
    }

    /// The server that a client prefers. One that is too old for the request comes last.
    fn first_server(&self, request: &Request) -> Result<Probe, NodeError> {
        let members = self.gossip.servers();
        let fits =
            |server: &Probe| check_receiver(request.row().since, server.addr, &*members).is_ok();
        let first = self.peers.table(|table, _| {
            let fitting = table.servers().find(fits);
            fitting.or_else(|| table.servers().next())
        });
        first.ok_or(NodeError::NoServers)
    }

    /// Returns once gossip no longer sees the server alive.
    async fn gone(&self, server: SocketAddr) {
        let mut members = self.gossip.watch_servers();
        while self.servers().contains(&server) {
            if members.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// The task that ends all requests to a server at the moment when gossip fails it.
    ///
    /// A server that leaves finishes its writes itself. One that stays failed may still be used,
    /// because raft can know a leader that gossip does not reach.
    pub(crate) fn close_failed(&self) -> impl Future<Output = ()> + use<> {
        let pool = self.pool.clone();
        let bulk = self.bulk.clone();
        let mut members = self.gossip.watch_servers();
        let mut before = Arc::clone(&members.borrow_and_update());
        async move {
            while members.changed().await.is_ok() {
                let now = Arc::clone(&members.borrow_and_update());
                let failed = now
                    .iter()
                    .filter(|member| member.status == MemberStatus::Failed);
                let failed: Vec<_> = failed.map(|member| member.info.node_id).collect();
                let ended =
                    alive_servers(&before).filter(|server| failed.contains(&server.0.info.node_id));
                for (_, role) in ended {
                    pool.close(role.rpc_addr);
                    bulk.close(role.rpc_addr);
                }
                before = now;
            }
        }
    }

    /// Returns once the server stops responding to probes. Gossip alone is too slow: a request
    /// would time out before gossip detects a hung process.
    async fn silent(&self, server: Probe) {
        let mut backoff = ExponentialBackoff::new(CHECK_FIRST, CHECK_MAX);
        loop {
            sleep(backoff.next_pause()).await;
            let since = self.peers.now().saturating_sub(CHECK_FIRST);
            if !Box::pin(self.peers.answers(server.to, server.addr, since)).await {
                return;
            }
        }
    }

    /// Addresses of the servers that are alive in gossip.
    pub fn servers(&self) -> Vec<SocketAddr> {
        let members = self.gossip.servers();
        alive_servers(&members)
            .map(|(_, server)| server.rpc_addr)
            .collect()
    }

    /// Returns whether this agent may register its own node in the catalog. A client always may.
    /// A server may only while it is in the raft configuration.
    pub fn may_register(&self) -> bool {
        self.local.as_ref().is_none_or(Local::is_peer)
    }

    /// Waits until this client knows at least one live server. If this agent is itself a server,
    /// returns immediately.
    pub async fn servers_known(&self) {
        let mut members = self.gossip.watch_servers();
        while self.local.is_none() && self.servers().is_empty() {
            if members.changed().await.is_err() {
                return;
            }
        }
    }

    /// How long the server that gets a request may take for it.
    fn patience(&self, request: &Request, deadline: Instant) -> Duration {
        let left = deadline.saturating_duration_since(Instant::now());
        if request.is_change() {
            // A change cannot be repeated, so allow for slow disks. By default this outlasts the
            // leader's own wait for the commit.
            left + self.hold / 2
        } else {
            left
        }
    }

    async fn send(
        &self,
        to: &SocketAddr,
        caller: &ApiCaller,
        request: &Request,
        is_last_hop: bool,
        deadline: Instant,
    ) -> Attempt {
        if let Err(error) = check_receiver(request.row().since, *to, &*self.gossip.servers()) {
            return Attempt::Fatal(error);
        }
        let payload = match protocol::encode_request(is_last_hop, caller, request) {
            Ok(payload) => payload,
            Err(error) => return Attempt::Fatal(NodeError::Failed(error.to_string())),
        };
        // Wait slightly past the deadline. The remote server also retries until the deadline, and
        // its error is more informative than a local timeout. If that server may forward the
        // request, wait longer still, because the error has two hops to travel back.
        let slack = PAUSE_MAX * if is_last_hop { 1 } else { 3 };
        let timeout = self.patience(request, deadline) + slack;
        let is_chunk = matches!(request, Request::Chunk { .. }) || request.is_bulk();
        let is_bulk = payload.len() > INLINE_BYTES_MAX || is_chunk;
        let pool = if is_bulk { &self.bulk } else { &self.pool };
        let answer = match pool.call(*to, payload, timeout).await {
            Ok(answer) => answer,
            Err(error) => return after_failure(request, *to, &error),
        };
        match protocol::decode(&answer) {
            Ok(response) => classify(response),
            Err(error) => Attempt::Fatal(NodeError::Failed(format!(
                "invalid response from {to}: {error}"
            ))),
        }
    }
}

/// Classifies a response. "No leader" is retryable, because the request was not executed.
fn classify(response: Response) -> Attempt {
    match response {
        Response::NotLeader | Response::Failed(NodeError::NoLeader) => {
            Attempt::Retry(NodeError::NoLeader)
        }
        Response::Failed(error) => Attempt::Fatal(error),
        response => Attempt::Answer(response),
    }
}

/// Decides whether a request may be retried after an RPC error.
fn after_failure(request: &Request, to: SocketAddr, error: &RpcError) -> Attempt {
    let text = NodeError::Failed(format!("rpc error making call to {to}: {}", chain(error)));
    match (error.outcome(), request.row().how_to_verify) {
        _ if matches!(error, RpcError::Busy { .. }) => {
            Attempt::Retry(overloaded(&error.to_string()))
        }
        // Another attempt would get the same refusal.
        (Outcome::Answered, _) => Attempt::Fatal(text),
        (Outcome::NotSent, _) => Attempt::Retry(NodeError::NoLeader),
        (Outcome::Unknown, Some(verify)) => Attempt::Fatal(NodeError::Failed(format!(
            "the write may or may not have been done: {to} stopped responding during the request \
             ({error}); {verify} before writing again"
        ))),
        (Outcome::Unknown, None) => Attempt::Retry(text),
    }
}
