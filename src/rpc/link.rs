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
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::codec::FramedRead;

use super::frame::{Frame, FrameDecoder, Kind, READ_BYTES};
use super::outbound::{Dialler, Outgoing};
use super::outbox::{Outbox, let_others_queue};
use super::{Outcome, Refusal, Remote, RpcError};
use crate::host::Stream;
use crate::tls::Fault;
use crate::types::ClusterId;

/// Cancelled requests are swept from the map of pending requests only if the map has at least this
/// many entries. The map must also have doubled in size since the last sweep.
const SWEEP_MIN: usize = 64;

/// A request that has left the queue and awaits its response.
struct Waiter {
    /// The cluster id that we sent with the request.
    cluster: Option<ClusterId>,
    reply: oneshot::Sender<Result<Bytes, RpcError>>,
}

/// An outbound connection that has completed the handshake.
pub(super) struct Link<'a> {
    dialler: &'a Dialler,
    remote: Remote,
    waiting: HashMap<u64, Waiter>,
    sweep_at: usize,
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
            sweep_at: SWEEP_MIN,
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
        loop {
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
                            if self.waiting.is_empty() {
                                return Ok(());
                            }
                        }
                    }
                    None => return Err(io::ErrorKind::UnexpectedEof.into()),
                },
                written = self.outbox.write_some(&mut to, limits.stall),
                    if self.outbox.has_work() => written?,
                () = &mut idle_timer => {
                    self.sweep();
                    if self.waiting.is_empty() && last_request.elapsed() >= limits.idle {
                        return Ok(());
                    }
                    idle_timer.as_mut().reset(Instant::now() + limits.idle);
                }
            }
        }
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
        if request.claimed.swap(true, Ordering::AcqRel) {
            return;
        }
        if self.waiting.len() >= self.sweep_at {
            self.sweep();
        }
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        let cluster = self.dialler.identity.cluster();
        self.outbox.push(Frame {
            kind: Kind::Request,
            id,
            cluster,
            payload: request.payload,
        });
        self.waiting.insert(
            id,
            Waiter {
                cluster,
                reply: request.reply,
            },
        );
    }

    /// Removes cancelled requests from the table of pending requests.
    fn sweep(&mut self) {
        self.waiting.retain(|_id, waiter| !waiter.reply.is_closed());
        self.sweep_at = SWEEP_MIN.max(self.waiting.len().saturating_mul(2));
    }

    /// Delivers a response to its waiter.
    fn handle_frame(&mut self, frame: Frame) -> io::Result<()> {
        self.dialler.frames_received.fetch_add(1, Ordering::Relaxed);
        if frame.kind == Kind::Request {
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
        self.sweep();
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
            Kind::Answer | Kind::Refusal | Kind::Request | Kind::Closing => {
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

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::sync::watch;

    use super::super::{Identity, Limits};
    use super::*;
    use crate::host::Real;
    use crate::types::NodeId;

    #[test]
    fn abandoned_calls_are_swept() {
        let (_sender, cluster) = watch::channel(None);
        let (name, datacenter) = ("s1".parse().unwrap(), "dc1".parse().unwrap());
        let identity = Identity::new(NodeId::new(1), name, datacenter, cluster);
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        let party = identity.party();
        let dialler = Dialler {
            addr,
            host: Arc::new(Real),
            identity,
            limits: Limits::default(),
            frames_received: Arc::default(),
        };
        let mut link = Link::new(&dialler, Remote { party, addr });
        let mut kept = Vec::new();
        for number in 0..10_000 {
            let (reply, answer) = oneshot::channel();
            link.enqueue(Outgoing {
                payload: Bytes::new(),
                claimed: Arc::default(),
                reply,
            });
            if number % 100 == 0 {
                kept.push(answer);
            }
        }
        assert!(
            link.waiting.len() <= 4 * SWEEP_MIN,
            "{}",
            link.waiting.len()
        );
        link.sweep();
        assert_eq!(link.waiting.len(), kept.len());
    }
}
