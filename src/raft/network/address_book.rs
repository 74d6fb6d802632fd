//! Tracks peers whose current address differs from the address listed in the raft configuration.
//!
//! Updating the raft configuration is not enough when a peer moves, for two reasons. First,
//! openraft keeps using the address that a connection was created with. Second, the update cannot
//! commit if a majority of the servers have moved at once.
//!
//! New addresses are therefore recorded here, and looked up before each send. A wrong address does
//! no harm, because a node rejects messages meant for another raft id.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{PoisonError, RwLock};

use quorate_base::types::RaftId;

/// Maximum number of old addresses to remember per peer. Messages for an old address are redirected
/// to the peer's current address. When the limit is reached, all of the peer's old addresses are
/// forgotten.
const FORMER_ADDRESSES_MAX: usize = 64;

/// New addresses by raft id.
#[derive(Debug, Default)]
pub(crate) struct AddressBook {
    moves: RwLock<HashMap<RaftId, Move>>,
}

#[derive(Debug)]
struct Move {
    former: BTreeSet<SocketAddr>,
    now: SocketAddr,
}

impl AddressBook {
    /// Records that a peer has moved from the address `configured` to the address `now`.
    pub(crate) fn moved(&self, id: RaftId, configured: SocketAddr, now: SocketAddr) {
        let mut moves = self.moves.write().unwrap_or_else(PoisonError::into_inner);
        let entry = moves.entry(id).or_insert_with(|| Move {
            former: BTreeSet::new(),
            now,
        });
        if entry.former.len() >= FORMER_ADDRESSES_MAX {
            entry.former.clear();
        }
        entry.former.extend([configured, entry.now]);
        entry.former.remove(&now);
        entry.now = now;
    }

    /// Returns the peer's new address if it is known to have moved away from `configured`. `None`
    /// means that the caller should keep using `configured`.
    pub(super) fn redirect(&self, id: RaftId, configured: SocketAddr) -> Option<SocketAddr> {
        let moves = self.moves.read().unwrap_or_else(PoisonError::into_inner);
        let entry = moves.get(&id)?;
        entry.former.contains(&configured).then_some(entry.now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: RaftId = RaftId::new(1);

    fn at(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn former_addresses_redirect_to_latest() {
        let book = AddressBook::default();
        book.moved(ID, at(1), at(2));
        book.moved(ID, at(1), at(3));
        assert_eq!(book.redirect(ID, at(1)), Some(at(3)));
        assert_eq!(book.redirect(ID, at(2)), Some(at(3)));
        assert_eq!(book.redirect(ID, at(3)), None);
        assert_eq!(book.redirect(RaftId::new(2), at(1)), None);
    }

    #[test]
    fn unknown_address_is_not_redirected() {
        let book = AddressBook::default();
        book.moved(ID, at(1), at(2));
        assert_eq!(book.redirect(ID, at(9)), None);
    }

    #[test]
    fn return_to_first_address_clears_redirect() {
        let book = AddressBook::default();
        book.moved(ID, at(1), at(2));
        book.moved(ID, at(1), at(1));
        assert_eq!(book.redirect(ID, at(1)), None);
        assert_eq!(book.redirect(ID, at(2)), Some(at(1)));
    }

    #[test]
    fn former_addresses_are_limited() {
        let book = AddressBook::default();
        for port in 1..1_000 {
            book.moved(ID, at(port), at(port + 1));
        }
        assert!(book.moves.read().unwrap()[&ID].former.len() <= FORMER_ADDRESSES_MAX + 2);
        assert_eq!(book.redirect(ID, at(999)), Some(at(1_000)));
    }
}
