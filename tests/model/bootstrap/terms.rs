//! Compact types that the search and the code under test exchange, cheap to compare and hash.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::net::{Ipv4Addr, SocketAddr};

use quorate_autojoin::bootstrap::{Answer, Body, BootstrapState, ProposalStatus, Server};
use quorate_base::types::{NodeId, RaftId};

/// The maximum number of servers in a run.
pub(super) const SERVERS: usize = 6;

/// How one server sees another when it decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Seen {
    /// Known only as an address that was not reached.
    Address,
    /// In the part of a provider's list that could not be read.
    Unlisted,
    /// Not known yet, because no lookup has succeeded.
    Unresolved,
    /// Its machine is starting, according to a provider.
    Starting,
    /// Its machine is stopped, according to a provider.
    Stopped,
    /// Its pod is being deleted, and still runs.
    Deleted,
    /// Not in a provider's list, which is so old that it lacks the server that looks, too.
    Lagging,
    /// Unknown.
    Not,
    /// Gossip sees it; it has not been asked.
    Unasked,
    /// Gossip sees it; it does not answer.
    Silent,
    /// It reports this bootstrap state.
    Body(BootstrapState),
    /// It is down or partitioned, with its last reported state, if any.
    Down(Option<BootstrapState>),
}

/// How a server sees the others.
pub(super) type Sight = [Seen; SERVERS];

/// Each peer's answer about a proposal: `None` if not asked, `Some(None)` if it did not answer.
pub(super) type ProposalStatuses = [Option<Option<ProposalStatus>>; SERVERS];

/// A view with no other servers.
pub(super) const NOBODY: Sight = [Seen::Not; SERVERS];

/// No member has been asked.
pub(super) const UNTOLD: ProposalStatuses = [None; SERVERS];

/// A server's next action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Act {
    Write(u16),
    Wipe,
    Initialize(u16),
    Propose(u16),
    Nothing,
}

/// The result of counting the answers to a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    Pending,
    Found(u16),
    Abort(u16),
    Gone,
}

/// The result of `admit` for a raft message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Door {
    Open,
    Adopt(u16),
    Shut,
}

/// Interns values as small indexes.
#[derive(Debug)]
pub(super) struct Numbers<T> {
    values: Vec<T>,
    numbers: Map<T, u16>,
}

impl<T: Clone + Eq + Hash> Numbers<T> {
    pub(super) fn new() -> Self {
        Self {
            values: Vec::new(),
            numbers: Map::default(),
        }
    }

    pub(super) fn of(&mut self, value: &T) -> u16 {
        if let Some(number) = self.numbers.get(value) {
            return *number;
        }
        let number = u16::try_from(self.values.len()).expect("fewer values than numbers");
        self.values.push(value.clone());
        self.numbers.insert(value.clone(), number);
        number
    }

    pub(super) fn get(&self, number: u16) -> &T {
        &self.values[usize::from(number)]
    }
}

/// A proposal that was begun.
#[derive(Debug, Clone, Copy)]
pub(super) struct Begun {
    pub(super) ledger: u16,
    pub(super) proposal: u16,
    pub(super) tally: u16,
    pub(super) asked: u8,
}

/// Server `n`, with the name, address and node id of server `twin`.
pub(super) fn server(n: usize, twin: usize) -> Server {
    let id = u128::try_from(twin).unwrap() + 1;
    let port = u16::try_from(twin).unwrap() + 8301;
    Server {
        node_id: NodeId::new(id),
        raft_id: raft_id(n),
        name: format!("s{twin}").parse().unwrap(),
        rpc_addr: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
    }
}

pub(super) fn raft_id(n: usize) -> RaftId {
    RaftId::new(u128::try_from(n).unwrap() + 1)
}

pub(super) fn index(id: RaftId) -> usize {
    usize::try_from(id.bits()).unwrap() - 1
}

/// Whether the answer accepts the proposal.
pub(super) const fn is_yes(readiness: &Answer) -> bool {
    matches!(readiness.body, Body::Yes { .. })
}

/// A fast hasher for small, trusted keys. Hashing dominates the search time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Quick(u64);

impl Quick {
    fn mix(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
    }
}

impl Hasher for Quick {
    fn finish(&self) -> u64 {
        self.0.rotate_left(26)
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.mix(u64::from(*byte));
        }
    }

    fn write_u8(&mut self, i: u8) {
        self.mix(u64::from(i));
    }

    fn write_u16(&mut self, i: u16) {
        self.mix(u64::from(i));
    }

    fn write_u32(&mut self, i: u32) {
        self.mix(u64::from(i));
    }

    fn write_u64(&mut self, i: u64) {
        self.mix(i);
    }

    fn write_usize(&mut self, i: usize) {
        self.mix(u64::try_from(i).unwrap());
    }

    fn write_isize(&mut self, i: isize) {
        self.mix(u64::try_from(i).unwrap());
    }

    fn write_u128(&mut self, i: u128) {
        self.mix(u64::try_from(i & u128::from(u64::MAX)).unwrap());
    }
}

/// A map with that hasher.
pub(super) type Map<K, V> = HashMap<K, V, BuildHasherDefault<Quick>>;
