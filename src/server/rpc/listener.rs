//! The server port: accepts connections, performs their handshakes, and serves them until told to
//! stop.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::host::{self, Host, Refused, Stream, propagate_panic};
use quorate_base::tls::{self, Accepted, Channel, Fault, Incoming, TLS_FIRST_BYTE};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::inbound::Inbound;
use super::slots::{self, Handshakes, Slots};
use super::{Caller, Certified, Dispatch, HelloError, Identity, Limits, Remote, hello};

/// Backoff after a failed accept. Such a failure usually means that file descriptors ran out. The
/// backoff avoids a busy loop without noticeably delaying connections.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Serves the connections on which clients enrol. They never reach the [`Dispatch`].
pub trait Enrolments: std::fmt::Debug + Send + Sync {
    fn serve(&self, channel: Channel, from: SocketAddr) -> BoxFuture<'_, ()>;
}

/// A connection after its handshake.
enum Opened {
    Agent {
        stream: Stream,
        caller: Caller,
        node: Option<tls::NodePeer>,
        is_plain: bool,
    },
    Enrolment(Channel),
    /// The peer is in another cluster. `Identity::admit` has counted and logged that.
    Foreign,
}

/// A bound server port.
#[derive(Debug)]
pub struct Listener {
    socket: Box<dyn host::Listener>,
    identity: Identity,
    limits: Limits,
    enrolments: Option<Arc<dyn Enrolments>>,
}

impl Listener {
    pub fn with_enrolments(mut self, enrolments: Arc<dyn Enrolments>) -> Self {
        self.enrolments = Some(enrolments);
        self
    }

    /// Binds the address; port 0 selects a free port. Incoming connections are queued until
    /// [`Listener::serve`] runs. Must be called within a tokio runtime.
    ///
    /// # Errors
    ///
    /// The system's error, such as an address that is in use.
    pub fn bind(
        host: &dyn Host,
        addr: SocketAddr,
        identity: Identity,
        limits: Limits,
    ) -> io::Result<Self> {
        Ok(Self {
            socket: host.listen(addr)?,
            identity,
            limits,
            enrolments: None,
        })
    }

    /// Returns the listening address. If port 0 was requested, this contains the assigned port.
    pub fn addr(&self) -> SocketAddr {
        self.socket.addr()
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
    pub async fn serve<S: Dispatch>(self, service: Arc<S>, shutdown: impl Future<Output = ()>) {
        let (socket, limits) = (self.socket, self.limits);
        let shared = Arc::new(Shared {
            service,
            identity: self.identity,
            limits,
            enrolments: self.enrolments,
            ordinary: Arc::new(Semaphore::new(limits.running_total)),
            renewals: Arc::new(Semaphore::new(limits.running_total)),
            slots: Slots::new(limits.connections),
            stop: CancellationToken::new(),
        });
        let mut serving = JoinSet::new();
        let mut refused = Refused::default();
        let mut handshakes = Handshakes::new(usize::MAX);
        tokio::pin!(shutdown);
        loop {
            tokio::select! {
                biased;
                () = &mut shutdown => break,
                Some(ended) = serving.join_next() => propagate_panic(ended).unwrap_or_default(),
                // Above the limit, a handshake that has to give way still has its descriptor.
                (stream, from) = accept(&*socket, &mut refused),
                    if serving.len() <= limits.connections =>
                {
                    let has_room = serving.len() < limits.connections;
                    if has_room || shared.make_room(&mut handshakes, from) {
                        let has_to_end = handshakes.add_labelled(from.ip());
                        serving.spawn(Arc::clone(&shared).serve(stream, from, has_to_end));
                    }
                }
            }
        }
        drop(socket);
        drop(handshakes);
        shared.stop.cancel();
        let drained = timeout(limits.drain, async {
            while let Some(ended) = serving.join_next().await {
                propagate_panic(ended).unwrap_or_default();
            }
        });
        if drained.await.is_err() {
            quorate_base::log::debug!(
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
                    quorate_base::log::warn!(%error, count, "failed to accept an agent's connection");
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
    enrolments: Option<Arc<dyn Enrolments>>,
    /// The lanes that all connections share. Each running request holds one permit of its lane.
    pub(super) ordinary: Arc<Semaphore>,
    pub(super) renewals: Arc<Semaphore>,
    slots: Slots,
    /// Cancelled when the listener starts to shut down.
    pub(super) stop: CancellationToken,
}

impl<S: Dispatch> Shared<S> {
    /// Whether a caller is one of the servers.
    pub(super) fn is_server(&self, remote: &Remote, may_be_server: bool) -> bool {
        let is_it = |(name, _): &(String, _)| name == remote.party.name.as_str();
        may_be_server && self.service.servers().iter().any(is_it)
    }

    /// At a full port, ends a handshake for a new connection. Returns whether there was one.
    fn make_room(&self, handshakes: &mut Handshakes, from: SocketAddr) -> bool {
        self.slots.warn_full(from);
        let servers = self.service.servers().into_iter().map(|(_, ip)| ip);
        let servers: Vec<_> = servers.collect();
        slots::make_room(handshakes, from.ip(), &servers)
    }

    /// Performs the handshake, unless `has_to_end` comes first, and serves the connection until it
    /// ends.
    async fn serve(
        self: Arc<Self>,
        stream: Stream,
        from: SocketAddr,
        mut has_to_end: oneshot::Receiver<()>,
    ) {
        let handshake = Box::pin(timeout(self.limits.hello, self.handshake(stream, from)));
        let handshake = tokio::select! {
            biased;
            _ = &mut has_to_end => return,
            handshake = handshake => handshake,
        };
        // The listener may have given this connection's place away at the last moment.
        has_to_end.close();
        if has_to_end.try_recv().is_ok() {
            return;
        }
        match handshake.unwrap_or(Err(HelloError::Slow)) {
            Ok((
                Opened::Agent {
                    stream,
                    caller,
                    node,
                    is_plain,
                },
                _slot,
            )) => {
                let inbound = Inbound::new(Arc::clone(&self), caller, node);
                let result = inbound.run(stream, is_plain).await;
                let error = result.err().map(tracing::field::display);
                quorate_base::log::debug!(addr = %from, error, "connection ended");
            }
            Ok((Opened::Enrolment(channel), _slot)) => {
                if let Some(enrolments) = &self.enrolments {
                    self.stop
                        .run_until_cancelled(enrolments.serve(channel, from))
                        .await;
                }
            }
            Ok((Opened::Foreign, _)) => {}
            Err(HelloError::Full) => self.slots.warn_full(from),
            Err(error) => {
                if let HelloError::Tls(fault) = &error {
                    self.identity.tls().note(from, true, fault);
                }
                quorate_base::log::debug!(addr = %from, %error, "incoming handshake failed");
            }
        }
    }

    /// Reads the peer's handshake message and sends ours.
    ///
    /// We reply even if the cluster id or protocol version differs, so that the peer can report why
    /// the connection failed. Only a server may come without a slot.
    async fn handshake(
        &self,
        mut stream: Stream,
        addr: SocketAddr,
    ) -> Result<(Opened, Option<SemaphorePermit<'_>>), HelloError> {
        let opening = hello::first(&mut stream).await?;
        let is_plain = opening != TLS_FIRST_BYTE;
        let (mut accepted, node, leaf) = match self.open(stream, opening).await? {
            Incoming::Agent(accepted, node, leaf) => (accepted, node, leaf),
            Incoming::Enrolment(channel) => {
                let slot = self.slots.take().ok_or(HelloError::Full)?;
                return Ok((Opened::Enrolment(channel), Some(slot)));
            }
        };
        let stream = &mut accepted.stream;
        let first = match opening {
            TLS_FIRST_BYTE => hello::first(stream).await?,
            first => first,
        };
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
        let slot = self.slots.take();
        if admitted.is_ok() && slot.is_none() && !self.is_server(&remote, accepted.may_be_server) {
            hello::send_full(stream).await?;
            return Err(HelloError::Full);
        }
        hello::send(stream, &self.identity).await?;
        let tls = self.identity.tls();
        let certified = match leaf {
            _ if node.is_some() => Certified::Node,
            Some(leaf) if tls.certifies(&leaf, &remote.party.datacenter) => Certified::Server,
            _ => Certified::Nothing,
        };
        let caller = Caller {
            cluster: remote.party.cluster,
            remote: Arc::new(remote),
            may_be_server: accepted.may_be_server,
            certified,
        };
        let opened = admitted.map_or(Opened::Foreign, |()| Opened::Agent {
            stream: accepted.stream,
            caller,
            node,
            is_plain,
        });
        Ok((opened, slot))
    }

    /// Starts TLS if the peer uses it. `first` is the byte that was already read.
    ///
    /// Fails if the peer uses TLS but this agent does not accept TLS, or if the peer uses plaintext
    /// but this agent requires TLS. In both cases the peer is notified first.
    async fn open(&self, mut stream: Stream, first: u8) -> Result<Incoming, HelloError> {
        let tls = self.identity.tls();
        if first == TLS_FIRST_BYTE {
            if !tls.takes_tls() {
                hello::send_prelude(&mut stream).await?;
                tls::linger(&mut stream).await;
                return Err(HelloError::Tls(Fault::CallsWithTls));
            }
            return tls.accept_any(stream).await.map_err(HelloError::Tls);
        }
        if first == hello::FIRST_BYTE && tls.takes_tls_only() {
            tls::alert(&mut stream).await;
            return Err(HelloError::Tls(Fault::CallsInPlain));
        }
        let accepted = Accepted {
            stream,
            may_be_server: tls.lets_plain_be_server(),
        };
        Ok(Incoming::Agent(accepted, None, None))
    }
}
