//! A connection pool for requests to other agents, with one shared connection per address.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::host::{Host, lock};
use quorate_base::types::Datacenter;
use tokio::runtime::Handle;
use tokio::sync::{broadcast, oneshot};
use tokio::time::{Instant, timeout_at};

use super::identity::Peers;
use super::outbound::{Connection, Dialler, Outgoing, Ticket};
use super::{Identity, Limits, Outcome, PeerIdentity, RpcError};

/// How many failed peers a connection may have to read about at once: more than there are servers.
const FAILED_MAX: usize = 32;

/// The connections to other agents. Clones share the connections, which close when the last clone
/// is dropped.
///
/// Frames on a connection are sent in order. Use a second pool for large payloads, such as
/// snapshots, so that they do not delay urgent ones, such as heartbeats.
#[derive(Debug, Clone)]
pub struct Pool {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    host: Arc<dyn Host>,
    identity: Identity,
    limits: Limits,
    /// Where the connections' tasks run. `None` is the runtime of the first request.
    runtime: Option<Handle>,
    /// Lock it only for a lookup, never across an await.
    connections: Mutex<HashMap<SocketAddr, Connection>>,
    /// Tells the connections of a failed peer. It also reaches those that were retired.
    failed: broadcast::Sender<SocketAddr>,
}

impl Pool {
    /// Creates an empty pool. A connection is opened on the first request to its address.
    ///
    /// The connections run on `runtime`, or else on that of the first request.
    pub fn new(
        runtime: Option<Handle>,
        host: Arc<dyn Host>,
        identity: Identity,
        limits: Limits,
    ) -> Self {
        Self {
            shared: Arc::new(Shared {
                host,
                identity,
                limits,
                runtime,
                connections: Mutex::default(),
                failed: broadcast::Sender::new(FAILED_MAX),
            }),
        }
    }

    /// Creates an empty pool with the same settings, for traffic that must not delay this pool's.
    pub fn sibling(&self) -> Self {
        self.with_identity(self.shared.identity.clone())
    }

    /// Like [`Self::sibling`], with connections that `host` opens.
    pub fn through(&self, host: Arc<dyn Host>) -> Self {
        let shared = &self.shared;
        Self::new(
            shared.runtime.clone(),
            host,
            shared.identity.clone(),
            shared.limits,
        )
    }

    fn with_identity(&self, identity: Identity) -> Self {
        let shared = &self.shared;
        let host = Arc::clone(&shared.host);
        Self::new(shared.runtime.clone(), host, identity, shared.limits)
    }

    /// Creates an empty pool that names no cluster, so that servers of any cluster answer. It must
    /// carry no request of a user.
    pub fn without_cluster(&self) -> Self {
        self.with_identity(self.shared.identity.without_cluster())
    }

    /// Closes the connections on which no request waits, except that to `addr`.
    pub fn close_others(&self, addr: SocketAddr) {
        let mut connections = lock(&self.shared.connections);
        connections.retain(|to, connection| *to == addr || connection.is_in_use());
    }

    /// Closes the connections to a peer that has failed. Their requests end at once, each with its
    /// true [`Outcome`]. A later request connects again.
    pub fn close(&self, addr: SocketAddr) {
        lock(&self.shared.connections).remove(&addr);
        let _none_is_open = self.shared.failed.send(addr);
    }

    /// Creates an empty pool for the servers of a datacenter, or of any. Its frames name no cluster,
    /// so each request of a user must.
    pub fn to_datacenter(&self, name: Option<&Datacenter>) -> Self {
        let mut identity = self.shared.identity.without_cluster();
        identity.peers = Peers::Datacenter(name.cloned());
        self.with_identity(identity)
    }

    /// Sends a request to the agent at `addr` and waits for the response. `deadline` limits the
    /// total time, including connecting. A request that may have run is never retried.
    ///
    /// # Errors
    ///
    /// [`RpcError::outcome`] says whether the request may have run.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the request may still run on the other agent. That agent is told,
    /// as it is after the deadline, and stops a read.
    pub async fn call(
        &self,
        addr: SocketAddr,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, RpcError> {
        let max_bytes = self.shared.limits.payload_bytes;
        if payload.len() > max_bytes {
            return Err(RpcError::Large {
                addr,
                bytes: payload.len(),
                max_bytes,
            });
        }
        let until = Deadline {
            at: Instant::now() + deadline,
            deadline,
        };
        match self.attempt(&addr, &payload, &until).await {
            // The pooled connection broke or expired before the request was sent. Retry once on a
            // new connection.
            Err(RpcError::Broken {
                outcome: Outcome::NotSent,
                ..
            }) => Box::pin(self.attempt(&addr, &payload, &until)).await,
            answer => answer,
        }
    }

    /// Borrows its arguments, because the future of a blocking query would hold each copy twice.
    async fn attempt(
        &self,
        addr: &SocketAddr,
        payload: &Bytes,
        until: &Deadline,
    ) -> Result<Bytes, RpcError> {
        let connection = self.connection(*addr);
        let frames_received = connection.frames_received();
        let ticket = Ticket::new();
        let (reply, answer) = oneshot::channel();
        let request = Outgoing {
            payload: payload.clone(),
            ticket: ticket.clone(),
            reply,
        };
        let mut pending = Pending {
            connection: &connection,
            ticket: Some(ticket),
        };
        let exchange = async {
            connection.send(request).await;
            answer.await.ok()
        };
        let answered = timeout_at(until.at, exchange).await;
        if let Ok(Some(answer)) = answered {
            pending.ticket = None;
            return answer;
        }
        let addr = *addr;
        let outcome = if pending.abandon() {
            Outcome::Unknown
        } else {
            Outcome::NotSent
        };
        if answered.is_ok() {
            return Err(RpcError::Broken {
                addr,
                outcome,
                source: Arc::new(io::ErrorKind::NotConnected.into()),
            });
        }
        if outcome == Outcome::Unknown && connection.frames_received() == frames_received {
            self.retire(addr, &connection);
        }
        Err(RpcError::Deadline {
            addr,
            deadline: until.deadline,
            outcome,
        })
    }

    /// Returns the pooled connection to `addr`, or opens a new connection.
    fn connection(&self, addr: SocketAddr) -> Connection {
        let mut connections = lock(&self.shared.connections);
        if let Some(connection) = connections.get(&addr)
            && !connection.is_closed()
            // A reload has turned TLS on. Pending requests keep the old connection.
            && !(connection.is_plain && self.shared.identity.tls().dials_tls())
        {
            return connection.clone();
        }
        connections.retain(|_addr, connection| !connection.is_closed());
        let _spawns_there = self.shared.runtime.as_ref().map(Handle::enter);
        let connection = Connection::open(self.dialler(addr), self.shared.failed.subscribe());
        connections.insert(addr, connection.clone());
        connection
    }

    /// Who answers at `addr`, as a handshake on a connection of its own shows.
    pub async fn party_at(&self, addr: SocketAddr) -> Option<PeerIdentity> {
        let dialler = self.dialler(addr);
        let (_stream, link) = dialler.dial().await.ok()?;
        Some(link.remote.party)
    }

    fn dialler(&self, addr: SocketAddr) -> Dialler {
        Dialler {
            addr,
            host: Arc::clone(&self.shared.host),
            identity: self.shared.identity.clone(),
            limits: self.shared.limits,
            frames_received: Arc::default(),
            abandoned: Arc::default(),
        }
    }

    /// Removes an unresponsive connection from the pool, so that the next request reconnects.
    /// Pending requests keep using the old connection.
    ///
    /// This speeds up recovery after a network partition. A new connection works at once, but on
    /// the old connection Linux may wait two minutes to retransmit (RFC 6298, section 2.5).
    fn retire(&self, addr: SocketAddr, silent: &Connection) {
        let mut connections = lock(&self.shared.connections);
        if connections
            .get(&addr)
            .is_some_and(|kept| kept.is_same(silent))
        {
            connections.remove(&addr);
        }
    }
}

/// A request whose caller is waiting. Dropping it abandons the request.
struct Pending<'a> {
    connection: &'a Connection,
    /// `None` once the request is answered or abandoned.
    ticket: Option<Ticket>,
}

impl Pending<'_> {
    /// Returns whether the request had been sent.
    fn abandon(&mut self) -> bool {
        let sent = self.ticket.take().and_then(|ticket| ticket.withdraw());
        sent.inspect(|id| self.connection.abandoned.add(*id))
            .is_some()
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.abandon();
    }
}

/// A request's deadline, with the original timeout for error messages.
#[derive(Debug, Clone, Copy)]
struct Deadline {
    at: Instant,
    deadline: Duration,
}
