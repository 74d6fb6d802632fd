//! The permissions that a command needs.
//!
//! The catalog ignores case, and a write can replace an entry of another name. So a write needs
//! access both to the names in the request and to the stored names of whatever it replaces.

use std::sync::LazyLock;

use quorate_base::acl::Level::{Read, Write};
use quorate_base::acl::{Authorizer, DefaultPolicy, Denial, Grant, Holder, Resource, Rule, Source};
use quorate_base::types::{Check, NodeId, Service, SessionId};

use crate::{Command, Deregistration, KvVerb, NodeEntry, Registration, State, TxnOp, TxnVerb};

type Decision = Result<(), Denial>;

/// While the rights for a transaction are checked, only operations on fewer rows are tried out.
const TRIED_ROWS_MAX: usize = 256;

impl State {
    /// Checks that `authorizer` may send a command. A transaction gives its first denial.
    pub fn permit(&self, command: &Command, authorizer: &Authorizer) -> Decision {
        match command {
            Command::KvSet { key, .. }
            | Command::KvDelete { key, .. }
            | Command::KvLock { key, .. } => authorizer.require(Resource::Key, Write, key),
            Command::KvDeleteTree { prefix } => authorizer.require_tree(prefix),
            Command::RegisterNode(node) => {
                self.permit_node(node.name.as_str(), Some(node.id), authorizer)
            }
            Command::DeregisterNode { id } => {
                let name = self.nodes.name_of(*id);
                let name = name.and_then(|name| self.stored_name(name.as_str()));
                authorizer.require(Resource::Node, Write, name.unwrap_or_default())
            }
            Command::Register(all) => all
                .iter()
                .try_for_each(|one| self.permit_register(one, authorizer)),
            Command::Deregister(what) => self.permit_deregister(what, authorizer),
            Command::SetCoordinates(all) => {
                let mut names = all.iter().map(|(node, _)| node);
                names.try_for_each(|node| self.permit_node(node, None, authorizer))
            }
            Command::BeginSession(session) => {
                let stored = self.stored_name(&session.node);
                let mut names = std::iter::once(session.node.as_str()).chain(stored);
                names.try_for_each(|node| authorizer.require(Resource::Session, Write, node))
            }
            Command::EndSession(id) => self.permit_session(*id, authorizer),
            Command::Txn(ops) => {
                let first = self.denials(ops, authorizer).into_iter().next();
                first.map_or(Ok(()), |(_, denial)| Err(denial))
            }
            Command::Prepared(write) => self.permit_prepared(&write.0, authorizer),
            Command::FireEvent(event) | Command::FireEventKeepingOlder(event) => {
                authorizer.require(Resource::Event, Write, &event.name)
            }
            Command::SetAutopilot { .. }
            | Command::SetLimits(_)
            | Command::RaiseVersion(_)
            | Command::Losses(_)
            | Command::RemoveServer(_) => authorizer.require(Resource::Operator, Write, ""),
            // A backup holds all secrets.
            Command::Restore { .. } | Command::Acl(_) | Command::Enrolment(_) => {
                authorizer.require(Resource::Acl, Write, "")
            }
        }
    }

    /// Whether a caller without any write access may send this command. Most such commands change
    /// nothing.
    pub fn needs_no_write_access(&self, command: &Command) -> bool {
        static READER: LazyLock<Authorizer> = LazyLock::new(|| {
            let mut grant = Grant::new(Holder::Unresolved, Some(DefaultPolicy::Deny));
            let (origin, rules) = (String::new(), [Rule::new(Resource::Key, "", Read)].into());
            grant.sources.push(Source { origin, rules });
            Authorizer::new(&grant)
        });
        self.permit(command, &READER).is_ok()
    }

    /// Checks that `authorizer` may renew or destroy a session. An absent one needs no permission.
    pub fn permit_session(&self, id: SessionId, authorizer: &Authorizer) -> Decision {
        let entry = self.tables.sessions.get(id);
        entry.map_or(Ok(()), |entry| {
            authorizer.require(Resource::Session, Write, &entry.session.node)
        })
    }

    fn stored_name(&self, node: &str) -> Option<&str> {
        Some(self.nodes.get(node)?.record.name.as_str())
    }

    /// Requires write access to a node, and to the node that has its id now.
    fn permit_node(&self, name: &str, id: Option<NodeId>, authorizer: &Authorizer) -> Decision {
        authorizer.require(Resource::Node, Write, name)?;
        let renamed = id.and_then(|id| self.nodes.name_of(id));
        let replaced = std::iter::once(name).chain(renamed.as_ref().map(crate::key::Key::as_str));
        let mut stored = replaced.filter_map(|name| self.stored_name(name));
        stored.try_for_each(|name| authorizer.require(Resource::Node, Write, name))
    }

    /// Requires write access to the instance that has this id now.
    fn permit_stored_service(&self, node: &str, id: &str, authorizer: &Authorizer) -> Decision {
        let stored = self.service(node, id);
        stored.map_or(Ok(()), |old| {
            authorizer.require(Resource::Service, Write, &old.name)
        })
    }

    /// Requires write access to a check's service. Without a service, it is a check of the node.
    fn permit_owner(
        &self,
        node: &str,
        service: Option<&Service>,
        authorizer: &Authorizer,
    ) -> Decision {
        match service {
            Some(_) => authorizer.require_check(node, service),
            None => self.permit_node(node, None, authorizer),
        }
    }

    /// Requires write access to a check and to the one that it replaces. `beside` is a service that
    /// is registered with it.
    fn permit_check(
        &self,
        node: &str,
        check: &Check,
        beside: Option<&Service>,
        authorizer: &Authorizer,
    ) -> Decision {
        if let Some(old) = self.node_check(node, &check.id) {
            self.permit_owner(node, old.service.as_deref(), authorizer)?;
        }
        let stored = self.service(node, &check.service_id);
        let beside = beside.filter(|service| service.id == check.service_id);
        let owner = beside.or(stored.as_deref());
        self.permit_owner(
            node,
            owner.filter(|_| !check.service_id.is_empty()),
            authorizer,
        )
    }

    fn permit_register(&self, what: &Registration, authorizer: &Authorizer) -> Decision {
        let node = what.node.name.as_str();
        if let Some(service) = &what.service {
            authorizer.require_service(service)?;
            self.permit_stored_service(node, &service.id, authorizer)?;
        }
        // A node that stays as it is needs no permission.
        let is_kept = |stored: &NodeEntry| {
            what.skip_node_update || self.catalog_node(stored.clone()).info == what.node
        };
        if let Err(denial) = self.permit_node(node, what.node.id, authorizer)
            && !self.nodes.get(node).is_some_and(is_kept)
        {
            return Err(denial);
        }
        let mut checks = what.checks.iter();
        checks
            .try_for_each(|check| self.permit_check(node, check, what.service.as_ref(), authorizer))
    }

    /// Write access to a node allows removing everything on it.
    fn permit_deregister(&self, what: &Deregistration, authorizer: &Authorizer) -> Decision {
        let node = &what.node;
        self.permit_node(node, None, authorizer).or_else(|denial| {
            let service = match (&what.service_id, &what.check_id) {
                (Some(id), _) => self.service(node, id),
                (None, Some(id)) => self.node_check(node, id).and_then(|check| check.service),
                (None, None) => None,
            };
            authorizer.require(Resource::Service, Write, &service.ok_or(denial)?.name)
        })
    }

    /// The operations of a transaction that `authorizer` may not send, with their positions.
    pub(crate) fn denials(&self, ops: &[TxnOp], authorizer: &Authorizer) -> Vec<(u64, Denial)> {
        // An operation is judged by what the earlier ones leave, such as a service for its check.
        let mut state = self.clone();
        let mut denials = Vec::new();
        for (at, op) in (0..).zip(ops) {
            if let Err(denial) = state.permit_op(op, authorizer) {
                denials.push((at, denial));
            } else if !matches!(op, TxnOp::Kv { .. }) {
                // This runs for each request, before its turn. Leaving out a large change lets nothing
                // more through: the later operations then also need the rights for what it replaces.
                let command = Command::Txn(vec![op.clone()]);
                if state.rows_written(&command, TRIED_ROWS_MAX) < TRIED_ROWS_MAX {
                    state.apply(state.last_index() + 1, &command);
                }
            }
        }
        denials
    }

    fn permit_op(&self, op: &TxnOp, authorizer: &Authorizer) -> Decision {
        use TxnVerb::{Cas, Get, Set};
        match op {
            TxnOp::Kv { verb, key, .. } => match verb {
                // Their results are filtered.
                KvVerb::GetOrEmpty | KvVerb::GetTree => Ok(()),
                KvVerb::Get | KvVerb::CheckIndex | KvVerb::CheckSession => {
                    authorizer.require(Resource::Key, Read, key)
                }
                KvVerb::DeleteTree => authorizer.require_tree(key),
                KvVerb::Set
                | KvVerb::Cas
                | KvVerb::Lock
                | KvVerb::Unlock
                | KvVerb::CheckNotExists
                | KvVerb::Delete
                | KvVerb::DeleteCas => authorizer.require(Resource::Key, Write, key),
            },
            // See `Self::refuse_txn`.
            TxnOp::Node { verb: Get, .. }
            | TxnOp::Service { verb: Get, .. }
            | TxnOp::Check { verb: Get, .. } => Ok(()),
            TxnOp::Node { node, .. } => self.permit_node(node.name.as_str(), node.id, authorizer),
            TxnOp::Service {
                verb,
                node,
                service,
                ..
            } => {
                if matches!(verb, Set | Cas) || self.service(node, &service.id).is_none() {
                    authorizer.require_service(service)?;
                }
                self.permit_stored_service(node, &service.id, authorizer)
            }
            TxnOp::Check {
                verb, node, check, ..
            } => match self.node_check(node, &check.id) {
                Some(old) if !matches!(verb, Set | Cas) => {
                    self.permit_owner(node, old.service.as_deref(), authorizer)
                }
                _ => self.permit_check(node, check, None, authorizer),
            },
            TxnOp::EndSession(id) => self.permit_session(*id, authorizer),
        }
    }
}
