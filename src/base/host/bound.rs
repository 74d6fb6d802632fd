//! Lets an agent's connections leave from the address that it listens on, as in Consul. Firewalls
//! and other agents know it by that address.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::{Datagrams, FileSystem, Host, Listener, Stream};

/// Returns `host`, with connections that leave from `source` wherever they can.
pub fn leaving_from(host: Arc<dyn Host>, source: IpAddr) -> Arc<dyn Host> {
    let source = source.to_canonical();
    Arc::new(Bound { host, source })
}

/// Whether a connection to `to` can leave from `source`. Otherwise the system chooses.
fn reaches(source: IpAddr, to: IpAddr) -> bool {
    !source.is_unspecified()
        && source.is_ipv4() == to.is_ipv4()
        && to == to.to_canonical()
        && (to.is_loopback() || !source.is_loopback())
}

#[derive(Debug)]
struct Bound {
    host: Arc<dyn Host>,
    source: IpAddr,
}

#[warn(
    clippy::missing_trait_methods,
    reason = "a default would hide the host's own"
)]
impl Host for Bound {
    fn addresses(&self) -> Vec<IpAddr> {
        self.host.addresses()
    }

    fn cores(&self) -> usize {
        self.host.cores()
    }

    fn memory(&self) -> usize {
        self.host.memory()
    }

    fn listen(&self, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
        self.host.listen(addr)
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
        if reaches(self.source, to.ip()) {
            self.host.connect_from(self.source, to)
        } else {
            self.host.connect(to)
        }
    }

    fn connect_from(&self, source: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
        self.host.connect_from(source, to)
    }

    fn datagrams(&self, addr: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        self.host.datagrams(addr)
    }

    fn now_ms(&self) -> u64 {
        self.host.now_ms()
    }

    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        self.host.file_system()
    }

    fn connections_max(&self) -> usize {
        self.host.connections_max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::Real;

    #[test]
    fn source_is_used_only_where_it_can_reach() {
        for (source, to, is_used) in [
            ("10.0.0.1", "10.0.0.2", true),
            ("10.0.0.1", "127.0.0.1", true),
            ("127.0.0.2", "127.0.0.1", true),
            ("fd00::1", "fd00::2", true),
            ("127.0.0.1", "10.0.0.2", false),
            ("::1", "fd00::2", false),
            ("0.0.0.0", "10.0.0.2", false),
            ("::", "fd00::2", false),
            ("10.0.0.1", "fd00::2", false),
            ("fd00::1", "10.0.0.2", false),
            ("fd00::1", "::ffff:10.0.0.2", false),
        ] {
            let found = reaches(source.parse().unwrap(), to.parse().unwrap());
            assert_eq!(found, is_used, "{source} to {to}");
        }
    }

    #[tokio::test]
    async fn listener_sees_the_bound_address() {
        let listener = Real.listen(([127, 0, 0, 1], 0).into()).unwrap();
        let source = IpAddr::from([127, 0, 0, 7]);
        let host = leaving_from(Arc::new(Real), source);
        let _open = host.connect(listener.addr()).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().1.ip(), source);
    }
}
