//! TCP and UDP checks.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use quorate_base::tls::Rejection;
use quorate_definitions::ProbeTls;
use rustls::AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
use rustls::CertificateError::{NotValidForName, NotValidForNameContext};
use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
use rustls::InvalidMessage::InvalidContentType;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::address::{resolve, server_name, split};
use super::tls::{Connector, Stream};
use super::{Outcome, SOCKET_TIMEOUT};

/// The time that one address of a name has before the next is tried too, as in Go's `net.Dial`.
pub(super) const HEAD_START: Duration = Duration::from_millis(300);

/// Opens a TCP connection to `address`. If TLS options are given, also performs a TLS handshake and
/// offers the protocol `alpn`. The server may abort the handshake if it does not support that
/// protocol.
///
/// # Errors
/// The connection or handshake failed. Messages match Consul's, because users search for them.
pub(super) async fn dial(
    address: &str,
    with: Option<&ProbeTls>,
    alpn: Option<&[u8]>,
    connector: &Connector,
) -> Result<Stream, String> {
    let refused = |error: io::Error| format!("dial tcp {address}: {}", describe_error(&error));
    let addresses = resolve(address).await.map_err(refused)?;
    let stream = connect(&addresses).await.map_err(refused)?;
    match with {
        None => Ok(Stream::Left(stream)),
        Some(with) => {
            let host = server_name(split(address).0);
            let secured = connector.secure(stream, host, with, alpn).await;
            secured.map_err(|error| format!("tls: {}", describe_error(&error)))
        }
    }
}

/// Connects to the first address that answers. A slow one keeps its chance while later ones are tried.
pub(super) async fn connect(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let (mut untried, mut attempts) = (addresses.iter().copied(), FuturesUnordered::new());
    let mut failure = io::Error::other("no such host");
    loop {
        attempts.extend(untried.next().map(TcpStream::connect));
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) => return Err(failure),
            Err(_elapsed) => {}
        }
    }
}

/// Formats an I/O error. A refused connection gets Go's wording, which users know from Consul.
pub(super) fn describe_error(error: &io::Error) -> String {
    if let Some(inner) = error.get_ref() {
        if let Some(inner) = inner.downcast_ref() {
            return describe_error(inner);
        }
        if let Some(InvalidCertificate(why)) = inner.downcast_ref() {
            let remedy = match why {
                NotValidForName | NotValidForNameContext { .. } => {
                    "Set tls_server_name to a name that the certificate has"
                }
                _ => "This machine must trust its CA, unless tls_skip_verify is set",
            };
            let why = Rejection::of(why);
            return format!("the certificate was rejected: {why}. {remedy}");
        }
        if inner.downcast_ref() == Some(&InvalidMessage(InvalidContentType)) {
            return "the server answers without TLS".to_owned();
        }
        if let Some(AlertReceived(HandshakeFailure | ProtocolVersion | InsufficientSecurity)) =
            inner.downcast_ref()
        {
            return format!(
                "{error}; the server may want a client certificate, or it lacks TLS 1.2 or 1.3 \
                 with ECDHE and AES-GCM or ChaCha20"
            );
        }
    }
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connect: connection refused".to_owned(),
        _ => error.to_string(),
    }
}

/// Passing if the connection can be opened.
pub(super) async fn tcp(address: &str, with: Option<&ProbeTls>, tls: &Connector) -> Outcome {
    let kind = if with.is_some() { "TCP+TLS" } else { "TCP" };
    match dial(address, with, None, tls).await {
        Ok(_closed_at_once) => Outcome::passing(format!("{kind} connect {address}: Success")),
        Err(why) => Outcome::critical(why),
    }
}

/// Runs a UDP check by sending an empty datagram. The check is critical if the operating system
/// reports that no process listens on the port. The check passes if there is no response, because
/// many services ignore empty datagrams.
pub(super) async fn udp(address: &str, time_limit: Duration) -> Outcome {
    let probe = async {
        // Give the DNS lookup at least `SOCKET_TIMEOUT`. A UDP check's own timeout is usually too
        // short for the resolver to retry a lost query.
        let found = timeout(time_limit.max(SOCKET_TIMEOUT), resolve(address)).await;
        let found = found.map_err(|_elapsed| io::Error::other("name resolution timed out"))?;
        let mut result = Err(io::Error::other("no such host"));
        for to in found? {
            result = send_datagram(to, time_limit).await;
            if result.is_ok() {
                break;
            }
        }
        result
    };
    match probe.await {
        Ok(()) => Outcome::passing(format!("UDP connect {address}: Success")),
        Err(error) => Outcome::critical(format!("dial udp {address}: {}", describe_error(&error))),
    }
}

async fn send_datagram(to: SocketAddr, time_limit: Duration) -> io::Result<()> {
    let local = if to.is_ipv4() {
        SocketAddr::from(([0_u8; 4], 0))
    } else {
        SocketAddr::from(([0_u16; 8], 0))
    };
    let socket = UdpSocket::bind(local).await?;
    socket.connect(to).await?;
    socket.send(&[]).await?;
    let received = timeout(time_limit, socket.recv(&mut [0])).await;
    received.unwrap_or(Ok(0)).map(drop)
}
