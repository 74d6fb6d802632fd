//! Upgrades incoming and outgoing streams to TLS, and rejects plaintext peers with an alert.

use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{Acceptor, ParsedCertificate};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, client};

use super::material::Material;
use super::verify::Verifier;
use super::{Channel, Fault, NodePeer, Tls, enrolment};
use crate::host::Stream;
use crate::types::Datacenter;

/// The first byte of every TLS connection: the handshake record type (RFC 8446, 5.1).
pub const TLS_FIRST_BYTE: u8 = 0x16;
/// The first byte of an alert record (RFC 8446, 5.1).
const ALERT_FIRST_BYTE: u8 = 0x15;
/// An unencrypted fatal `handshake_failure` alert, which is sent to plaintext peers.
const ALERT: [u8; 7] = [ALERT_FIRST_BYTE, 3, 3, 0, 2, 2, 40];
/// How long a rejected connection stays open, so that the peer can read the reason for the
/// rejection. This is enough for a few intercontinental round trips.
const LINGER: Duration = Duration::from_secs(1);
/// Maximum number of bytes to read and discard before closing a rejected connection. This is enough
/// for any handshake, including its certificates.
const LINGER_BYTES: u64 = 64 << 10;

/// An accepted, encrypted connection.
#[derive(Debug)]
pub struct Accepted {
    /// The stream for application data.
    pub stream: Stream,
    /// Whether the peer may act as a Raft server. This is true if its certificate is valid for
    /// `server.<datacenter>.consul`, or if this agent does not check the name.
    pub may_be_server: bool,
}

/// An accepted connection on the server port.
#[derive(Debug)]
pub enum Incoming {
    /// An agent, which may have shown a node certificate, or else one of the operator's CA.
    Agent(Accepted, Option<NodePeer>, Option<CertificateDer<'static>>),
    /// Somebody who wants to enrol. The connection must be used for nothing else.
    Enrolment(Channel),
}

/// The caller's side of a handshake. `name` is `None` if the settings make an invalid one.
pub(super) async fn connect(
    config: Arc<ClientConfig>,
    name: Option<ServerName<'static>>,
    stream: Stream,
) -> Result<client::TlsStream<Stream>, Fault> {
    let invalid = || Fault::Handshake("the datacenter and domain make no host name".to_owned());
    let connecting = TlsConnector::from(config).connect(name.ok_or_else(invalid)?, stream);
    connecting
        .await
        .map_err(|error| Fault::of_handshake(&error))
}

impl Tls {
    /// Starts TLS on an outgoing stream, if configured. Sets no timeout.
    ///
    /// # Errors
    /// The handshake failed. A rejection of our certificate may only appear on the first read.
    pub async fn dial(&self, stream: Stream) -> Result<Stream, Fault> {
        let material = self.material.load_full();
        let Some(config) = material.client.clone() else {
            return Ok(stream);
        };
        let name = material.server_name.clone();
        Ok(Box::new(connect(config, name, stream).await?))
    }

    /// Like [`Self::dial`], to a server of another datacenter. Without a name, its certificate may
    /// be any that the CA has signed.
    pub async fn dial_datacenter(
        &self,
        stream: Stream,
        datacenter: Option<&Datacenter>,
    ) -> Result<Stream, Fault> {
        let material = self.material.load_full();
        let Some(mut config) = material.client.clone() else {
            return Ok(stream);
        };
        let name = ServerName::try_from(self.server_name_in(datacenter)).ok();
        if let (None, Some(roots)) = (datacenter, material.roots.clone()) {
            let mut dangerous = Arc::make_mut(&mut config).dangerous();
            dangerous.set_certificate_verifier(Arc::new(Verifier::AnyName(roots)));
        }
        Ok(Box::new(connect(config, name, stream).await?))
    }

    /// Performs the TLS handshake on an incoming connection. The caller must already have consumed
    /// [`TLS_FIRST_BYTE`] from the stream. The handshake has no timeout.
    ///
    /// # Errors
    /// The handshake failed. The peer has been sent the reason and given time to read it.
    pub async fn accept(&self, stream: Stream) -> Result<Accepted, Fault> {
        match self.accept_any(stream).await? {
            Incoming::Agent(accepted, None, _) => Ok(accepted),
            _ => Err(Fault::Handshake(
                "nodes are served only on the server port".to_owned(),
            )),
        }
    }

    /// Like [`Self::accept`], on a server that may admit nodes.
    pub async fn accept_any(&self, stream: Stream) -> Result<Incoming, Fault> {
        let material = self.material.load_full();
        let Some(config) = &material.server else {
            return Err(Fault::CallsWithTls);
        };
        let mut acceptor = Acceptor::default();
        acceptor
            .read_tls(&mut [TLS_FIRST_BYTE].as_slice())
            .map_err(|error| Fault::of_handshake(&error))?;
        let begun = LazyConfigAcceptor::new(acceptor, stream).await;
        let begun = begun.map_err(|error| Fault::of_handshake(&error))?;
        let wants_enrolment = begun
            .client_hello()
            .alpn()
            .is_some_and(|mut offered| offered.any(|name| name == enrolment::PROTOCOL));
        let asked = begun.client_hello().server_name().map(str::to_owned);
        let enrolment = material.enrolment.as_ref().filter(|_| wants_enrolment);
        let encrypted = begun.into_stream(Arc::clone(enrolment.unwrap_or(config)));
        match encrypted.into_fallible().await {
            Ok(encrypted) if enrolment.is_some() => Ok(Incoming::Enrolment(Channel {
                challenge: enrolment::challenge(encrypted.get_ref().1)?,
                stream: Box::new(encrypted),
            })),
            Ok(encrypted) => {
                let node = material.node(&encrypted);
                let chain = encrypted
                    .get_ref()
                    .1
                    .peer_certificates()
                    .filter(|_| node.is_none());
                let leaf = chain.and_then(<[_]>::first).cloned();
                let accepted = Accepted {
                    may_be_server: node.is_none() && material.may_act_as_server(leaf.as_ref()),
                    stream: Box::new(encrypted),
                };
                Ok(Incoming::Agent(accepted, node, leaf))
            }
            Err((error, mut stream)) => {
                linger(&mut stream).await;
                Err(Fault::of_handshake(&error).with_names(asked.as_deref(), &self.server_name()))
            }
        }
    }

    /// Returns the name expected in server certificates, so that error messages can show it.
    pub fn server_name(&self) -> String {
        let material = self.material.load();
        let name = material.server_name.as_ref();
        name.map_or_default(|name| name.to_str().into_owned())
    }

    /// Like [`Self::server_name`], for another datacenter if one is given.
    fn server_name_in(&self, datacenter: Option<&Datacenter>) -> String {
        let own = self.server_name();
        match (datacenter, own.splitn(3, '.').nth(2)) {
            (Some(datacenter), Some(domain)) => format!("server.{datacenter}.{domain}"),
            _ => own.clone(),
        }
    }

    /// Whether a caller's certificate proves it a server of that datacenter. None does unless this
    /// agent verifies the names of its callers.
    pub fn certifies(&self, leaf: &CertificateDer<'_>, datacenter: &Datacenter) -> bool {
        let name = ServerName::try_from(self.server_name_in(Some(datacenter)));
        !self.lets_plain_be_server() && name.is_ok_and(|name| has_name(leaf, &name))
    }

    /// Whether a peer that connects in plaintext may act as a Raft server.
    pub fn lets_plain_be_server(&self) -> bool {
        !self.material.load().verifies_peer_name
    }
}

impl Material {
    /// A peer is a node unless the operator's CA vouches for it, whatever names it has.
    fn node(&self, stream: &TlsStream<Stream>) -> Option<NodePeer> {
        let (registry, operator) = (self.registry.as_ref()?, self.operator.as_ref()?);
        let (leaf, rest) = stream.get_ref().1.peer_certificates()?.split_first()?;
        let verdict = operator.verify_client_cert(leaf, rest, UnixTime::now());
        verdict
            .is_err()
            .then(|| NodePeer::new(Arc::clone(registry), leaf))
    }

    fn may_act_as_server(&self, leaf: Option<&CertificateDer<'_>>) -> bool {
        let both = leaf.zip(self.server_name.as_ref());
        !self.verifies_peer_name || both.is_some_and(|(leaf, name)| has_name(leaf, name))
    }
}

fn has_name(leaf: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(leaf).is_ok_and(|parsed| verify_server_name(&parsed, name).is_ok())
}

/// Sends an alert to a peer that connected in plaintext, to signal that TLS is required.
pub async fn alert(stream: &mut Stream) {
    if stream.write_all(&ALERT).await.is_ok() {
        linger(stream).await;
    }
}

/// Whether a response that starts with this byte is a TLS alert.
pub const fn is_alert(first: u8) -> bool {
    first == ALERT_FIRST_BYTE
}

/// Drains the stream before it is closed. Closing a socket with unread bytes resets the connection,
/// and the other side could lose our last message.
pub async fn linger(stream: &mut Stream) {
    let drain = async {
        stream.shutdown().await?;
        let mut rest = stream.take(LINGER_BYTES);
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
    };
    // The connection is closed whatever the result.
    drop(timeout(LINGER, drain).await);
}
