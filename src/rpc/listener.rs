//! The server port: accepts connections, performs their handshakes, and serves them until told to
//! stop.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::inbound::Inbound;
use super::{HelloError, Identity, Limits, Remote, RpcError, Service, hello};
use crate::host::{self, Host, Refused, Stream, propagate_panic};
use crate::tls::{self, Accepted, Fault, TLS_FIRST_BYTE};

/// Backoff after a failed accept. Such a failure usually means that file descriptors ran out. The
/// backoff avoids a busy loop without noticeably delaying connections.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A bound server port.
#[derive(Debug)]
pub struct Listener {
    socket: Box<dyn host::Listener>,
    addr: SocketAddr,
    identity: Identity,
    limits: Limits,
}

impl Listener {
    /// Binds the address; port 0 selects a free port. Incoming connections are queued until
    /// [`Listener::serve`] runs. Must be called within a tokio runtime.
    ///
    /// # Errors
    ///
    /// [`RpcError::AddressInUse`], and [`RpcError::Bind`] for anything else.
    pub fn bind(host: &dyn Host, addr: SocketAddr, identity: Identity) -> Result<Self, RpcError> {
        Self::with_limits(host, addr, identity, Limits::default())
    }

    /// Like [`Listener::bind`], with custom limits.
    ///
    /// # Errors
    ///
    /// As [`Listener::bind`].
    pub fn with_limits(
        host: &dyn Host,
        addr: SocketAddr,
        identity: Identity,
        limits: Limits,
    ) -> Result<Self, RpcError> {
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::AddrInUse => RpcError::AddressInUse { addr },
            _ => RpcError::Bind {
                addr,
                source: Arc::new(error),
            },
        };
        let socket = host.listen(addr).map_err(failed)?;
        let addr = socket.addr();
        Ok(Self {
            socket,
            addr,
            identity,
            limits,
        })
    }

    /// Returns the listening address. If port 0 was requested, this contains the assigned port.
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Serves until `shutdown` completes. Then accepts no more requests, and gives running requests
    /// [`Limits::drain`] to finish.
    ///
    /// # Panics
    ///
    /// Propagates a panic of the service, so that a partly broken agent does not keep running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future closes the port and every connection at once.
    pub async fn serve<S: Service>(self, service: Arc<S>, shutdown: impl Future<Output = ()>) {
        let Self {
            socket,
            identity,
            limits,
            ..
        } = self;
        let shared = Arc::new(Shared {
            service,
            identity,
            limits,
            running_total: Arc::new(Semaphore::new(limits.running_total)),
            stop: CancellationToken::new(),
        });
        let mut serving = JoinSet::new();
        let mut refused = Refused::default();
        tokio::pin!(shutdown);
        loop {
            tokio::select! {
                () = &mut shutdown => break,
                Some(ended) = serving.join_next() => propagate_panic(ended).unwrap_or_default(),
                (stream, from) = accept(&*socket, &mut refused) => {
                    if serving.len() < limits.connections {
                        serving.spawn(Arc::clone(&shared).serve(stream, from));
                    } else {
                        tracing::debug!(addr = %from, "connection refused: limit reached");
                    }
                }
            }
        }
        drop(socket);
        shared.stop.cancel();
        let drained = timeout(limits.drain, async {
            while let Some(ended) = serving.join_next().await {
                propagate_panic(ended).unwrap_or_default();
            }
        });
        if drained.await.is_err() {
            tracing::debug!(
                count = serving.len(),
                "closed connections with requests unanswered"
            );
        }
    }
}

/// Accepts the next connection. Retries after an error, because the usual cause is a temporary lack
/// of file descriptors.
async fn accept(socket: &dyn host::Listener, refused: &mut Refused) -> (Stream, SocketAddr) {
    loop {
        match socket.accept().await {
            Ok(accepted) => return accepted,
            Err(error) => {
                if let Some(count) = refused.tell() {
                    tracing::warn!(%error, count, "failed to accept an agent's connection");
                }
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// State shared by all connections of a listener.
#[derive(Debug)]
pub(super) struct Shared<S> {
    pub(super) service: Arc<S>,
    pub(super) identity: Identity,
    pub(super) limits: Limits,
    /// Limits concurrent requests across all connections. Each running request holds one permit.
    pub(super) running_total: Arc<Semaphore>,
    /// Cancelled when the listener starts to shut down.
    pub(super) stop: CancellationToken,
}

impl<S: Service> Shared<S> {
    /// Performs the handshake and serves the connection until it ends.
    async fn serve(self: Arc<Self>, stream: Stream, from: SocketAddr) {
        let handshake = tokio::select! {
            handshake = timeout(self.limits.hello, self.handshake(stream, from)) => handshake,
            () = self.stop.cancelled() => return,
        };
        match handshake.unwrap_or(Err(HelloError::Slow)) {
            Ok(Some((accepted, remote, is_plain))) => {
                let inbound = Inbound::new(self, remote, accepted.may_be_server);
                let result = inbound.run(accepted.stream, is_plain).await;
                let error = result.err().map(tracing::field::display);
                tracing::debug!(addr = %from, error, "connection ended");
            }
            // The peer is in another cluster. `Identity::admit` has already counted and logged
            // that.
            Ok(None) => {}
            Err(error) => {
                if let HelloError::Tls(fault) = &error {
                    self.identity.tls().note(from, true, fault);
                }
                tracing::debug!(addr = %from, %error, "incoming handshake failed");
            }
        }
    }

    /// Reads the peer's handshake message and sends ours. Returns `None` if the peer is in another
    /// cluster. The flag says whether the connection is plaintext.
    ///
    /// We reply even if the cluster id or protocol version differs, so that the peer can report why
    /// the connection failed.
    async fn handshake(
        &self,
        mut stream: Stream,
        addr: SocketAddr,
    ) -> Result<Option<(Accepted, Arc<Remote>, bool)>, HelloError> {
        let opening = hello::first(&mut stream).await?;
        let is_plain = opening != TLS_FIRST_BYTE;
        let (first, mut accepted) = self.open(stream, opening).await?;
        let stream = &mut accepted.stream;
        let party = match hello::receive(first, stream).await {
            Ok(party) => party,
            Err(error) => {
                if matches!(error, HelloError::Version { .. }) {
                    hello::send(stream, &self.identity).await?;
                }
                return Err(error);
            }
        };
        let remote = Remote { party, addr };
        let admitted = self.identity.admit(&remote, remote.party.cluster);
        hello::send(stream, &self.identity).await?;
        Ok(admitted
            .is_ok()
            .then(|| (accepted, Arc::new(remote), is_plain)))
    }

    /// Starts TLS if the peer uses it. Returns the stream and the one byte already read from it:
    /// the first byte of the peer's RPC handshake.
    ///
    /// Fails if the peer uses TLS but this agent does not accept TLS, or if the peer uses plaintext
    /// but this agent requires TLS. In both cases the peer is notified first.
    async fn open(&self, mut stream: Stream, first: u8) -> Result<(u8, Accepted), HelloError> {
        let tls = self.identity.tls();
        if first == TLS_FIRST_BYTE {
            if !tls.takes_tls() {
                hello::send_prelude(&mut stream).await?;
                tls::linger(&mut stream).await;
                return Err(HelloError::Tls(Fault::CallsWithTls));
            }
            let mut accepted = tls.accept(stream).await.map_err(HelloError::Tls)?;
            let first = hello::first(&mut accepted.stream).await?;
            return Ok((first, accepted));
        }
        if first == hello::FIRST_BYTE && tls.takes_tls_only() {
            tls::alert(&mut stream).await;
            return Err(HelloError::Tls(Fault::CallsInPlain));
        }
        let accepted = Accepted {
            stream,
            may_be_server: tls.lets_plain_be_server(),
        };
        Ok((first, accepted))
    }
}
