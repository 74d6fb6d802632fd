//! How much memory each part of the state takes, and how far it may grow (ADR 54).
//!
//! A part may fill four fifths of the room that the other parts leave in the quota. So the part
//! that a runaway program fills stops first, and every other part can still grow. Such a program
//! also stops at nine tenths of the quota, however many parts it fills. Callers that add little may
//! go further on both counts, so that they can still add to every part. A program with many tokens
//! looks like many such callers, so the last of the room is only for the cluster's own records.
//!
//! Only the leader applies this rule, before a command enters the log. Applying an entry never
//! looks at the quota, so all servers reach the same result, and larger data still loads.

mod parts;

use serde::{Deserialize, Serialize};

pub(crate) use self::parts::{ByPart, Growth};
use super::acl::Change;
use super::{Command, KvVerb, Registration, State, TxnOp, TxnVerb};
use crate::types::{CLOUD_NOTICE, NODE_MAINTENANCE, SERVICE_MAINTENANCE};

/// The largest value with which a lock may use the reserve, in bytes.
const LOCK_VALUE_MAX: usize = 1 << 10;

/// How much the sender of a command has added lately, and whether the command [`State::is_urgent`].
/// Each kind of writer stops earlier than the next, and so leaves it room in every part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Writer {
    Heavy,
    HeavyUrgent,
    /// A token that is heavy, but has added little through this node. The loop may be on another
    /// machine, or about to begin on this one too.
    HeavyElsewhere,
    HeavyElsewhereUrgent,
    Modest,
    /// The leader also lets this writer go beyond the quota.
    ModestUrgent,
}

impl Writer {
    /// The same sender with an urgent command.
    pub(crate) const fn urgent(self) -> Self {
        match self {
            Self::Heavy | Self::HeavyUrgent => Self::HeavyUrgent,
            Self::HeavyElsewhere | Self::HeavyElsewhereUrgent => Self::HeavyElsewhereUrgent,
            Self::Modest | Self::ModestUrgent => Self::ModestUrgent,
        }
    }

    /// Up to which size this writer may fill a part, if the other parts take `others` bytes.
    pub(crate) fn limit(self, part: Part, quota: usize, others: usize) -> usize {
        let room = |total: usize| total.saturating_sub(others);
        let up_to = |total| room(total).min(quota / 8 * 7);
        let of = |writer: Self| writer.limit(part, quota, others);
        match self {
            Self::Heavy => (room(quota) / 5 * 4).min(room(quota / 10 * 9)),
            Self::HeavyUrgent => of(Self::Heavy).midpoint(of(Self::HeavyElsewhere)),
            Self::HeavyElsewhere => room(quota / 12 * 11).min(quota / 6 * 5),
            Self::HeavyElsewhereUrgent => of(Self::HeavyElsewhere).midpoint(up_to(quota / 16 * 15)),
            // A share of the room alone would fall below a full part once a second one grows.
            Self::Modest if part.holds_records() => up_to(quota / 32 * 31).max(room(quota) / 8 * 7),
            Self::Modest => up_to(quota / 16 * 15),
            Self::ModestUrgent => of(Self::Modest),
        }
    }
}

/// A group of tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Part {
    Keys,
    Catalog,
    Sessions,
    Access,
    Queries,
    Events,
}

impl Part {
    pub(crate) const ALL: [Self; 6] = [
        Self::Keys,
        Self::Catalog,
        Self::Sessions,
        Self::Access,
        Self::Queries,
        Self::Events,
    ];

    /// Whether the part holds the cluster's own records, which new machines and locks need.
    pub(crate) const fn holds_records(self) -> bool {
        matches!(self, Self::Catalog | Self::Sessions | Self::Access)
    }

    /// What the part holds, as a plural.
    pub(crate) const fn as_str(self) -> &'static str {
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

/// The bytes that one part takes, and the most that it may take beside the other parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Share {
    pub(crate) part: Part,
    pub(crate) bytes: usize,
    pub(crate) limit: usize,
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
            Part::Access => self.acls.bytes() + self.enrolment.bytes() + self.granted.bytes(),
            Part::Queries => self.prepared.bytes(),
            Part::Events => tables.events.bytes(),
        }
    }

    /// About how many bytes of memory the state takes. Takes constant time.
    pub(crate) fn bytes(&self) -> usize {
        Part::ALL.into_iter().map(|it| self.bytes_of(it)).sum()
    }

    /// The bytes of each part.
    pub(crate) fn sizes(&self) -> ByPart<usize> {
        ByPart::new(|it| self.bytes_of(it))
    }

    /// The size and the limit of each part.
    pub(crate) fn shares(&self, quota: usize, writer: Writer) -> [Share; 6] {
        // After an upgrade, a restore or a lower quota, one part may exceed the whole quota. It must
        // not take the room of the others. All writers count it alike, so that their limits stay in order.
        let counted = |part| match self.bytes_of(part) {
            bytes if bytes <= Writer::Modest.limit(part, quota, 0) => bytes,
            _ => Writer::Heavy.limit(part, quota, 0),
        };
        let all: usize = Part::ALL.into_iter().map(counted).sum();
        Part::ALL.map(|part| Share {
            part,
            bytes: self.bytes_of(part),
            limit: writer.limit(part, quota, all - counted(part)),
        })
    }

    /// A part that has grown from this state to `after`, and exceeds its limit there if `pending`
    /// more bytes are on their way.
    pub(crate) fn outgrown(
        &self,
        after: &Self,
        quota: usize,
        writer: Writer,
        pending: usize,
    ) -> Option<Share> {
        let mut shares = after.shares(quota, writer).into_iter();
        let full =
            shares.find(|it| it.bytes > self.bytes_of(it.part) && it.bytes + pending > it.limit)?;
        let bytes = self.bytes_of(full.part);
        Some(Share { bytes, ..full })
    }

    /// Whether a command may go beyond its part's usual limit, because the cluster's own work
    /// depends on it. `after` is the state that it leads to.
    pub(crate) fn is_urgent(&self, command: &Command, after: &Self) -> bool {
        let rows = |it: &Self| it.nodes.len() + it.tables.catalog.len();
        match command {
            Command::Enrolment(_) => true,
            // An update may take rights away.
            Command::Acl(change) => matches!(*change.0, Change::Update(_)),
            Command::KvLock { value, .. } => {
                value.len() <= LOCK_VALUE_MAX && after.kv.len() == self.kv.len()
            }
            Command::Register(all) if all.iter().any(begins_maintenance) => {
                all.iter().all(|it| it.service.is_none())
            }
            // A change of health may bring a longer output.
            Command::Register(_) | Command::Txn(_) => {
                let is_same = |bytes: fn(&Self) -> usize| bytes(after) <= bytes(self);
                is_same(rows) && is_same(|it| it.bytes() - it.tables.catalog.check_bytes())
            }
            _ => false,
        }
    }
}

fn begins_maintenance(registration: &Registration) -> bool {
    let mut ids = registration.checks.iter().map(|it| &it.id);
    ids.any(|id| {
        id == NODE_MAINTENANCE || id == CLOUD_NOTICE || id.starts_with(SERVICE_MAINTENANCE)
    })
}

impl Command {
    /// Whether the quota applies. It does not to deletions, and to what an operator needs in order to
    /// repair a cluster.
    pub(crate) fn counts_towards_quota(&self) -> bool {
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
mod tests;
