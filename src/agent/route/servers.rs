//! Chooses the server that a client uses: one that answers, and preferably a near one.
//!
//! The order changes when servers are added or removed, when one fails, and every few minutes after
//! all were measured. Equally near servers stay in random order, so that clients spread over them.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand::seq::SliceRandom as _;

/// Servers whose response times differ by less are equally near. Chosen: the variation of an idle
/// datacenter network and a busy server is smaller.
const NEAR: Duration = Duration::from_millis(2);

/// The measurement of one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pulse {
    /// The address of the server port.
    pub(crate) addr: SocketAddr,
    /// Whether the server knows a leader.
    pub(crate) is_led: bool,
    /// Its response time; `None` if it did not answer.
    pub(crate) took: Option<Duration>,
}

/// The servers, in the order in which they are used.
#[derive(Debug, Default)]
pub(crate) struct Servers {
    order: Mutex<Vec<SocketAddr>>,
}

impl Servers {
    /// The server to use. `alive` are the current servers: missing ones are forgotten, and new ones
    /// get a random place.
    pub(crate) fn first(&self, alive: &[SocketAddr]) -> Option<SocketAddr> {
        self.in_turn(alive, 1).first().copied()
    }

    /// The first `most` servers in order; see [`Self::first`].
    pub(crate) fn in_turn(&self, alive: &[SocketAddr], most: usize) -> Vec<SocketAddr> {
        let mut order = self.order();
        order.retain(|known| alive.contains(known));
        for addr in alive {
            if !order.contains(addr) {
                let place = rand::RngExt::random_range(&mut rand::rng(), 0..=order.len());
                order.insert(place, *addr);
            }
        }
        order.iter().take(most).copied().collect()
    }

    /// Moves a server that failed to the end.
    pub(crate) fn failed(&self, addr: SocketAddr) {
        let mut order = self.order();
        if order.first() == Some(&addr) {
            order.rotate_left(1);
        } else if let Some(place) = order.iter().position(|known| *known == addr) {
            let addr = order.remove(place);
            order.push(addr);
        }
    }

    /// Sorts the servers: first those that know a leader, near ones before others, and silent ones
    /// last.
    pub(crate) fn rank(&self, mut pulses: Vec<Pulse>) {
        pulses.shuffle(&mut rand::rng());
        let distance = |pulse: &Pulse| {
            let took = pulse.took.unwrap_or(Duration::MAX);
            (Reverse(pulse.is_led), took.as_millis() / NEAR.as_millis())
        };
        pulses.sort_by_key(distance);
        let mut order = self.order();
        let unasked: Vec<SocketAddr> = order
            .iter()
            .filter(|known| pulses.iter().all(|pulse| pulse.addr != **known))
            .copied()
            .collect();
        *order = pulses
            .iter()
            .map(|pulse| pulse.addr)
            .chain(unasked)
            .collect();
    }

    /// The lock is never held across an await.
    fn order(&self) -> MutexGuard<'_, Vec<SocketAddr>> {
        self.order.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn addr(n: u8) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, n], 8300))
    }

    fn pulse(n: u8, is_led: bool, millis: Option<u64>) -> Pulse {
        Pulse {
            addr: addr(n),
            is_led,
            took: millis.map(Duration::from_millis),
        }
    }

    #[test]
    fn a_server_that_fails_is_asked_last_and_one_that_went_never() {
        let servers = Servers::default();
        let all = [addr(1), addr(2), addr(3)];
        let first = servers.first(&all).unwrap();
        servers.failed(first);
        let second = servers.first(&all).unwrap();
        assert_ne!(second, first);
        assert_eq!(servers.order().last(), Some(&first));
        let rest: Vec<SocketAddr> = all.into_iter().filter(|addr| *addr != second).collect();
        assert!(rest.contains(&servers.first(&rest).unwrap()));
        assert_eq!(servers.first(&[]), None);
        servers.failed(addr(9));
    }

    #[test]
    fn the_nearest_that_knows_a_leader_comes_first_and_the_silent_last() {
        let servers = Servers::default();
        servers.first(&[addr(9)]);
        servers.rank(vec![
            pulse(1, true, Some(30)),
            pulse(2, false, None),
            pulse(3, true, Some(1)),
            pulse(4, false, Some(0)),
        ]);
        assert_eq!(*servers.order(), [3, 1, 4, 2, 9].map(addr));
    }

    #[test]
    fn equally_near_servers_and_new_ones_are_spread_over_clients() {
        let all = [addr(1), addr(2), addr(3)];
        let firsts = |ranked: bool| {
            let client = |_| {
                let servers = Servers::default();
                if ranked {
                    servers.rank((1..=3).map(|n| pulse(n, true, Some(1))).collect());
                }
                servers.first(&all).unwrap()
            };
            (0..200).map(client).collect::<BTreeSet<SocketAddr>>()
        };
        assert_eq!(firsts(false).len(), 3);
        assert_eq!(firsts(true).len(), 3);
    }
}
