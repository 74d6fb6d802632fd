//! Requests to other agents: one connection per address, kept, shared and replaced.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::outbound::{Connection, Dialler, Outgoing};
use super::{Identity, Limits, Outcome, RpcError};
use crate::host::{Host, Real};

/// The connections to other agents. Clones share them; the last one dropped closes them.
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
    connections: Mutex<HashMap<SocketAddr, Connection>>,
}

impl Pool {
    /// A pool without connections; each is made by the first call to its address.
    pub fn new(identity: Identity) -> Self {
        Self::with_limits(identity, Limits::default())
    }

    /// As [`Pool::new`], with other limits.
    pub fn with_limits(identity: Identity, limits: Limits) -> Self {
        Self::on(Arc::new(Real), identity, limits)
    }

    /// As [`Pool::with_limits`], dialling from the given host, which may be simulated.
    pub fn on(host: Arc<dyn Host>, identity: Identity, limits: Limits) -> Self {
        Self {
            shared: Arc::new(Shared {
                host,
                identity,
                limits,
                connections: Mutex::default(),
            }),
        }
    }

    /// Sends a request to the agent at an address and waits for its answer, `deadline` at most,
    /// dialling included. Never sends a request twice that may have run.
    ///
    /// # Errors
    ///
    /// Any `RpcError` except `AddressInUse` and `Bind`; [`RpcError::outcome`] says whether the
    /// request may have run.
    ///
    /// # Cancel safety
    ///
    /// A call that is dropped may have been sent, and may still run on the other agent.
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
        let until = Until {
            at: Instant::now() + deadline,
            deadline,
        };
        match self.attempt(addr, payload.clone(), until).await {
            // The pooled connection broke or expired before the request was sent. Retry once on a
            // new connection.
            Err(RpcError::Broken {
                outcome: Outcome::NotSent,
                ..
            }) => self.attempt(addr, payload, until).await,
            answer => answer,
        }
    }

    async fn attempt(
        &self,
        addr: SocketAddr,
        payload: Bytes,
        until: Until,
    ) -> Result<Bytes, RpcError> {
        let connection = self.connection(addr);
        let heard = connection.heard();
        let claimed = Arc::new(AtomicBool::new(false));
        let (reply, answer) = oneshot::channel();
        let request = Outgoing {
            payload,
            claimed: Arc::clone(&claimed),
            reply,
        };
        let exchange = async {
            if connection.send(request).await {
                answer.await.ok()
            } else {
                None
            }
        };
        let answered = timeout_at(until.at, exchange).await;
        if let Ok(Some(answer)) = answered {
            return answer;
        }
        let outcome = if claimed.swap(true, Ordering::AcqRel) {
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
        if outcome == Outcome::Unknown && connection.heard() == heard {
            self.retire(addr, &connection);
        }
        Err(RpcError::Deadline {
            addr,
            deadline: until.deadline,
            outcome,
        })
    }

    /// The kept connection, or a new one.
    fn connection(&self, addr: SocketAddr) -> Connection {
        let mut connections = self.shared.connections();
        if let Some(connection) = connections.get(&addr)
            && !connection.is_closed()
        {
            return connection.clone();
        }
        connections.retain(|_addr, connection| !connection.is_closed());
        let connection = Connection::open(Dialler {
            addr,
            host: Arc::clone(&self.shared.host),
            identity: self.shared.identity.clone(),
            limits: self.shared.limits,
            heard: Arc::default(),
        });
        connections.insert(addr, connection.clone());
        connection
    }

    /// Makes new calls open a new connection; pending calls keep the old one. After a partition,
    /// TCP on Linux may wait two minutes to retransmit (RFC 6298, section 2.5), while a new
    /// connection works at once.
    fn retire(&self, addr: SocketAddr, silent: &Connection) {
        let mut connections = self.shared.connections();
        if connections
            .get(&addr)
            .is_some_and(|kept| kept.is_same(silent))
        {
            connections.remove(&addr);
        }
    }
}

impl Shared {
    /// The lock is held for a look-up only, never over an await.
    fn connections(&self) -> std::sync::MutexGuard<'_, HashMap<SocketAddr, Connection>> {
        self.connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// When a call ends at the latest.
#[derive(Debug, Clone, Copy)]
struct Until {
    at: Instant,
    deadline: Duration,
}
