//! The HTTP server, which accepts connections and serves the API until shutdown.
//!
//! The server limits the number of connections, both in total and per client. Request
//! headers have a size limit and a timeout; the `request` module enforces the limits for bodies.
//! A response that the client stops reading and a graceful shutdown have timeouts too.
//!
//! Only HTTP/1 is supported, because an idle HTTP/2 connection would never time out.

mod administrator;
mod clients;
pub(super) mod compression;
pub(super) mod csrf;
mod ending;
pub(super) mod endpoint;
pub(super) mod endpoints;
mod escape;
pub(super) mod in_process;
pub(super) mod listener;
pub(super) mod path;
pub(super) mod permission;
pub(super) mod reply;
pub(super) mod request;
pub(super) mod rules;
mod slots;
mod timer;

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use futures_util::FutureExt as _;
use futures_util::future::{Either, ready};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_api::Reader;
use quorate_api::node::Node;
use quorate_base::host::{Refused, Stream, drain, propagate_panic, run_blocking};
use quorate_base::log::{debug, warn};
use quorate_base::tls::Tls;
use quorate_base::types::Warning;
use quorate_state::limits::Rule;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::server::endpoint::Context;
use crate::server::listener::{Connection, Listener, Origin};
use administrator::Administrator;
use clients::{ClientSlot, Clients};
use slots::{Exceeded, SPARE_HEADER_TIMEOUT, SPARE_TIMEOUT, Slot, Slots};
use timer::HeaderTimer;

/// Maximum size of the request line and headers in bytes; enough for a long percent-encoded key.
const HEAD_BYTES_MAX: usize = 64 * 1024;

/// How long in-flight requests may keep running at shutdown. This is long enough for a write to
/// finish, but short enough that a service manager such as systemd does not kill the agent first.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Backoff after `accept` fails. Such a failure usually means that file descriptors are exhausted.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The response to a client that has too many connections, with Consul's status.
const TOO_MANY: &[u8] = b"HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\n\
    Content-Type: text/plain\r\nContent-Length: 58\r\n\r\ntoo many connections from this address (rule: connections)";

/// The HTTP API server of an agent. Clone it to serve several listeners. All clones share the
/// connection limits and shut down together.
#[derive(Clone)]
pub struct Api {
    context: Context,
    stopping: CancellationToken,
    slots: Arc<Slots>,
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
    /// Creates the API of an agent. The `reader` has the cache, which DNS shares.
    pub fn new(node: Arc<dyn Node>, reader: Reader) -> Self {
        let stopping = CancellationToken::new();
        Self {
            context: Context::new(node, reader, stopping.clone()),
            stopping,
            slots: Arc::default(),
            clients: Arc::default(),
        }
    }

    /// Changes whenever a connection meets a limit, and tells which.
    pub fn refusals(&self) -> watch::Receiver<Option<Warning>> {
        self.slots.refusals.subscribe()
    }

    /// Serves the HTTP API on `listener` until `stop` is ready.
    ///
    /// The server then stops accepting connections, fails blocking queries with 500 immediately, and
    /// gives other requests 5 seconds to finish. Returns when the last connection is closed.
    ///
    /// # Panics
    /// When an endpoint panics.
    ///
    /// # Cancel safety
    /// Dropping the future closes the listener and all connections immediately. A `leave` in progress
    /// still runs to completion.
    pub async fn serve(self, listener: Listener, stop: impl Future<Output = ()>) {
        let mut connections = JoinSet::new();
        {
            let accepting = self.accept(&listener, &mut connections);
            tokio::select! {
                () = accepting => {}
                () = stop => {}
            }
        }
        drop(listener);
        self.stopping.cancel();
        let ending = async {
            while let Some(ended) = connections.join_next().await {
                propagate_panic(ended);
            }
        };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, ending)
            .await
            .is_err()
        {
            warn!(
                count = connections.len(),
                "closed connections with unfinished http requests"
            );
        }
        connections.shutdown().await;
    }

    /// Runs the accept loop, which never returns. Connections that exceed a connection limit are
    /// closed.
    async fn accept(&self, listener: &Listener, connections: &mut JoinSet<()>) {
        let (mut refused, mut over_limit) = (Refused::default(), Refused::default());
        let mut spares = self.slots.spare_list();
        loop {
            let accepted = tokio::select! {
                Some(ended) = connections.join_next() => {
                    propagate_panic(ended);
                    continue;
                }
                accepted = listener.accept(self.context.rules.config.write_timeout) => accepted,
            };
            let (connection, origin) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    if let Some(count) = refused.tell() {
                        warn!(%error, count, "http accept failed");
                    }
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            let slot = self.slots.take(origin);
            if slot.as_ref().is_none_or(|slot| slot.is_spare)
                && let Some(count) = over_limit.tell()
            {
                let (addr, limit) = (origin.ip.map(tracing::field::display), &self.slots.limit);
                warn!(addr, count, %limit, "http connections rejected: limit reached");
            }
            let Some(slot) = slot else { continue };
            let accepted = self.count(slot, origin);
            let has_to_end = accepted.spare.map(|_| spares.add());
            let (api, tls) = (self.clone(), listener.tls.clone());
            connections.spawn(async move {
                tokio::select! {
                    () = api.serve_connection(connection, tls, &accepted) => {}
                    () = accepted.time_is_up(has_to_end) => {}
                }
            });
        }
    }

    /// Serves one connection. If the connection uses TLS, performs the handshake first.
    async fn serve_connection(self, connection: Connection, tls: Option<Tls>, accepted: &Accepted) {
        let administrator = match connection.process {
            Some(process) => Box::pin(run_blocking(move || Administrator::of(&process)))
                .await
                .flatten(),
            None => None,
        };
        let stream = match tls {
            None => Some(connection.stream),
            Some(tls) => {
                let timeout = self.context.node.http().handshake_within;
                // Box the handshake future, so that its 4 KiB are freed when it completes rather
                // than when the connection closes.
                Box::pin(connection.handshake(&tls, timeout)).await
            }
        };
        if let Some(mut stream) = stream
            && self
                .serve_http(&mut stream, accepted, administrator.as_ref())
                .await
        {
            Box::pin(self.stopping.run_until_cancelled(drain(&mut stream))).await;
        }
    }

    /// Counts a new connection for its address. Unix socket clients have none, and are exempt.
    fn count(&self, slot: Slot, origin: Origin) -> Accepted {
        let max = self.context.node.http().max_conns_per_client;
        let address = origin.ip.filter(|_| max > 0);
        let client = address.map(|address| self.clients.open(address, max));
        let beyond = client.as_ref().filter(|it| !it.is_counted());
        let spare = beyond.map(|it| self.note_limit(it, origin));
        Accepted {
            spare: slot.is_spare.then_some(Exceeded::Total).or(spare),
            slot,
            client,
            origin,
        }
    }

    fn note_limit(&self, client: &ClientSlot, origin: Origin) -> Exceeded {
        let (addr, max) = (origin.ip.map(tracing::field::display), client.max);
        debug!(addr, "http client is at its limit of connections");
        self.slots.refusals.send_replace(Some(Warning::new(
            format!("a client has reached its limit of {max} connections to the HTTP API"),
            "Find it (`ss -tnp`), or raise `limits.http_max_conns_per_client` and reload.",
        )));
        Exceeded::PerClient
    }

    /// The limit that a request's connection is beyond.
    fn exceeded<T>(&self, accepted: &Accepted, request: &Request<T>) -> Option<Exceeded> {
        if accepted.slot.is_spare {
            return Some(Exceeded::Total);
        }
        let beyond = accepted.client.as_ref().filter(|it| !it.assign(request));
        beyond.map(|it| self.note_limit(it, accepted.origin))
    }

    /// Serves HTTP requests on an established stream. Returns whether the client may have a last
    /// response to read.
    async fn serve_http(
        &self,
        stream: &mut Stream,
        accepted: &Accepted,
        administrator: Option<&Administrator>,
    ) -> bool {
        let (mut builder, origin, spare) = (Builder::new(), accepted.origin, accepted.spare);
        let config = &self.context.rules.config;
        if spare.is_some() {
            builder
                .keep_alive(false)
                .header_read_timeout(SPARE_HEADER_TIMEOUT);
        } else {
            // hyper starts this timer as soon as it waits for the next request.
            builder.header_read_timeout(config.idle_timeout.max(config.read_header_timeout));
        }
        builder
            .timer(HeaderTimer::new())
            .max_header_size(HEAD_BYTES_MAX)
            .max_buf_size(HEAD_BYTES_MAX)
            // Capitalise header names as Go does, because scripts match them case-sensitively.
            .title_case_headers(true);
        let (input_ended, may_wait) = (Notify::new(), AtomicBool::new(false));
        let service = service_fn(|request: Request<hyper::body::Incoming>| {
            may_wait.store(ending::may_wait(request.uri()), Ordering::Relaxed);
            let is_snapshot = request.uri().path() == "/v1/snapshot";
            let exceeded = self.exceeded(accepted, &request);
            let admitted = exceeded.map_or(Ok(None), |it| self.slots.admit(it, &request));
            let (answer, permit) = match admitted {
                Err(refusal) => {
                    let workers = self.context.reader.workers();
                    workers.refusals().note(Rule::Connections, &refusal);
                    (Either::Left(ready(refusal.into_response())), None)
                }
                Ok(permit) => {
                    let mut request = request.map(Body::new);
                    if let Some(administrator) = administrator {
                        request.extensions_mut().insert(administrator.clone());
                    }
                    (Either::Right(self.context.answer(request, origin)), permit)
                }
            };
            let finish = move |response: Response<Body>| {
                drop(permit);
                let is_cut_short = is_snapshot && !response.status().is_success();
                announce_close(response, exceeded.is_some() || is_cut_short)
            };
            answer.map(finish).never_error()
        });
        let ended = {
            let stream = escape::Escaping::new(&mut *stream);
            let stream = ending::Watched::new(stream, &input_ended, config.read_header_timeout);
            let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
            // Each poll locks the token, so connections do not share one.
            let stopping = self.stopping.child_token();
            let mut is_closing = false;
            loop {
                tokio::select! {
                    biased;
                    ended = connection.as_mut() => break ended,
                    () = input_ended.notified(), if !is_closing => {
                        if may_wait.load(Ordering::Relaxed) {
                            return false;
                        }
                    }
                    () = stopping.cancelled(), if !is_closing => {}
                }
                is_closing = true;
                connection.as_mut().graceful_shutdown();
            }
        };
        if spare == Some(Exceeded::PerClient) && ended.as_ref().is_err_and(hyper::Error::is_timeout)
        {
            return stream.write_all(TOO_MANY).await.is_ok();
        }
        let ended = ended.inspect_err(|error| debug!(%error, "http connection failed"));
        ended.err().is_none_or(|error| error.is_parse())
    }

    /// Handles an in-process request from another part of the agent.
    pub(super) async fn answer(&self, request: Request<Body>) -> Response<Body> {
        self.context.answer(request, Origin::LOCAL).await
    }
}

/// Ends a connection that is beyond a limit, or on which a request body was left unread.
fn announce_close(mut response: Response<Body>, has_to_end: bool) -> Response<Body> {
    if has_to_end || response.status() == StatusCode::PAYLOAD_TOO_LARGE {
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(header::CONNECTION, close);
    }
    response
}

/// Where a connection comes from, and how the limits count it.
struct Accepted {
    origin: Origin,
    slot: Slot,
    client: Option<ClientSlot>,
    /// The limit that it was beyond when it was accepted.
    spare: Option<Exceeded>,
}

impl Accepted {
    /// Completes when a spare connection has to end. One whose request has shown a client with room
    /// is no longer spare.
    async fn time_is_up(&self, has_to_end: Option<oneshot::Receiver<()>>) {
        if let Some(has_to_end) = has_to_end {
            drop(Box::pin(tokio::time::timeout(SPARE_TIMEOUT, has_to_end)).await);
            if self.slot.is_spare || !self.client.as_ref().is_some_and(ClientSlot::is_counted) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::testing::FakeNode;

    #[tokio::test]
    async fn connection_above_limit_is_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let api = Api {
            slots: Arc::new(Slots::new(1, String::new())),
            ..Arc::new(FakeNode::default()).api()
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
        let (listener, mut connections) = (Listener::from(listener), JoinSet::new());
        tokio::select! {
            () = api.accept(&listener, &mut connections) => {}
            asked = tokio::time::timeout(Duration::from_mins(1), asking) => asked.unwrap(),
        }
    }
}
