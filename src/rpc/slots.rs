//! Divides the connections of the server port, so that clients cannot keep a server out.
//!
//! Only the handshake tells who is calling. So clients may hold only a part of the connections. The
//! rest is for servers and for handshakes, of which the oldest gives way to a new one.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;

use crate::host::{Refused, lock};

/// A quarter of the connections is kept from clients, but at most this many. A server needs four
/// for each other server.
const RESERVE_MAX: usize = 512;

/// The caller of a handshake, and the token that ends it.
type Handshake = (IpAddr, CancellationToken);

/// The connections of one listener.
#[derive(Debug)]
pub(super) struct Slots {
    clients: Semaphore,
    clients_max: usize,
    /// The handshakes under way, oldest first.
    handshakes: Mutex<BTreeMap<u64, Handshake>>,
    refused: Mutex<Refused>,
}

impl Slots {
    pub(super) fn new(connections: usize) -> Self {
        let reserve = (connections / 4).min(RESERVE_MAX);
        let clients_max = (connections - reserve).min(Semaphore::MAX_PERMITS);
        Self {
            clients: Semaphore::new(clients_max),
            clients_max,
            handshakes: Mutex::default(),
            refused: Mutex::default(),
        }
    }

    /// Takes one of the slots that clients may hold.
    pub(super) fn take(&self) -> Option<SemaphorePermit<'_>> {
        self.clients.try_acquire().ok()
    }

    pub(super) fn begin_handshake(&self, number: u64, from: IpAddr, end: CancellationToken) {
        lock(&self.handshakes).insert(number, (from, end));
    }

    /// Returns false if the handshake has had to give way, so that its connection must be closed.
    pub(super) fn end_handshake(&self, number: u64) -> bool {
        lock(&self.handshakes).remove(&number).is_some()
    }

    /// Ends the oldest handshake for a connection from `from`, and returns whether there was one. A
    /// handshake from one of `servers` is the last to go, and only for another such address.
    pub(super) fn make_room(&self, from: IpAddr, servers: &[IpAddr]) -> bool {
        let is_server = |ip: &IpAddr| servers.contains(&ip.to_canonical());
        let mut handshakes = lock(&self.handshakes);
        let other = handshakes.iter().find(|(_, (ip, _))| !is_server(ip));
        let oldest = handshakes.first_key_value().filter(|_| is_server(&from));
        let number = other.or(oldest).map(|(number, _)| *number);
        let ended = number.and_then(|number| handshakes.remove(&number));
        ended.inspect(|(_, end)| end.cancel()).is_some()
    }

    /// Warns that a connection was closed for lack of room.
    pub(super) fn warn_full(&self, addr: SocketAddr) {
        if let Some(count) = lock(&self.refused).tell() {
            tracing::warn!(%addr, count, limit = self.clients_max,
                "server port is full and turns clients away; raise this server's limit of open \
                 files (LimitNOFILE, ulimit -Hn), of which the port uses a third, or add servers");
        }
    }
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
        let (slots, ends) = (Slots::new(2), [(); 2].map(|()| CancellationToken::new()));
        slots.begin_handshake(0, server, ends[0].clone());
        slots.begin_handshake(1, client, ends[1].clone());
        assert!(slots.make_room(client, &[server]));
        assert!(ends[1].is_cancelled() && !slots.end_handshake(1));
        assert!(!slots.make_room(client, &[server]) && !ends[0].is_cancelled());
        assert!(slots.make_room(server, &[server]) && ends[0].is_cancelled());
    }
}
