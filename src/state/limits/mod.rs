//! The rules that keep one program with a bug from harming the cluster. `docs/quota.md` states
//! them for operators, and ADR 54 gives the reasons.
//!
//! A request has a [`Caller`] and a [`Class`], and may be refused by a [`Rule`]. This module has no
//! clock and does not wait: `api::workers` and `serve::limits` apply its decisions.

pub mod bucket;
pub mod budget;
pub mod callers;
mod class;
pub mod memory;
pub mod queue;
pub mod quota;

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

pub use class::Class;

use quorate_base::acl::ApiCaller;

/// How long a request waits for its turn or for memory. This is less than `rpc_hold_timeout`, so
/// that an agent which has forwarded the request gets the refusal before it gives up.
pub const WAIT_MAX: Duration = Duration::from_secs(4);
/// How long it waits for its turn at the agent that its program talks to, where no such timeout runs.
const LOCAL_WAIT_MAX: Duration = Duration::from_secs(30);
/// The time that a refusal gets to reach the agent which has forwarded the request.
const RETURN_TRIP: Duration = Duration::from_secs(1);
/// The bytes of writes that one agent has in progress before callers take turns.
pub const WRITES_CAPACITY: usize = 4 << 20;
/// About the memory that a server needs for another agent's request while it waits. Measured with
/// blocking reads.
pub const REQUEST_BYTES: usize = 6 << 10;
/// Applying one row takes about as long as replicating this many bytes.
pub const BYTES_PER_ROW_WRITTEN: usize = 1 << 10;

/// How long a request of this caller may wait in a queue of this agent.
pub const fn queue_wait(caller: &ApiCaller) -> Duration {
    if caller.origin.is_some() {
        WAIT_MAX
    } else {
        LOCAL_WAIT_MAX
    }
}

/// How long a server may spend on a forwarded read in all. A large read waits several times: to be
/// computed, to be encoded, and for equal reads that do either before it.
pub fn forwarded_read_time(rpc_hold_timeout: Duration) -> Duration {
    rpc_hold_timeout.saturating_sub(RETURN_TRIP).max(WAIT_MAX)
}

/// A token at a node.
#[derive(Debug, Clone, Copy, Hash)]
pub struct Caller<'a> {
    /// The accessor of the request's token.
    pub accessor: &'a str,
    /// The node whose agent has sent the request.
    pub node: &'a str,
}

impl<'a> Caller<'a> {
    pub const fn new(accessor: &'a str, node: &'a str) -> Self {
        Self { accessor, node }
    }

    pub fn id(self) -> CallerId {
        CallerId::hash(self)
    }
}

/// A hash of a token and a node, with which tables find a caller without an allocation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallerId(u64);

impl CallerId {
    /// Identifies the token by its secret, because a client does not know the accessor.
    pub fn of(caller: &ApiCaller) -> Self {
        Self::hash((caller.secret(), &caller.origin))
    }

    /// The id under which a caller queues a request of this class. A change of health then does not
    /// wait behind the same caller's batch of keys.
    pub fn in_class(self, class: Class) -> Self {
        Self::hash((self, class))
    }

    fn hash(value: impl Hash) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::new().hash_one(value))
    }
}

/// What can refuse a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    Quota,
    TopWriter,
    Queue,
    Memory,
    Connections,
    Rate,
}

impl Rule {
    /// The name in errors, in reports and in the manual.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quota => "quota",
            Self::TopWriter => "top-writer",
            Self::Queue => "queue",
            Self::Memory => "memory",
            Self::Connections => "connections",
            Self::Rate => "rate",
        }
    }
}
