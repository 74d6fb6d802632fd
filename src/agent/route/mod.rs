//! Sends a request to a server that can answer it, and holds it while there is none.
//!
//! A client uses the server that is first in [`Peers`]; a server uses the leader. While there is no
//! leader, a request waits for `performance.rpc_hold_timeout` (7 s by default, as in Consul) and is
//! tried again. A write whose result is unknown is never repeated: if it was done the first time,
//! the repetition could undo a write that another client made in between.

pub(crate) mod local;
pub(crate) mod session_timers;
mod snapshots;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod voters;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::agent::common::members::alive_servers;
use crate::agent::peers::Peers;
use crate::agent::protocol::call::Call;
use crate::agent::protocol::{self, Envelope, Request, Response};
use crate::gossip::Gossip;
use crate::http::NodeError;
use crate::peers::Probe;
use crate::rpc::{Outcome, Pool, RpcError};
use crate::telemetry::series;
use local::Local;

/// Pause before the second attempt. It doubles up to [`PAUSE_MAX`], and ends early when the leader
/// changes.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// Longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// After this time without an answer to a read, a client checks whether the server answers at all.
/// The time doubles with each check. Chosen: few reads take so long, and together with the check it
/// is less than half of the hold time.
const CHECK_FIRST: Duration = Duration::from_secs(1);
/// Longest time between two checks: a blocking read may wait for minutes.
const CHECK_MAX: Duration = Duration::from_secs(30);

/// Finds a server for requests of this agent, and for requests that other agents send here.
#[derive(Debug)]
pub(crate) struct Router {
    gossip: Gossip,
    pool: Pool,
    local: Option<Local>,
    hold: Duration,
    peers: Arc<Peers>,
}

/// The result of one attempt.
#[expect(
    clippy::large_enum_variant,
    reason = "a box would cost every request an allocation"
)]
enum Try {
    Answer(Response),
    Again(NodeError),
    Fatal(NodeError),
}

impl Router {
    /// Creates a router. A server passes its own raft node; a client has none.
    pub(crate) fn new(
        gossip: Gossip,
        pool: Pool,
        peers: Arc<Peers>,
        local: Option<Local>,
        hold: Duration,
    ) -> Self {
        Self {
            gossip,
            pool,
            local,
            hold,
            peers,
        }
    }

    /// Gets the answer to a request, or says why there is none.
    ///
    /// # Errors
    /// `NoServers`, at once, on a client that knows none. Otherwise the error of the last attempt,
    /// when the hold time is over.
    pub(crate) async fn ask<T>(&self, call: Call<T>) -> Result<T, NodeError> {
        series::CLIENT_RPC.count();
        let response = self.forward(call.request).await;
        (call.answer)(response.inspect_err(|_| series::CLIENT_RPC_FAILED.count())?)
    }

    /// Like [`Self::ask`], for another agent's request, whose response is passed on as it is.
    pub(crate) async fn forward(&self, mut request: Request) -> Result<Response, NodeError> {
        let deadline = Instant::now() + self.hold + request.wait();
        let mut pause = PAUSE_MIN;
        loop {
            let leader = self.local.as_ref().and_then(Local::leader);
            let last = match self.attempt(&request, deadline).await {
                Try::Answer(response) => return Ok(response),
                Try::Fatal(error) => return Err(error),
                Try::Again(error) => error,
            };
            if Instant::now() + pause >= deadline || self.is_stopping() {
                return Err(last);
            }
            Box::pin(self.wait(pause, leader)).await;
            pause = (pause * 2).min(PAUSE_MAX);
            request =
                request.within(deadline.saturating_duration_since(Instant::now() + self.hold));
        }
    }

    /// This server's own raft node and state; `None` on a client.
    pub(crate) const fn local(&self) -> Option<&Local> {
        self.local.as_ref()
    }

    /// The connections to other agents.
    pub(crate) const fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Whether this agent is a server that is stopping. Its callers should ask another server.
    pub(crate) fn is_stopping(&self) -> bool {
        let local = self.local.as_ref();
        local.is_some_and(|local| local.stopping().is_cancelled())
    }

    /// Waits for the pause, or until the leader differs from that of the last attempt, or the agent
    /// stops.
    async fn wait(&self, pause: Duration, leader: Option<SocketAddr>) {
        let until = Instant::now() + pause;
        let changed = async {
            match &self.local {
                Some(local) => {
                    let changed = local.leader_changed(leader);
                    local.stopping().run_until_cancelled(changed).await;
                }
                None => std::future::pending().await,
            }
        };
        let _either_is_fine = timeout_at(until, changed).await;
    }

    async fn attempt(&self, request: &Request, deadline: Instant) -> Try {
        let Some(local) = &self.local else {
            return Box::pin(self.attempt_as_client(request, deadline)).await;
        };
        match local.answer(request).await {
            Response::NotLeader => match local.leader() {
                Some(leader) => Box::pin(self.ask_leader(local, leader, request, deadline)).await,
                None => Try::Again(NodeError::NoLeader),
            },
            response => verdict(response),
        }
    }

    async fn ask_leader(
        &self,
        local: &Local,
        leader: SocketAddr,
        request: &Request,
        deadline: Instant,
    ) -> Try {
        let sent = self.send(leader, request, true, deadline);
        if request.is_change() {
            return sent.await;
        }
        // Reads can be repeated, so do not wait for a server that hangs or is gone.
        tokio::select! {
            tried = sent => tried,
            () = local.leader_changed(Some(leader)) => Try::Again(NodeError::NoLeader),
        }
    }

    async fn attempt_as_client(&self, request: &Request, deadline: Instant) -> Try {
        let Some(server) = self.peers.table(|table, _| table.servers().next()) else {
            return Try::Fatal(NodeError::NoServers);
        };
        let sent = self.send(server.addr, request, false, deadline);
        let tried = if request.is_change() {
            sent.await
        } else {
            // Reads can be repeated, so do not wait for a server that hangs or is gone.
            tokio::select! {
                tried = sent => tried,
                () = self.gone(server.addr) => Try::Again(NodeError::NoLeader),
                () = self.silent(server) => Try::Again(NodeError::NoLeader),
            }
        };
        if !matches!(tried, Try::Answer(_)) {
            self.peers.table(|table, _| table.demote(server.to));
        }
        tried
    }

    /// Returns once gossip no longer sees the server alive.
    async fn gone(&self, server: SocketAddr) {
        let mut members = self.gossip.watch();
        while self.servers().contains(&server) {
            if members.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Returns once the server fails its probes. Gossip keeps a hanging process for longer than a
    /// request may wait.
    async fn silent(&self, server: Probe) {
        let mut pause = CHECK_FIRST;
        loop {
            sleep(pause).await;
            let since = self.peers.now().saturating_sub(CHECK_FIRST);
            if !self.peers.answers(server.to, server.addr, since).await {
                return;
            }
            pause = (pause * 2).min(CHECK_MAX);
        }
    }

    /// Addresses of the servers that are alive in gossip.
    pub(crate) fn servers(&self) -> Vec<SocketAddr> {
        let members = self.gossip.members();
        alive_servers(&members)
            .map(|(_, server)| server.rpc_addr)
            .collect()
    }

    /// Whether this agent may write its own node to the catalogue. A server that left, or has not
    /// been added to raft yet, may not.
    pub(crate) fn is_welcome(&self) -> bool {
        self.local.as_ref().is_none_or(Local::is_peer)
    }

    /// Returns once there is a server to ask. On a server it returns at once.
    pub(crate) async fn servers_known(&self) {
        let mut members = self.gossip.watch();
        while self.local.is_none() && self.servers().is_empty() {
            if members.changed().await.is_err() {
                return;
            }
        }
    }

    async fn send(
        &self,
        to: SocketAddr,
        request: &Request,
        is_last_hop: bool,
        deadline: Instant,
    ) -> Try {
        let envelope = Envelope {
            is_last_hop,
            request: request.clone(),
        };
        let payload = match protocol::encode(&envelope) {
            Ok(payload) => payload,
            Err(error) => return Try::Fatal(NodeError::Failed(error.to_string())),
        };
        // The receiver holds the request as long as this agent does. The extra time lets its error
        // arrive before this agent gives up. Over two hops there is more extra time, so that the
        // last server's error, the most precise one, arrives.
        let slack = PAUSE_MAX * if is_last_hop { 1 } else { 3 };
        let patience = deadline.saturating_duration_since(Instant::now()) + slack;
        let answer = match self.pool.call(to, payload, patience).await {
            Ok(answer) => answer,
            Err(error) => return after_failure(request, to, &error),
        };
        match protocol::decode(&answer) {
            Ok(response) => verdict(response),
            Err(error) => Try::Fatal(NodeError::Failed(format!("answer of {to}: {error}"))),
        }
    }
}

/// What an answer means for the request. If there is no leader, nothing was done and another
/// attempt may succeed.
fn verdict(response: Response) -> Try {
    match response {
        Response::NotLeader | Response::Failed(NodeError::NoLeader) => {
            Try::Again(NodeError::NoLeader)
        }
        Response::Failed(error) => Try::Fatal(error),
        response => Try::Answer(response),
    }
}

/// Decides whether a request without an answer may be sent again.
fn after_failure(request: &Request, to: SocketAddr, error: &RpcError) -> Try {
    let text = NodeError::Failed(format!("rpc error making call to {to}: {error}"));
    match (error.outcome(), request) {
        (Outcome::NotSent, _) => Try::Again(NodeError::NoLeader),
        (Outcome::Unknown, Request::Write(_)) => Try::Fatal(NodeError::Failed(format!(
            "the write may or may not have been done: {to} went away while it was under way \
             ({error}); read the key before writing again"
        ))),
        (Outcome::Unknown, request) if request.is_change() => {
            Try::Fatal(NodeError::Failed(format!(
                "the change may or may not have been made: {to} went away while it was under way \
             ({error}); look at the raft configuration before asking again"
            )))
        }
        _ => Try::Again(text),
    }
}
