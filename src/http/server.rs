//! Accepts connections and serves the API on them until it is told to stop.
//!
//! The server limits the number of connections (in total and per client address), the size and read
//! time of request headers and bodies (see `request` for bodies), and the duration of a graceful
//! shutdown. Only HTTP/1 is supported, because an idle HTTP/2 connection would never time out.

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, Response};
use futures_util::FutureExt as _;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::endpoint::Behind;
use super::listener::{Door, Origin, Visitor};
use super::node::Node;
use crate::host::{Refused, Stream, descriptor_share};
use crate::tls::Tls;

/// Maximum number of connections, further capped at a third of the file descriptor limit. Excess
/// connections are closed. The limit is high because each blocking query holds a connection, and
/// proxies watch thousands of services.
const CONNECTIONS_MAX: usize = 50_000;

/// Maximum size of the request line and headers in bytes; enough for a long percent-encoded key.
const HEAD_BYTES_MAX: usize = 64 * 1024;

/// Timeout for receiving a request's headers, which is also the idle timeout of a connection. It
/// exceeds the 90 s idle timeout of Go's and reqwest's connection pools, so that the client closes
/// first. Otherwise a client could send a request on a connection that the server has just closed.
const HEAD_WITHIN: Duration = Duration::from_secs(100);

/// Grace period for in-flight requests at shutdown. It is longer than a write takes, and shorter
/// than the stop timeout of service managers.
const STOP_WITHIN: Duration = Duration::from_secs(5);

/// Backoff after `accept` fails, which usually means that file descriptors are exhausted.
const ACCEPT_REST: Duration = Duration::from_millis(100);

/// Consul's response to a client with too many connections.
const TOO_MANY: &[u8] = b"HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\n\
    Content-Type: text/plain\r\nContent-Length: 38\r\n\r\ntoo many connections from this address";

/// Serves the HTTP API of an agent until `stop` is ready.
///
/// The server then stops accepting connections, fails blocking queries with 503 immediately, and
/// gives other requests 5 seconds to finish. Returns when the last connection is closed.
///
/// # Panics
/// When an endpoint panics.
///
/// # Cancel safety
/// Dropping the future closes the listener and all connections immediately. A `leave` in progress
/// still runs to completion.
pub async fn serve(listener: TcpListener, node: Arc<dyn Node>, stop: impl Future<Output = ()>) {
    Api::new(node).serve(listener.into(), stop).await;
}

/// The API of one agent, with any number of listeners. Clones share its limits and stop together.
#[derive(Clone)]
pub struct Api {
    behind: Behind,
    stopping: CancellationToken,
    slots: Arc<Semaphore>,
    clients: Arc<Clients>,
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api")
            .field("clients", &self.clients)
            .finish_non_exhaustive()
    }
}

impl Api {
    /// Creates the API of an agent.
    pub fn new(node: Arc<dyn Node>) -> Self {
        let stopping = CancellationToken::new();
        Self {
            behind: Behind::new(node, stopping.clone()),
            stopping,
            slots: Arc::new(Semaphore::new(CONNECTIONS_MAX.min(descriptor_share()))),
            clients: Arc::default(),
        }
    }

    /// Serves one listener, like [`serve`].
    ///
    /// # Panics
    /// If an endpoint panics.
    pub async fn serve(self, door: Door, stop: impl Future<Output = ()>) {
        let mut connections = JoinSet::new();
        {
            let accepting = self.accept(&door, &mut connections);
            tokio::select! {
                () = accepting => {}
                () = stop => {}
            }
        }
        drop(door);
        self.stopping.cancel();
        let ending = async {
            while let Some(ended) = connections.join_next().await {
                pass_panic_on(ended);
            }
        };
        if tokio::time::timeout(STOP_WITHIN, ending).await.is_err() {
            warn!(
                count = connections.len(),
                "closed connections with unfinished http requests"
            );
        }
        connections.shutdown().await;
    }

    /// Accepts connections for ever, up to the limit.
    async fn accept(&self, door: &Door, connections: &mut JoinSet<()>) {
        let (mut refused, mut crowded) = (Refused::default(), Refused::default());
        loop {
            let accepted = tokio::select! {
                Some(ended) = connections.join_next() => {
                    pass_panic_on(ended);
                    continue;
                }
                accepted = door.accept() => accepted,
            };
            let (visitor, origin) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    if let Some(count) = refused.tell() {
                        warn!(%error, count, "http accept failed");
                    }
                    tokio::time::sleep(ACCEPT_REST).await;
                    continue;
                }
            };
            let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
                if let Some(count) = crowded.tell() {
                    let addr = origin.0.map(tracing::field::display);
                    warn!(addr, count, "http connections closed, too many in all");
                }
                continue;
            };
            let is_plain = door.tls().is_none();
            let Some(place) = self.admit(slot, &visitor, origin, is_plain) else {
                continue;
            };
            let (api, tls) = (self.clone(), door.tls().cloned());
            connections.spawn(async move {
                api.attend(visitor, tls, origin).await;
                drop(place);
            });
        }
    }

    /// Serves one connection, after the handshake if it uses TLS.
    async fn attend(self, visitor: Visitor, tls: Option<Tls>, origin: Origin) {
        let stream = match tls {
            None => Some(visitor.into_stream()),
            Some(tls) => {
                let within = self.behind.node.http().handshake_within;
                // Boxed, so that the connection does not keep the handshake's 4 KiB while it is open.
                Box::pin(visitor.seal(&tls, within)).await
            }
        };
        if let Some(stream) = stream {
            self.talk(stream, origin).await;
        }
    }

    /// Counts a new connection for its client address; `None` if that address has too many.
    /// Connections over a unix socket have no address and count only towards the total.
    fn admit(
        &self,
        slot: OwnedSemaphorePermit,
        visitor: &Visitor,
        origin: Origin,
        is_plain: bool,
    ) -> Option<(OwnedSemaphorePermit, Option<Seat>)> {
        let Some(client) = origin.0 else {
            return Some((slot, None));
        };
        let max = self.behind.node.http().max_conns_per_client;
        let Some(seat) = Clients::seat(&self.clients, client, max) else {
            debug!(addr = %client, "http connection refused, too many from this address");
            if is_plain {
                visitor.tell(TOO_MANY);
            }
            return None;
        };
        Some((slot, Some(seat)))
    }

    /// Serves HTTP requests on an established stream.
    async fn talk(&self, stream: Stream, origin: Origin) {
        let mut builder = Builder::new();
        builder
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_WITHIN)
            .max_buf_size(HEAD_BYTES_MAX)
            // Capitalise header names as Go does, because scripts match them case-sensitively.
            .title_case_headers(true);
        let service = service_fn(|request: Request<hyper::body::Incoming>| {
            let answer = self.behind.answer(request.map(Body::new), origin);
            answer.never_error()
        });
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = self.stopping.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            debug!(%error, "http connection broken");
        }
    }

    /// Handles an in-process request from another part of the agent.
    pub(super) async fn answer(&self, request: Request<Body>) -> Response<Body> {
        self.behind.answer(request, Origin(None)).await
    }
}

/// Propagates a connection task's panic. This stops the agent, which is safer than running on in an
/// inconsistent state.
fn pass_panic_on(ended: Result<(), JoinError>) {
    if let Err(error) = ended
        && let Ok(panic) = error.try_into_panic()
    {
        std::panic::resume_unwind(panic);
    }
}

/// Counts the connections of each client address.
#[derive(Debug, Default)]
struct Clients {
    counts: Mutex<HashMap<IpAddr, usize>>,
}

impl Clients {
    /// Counts a connection, unless the address has reached its limit; 0 is no limit.
    fn seat(clients: &Arc<Self>, client: IpAddr, max: usize) -> Option<Seat> {
        let mut counts = clients
            .counts
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(client).or_default();
        if max > 0 && *count >= max {
            return None;
        }
        *count += 1;
        Some(Seat {
            clients: Arc::clone(clients),
            client,
        })
    }
}

/// Counts one connection against its client's limit until dropped.
#[derive(Debug)]
struct Seat {
    clients: Arc<Clients>,
    client: IpAddr,
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut counts = self
            .clients
            .counts
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = counts.get_mut(&self.client) {
            *count = count.saturating_sub(1);
            if *count == 0 {
                counts.remove(&self.client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;
    use crate::http::fake::FakeNode;

    #[tokio::test]
    async fn a_connection_above_the_bound_is_closed_and_those_below_are_served() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let api = Api {
            slots: Arc::new(Semaphore::new(1)),
            ..Api::new(Arc::new(FakeNode::default()))
        };
        let asking = async {
            let mut within = TcpStream::connect(addr).await.unwrap();
            let mut above = TcpStream::connect(addr).await.unwrap();
            assert_eq!(above.read(&mut [0; 12]).await.unwrap(), 0);
            let request = b"GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n";
            within.write_all(request).await.unwrap();
            let mut answer = [0; 12];
            within.read_exact(&mut answer).await.unwrap();
            assert_eq!(&answer, b"HTTP/1.1 200");
        };
        let (door, mut connections) = (Door::from(listener), JoinSet::new());
        tokio::select! {
            () = api.accept(&door, &mut connections) => {}
            asked = tokio::time::timeout(HEAD_WITHIN / 2, asking) => asked.unwrap(),
        }
    }

    #[test]
    fn a_connection_that_goes_makes_room_for_one_of_its_address() {
        let clients = Arc::new(Clients::default());
        let [ip, other] = [[192, 0, 2, 1], [192, 0, 2, 2]].map(IpAddr::from);
        let seat = |ip| Clients::seat(&clients, ip, 200);
        let mut seats: Vec<Seat> = std::iter::from_fn(|| seat(ip)).collect();
        assert_eq!(seats.len(), 200);
        assert!(seat(other).is_some());
        assert!(Clients::seat(&clients, ip, 0).is_some());
        drop(seats.pop());
        assert!(seat(ip).is_some());
        drop(seats);
        assert!(clients.counts.lock().unwrap().is_empty());
    }
}
