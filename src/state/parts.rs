//! The parts of the state, and how much memory each takes.

use std::iter::Sum;
use std::ops::Index;

use serde::{Deserialize, Serialize};

use super::acl::Change;
use super::{Command, KvVerb, State, TxnOp, TxnVerb};

/// A group of tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    Keys,
    Catalog,
    Sessions,
    Access,
    Queries,
    Events,
}

impl Part {
    pub const ALL: [Self; 6] = [
        Self::Keys,
        Self::Catalog,
        Self::Sessions,
        Self::Access,
        Self::Queries,
        Self::Events,
    ];

    /// Whether the part holds the cluster's own records, which new machines and locks need.
    pub const fn holds_records(self) -> bool {
        matches!(self, Self::Catalog | Self::Sessions | Self::Access)
    }

    /// What the part holds, as a plural.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Keys => "keys",
            Self::Catalog => "nodes, services and checks",
            Self::Sessions => "sessions and locks",
            Self::Access => "ACL objects and enrolled nodes",
            Self::Queries => "prepared queries",
            Self::Events => "events",
        }
    }
}

/// One value for each [`Part`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByPart<T>([T; Part::ALL.len()]);

impl<T> ByPart<T> {
    pub(crate) fn new(value: impl FnMut(Part) -> T) -> Self {
        Self(Part::ALL.map(value))
    }

    pub fn sum(self) -> T
    where
        T: Sum,
    {
        self.0.into_iter().sum()
    }
}

impl ByPart<usize> {
    pub fn since(self, before: Self) -> Growth {
        ByPart::new(|part| self[part].wrapping_sub(before[part]).cast_signed())
    }
}

/// How a log entry has changed the size of each part.
pub type Growth = ByPart<isize>;

#[expect(
    clippy::indexing_slicing,
    clippy::as_conversions,
    reason = "`Part::ALL` has the parts in their order"
)]
impl<T> Index<Part> for ByPart<T> {
    type Output = T;

    fn index(&self, index: Part) -> &T {
        &self.0[index as usize]
    }
}

impl State {
    fn bytes_of(&self, part: Part) -> usize {
        let tables = &self.tables;
        match part {
            Part::Keys => self.kv.bytes(),
            Part::Catalog => {
                self.nodes.bytes() + tables.catalog.bytes() + tables.coordinates.bytes()
            }
            Part::Sessions => tables.sessions.bytes() + tables.locks.bytes(),
            Part::Access => self.acls.bytes() + self.enrolment.bytes(),
            Part::Queries => self.prepared.bytes(),
            Part::Events => tables.events.bytes(),
        }
    }

    /// About how many bytes of memory the state takes. Takes constant time.
    pub fn bytes(&self) -> usize {
        Part::ALL.into_iter().map(|part| self.bytes_of(part)).sum()
    }

    /// The bytes of each part.
    pub fn sizes(&self) -> ByPart<usize> {
        ByPart::new(|part| self.bytes_of(part))
    }
}

impl Command {
    /// Whether the quota applies. It does not to deletions, and to what an operator needs in order to
    /// repair a cluster.
    pub fn counts_towards_quota(&self) -> bool {
        match self {
            Self::KvSet { .. }
            | Self::KvLock { .. }
            | Self::RegisterNode(_)
            | Self::Register(_)
            | Self::BeginSession(_)
            | Self::SetCoordinates(_)
            | Self::FireEvent(_)
            | Self::FireEventKeepingOlder(_)
            | Self::Enrolment(_)
            | Self::Prepared(_) => true,
            Self::Txn(ops) => ops.iter().any(TxnOp::stores),
            // The primary's quota bounds what is replicated. A batch that was refused here would hold
            // back every later revocation.
            Self::Acl(change) => matches!(*change.0, Change::Create(_) | Change::Update(_)),
            Self::KvDelete { .. }
            | Self::KvDeleteTree { .. }
            | Self::DeregisterNode { .. }
            | Self::Deregister(_)
            | Self::EndSession(_)
            | Self::RemoveServer(_)
            | Self::SetAutopilot { .. }
            | Self::SetLimits(_)
            | Self::RaiseVersion(_)
            | Self::Losses(_)
            | Self::Restore { .. } => false,
        }
    }
}

impl TxnOp {
    const fn stores(&self) -> bool {
        match self {
            Self::Kv { verb, .. } => {
                matches!(
                    verb,
                    KvVerb::Set | KvVerb::Cas | KvVerb::Lock | KvVerb::Unlock
                )
            }
            Self::Node { verb, .. } | Self::Service { verb, .. } | Self::Check { verb, .. } => {
                matches!(verb, TxnVerb::Set | TxnVerb::Cas)
            }
            Self::EndSession(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::Batch;
    use crate::testing::{after, set};

    fn key(n: u128) -> Command {
        set(&format!("app/flood/{n}"), &"x".repeat(100), None)
    }

    #[test]
    fn no_quota_holds_back_what_the_primary_sends() {
        let command = Command::from(Change::Replicate(Batch::default()));
        assert!(!command.counts_towards_quota());
    }

    #[test]
    fn deleted_keys_take_no_room() {
        let (key, cas) = ("queue/1".to_owned(), None);
        let state = after(&[set(&key, "x", None), Command::KvDelete { key, cas }]);
        assert_eq!(state.bytes_of(Part::Keys), 0);
    }

    #[test]
    fn largest_prefix_is_the_deepest_folder_that_holds_nearly_all() {
        let others = [set("app/config", "x", None), set("top", "x", None)];
        let state = after(&(1..=50).map(key).chain(others).collect::<Vec<_>>());
        let largest = state
            .largest_prefixes(5)
            .into_iter()
            .map(|(name, keys, _bytes)| (name, keys));
        let wanted = [("app/flood/".to_owned(), 50), ("top".to_owned(), 1)];
        assert_eq!(largest.collect::<Vec<_>>(), wanted);
    }
}
