//! Opens outbound connections and performs their handshake.
//!
//! Each connection has its own task, and requests wait in a queue while that task connects. A
//! request's timeout therefore does not abort a slow connection attempt, and the next request need
//! not start over. Once connected, [`Link`] sends and receives the frames.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use quorate_base::host::{Host, Stream, lock};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::error::{SendError, TrySendError};
use tokio::sync::{Notify, broadcast, mpsc, oneshot};
use tokio::time::timeout;

use super::identity::Peers;
use super::link::Link;
use super::{HelloError, Identity, Limits, Outcome, PeerIdentity, Remote, RpcError, hello};

/// A request queued for a connection.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) payload: Bytes,
    pub(super) ticket: Ticket,
    /// Delivers the response to the caller.
    pub(super) reply: oneshot::Sender<Result<Bytes, RpcError>>,
}

/// Decides whether a request is sent or withdrawn: whichever comes first. Holds the id of a request
/// that was sent.
#[derive(Debug, Clone)]
pub(super) struct Ticket(Arc<AtomicU64>);

impl Ticket {
    /// No connection sends enough requests to reach these ids.
    const QUEUED: u64 = u64::MAX;
    const WITHDRAWN: u64 = u64::MAX - 1;

    pub(super) fn new() -> Self {
        Self(Arc::new(Self::QUEUED.into()))
    }

    /// Gives the request its id. False if it was withdrawn.
    pub(super) fn claim(&self, id: u64) -> bool {
        let claimed =
            self.0
                .compare_exchange(Self::QUEUED, id, Ordering::AcqRel, Ordering::Acquire);
        claimed.is_ok()
    }

    /// Withdraws the request, or returns its id if it was sent.
    pub(super) fn withdraw(&self) -> Option<u64> {
        let id = self.0.swap(Self::WITHDRAWN, Ordering::AcqRel);
        (id < Self::WITHDRAWN).then_some(id)
    }
}

/// The ids of sent requests whose callers have gone, until the connection's task takes them.
#[derive(Debug, Default)]
pub(super) struct Abandoned {
    ids: Mutex<Vec<u64>>,
    added: Notify,
}

impl Abandoned {
    pub(super) fn add(&self, id: u64) {
        lock(&self.ids).push(id);
        self.added.notify_one();
    }

    /// Waits for ids. Cancel-safe.
    pub(super) async fn take(&self) -> Vec<u64> {
        self.added.notified().await;
        std::mem::take(&mut lock(&self.ids))
    }
}

/// A handle to the task that runs one connection. The task ends once all clones of this handle are
/// dropped.
#[derive(Debug, Clone)]
pub(super) struct Connection {
    requests: mpsc::Sender<Outgoing>,
    /// Why the task has ended. It may fail to connect even before the first request is queued.
    failure: Arc<OnceLock<RpcError>>,
    frames_received: Arc<AtomicU64>,
    pub(super) abandoned: Arc<Abandoned>,
    /// Whether outgoing TLS was off when the connection was opened.
    pub(super) is_plain: bool,
}

impl Connection {
    /// Spawns the connection's task, which connects in the background. It ends when `failed_peers`
    /// names its address.
    pub(super) fn open(dialler: Dialler, failed_peers: broadcast::Receiver<SocketAddr>) -> Self {
        let (sender, requests) = mpsc::channel(dialler.limits.queued);
        let frames_received = Arc::clone(&dialler.frames_received);
        let abandoned = Arc::clone(&dialler.abandoned);
        let is_plain = !dialler.identity.tls().dials_tls();
        let failure = Arc::default();
        tokio::spawn(dialler.run(requests, failed_peers, Arc::clone(&failure)));
        Self {
            is_plain,
            requests: sender,
            failure,
            frames_received,
            abandoned,
        }
    }

    /// Whether the connection has stopped accepting requests.
    pub(super) fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    /// Whether a request holds another handle.
    pub(super) fn is_in_use(&self) -> bool {
        self.requests.strong_count() > 1
    }

    /// Whether both handles belong to the same connection task.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.requests.same_channel(&other.requests)
    }

    /// The number of frames received from the peer so far.
    pub(super) fn frames_received(&self) -> u64 {
        self.frames_received.load(Ordering::Relaxed)
    }

    /// Queues a request; waits while the queue is full. If the connection has failed, the request
    /// gets the same error as those that were queued.
    pub(super) async fn send(&self, request: Outgoing) {
        let queued = match self.requests.try_send(request) {
            Ok(()) => Ok(()),
            // Boxed, because a blocking query would keep room for this wait for minutes.
            Err(TrySendError::Full(request)) => Box::pin(self.requests.send(request)).await,
            Err(TrySendError::Closed(request)) => Err(SendError(request)),
        };
        if let (Err(SendError(request)), Some(error)) = (queued, self.failure.get()) {
            drop(request.reply.send(Err(error.clone())));
        }
    }
}

/// Everything a connection's task needs in order to connect to a peer.
pub(super) struct Dialler {
    pub(super) addr: SocketAddr,
    /// The local network stack, which may be simulated.
    pub(super) host: Arc<dyn Host>,
    pub(super) identity: Identity,
    pub(super) limits: Limits,
    pub(super) frames_received: Arc<AtomicU64>,
    pub(super) abandoned: Arc<Abandoned>,
}

impl Dialler {
    async fn run(
        self,
        mut requests: mpsc::Receiver<Outgoing>,
        failed_peers: broadcast::Receiver<SocketAddr>,
        failure: Arc<OnceLock<RpcError>>,
    ) {
        let error = tokio::select! {
            biased;
            error = self.serve(&mut requests) => error,
            error = self.has_failed(failed_peers) => error,
        };
        let error = failure.get_or_init(|| error);
        requests.close();
        while let Some(request) = requests.recv().await {
            // Delivering the error fails only if the caller has cancelled its request.
            drop(request.reply.send(Err(error.clone())));
        }
    }

    /// Connects and sends requests. Returns the error for those that were not sent.
    async fn serve(&self, requests: &mut mpsc::Receiver<Outgoing>) -> RpcError {
        match self.dial().await {
            Ok((stream, link)) => RpcError::Broken {
                addr: self.addr,
                outcome: Outcome::NotSent,
                source: Arc::new(link.run(stream, requests).await),
            },
            Err(error) => error,
        }
    }

    /// Returns once the peer has failed, with the error for the requests that were not sent.
    async fn has_failed(&self, mut failed_peers: broadcast::Receiver<SocketAddr>) -> RpcError {
        loop {
            match failed_peers.recv().await {
                Ok(addr) if addr == self.addr => {
                    let source = Arc::new(io::ErrorKind::HostUnreachable.into());
                    return RpcError::Unreachable { addr, source };
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return std::future::pending().await,
            }
        }
    }

    /// Connects and performs the handshake.
    pub(super) async fn dial(&self) -> Result<(Stream, Link<'_>), RpcError> {
        let addr = self.addr;
        let unreachable = |error| RpcError::Unreachable {
            addr,
            source: Arc::new(error),
        };
        let stream = timeout(self.limits.connect, self.host.connect(addr))
            .await
            .unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()))
            .map_err(unreachable)?;
        let handshake = timeout(self.limits.hello, self.handshake(stream))
            .await
            .unwrap_or(Err(HelloError::Slow));
        // A failure with another datacenter explains nothing about this agent's readiness.
        if let (Err(HelloError::Tls(fault)), Peers::Own) = (&handshake, &self.identity.peers) {
            self.identity.tls().note(addr, false, fault);
        }
        let (stream, party) = handshake.map_err(|source| RpcError::Hello { addr, source })?;
        let remote = Remote { party, addr };
        let admitted = self.identity.admit(&remote, remote.party.cluster);
        admitted.map_err(|conflict| RpcError::ClusterConflict {
            conflict,
            outcome: Outcome::NotSent,
        })?;
        Ok((stream, Link::new(self, remote)))
    }

    /// Starts TLS, if configured, and exchanges hellos.
    async fn handshake(&self, stream: Stream) -> Result<(Stream, PeerIdentity), HelloError> {
        let tls = self.identity.tls();
        let encrypted = match &self.identity.peers {
            Peers::Own => tls.dial(stream).await,
            Peers::Datacenter(name) => tls.dial_datacenter(stream, name.as_ref()).await,
        };
        let mut stream = encrypted.map_err(HelloError::Tls)?;
        hello::send(&mut stream, &self.identity).await?;
        let first = hello::first(&mut stream).await?;
        let party = hello::receive(first, &mut stream).await?;
        Ok((stream, party))
    }
}
