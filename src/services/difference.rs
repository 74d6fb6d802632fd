//! Works out which of this agent's services and checks must be written to the catalog, and which
//! must be removed from it.
//!
//! The agent is authoritative for its own node, except for two entries that the leader manages. One
//! is the `serfHealth` check, which reports whether gossip reaches the node. The other is the
//! `consul` service, which marks the node as a server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::table::{SyncStatus, Table};
use crate::acl::{ApiCaller, Level, Resource, Rule, TokenSetting};
use crate::state::{Command, Deregistration, NodeItems, Registration, SERF_HEALTH};

/// Id of the service that the leader registers for each server.
pub(super) const SERVER_SERVICE: &str = "consul";

/// Maximum number of services in one command, so that log entries stay small.
const SERVICES_MAX: usize = 64;
/// Maximum number of checks in one command.
const CHECKS_MAX: usize = 256;
/// Maximum size of a command in bytes, unless it has only one service and one check. This is a
/// quarter of what a log entry may hold.
const BYTES_MAX: usize = 1 << 20;

/// How many rejected removals are tried again. Chosen: more than a node has entries, and a bound on
/// the requests of an agent whose token never gets the right.
const REFUSED_REMOVALS_MAX: usize = 256;

/// Identifies an item in the local [`Table`]: the node, a service or a check. The item is marked as
/// synced once its change has been written to the catalog.
///
/// The `u64` is the version that was sent. If the item changes during the write, it gets a newer
/// version and stays unsynced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Mark {
    Node(u64),
    Service(String, u64),
    Check(String, u64),
    GoneService(String),
    GoneCheck(String),
}

/// A command that updates the catalog, and the local items to mark as synced once the command is
/// applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) command: Command,
    pub(super) marks: Vec<Mark>,
    /// Whose token writes it. The node and all removals belong to the agent itself.
    pub(super) caller: ApiCaller,
}

impl Table {
    /// Builds the next command to send to the catalog; `None` if everything is in sync.
    ///
    /// Deregistrations come first, because the catalog ignores case in ids. If `Web` is renamed
    /// to `web`, removing `Web` last would also remove the new service.
    ///
    /// `one_at_a_time` limits the command to one service. The caller sets it after a larger command
    /// was rejected, to find the service that caused the rejection.
    pub(super) fn next_batch(&self, one_at_a_time: bool) -> Option<Batch> {
        let caller = ApiCaller::of(TokenSetting::Agent);
        if let Some(id) = self.gone_services.first() {
            let checks = self
                .gone_checks
                .iter()
                .filter(|(_, service)| *service == id);
            let checks = checks.map(|(check, _)| Mark::GoneCheck(check.clone()));
            let mut marks = vec![Mark::GoneService(id.clone())];
            marks.extend(checks);
            let command = self.deregister(Some(id), None);
            return Some(Batch {
                command,
                marks,
                caller,
            });
        }
        if let Some(id) = self.gone_checks.keys().next() {
            let marks = vec![Mark::GoneCheck(id.clone())];
            let command = self.deregister(None, Some(id));
            return Some(Batch {
                command,
                marks,
                caller,
            });
        }
        self.registrations(one_at_a_time)
    }

    fn deregister(&self, service: Option<&String>, check: Option<&String>) -> Command {
        Command::Deregister(Deregistration {
            node: self.node.name.to_string(),
            service_id: service.cloned(),
            check_id: check.cloned(),
        })
    }

    /// Builds a command that registers the unsynced services and checks of one token. If the node's
    /// own data is unsynced, that comes first, with whatever has the agent's token.
    fn registrations(&self, one_at_a_time: bool) -> Option<Batch> {
        let services = self.services.values().map(|row| (row.sync, &row.caller));
        let checks = self.checks.values().map(|row| (row.sync, &row.caller));
        let agent = ApiCaller::of(TokenSetting::Agent);
        let mut all = std::iter::once((self.node_sync, &agent))
            .chain(services)
            .chain(checks);
        let caller = all.find(|(sync, _)| !sync.is_synced())?.1.clone();
        let mut groups = self.groups(&caller);
        if one_at_a_time {
            groups.truncate(usize::from(self.node_sync.is_synced()));
        }
        truncate_to_bytes(&mut groups);
        if !self.node_sync.is_synced() {
            if groups.is_empty() {
                groups.push((self.registration(), Vec::new()));
            }
            if let Some((first, marks)) = groups.first_mut() {
                first.skip_node_update = false;
                marks.push(Mark::Node(self.node_sync.changed));
            }
        }
        let (registrations, marks): (Vec<_>, Vec<_>) = groups.into_iter().unzip();
        (!registrations.is_empty()).then(|| Batch {
            command: Command::Register(registrations),
            marks: marks.concat(),
            caller,
        })
    }

    /// The rule that a token needs to write an item.
    pub(super) fn rule_for(&self, mark: &Mark) -> Rule {
        let service = match mark {
            Mark::Service(id, _) => Some(id),
            Mark::Check(id, _) => self.checks.get(id).map(|row| &row.check.service_id),
            Mark::Node(_) | Mark::GoneService(_) | Mark::GoneCheck(_) => None,
        };
        match service.and_then(|id| self.services.get(id)) {
            Some(row) => Rule::new(Resource::Service, &row.service.name, Level::Write),
            None => Rule::new(Resource::Node, self.node.name.as_str(), Level::Write),
        }
    }

    /// Builds one registration per service from the unsynced services and health checks. Node-level
    /// checks go into a separate registration, which comes first. Each registration comes with a
    /// list of the items to mark as synced once it is written.
    fn groups(&self, caller: &ApiCaller) -> Vec<(Registration, Vec<Mark>)> {
        let token = self.tokens.token_of(caller);
        let is_due =
            |sync: SyncStatus, own| !sync.is_synced() && self.tokens.token_of(own) == token;
        let mut groups: BTreeMap<&str, (Registration, _)> = BTreeMap::new();
        let services = self.services.iter();
        let services = services.filter(|(_, row)| is_due(row.sync, &row.caller));
        for (id, row) in services.take(SERVICES_MAX) {
            let mut registration = self.registration();
            registration.service = Some((*row.service).clone());
            let mark = Mark::Service(id.clone(), row.sync.changed);
            groups.insert(id, (registration, vec![mark]));
        }
        let checks = self.checks.iter();
        let checks = checks.filter(|(_, row)| is_due(row.sync, &row.caller));
        for (id, row) in checks.take(CHECKS_MAX) {
            let service = row.check.service_id.as_str();
            let owner = self.services.get(service);
            let waits = owner.is_some_and(|owner| !owner.sync.is_synced());
            if waits && !groups.contains_key(service) {
                // This health check belongs to a service that did not fit into this command. The
                // service must be registered first, so leave the check for a later command.
                continue;
            }
            let group = groups.entry(service);
            let (registration, marks) = group.or_insert_with(|| (self.registration(), Vec::new()));
            registration.checks.push((*row.check).clone());
            marks.push(Mark::Check(id.clone(), row.sync.changed));
        }
        groups.into_values().collect()
    }

    fn registration(&self) -> Registration {
        Registration {
            node: self.node.clone(),
            skip_node_update: true,
            service: None,
            checks: Vec::new(),
        }
    }

    /// Whether the catalog is up to date, as far as this agent knows.
    pub(super) fn is_synced(&self) -> bool {
        self.gone_services.is_empty()
            && self.gone_checks.is_empty()
            && self.node_sync.is_synced()
            && self.services.values().all(|row| row.sync.is_synced())
            && self.checks.values().all(|row| row.sync.is_synced())
    }

    /// Records that the node data, services and checks in `marks` were written to the catalog. An
    /// item stays unsynced if it changed again during the write.
    pub(super) fn confirm(&mut self, marks: &[Mark]) {
        for mark in marks {
            match mark {
                Mark::Node(version) => self.node_sync.synced = *version,
                Mark::Service(id, version) => {
                    if let Some(row) = self.services.get_mut(id) {
                        row.sync.synced = *version;
                    }
                }
                Mark::Check(id, version) => {
                    if let Some(row) = self.checks.get_mut(id) {
                        row.sync.synced = *version;
                        row.output_due = None;
                    }
                }
                Mark::GoneService(id) => {
                    self.gone_services.remove(id);
                }
                Mark::GoneCheck(id) => {
                    self.gone_checks.remove(id);
                }
            }
        }
    }

    /// Sets aside what the catalog has rejected until the next comparison, so that it does not block
    /// later batches.
    pub(super) fn postpone(&mut self, marks: &[Mark]) {
        self.confirm(marks);
        let is_removal = |mark: &&Mark| matches!(mark, Mark::GoneService(_) | Mark::GoneCheck(_));
        let room = REFUSED_REMOVALS_MAX.saturating_sub(self.refused_removals.len());
        let removals = marks.iter().filter(is_removal).take(room);
        self.refused_removals.extend(removals.cloned());
    }

    /// Marks the local data as unsynced wherever it differs from the catalog. `found` is what the
    /// catalog holds for this node, or `None` if the node is not registered.
    ///
    /// Pending removals stay, because ACLs may have hidden their entries from `found`.
    pub(super) fn compare(&mut self, found: Option<&NodeItems>) {
        for mark in std::mem::take(&mut self.refused_removals) {
            match mark {
                Mark::GoneService(id) => self.queue_service_removal(&id),
                Mark::GoneCheck(id) => self.queue_check_removal(&id, ""),
                Mark::Node(_) | Mark::Service(..) | Mark::Check(..) => {}
            }
        }
        let Some(found) = found else {
            self.mark_all_unsynced();
            return;
        };
        let is_same = found.node.info == self.node;
        self.node_sync = after_comparison(self.node_sync, is_same);
        self.compare_services(found);
        self.compare_checks(found);
    }

    /// Marks the local node and all its services and checks as unsynced. Used when the node is
    /// missing from the catalog.
    fn mark_all_unsynced(&mut self) {
        self.node_sync.synced = 0;
        for row in self.services.values_mut() {
            row.sync.synced = 0;
        }
        for row in self.checks.values_mut() {
            row.sync.synced = 0;
        }
    }

    fn compare_services(&mut self, found: &NodeItems) {
        let mut remote_ids = BTreeSet::new();
        for remote in found.services.iter().map(|entry| &entry.service) {
            remote_ids.insert(remote.id.as_str());
            let Some(row) = self.services.get_mut(&remote.id) else {
                if remote.id != SERVER_SERVICE {
                    self.gone_services.insert(remote.id.clone());
                }
                continue;
            };
            if row.service.enable_tag_override && row.service.tags != remote.tags {
                let service = Arc::make_mut(&mut row.service);
                service.tags.clone_from(&remote.tags);
            }
            row.sync = after_comparison(row.sync, row.service == *remote);
        }
        for (id, row) in &mut self.services {
            if !remote_ids.contains(id.as_str()) {
                row.sync.synced = 0;
            }
        }
    }

    fn compare_checks(&mut self, found: &NodeItems) {
        let mut remote_ids = BTreeSet::new();
        for remote in found.checks.iter().map(|entry| &entry.check) {
            remote_ids.insert(remote.id.as_str());
            let Some(row) = self.checks.get_mut(&remote.id) else {
                let service = &remote.service_id;
                if remote.id != SERF_HEALTH && service != SERVER_SERVICE {
                    self.gone_checks.insert(remote.id.clone(), service.clone());
                }
                continue;
            };
            if row.is_restored {
                // The check has not run since the agent restarted, so adopt its last known state
                // from the catalog.
                let check = Arc::make_mut(&mut row.check);
                check.status = remote.status;
                check.output.clone_from(&remote.output);
                row.is_restored = false;
            }
            let is_same = if row.output_due.is_some() {
                let mut shown = (*row.check).clone();
                shown.output.clone_from(&remote.output);
                shown == **remote
            } else {
                row.check == *remote
            };
            row.sync = after_comparison(row.sync, is_same);
        }
        for (id, row) in &mut self.checks {
            if !remote_ids.contains(id.as_str()) {
                row.sync.synced = 0;
            }
        }
    }
}

/// Leaves what exceeds [`BYTES_MAX`] for later commands. A service is separated from its checks
/// only if they do not fit into a command of their own, because it would look healthy without them.
fn truncate_to_bytes(groups: &mut Vec<(Registration, Vec<Mark>)>) {
    let mut bytes = 0_usize;
    let fitting = groups.iter().take_while(|(registration, _)| {
        bytes = bytes.saturating_add(encoded_len(registration));
        bytes <= BYTES_MAX
    });
    let count = fitting.count();
    groups.truncate(count.max(1));
    if let Some((first, marks)) = groups.first_mut() {
        while first.checks.len() > 1 && encoded_len(first) > BYTES_MAX {
            first.checks.pop();
            marks.pop();
        }
    }
}

fn encoded_len(registration: &Registration) -> usize {
    let size = postcard::ser_flavors::Size::default();
    postcard::serialize_with_flavor(registration, size).unwrap_or(usize::MAX)
}

/// Returns the new sync status of a local item after comparing it with the catalog's copy. The
/// item counts as synced only if `is_same` is true.
const fn after_comparison(sync: SyncStatus, is_same: bool) -> SyncStatus {
    SyncStatus {
        changed: sync.changed,
        synced: if is_same { sync.changed } else { 0 },
    }
}
