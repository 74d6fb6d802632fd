//! The limit on the connections of one client, which is an address together with a token.
//!
//! All programs of a machine share its address, so a limit for the address would let one of them keep
//! the others out. But only a request shows the token. So a connection counts as unassigned until its
//! first request, and the unassigned connections of an address have the same limit as a client's.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, OnceLock};

use axum::http::{Request, header};
use quorate_base::host::lock;

/// An address may have the connections of this many clients, because anybody can invent tokens.
const CLIENTS_PER_ADDRESS: usize = 8;

/// Which connections of an address are counted together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Group {
    Unassigned,
    /// By a hash of the token.
    Token(u64),
    AllTokens,
}

type Key = (IpAddr, Group);

/// Counts the connections of each client.
#[derive(Debug, Default)]
pub(super) struct Clients {
    counts: Mutex<HashMap<Key, usize>>,
    hasher: RandomState,
}

impl Clients {
    /// Counts a connection, unless its group has `max` already.
    fn take(self: &Arc<Self>, key: Key, max: usize) -> Option<Permit> {
        let mut counts = lock(&self.counts);
        let count = counts.entry(key).or_default();
        (*count < max).then(|| {
            *count += 1;
            Permit(Arc::clone(self), key)
        })
    }

    /// Counts a new connection as unassigned. `max` is the limit of one client, and is not 0.
    pub(super) fn open(self: &Arc<Self>, address: IpAddr, max: usize) -> ClientSlot {
        ClientSlot {
            unassigned: self.take((address, Group::Unassigned), max).into(),
            assigned: OnceLock::new(),
            clients: Arc::clone(self),
            address,
            max,
        }
    }
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
struct Permit(Arc<Clients>, Key);

impl Drop for Permit {
    fn drop(&mut self) {
        let mut counts = lock(&self.0.counts);
        if let Some(count) = counts.remove(&self.1).filter(|count| *count > 1) {
            counts.insert(self.1, count - 1);
        }
    }
}

/// How one connection is counted.
#[derive(Debug)]
pub(super) struct ClientSlot {
    unassigned: Mutex<Option<Permit>>,
    assigned: OnceLock<[Permit; 2]>,
    clients: Arc<Clients>,
    address: IpAddr,
    pub(super) max: usize,
}

impl ClientSlot {
    /// Whether the connection is within a limit.
    pub(super) fn is_counted(&self) -> bool {
        self.assigned.get().is_some() || lock(&self.unassigned).is_some()
    }

    /// Counts the connection for the token of its first request. False if that client is at its limit.
    pub(super) fn assign<T>(&self, request: &Request<T>) -> bool {
        if self.assigned.get().is_some() {
            return true;
        }
        let query = request.uri().query().unwrap_or_default();
        let parameter = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "token");
        let headers = ["x-consul-token", header::AUTHORIZATION.as_str()];
        let headers = headers.map(|name| request.headers().get(name));
        let token = Group::Token(self.clients.hasher.hash_one((parameter, headers)));
        let take = |group, max| self.clients.take((self.address, group), max);
        let all = take(
            Group::AllTokens,
            self.max.saturating_mul(CLIENTS_PER_ADDRESS),
        );
        let Some(permits) = all.zip(take(token, self.max)) else {
            return false;
        };
        self.assigned.get_or_init(|| permits.into());
        lock(&self.unassigned).take();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_token_of_an_address_has_its_own_limit_up_to_a_total() {
        let clients = Arc::new(Clients::default());
        let open = |last: u8, token: usize| {
            let slot = clients.open([192, 0, 2, last].into(), 3);
            let request = Request::get(format!("/?token={token}")).body(()).unwrap();
            slot.assign(&request).then_some(slot)
        };
        let mut held: Vec<_> = (0..9).filter_map(|_| open(1, 0)).collect();
        assert_eq!(held.len(), 3);
        held.extend((1..99).filter_map(|token| open(1, token)));
        assert_eq!(held.len(), 3 * CLIENTS_PER_ADDRESS);
        assert!(open(2, 0).is_some());
        held.swap_remove(0);
        assert!(open(1, 0).is_some());
        drop(held);
        assert!(lock(&clients.counts).is_empty());
    }
}
