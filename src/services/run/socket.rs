//! TCP and UDP checks.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, UdpSocket, lookup_host};
use tokio::time::timeout;

use super::tls::{Connector, Stream};
use super::{Outcome, SOCKET_TIMEOUT};
use crate::definition::ProbeTls;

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
    let stream = TcpStream::connect(address).await.map_err(refused)?;
    match with {
        None => Ok(Stream::Left(stream)),
        Some(with) => {
            let secured = connector.secure(stream, host_of(address), with, alpn).await;
            secured.map_err(|error| format!("tls: {error}"))
        }
    }
}

/// The host of `host:port`, without the brackets of an IPv6 address.
pub(super) fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Formats an I/O error. A refused connection gets Go's wording, which users know from Consul.
pub(super) fn describe_error(error: &io::Error) -> String {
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
        let found = timeout(time_limit.max(SOCKET_TIMEOUT), lookup_host(address)).await;
        let found = found.map_err(|_elapsed| io::Error::other("name resolution timed out"))?;
        let to = found?.next();
        let to = to.ok_or_else(|| io::Error::other("no such host"))?;
        let own = if to.is_ipv4() {
            SocketAddr::from(([0_u8; 4], 0))
        } else {
            SocketAddr::from(([0_u16; 8], 0))
        };
        let socket = UdpSocket::bind(own).await?;
        socket.connect(to).await?;
        socket.send(&[]).await?;
        timeout(time_limit, socket.recv(&mut [0]))
            .await
            .unwrap_or(Ok(0))
    };
    match probe.await {
        Ok(_) => Outcome::passing(format!("UDP connect {address}: Success")),
        Err(error) => Outcome::critical(format!("dial udp {address}: {}", describe_error(&error))),
    }
}
