//! The listeners of the API: TCP ports and unix sockets, with or without TLS.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use quorate_base::host::{Stream, WriteTimeout, drain};
use quorate_base::log::debug;
use quorate_base::tls::{TLS_FIRST_BYTE, Tls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::UCred;
use tokio::net::{TcpListener, UnixListener};
use tokio::time::timeout;

/// The response to a plaintext request on a TLS port. Go's HTTP server sends the same response.
const PLAINTEXT_REJECTION: &[u8] =
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/// A TCP or unix socket listener for the HTTP API, with optional TLS.
#[derive(Debug)]
pub struct Listener {
    socket: Socket,
    pub(super) tls: Option<Tls>,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpListener),
    Unix(UnixListener),
    Administrators(UnixListener),
}

/// Where a request comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Origin {
    /// `None` for unix sockets and in-process requests.
    pub(crate) ip: Option<IpAddr>,
    /// Whether the client runs on this machine, or has to show a certificate.
    pub(crate) is_known: bool,
    pub(crate) is_tls: bool,
}

impl Origin {
    pub(crate) const LOCAL: Self = Self {
        ip: None,
        is_known: true,
        is_tls: false,
    };
}

/// An accepted connection.
pub(crate) struct Connection {
    pub(super) stream: Stream,
    /// The process at the other end, if it has come through the administrator's socket.
    pub(super) process: Option<UCred>,
}

impl From<TcpListener> for Listener {
    fn from(listener: TcpListener) -> Self {
        Self::new(Socket::Tcp(listener))
    }
}

impl From<UnixListener> for Listener {
    fn from(listener: UnixListener) -> Self {
        Self::new(Socket::Unix(listener))
    }
}

impl Listener {
    const fn new(socket: Socket) -> Self {
        Self { socket, tls: None }
    }

    /// The socket in the data directory, on which root needs no token.
    pub const fn for_administrators(listener: UnixListener) -> Self {
        Self::new(Socket::Administrators(listener))
    }

    /// Enables TLS. Each new connection uses the most recently loaded certificates.
    #[must_use]
    pub fn with_tls(self, tls: Tls) -> Self {
        Self {
            tls: Some(tls),
            ..self
        }
    }

    /// Accepts the next connection, and returns the client's address. Cancel safe.
    pub(crate) async fn accept(&self, write_timeout: Duration) -> io::Result<(Connection, Origin)> {
        let mut origin = Origin {
            is_tls: self.tls.is_some(),
            ..Origin::LOCAL
        };
        let (stream, process): (Stream, _) = match &self.socket {
            Socket::Tcp(listener) => {
                let (stream, from) = listener.accept().await?;
                if let Err(error) = stream.set_nodelay(true) {
                    debug!(%error, "cannot set TCP_NODELAY on an http connection");
                }
                origin.ip = Some(from.ip());
                // A connection to one of the machine's own addresses starts at that address.
                origin.is_known = from.ip().to_canonical().is_loopback()
                    || self.tls.as_ref().is_some_and(Tls::takes_tls_only)
                    || stream.local_addr().is_ok_and(|to| to.ip() == from.ip());
                (Box::new(WriteTimeout::new(stream, write_timeout)), None)
            }
            Socket::Unix(listener) => {
                let (stream, _unnamed) = listener.accept().await?;
                (Box::new(WriteTimeout::new(stream, write_timeout)), None)
            }
            Socket::Administrators(listener) => {
                let (stream, _unnamed) = listener.accept().await?;
                let process = stream.peer_cred()?;
                (
                    Box::new(WriteTimeout::new(stream, write_timeout)),
                    Some(process),
                )
            }
        };
        Ok((Connection { stream, process }, origin))
    }
}

impl Connection {
    /// Performs the TLS handshake. Returns `None` on failure or timeout.
    pub(crate) async fn handshake(self, tls: &Tls, time_limit: Duration) -> Option<Stream> {
        let mut stream = self.stream;
        let handshake = async {
            let first = stream.read_u8().await.ok()?;
            if first != TLS_FIRST_BYTE {
                stream.write_all(PLAINTEXT_REJECTION).await.ok()?;
                drain(&mut stream).await;
                return None;
            }
            let accepted = tls.accept(stream).await;
            let accepted = accepted.inspect_err(|fault| debug!(%fault, "https connection refused"));
            accepted.ok()
        };
        Some(timeout(time_limit, handshake).await.ok()??.stream)
    }
}
