//! Binds the TCP and UDP sockets for gossip.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_base::host::{Datagrams, Host, Listener};

use crate::error::GossipError;

/// Maximum number of attempts to find a free port when port 0 is requested. The port that the
/// operating system picks for TCP may already be in use for UDP.
const BIND_ATTEMPTS: u8 = 16;

/// A TCP listener and a UDP socket bound to the same address.
pub(crate) type Sockets = (Box<dyn Listener>, Arc<dyn Datagrams>);

/// Listens at an address over TCP and UDP. Port 0 takes a port that is free for both.
///
/// # Errors
/// The TCP or the UDP port cannot be opened at that address.
pub(crate) fn bind(host: &dyn Host, addr: SocketAddr) -> Result<Sockets, GossipError> {
    let mut tried = try_bind(host, addr);
    for _ in 1..BIND_ATTEMPTS {
        if addr.port() != 0 || tried.is_ok() {
            break;
        }
        tried = try_bind(host, addr);
    }
    tried
}

fn try_bind(host: &dyn Host, addr: SocketAddr) -> Result<Sockets, GossipError> {
    let fail = |protocol, addr| {
        move |source| GossipError::Bind {
            protocol,
            addr,
            source,
        }
    };
    let listener = host.listen(addr).map_err(fail("TCP", addr))?;
    let addr = listener.addr();
    let socket = host.datagrams(addr).map_err(fail("UDP", addr))?;
    Ok((listener, socket))
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::TcpListener;

    use futures_util::future::BoxFuture;
    use quorate_base::host::{Real, Stream};

    use super::*;

    fn any_port() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], 0))
    }

    /// A host on which every UDP port is taken. With real ports, another test could take the TCP
    /// port too.
    #[derive(Debug)]
    struct WithoutUdp;

    impl Host for WithoutUdp {
        fn listen(&self, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
            Real.listen(addr)
        }

        fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
            Real.connect(to)
        }

        fn datagrams(&self, _addr: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
            Err(io::ErrorKind::AddrInUse.into())
        }

        fn now_ms(&self) -> u64 {
            Real.now_ms()
        }
    }

    #[tokio::test]
    async fn both_sockets_have_one_port() {
        let (listener, socket) = bind(&Real, any_port()).unwrap();
        assert_eq!(socket.addr(), listener.addr());
    }

    #[tokio::test]
    async fn address_in_use_is_named_with_its_protocol() {
        let taken = TcpListener::bind(any_port()).unwrap();
        let addr = taken.local_addr().unwrap();
        let error = bind(&Real, addr).unwrap_err();
        assert!(matches!(error, GossipError::Bind { protocol: "TCP", addr: a, .. } if a == addr));
        assert!(error.to_string().contains(&addr.to_string()));

        let error = bind(&WithoutUdp, any_port()).unwrap_err();
        let GossipError::Bind { protocol, addr, .. } = &error else {
            panic!("{error}");
        };
        assert_eq!(*protocol, "UDP");
        assert!(error.to_string().contains(&addr.to_string()));
    }
}
