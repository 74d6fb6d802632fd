//! Divides the connections of the server port, so that clients cannot keep a server out.
//!
//! Only the handshake tells who is calling. So clients may hold only a part of the connections. The
//! rest is for servers and for handshakes, of which the oldest gives way to a new one.

use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use quorate_base::host::{OldestFirst, Refused, lock};
use tokio::sync::{Semaphore, SemaphorePermit};

/// A quarter of the connections is kept from clients, but at most this many. A server needs five
/// for each other server.
const RESERVE_MAX: usize = 512;

/// The handshakes under way, each with its caller's address.
pub(super) type Handshakes = OldestFirst<IpAddr>;

/// The connections of one listener.
#[derive(Debug)]
pub(super) struct Slots {
    clients: Semaphore,
    clients_max: usize,
    refused: Mutex<Refused>,
}

impl Slots {
    pub(super) fn new(connections: usize) -> Self {
        let reserve = (connections / 4).min(RESERVE_MAX);
        let clients_max = (connections - reserve).min(Semaphore::MAX_PERMITS);
        Self {
            clients: Semaphore::new(clients_max),
            clients_max,
            refused: Mutex::default(),
        }
    }

    /// Takes one of the slots that clients may hold.
    pub(super) fn take(&self) -> Option<SemaphorePermit<'_>> {
        self.clients.try_acquire().ok()
    }

    /// Warns that a connection was closed for lack of room.
    pub(super) fn warn_full(&self, addr: SocketAddr) {
        if let Some(count) = lock(&self.refused).tell() {
            quorate_base::log::warn!(%addr, count, limit = self.clients_max,
                "server port is full and turns clients away; raise this server's limit of open \
                 files (LimitNOFILE, ulimit -Hn), of which the port uses a third, or add servers");
        }
    }
}

/// Ends the oldest handshake for a connection from `from`, and returns whether there was one. A
/// handshake from one of `servers` is the last to go, and only for another such address.
pub(super) fn make_room(handshakes: &mut Handshakes, from: IpAddr, servers: &[IpAddr]) -> bool {
    let is_server = |ip: &IpAddr| servers.contains(&ip.to_canonical());
    handshakes.end_oldest(|ip| !is_server(ip))
        || (is_server(&from) && handshakes.end_oldest(|_| true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shipped_limit_of_open_files_holds_twenty_thousand_clients() {
        assert!(Slots::new(65_536 / 3).clients_max > 20_000);
        assert!(Slots::new(usize::MAX).take().is_some());
    }

    #[test]
    fn handshake_of_a_server_gives_way_only_to_a_server() {
        let [server, client] = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
        let mut handshakes = Handshakes::new(2);
        let mut of_server = handshakes.add_labelled(server);
        let mut of_client = handshakes.add_labelled(client);
        assert!(make_room(&mut handshakes, client, &[server]));
        assert!(of_client.try_recv().is_ok());
        assert!(!make_room(&mut handshakes, client, &[server]));
        assert!(of_server.try_recv().is_err());
        assert!(make_room(&mut handshakes, server, &[server]));
        assert!(of_server.try_recv().is_ok());
    }
}
