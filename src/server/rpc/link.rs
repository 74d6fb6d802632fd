//! An established outbound connection: sends requests and delivers their responses.
//!
//! A `Link` owns the socket and tracks the requests that await a response. When the connection ends
//! for any reason, all of those requests fail.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use quorate_base::host::Stream;
use quorate_base::tls::Fault;
use quorate_base::types::ClusterId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::codec::FramedRead;

use super::frame::{Frame, FrameDecoder, Kind, READ_BYTES};
use super::outbound::{Dialler, Outgoing};
use super::outbox::{Outbox, let_others_queue};
use super::{Outcome, Refusal, Remote, RpcError};

/// A request that has left the queue and awaits its response.
struct Waiter {
    /// The cluster id that we sent with the request.
    cluster: Option<ClusterId>,
    reply: oneshot::Sender<Result<Bytes, RpcError>>,
}

/// An outbound connection that has completed the handshake.
pub(super) struct Link<'a> {
    dialler: &'a Dialler,
    pub(super) remote: Remote,
    waiting: HashMap<u64, Waiter>,
    next_id: u64,
    /// Whether the connection is draining: it sends no new requests and waits for pending
    /// responses.
    is_closing: bool,
    /// Whether any request has succeeded. A success shows that the peer accepts our certificate.
    has_succeeded: bool,
    outbox: Outbox,
}

impl<'a> Link<'a> {
    pub(super) fn new(dialler: &'a Dialler, remote: Remote) -> Self {
        Self {
            dialler,
            remote,
            waiting: HashMap::new(),
            next_id: 0,
            is_closing: false,
            has_succeeded: false,
            outbox: Outbox::default(),
        }
    }

    /// Runs the connection until it ends, then fails all pending requests. Returns why the
    /// connection ended.
    pub(super) async fn run(
        mut self,
        stream: Stream,
        requests: &mut mpsc::Receiver<Outgoing>,
    ) -> io::Error {
        let error = Arc::new(match self.exchange(stream, requests).await {
            Ok(()) => io::ErrorKind::ConnectionAborted.into(),
            Err(error) => error,
        });
        for (_id, waiter) in self.waiting.drain() {
            drop(waiter.reply.send(Err(RpcError::Broken {
                addr: self.remote.addr,
                outcome: Outcome::Unknown,
                source: Arc::clone(&error),
            })));
        }
        error.kind().into()
    }

    /// Sends and receives frames until the connection fails or is no longer used.
    async fn exchange(
        &mut self,
        stream: Stream,
        requests: &mut mpsc::Receiver<Outgoing>,
    ) -> io::Result<()> {
        let limits = self.dialler.limits;
        let (from, mut to) = tokio::io::split(stream);
        let decoder = FrameDecoder {
            payload_bytes: limits.payload_bytes,
        };
        let mut frames = FramedRead::with_capacity(from, decoder, READ_BYTES);
        let mut last_request = Instant::now();
        let idle_timer = tokio::time::sleep(limits.idle);
        tokio::pin!(idle_timer);
        let dialler = self.dialler;
        while !(self.is_closing && self.waiting.is_empty()) {
            tokio::select! {
                request = requests.recv(), if !self.is_closing && self.outbox.remaining() < limits.unsent_bytes => {
                    let Some(request) = request else { return Ok(()) };
                    last_request = Instant::now();
                    self.enqueue(request);
                    let_others_queue(self.waiting.len()).await;
                    self.enqueue_more(requests);
                }
                frame = frames.next() => match frame {
                    Some(frame) => {
                        self.handle_frame(frame?)?;
                        if self.is_closing {
                            self.refuse_queued(requests);
                        }
                    }
                    None => return Err(io::ErrorKind::UnexpectedEof.into()),
                },
                ids = dialler.abandoned.take() => self.cancel(ids),
                written = self.outbox.write_some(&mut to, limits.stall),
                    if self.outbox.has_work() => written?,
                () = &mut idle_timer => {
                    if self.waiting.is_empty() && last_request.elapsed() >= limits.idle {
                        return Ok(());
                    }
                    idle_timer.as_mut().reset(Instant::now() + limits.idle);
                }
            }
        }
        Ok(())
    }

    /// Moves further queued requests to the write buffer, so that they go out in the same write.
    fn enqueue_more(&mut self, requests: &mut mpsc::Receiver<Outgoing>) {
        while self.outbox.remaining() < self.dialler.limits.unsent_bytes {
            match requests.try_recv() {
                Ok(request) => self.enqueue(request),
                Err(_empty_or_closed) => return,
            }
        }
    }

    /// Queues a request for writing, unless it has been cancelled.
    fn enqueue(&mut self, request: Outgoing) {
        let id = self.next_id;
        if !request.ticket.claim(id) {
            return;
        }
        self.next_id = id.wrapping_add(1);
        let cluster = self.dialler.identity.cluster();
        self.outbox.push(Frame {
            kind: Kind::Request,
            id,
            cluster,
            payload: request.payload,
        });
        let reply = request.reply;
        self.waiting.insert(id, Waiter { cluster, reply });
    }

    /// Forgets requests whose callers have gone, and tells the peer.
    fn cancel(&mut self, ids: Vec<u64>) {
        for id in ids {
            if self.waiting.remove(&id).is_some() {
                self.outbox.push(Frame {
                    kind: Kind::Cancel,
                    id,
                    cluster: None,
                    payload: Bytes::new(),
                });
            }
        }
    }

    /// Delivers a response to its waiter.
    fn handle_frame(&mut self, frame: Frame) -> io::Result<()> {
        self.dialler.frames_received.fetch_add(1, Ordering::Relaxed);
        if matches!(frame.kind, Kind::Request | Kind::Cancel) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "expected a response frame, but received a request",
            ));
        }
        if frame.kind == Kind::Closing {
            self.handle_closing(frame.id);
            return Ok(());
        }
        // If the request was cancelled, there may be no caller waiting for this response.
        if let Some(waiter) = self.waiting.remove(&frame.id) {
            let answer = self.to_result(frame, waiter.cluster);
            self.track_tls_status(&answer);
            drop(waiter.reply.send(answer));
        }
        Ok(())
    }

    /// Checks a response to see whether the peer accepts our TLS certificate. If not, this
    /// connection is closed. The next request then reconnects, and presents the new certificate if
    /// there has been a reload.
    fn track_tls_status(&mut self, answer: &Result<Bytes, RpcError>) {
        let tls = self.dialler.identity.tls();
        match answer {
            Ok(_) if !self.has_succeeded => {
                tls.well(self.remote.addr);
                self.has_succeeded = true;
            }
            Err(RpcError::Refused { source, .. }) => {
                if let Some(fault) = Fault::of_refusal(&source.reason) {
                    tls.note(self.remote.addr, false, &fault);
                    self.is_closing = true;
                }
            }
            _ => {}
        }
    }

    /// Handles the peer's notice that it is shutting down. No new requests are sent. Pending
    /// requests with an id of `from` or higher fail, because the peer will not run them.
    fn handle_closing(&mut self, from: u64) {
        self.is_closing = true;
        let not_sent = self.not_sent();
        for (_id, waiter) in self.waiting.extract_if(|id, _waiter| *id >= from) {
            drop(waiter.reply.send(Err(not_sent.clone())));
        }
    }

    /// Fails all queued requests with `NotSent`.
    fn refuse_queued(&self, requests: &mut mpsc::Receiver<Outgoing>) {
        requests.close();
        while let Ok(request) = requests.try_recv() {
            drop(request.reply.send(Err(self.not_sent())));
        }
    }

    fn not_sent(&self) -> RpcError {
        RpcError::Broken {
            addr: self.remote.addr,
            outcome: Outcome::NotSent,
            source: Arc::new(io::ErrorKind::ConnectionAborted.into()),
        }
    }

    /// Converts a response frame to the result of its request.
    fn to_result(&self, frame: Frame, ours: Option<ClusterId>) -> Result<Bytes, RpcError> {
        let (kind, cluster) = (frame.kind, frame.cluster);
        let addr = self.remote.addr;
        let identity = &self.dialler.identity;
        match kind {
            Kind::Conflict => Err(RpcError::ClusterConflict {
                conflict: identity.conflict(&self.remote, ours, cluster),
                outcome: Outcome::NotSent,
            }),
            Kind::Busy => Err(RpcError::Busy { addr }),
            Kind::Answer | Kind::Refusal | Kind::Request | Kind::Closing | Kind::Cancel => {
                identity.admit(&self.remote, cluster).map_err(|conflict| {
                    RpcError::ClusterConflict {
                        conflict,
                        outcome: Outcome::Unknown,
                    }
                })?;
                if kind == Kind::Answer {
                    return Ok(frame.payload);
                }
                let source = Refusal::new(String::from_utf8_lossy(&frame.payload));
                Err(RpcError::Refused { addr, source })
            }
        }
    }
}
