//! Says how much the cluster depends on a request.

use quorate_base::types::{
    ADDRESS_FAULT, CLOUD_NOTICE, Check, NODE_MAINTENANCE, SERVICE_MAINTENANCE,
};

use crate::acl::{Change, Lookup};
use crate::{Command, KvVerb, Query, Registration, State, TxnOp, TxnVerb};

/// The classes of requests, from the least to the most important.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Keys, prepared queries, events and ordinary reads.
    Data,
    /// Nodes, services, checks, sessions, locks and new ACL objects.
    Record,
    /// Changes of existing checks, and maintenance mode. These are vital, but a flapping check is a
    /// loop too, so rates apply to them.
    Health,
    /// Renewals, releases, removals, enrolments and the operator's repairs.
    Vital,
}

impl Class {
    /// The class of a write. A client has no `state`, and assumes that checks exist.
    pub fn of_command(command: &Command, state: Option<&State>) -> Self {
        match command {
            Command::KvSet { .. }
            | Command::KvDelete { .. }
            | Command::Prepared(_)
            | Command::FireEvent(_)
            | Command::FireEventKeepingOlder(_) => Self::Data,
            Command::KvLock {
                is_release: false, ..
            }
            | Command::RegisterNode(_)
            | Command::BeginSession(_)
            | Command::SetCoordinates(_) => Self::Record,
            Command::Acl(change) if matches!(*change.0, Change::Create(_)) => Self::Record,
            Command::Register(registrations) => lowest(
                registrations
                    .iter()
                    .map(|entry| Self::of_registration(entry, state)),
            ),
            Command::Txn(ops) => lowest(ops.iter().map(|op| Self::of_operation(op, state))),
            // An update of an ACL object may take rights away.
            Command::Acl(_)
            | Command::KvLock {
                is_release: true, ..
            }
            | Command::KvDeleteTree { .. }
            | Command::EndSession(_)
            | Command::Deregister(_)
            | Command::DeregisterNode { .. }
            | Command::Enrolment(_)
            | Command::RemoveServer(_)
            | Command::SetAutopilot { .. }
            | Command::SetLimits(_)
            | Command::RaiseVersion(_)
            | Command::Losses(_)
            | Command::Restore { .. } => Self::Vital,
        }
    }

    /// The class of a read.
    pub fn of_query(query: &Query) -> Self {
        match query {
            // An agent reads its node before it sends a change of health.
            Query::NodeItems { .. } => Self::Health,
            Query::Acl(lookup) if matches!(*lookup.0, Lookup::Secret(_) | Lookup::Rights) => {
                Self::Data
            }
            // The operator's commands read these before they change them.
            Query::Acl(_) | Query::Autopilot => Self::Vital,
            _ => Self::Data,
        }
    }

    pub(crate) const fn is_vital(self) -> bool {
        matches!(self, Self::Health | Self::Vital)
    }

    fn of_registration(entry: &Registration, state: Option<&State>) -> Self {
        let adds_only_checks = match state {
            Some(state) => state.has_node_and_service(entry),
            None => entry.service.is_none(),
        };
        if !adds_only_checks || entry.checks.is_empty() {
            return Self::Record;
        }
        let node = entry.node.name.as_str();
        lowest(
            entry
                .checks
                .iter()
                .map(|check| Self::of_check(node, check, state)),
        )
    }

    fn of_check(node: &str, check: &Check, state: Option<&State>) -> Self {
        let id = &check.id;
        let is_maintenance = id == NODE_MAINTENANCE
            || id == CLOUD_NOTICE
            || id == ADDRESS_FAULT
            || id.starts_with(SERVICE_MAINTENANCE);
        if is_maintenance || state.is_none_or(|state| state.node_check(node, id).is_some()) {
            Self::Health
        } else {
            Self::Record
        }
    }

    fn of_operation(op: &TxnOp, state: Option<&State>) -> Self {
        match op {
            TxnOp::Check {
                verb: TxnVerb::Set | TxnVerb::Cas,
                node,
                check,
                ..
            } => Self::of_check(node, check, state),
            TxnOp::Kv {
                verb: KvVerb::Unlock,
                ..
            }
            | TxnOp::EndSession(_) => Self::Vital,
            TxnOp::Kv {
                verb: KvVerb::Lock, ..
            }
            | TxnOp::Node { .. }
            | TxnOp::Service { .. }
            | TxnOp::Check { .. } => Self::Record,
            TxnOp::Kv { .. } => Self::Data,
        }
    }
}

/// A batch has the class of its least important member.
fn lowest(classes: impl Iterator<Item = Class>) -> Class {
    classes.min().unwrap_or(Class::Data)
}

#[cfg(test)]
mod tests {
    use quorate_base::types::Health;

    use super::*;
    use crate::testing::{after, check, delete_tree, lock, on_node, service, session, set};

    #[test]
    fn only_existing_checks_and_maintenance_count_as_health() {
        let checks = |id| vec![check(id, "", Health::Warning)];
        let state = after(&[on_node("a", service("1", "web"), checks("old"))]);
        for (command, class) in [
            (on_node("a", None, checks("old")), Class::Health),
            (
                on_node("a", service("1", "web"), checks("old")),
                Class::Health,
            ),
            (on_node("a", None, checks(NODE_MAINTENANCE)), Class::Health),
            (on_node("a", None, checks("new")), Class::Record),
            (on_node("b", None, checks(NODE_MAINTENANCE)), Class::Record),
            (
                on_node("a", service("2", "web"), checks("old")),
                Class::Record,
            ),
            (session(1, "a", &[], false), Class::Record),
            (lock("key", 1, false), Class::Record),
            (lock("key", 1, true), Class::Vital),
            (delete_tree("key"), Class::Vital),
            (set("key", "", None), Class::Data),
        ] {
            assert_eq!(
                Class::of_command(&command, Some(&state)),
                class,
                "{command:?}"
            );
        }
    }
}
