//! Serves one inbound connection. Requests run concurrently, and responses are sent in order of
//! completion.
//!
//! Most requests take less time than a hand-over to another thread, so the connection's task runs
//! them itself. It handles all that have arrived together, and sends their responses in one write.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures_util::future::{AbortHandle, BoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt, TryFutureExt as _};
use quorate_base::host::{Stream, propagate_panic};
use quorate_base::tls::{Fault, NodePeer};
use tokio::io::ReadHalf;
use tokio::sync::{OwnedSemaphorePermit, TryAcquireError};
use tokio::task::coop::{Unconstrained, unconstrained};
use tokio::time::Instant;
use tokio_util::codec::FramedRead;
use tokio_util::task::AbortOnDropHandle;

use super::frame::{Frame, FrameDecoder, Kind, READ_BYTES};
use super::listener::Shared;
use super::outbox::{BATCH_MAX, Outbox, let_others_queue};
use super::{Caller, Dispatch, Lane, Refusal, Work};

/// Maximum length of a [`Refusal`] reason on the wire, in bytes. Longer reasons are truncated.
const REASON_BYTES_MAX: usize = 4 << 10;

/// A completed request.
struct Done {
    id: u64,
    /// The request's size. It is subtracted from `Inbound::running_bytes` when the request
    /// completes.
    bytes: usize,
    lane: Lane,
    answer: Result<Bytes, Refusal>,
}

/// An inbound connection that has completed the handshake.
pub(super) struct Inbound<S> {
    shared: Arc<Shared<S>>,
    /// The peer as of the handshake.
    caller: Caller,
    /// Set if the peer has shown a node certificate.
    node: Option<NodePeer>,
    /// Exempt from tokio's budget. Once that is used up, each request would be polled in vain.
    running: FuturesUnordered<Unconstrained<BoxFuture<'static, Done>>>,
    /// The running requests that are dropped if their caller goes, by id.
    cancellable: HashMap<u64, AbortHandle>,
    /// How many of the requests in `running` are ordinary.
    ordinary: usize,
    /// Payload bytes of the requests in `running`.
    running_bytes: usize,
    /// One more than the id of the last request read. At shutdown, the peer is told that requests
    /// with this id or higher will not run.
    next_id: u64,
    outbox: Outbox,
}

impl<S: Dispatch> Inbound<S> {
    pub(super) fn new(shared: Arc<Shared<S>>, caller: Caller, node: Option<NodePeer>) -> Self {
        Self {
            shared,
            caller,
            node,
            running: FuturesUnordered::new(),
            cancellable: HashMap::new(),
            ordinary: 0,
            running_bytes: 0,
            next_id: 0,
            outbox: Outbox::default(),
        }
    }

    /// Serves requests until the peer disconnects or the connection has been idle for twice
    /// `Limits::idle`. Then cancels the running requests that allow it, waits for the others, and
    /// discards their responses.
    ///
    /// When this agent shuts down, it sends a `Closing` frame and waits for the peer to disconnect.
    /// Closing the socket from this side could lose the last response.
    pub(super) async fn run(mut self, stream: Stream, is_plain: bool) -> io::Result<()> {
        let ended = self.serve(stream, is_plain).await;
        self.cancellable.values().for_each(AbortHandle::abort);
        while self.running.next().await.is_some() {
            tokio::task::coop::consume_budget().await;
        }
        ended
    }

    async fn serve(&mut self, stream: Stream, is_plain: bool) -> io::Result<()> {
        let limits = self.shared.limits;
        let stop = self.shared.stop.clone();
        let (from, mut to) = tokio::io::split(stream);
        let decoder = FrameDecoder {
            payload_bytes: limits.payload_bytes,
        };
        let mut frames = FramedRead::with_capacity(from, decoder, READ_BYTES);
        let idle_timeout = limits.idle.saturating_mul(2);
        let mut last_frame = Instant::now();
        let idle_timer = tokio::time::sleep(idle_timeout);
        tokio::pin!(idle_timer);
        let mut stopping = false;
        let theft = self.shared.identity.tls().theft_ended_by();
        loop {
            self.check_tls(is_plain)?;
            tokio::select! {
                frame = frames.next(), if self.has_room() => {
                    let Some(frame) = frame else { return Ok(()) };
                    self.check_tls(is_plain)?;
                    // The peer may have shown a certificate of the stolen CA, so it has to connect again.
                    if !stopping && self.node.is_none() && self.shared.identity.tls().theft_ended_by() != theft {
                        stopping = true;
                        self.send(Kind::Closing, self.next_id, Bytes::new());
                    }
                    last_frame = Instant::now();
                    self.handle_frame(frame?, stopping)?;
                    self.handle_arrived(&mut frames, stopping)?;
                }
                Some(done) = self.running.next() => {
                    self.answer(done);
                    let_others_queue(self.running.len()).await;
                    self.answer_finished();
                }
                written = self.outbox.write_some(&mut to, limits.stall),
                    if self.outbox.has_work() => written?,
                () = stop.cancelled(), if !stopping => {
                    stopping = true;
                    self.send(Kind::Closing, self.next_id, Bytes::new());
                }
                () = &mut idle_timer => {
                    if self.is_idle() && last_frame.elapsed() >= idle_timeout {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    idle_timer.as_mut().reset(Instant::now() + idle_timeout);
                }
            }
        }
    }

    /// Ends a plaintext connection once a reload has made TLS mandatory.
    fn check_tls(&self, is_plain: bool) -> io::Result<()> {
        if is_plain && self.shared.identity.tls().takes_tls_only() {
            return Err(io::Error::other("TLS is required now"));
        }
        Ok(())
    }

    /// Whether the peer is a node that is revoked, unknown here, or without a valid certificate.
    fn is_shut_out(&self) -> bool {
        let name = self.caller.remote.party.name.as_str();
        self.node.as_ref().is_some_and(|node| !node.is(name))
    }

    /// Whether no request is running and nothing waits to be written.
    fn is_idle(&self) -> bool {
        self.running.is_empty() && !self.outbox.has_work()
    }

    /// Whether another request may be read.
    fn has_room(&self) -> bool {
        self.running_bytes < self.shared.limits.running_bytes
            && self.outbox.remaining() < self.shared.limits.unsent_bytes
    }

    /// Handles further frames that need no waiting.
    fn handle_arrived(
        &mut self,
        frames: &mut FramedRead<ReadHalf<Stream>, FrameDecoder>,
        is_stopping: bool,
    ) -> io::Result<()> {
        for _ in 1..BATCH_MAX {
            if self.has_room()
                && let Some(Some(frame)) = frames.next().now_or_never()
            {
                self.handle_frame(frame?, is_stopping)?;
            } else {
                break;
            }
        }
        Ok(())
    }

    fn handle_frame(&mut self, frame: Frame, is_stopping: bool) -> io::Result<()> {
        match frame.kind {
            // The `Closing` frame is queued already, and tells the peer that this will not run.
            Kind::Request if is_stopping => {}
            Kind::Request => self.handle_request(frame),
            Kind::Cancel => {
                if let Some(request) = self.cancellable.remove(&frame.id) {
                    request.abort();
                }
            }
            _ => {
                let text = "expected a request frame";
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
        }
        Ok(())
    }

    /// Checks a request's cluster id and passes the request to the service.
    fn handle_request(&mut self, frame: Frame) {
        let (id, cluster) = (frame.id, frame.cluster);
        self.next_id = id.wrapping_add(1);
        let admitted = self.shared.identity.admit(&self.caller.remote, cluster);
        if admitted.is_err() {
            self.send(Kind::Conflict, id, Bytes::new());
            return;
        }
        // For each request, so that a revocation counts at once.
        if self.is_shut_out() {
            self.send(Kind::Refusal, id, Fault::not_enrolled().into());
            return;
        }
        let bytes = frame.payload.len();
        let caller = Caller {
            cluster,
            ..self.caller.clone()
        };
        let Work {
            mut reply,
            runtime,
            is_cancellable,
            lane,
        } = Arc::clone(&self.shared.service).dispatch(caller, frame.payload);
        let Ok(permit) = self.enter(lane) else {
            self.send(Kind::Busy, id, Bytes::new());
            return;
        };
        self.ordinary += usize::from(lane == Lane::Ordinary);
        self.running_bytes = self.running_bytes.saturating_add(bytes);
        if is_cancellable {
            let (work, handle) = abortable(reply);
            self.cancellable.insert(id, handle);
            reply = Box::pin(work.unwrap_or_else(|_aborted| Err(Refusal::new("cancelled"))));
        }
        if let Some(runtime) = runtime {
            let task = AbortOnDropHandle::new(runtime.spawn(reply));
            let stopped = || Err(Refusal::new("the agent is stopping"));
            reply = Box::pin(task.map(move |ended| propagate_panic(ended).unwrap_or_else(stopped)));
        }
        let request = reply.map(move |answer| {
            drop(permit);
            Done {
                id,
                bytes,
                lane,
                answer,
            }
        });
        self.running.push(unconstrained(request.boxed()));
    }

    /// Takes a place in a lane, unless the request needs none. Fails if the lane is full.
    fn enter(&self, lane: Lane) -> Result<Option<OwnedSemaphorePermit>, TryAcquireError> {
        let places = match lane {
            Lane::Ordinary if self.ordinary >= self.shared.limits.running => {
                return Err(TryAcquireError::NoPermits);
            }
            Lane::Ordinary => &self.shared.ordinary,
            Lane::Renewals => &self.shared.renewals,
            Lane::Budgeted => return Ok(None),
        };
        let is_server = || {
            self.shared
                .is_server(&self.caller.remote, self.caller.may_be_server)
        };
        match Arc::clone(places).try_acquire_owned() {
            Err(_) if is_server() => Ok(None),
            place => place.map(Some),
        }
    }

    /// Queues the responses to further requests that need no waiting.
    fn answer_finished(&mut self) {
        for _ in 1..BATCH_MAX {
            let Some(Some(done)) = self.running.next().now_or_never() else {
                return;
            };
            self.answer(done);
        }
    }

    /// Queues the response to a finished request.
    fn answer(&mut self, done: Done) {
        let id = done.id;
        let is_read = self.cancellable.remove(&id).is_some();
        self.ordinary -= usize::from(done.lane == Lane::Ordinary);
        self.running_bytes = self.running_bytes.saturating_sub(done.bytes);
        match done.answer {
            // A blocking read may have waited for minutes.
            Ok(_) if is_read && self.is_shut_out() => {
                self.send(Kind::Refusal, id, Fault::not_enrolled().into());
            }
            Ok(payload) if payload.len() > self.shared.limits.payload_bytes => {
                let reason = format!("the answer of {} bytes is too long", payload.len());
                self.send(Kind::Refusal, id, reason.into());
            }
            Ok(payload) => self.send(Kind::Answer, id, payload),
            Err(Refusal { mut reason }) => {
                reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
                self.send(Kind::Refusal, id, reason.into());
            }
        }
    }

    fn send(&mut self, kind: Kind, id: u64, payload: Bytes) {
        self.outbox.push(Frame {
            kind,
            id,
            cluster: self.shared.identity.cluster(),
            payload,
        });
    }
}
