//! Counts what a run has reached: faults, operations, checks, and rare branches of the agent.
//! `--many` adds the counts up and fails if one is zero, because a check that never ran proves
//! nothing.

use std::collections::BTreeMap;
use std::sync::Mutex;

static COUNTS: Mutex<BTreeMap<&'static str, u64>> = Mutex::new(BTreeMap::new());

/// Rare branches of the agent, each known by the start of the message that it logs. If a message is
/// reworded, its count stays at zero and `--many` says so.
pub const BRANCHES: &[&str] = &[
    "ACLs are now copied from the primary",
    "bootstrap attempt aborted",
    "check missed TTL",
    "deleted the management token of an earlier secret file",
    "deregistering member",
    "deregistering service that was critical",
    "following the successor",
    "handing leadership over: this server's disk",
    "leadership handed over",
    "demoting server",
    "member failed, marking health critical",
    "removing server from the raft configuration",
    "server has a new address, name or node id",
    "session expired",
    "starting as a new server, with a new raft id",
    "the servers refuse this node, so it leaves",
    "torn end of the raft log dropped",
    "updated the rights of an enrolled node",
];

/// Defines an enum whose variants are counted, so that no new one can be left out of the list.
macro_rules! counted {
    ($(#[$doc:meta])* pub enum $name:ident { $($(#[$line:meta])* $variant:ident,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name { $($(#[$line])* $variant,)* }

        impl $name {
            /// Every variant.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name under which the variant is counted.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!(stringify!($name), "::", stringify!($variant)),)*
                }
            }

            /// The names of all variants.
            pub fn names() -> impl Iterator<Item = &'static str> {
                Self::ALL.iter().map(|variant| variant.name())
            }

            /// Notes that the run has reached this.
            pub fn count(self) {
                $crate::coverage::count(self.name());
            }
        }
    };
}
pub(crate) use counted;

counted! {
    /// Situations that no single fault brings about.
    pub enum Event {
        /// A fault hit a cluster of 64 members or more, where gossip has a mode of its own.
        FaultInLargeCluster,
        /// A client got an error that leaves open whether its write was applied.
        WriteWithUnknownOutcome,
        /// A compare-and-set lost against another writer.
        ContendedCounter,
        /// A lock passed on from a holder that had not released it.
        LockTakenOver,
        /// A server skipped entries that the leader no longer had, and took its snapshot.
        SnapshotInstalled,
    }
}

/// Notes that the run has reached something.
pub fn count(name: &'static str) {
    *COUNTS.lock().unwrap().entry(name).or_default() += 1;
}

/// What the run has reached so far, and how often.
pub fn counts() -> BTreeMap<&'static str, u64> {
    COUNTS.lock().unwrap().clone()
}
