//! Works out which of this agent's services and checks must be written to the catalog, and which
//! must be removed from it.
//!
//! The agent is authoritative for its own node, except for two entries that the leader manages. One
//! is the `serfHealth` check, which reports whether gossip reaches the node. The other is the
//! `consul` service, which marks the node as a server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::table::{CheckRow, SyncStatus, Table};
use crate::acl::{ApiCaller, Level, Resource, Rule, TokenSetting};
use crate::state::{Command, Deregistration, NodeItems, Registration, SERF_HEALTH};
use crate::types::{Health, encoded_len};

/// Id of the service that the leader registers for each server.
pub(super) const SERVER_SERVICE: &str = "consul";

/// Maximum number of services in one command, so that log entries stay small.
const SERVICES_MAX: usize = 64;
/// Maximum number of checks in one command, apart from those that come with their service.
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

/// A kind of pending change. Each token has a queue of each kind, and a command has the changes of
/// one queue. So a rejected change holds back only those of its own token and kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Queue {
    Removals,
    /// The node's own data.
    Node,
    /// Services, with their checks.
    Services,
    /// Checks of the node, or of services that the catalog has.
    Checks,
    PostponedServices,
    PostponedChecks,
}

impl Queue {
    pub(super) const fn is_of_checks(self) -> bool {
        matches!(self, Self::Checks | Self::PostponedChecks)
    }

    /// Lower ranks are written first. Within a rank, the oldest change is.
    const fn rank(self) -> u8 {
        match self {
            Self::Removals | Self::Node | Self::Services | Self::Checks => 0,
            Self::PostponedChecks => 1,
            Self::PostponedServices => 2,
        }
    }
}

/// A service or check that has to be written.
struct Pending<'a> {
    id: &'a String,
    version: u64,
    queue: Queue,
    caller: &'a ApiCaller,
}

impl Pending<'_> {
    fn mark(&self) -> Mark {
        let mark = if self.queue.is_of_checks() {
            Mark::Check
        } else {
            Mark::Service
        };
        mark(self.id.clone(), self.version)
    }
}

/// A command that updates the catalog, and the local items to mark as synced once the command is
/// applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) command: Command,
    pub(super) marks: Vec<Mark>,
    /// Whose token writes it. The node and all removals belong to the agent itself.
    pub(super) caller: ApiCaller,
    pub(super) queue: Queue,
}

impl Batch {
    /// Whether the command has nothing that could be sent apart from the rest.
    pub(super) fn is_single(&self) -> bool {
        match &self.command {
            Command::Register(_) if self.queue == Queue::Node => self.marks.len() == 1,
            Command::Register(all) => all.len() == 1,
            _ => true,
        }
    }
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
        let (caller, queue) = (ApiCaller::of(TokenSetting::Agent), Queue::Removals);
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
                queue,
            });
        }
        if let Some(id) = self.gone_checks.keys().next() {
            let marks = vec![Mark::GoneCheck(id.clone())];
            let command = self.deregister(None, Some(id));
            return Some(Batch {
                command,
                marks,
                caller,
                queue,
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

    /// All unsynced services, and the unsynced checks that can be written without their service.
    fn pending(&self) -> impl Iterator<Item = Pending<'_>> {
        let services = self.services.iter().filter(|it| !it.1.sync.is_synced());
        let services = services.map(|(id, row)| {
            let queues = (Queue::Services, Queue::PostponedServices);
            (id, row.sync, &row.caller, queues)
        });
        let checks = self.checks.iter().filter(|it| !it.1.sync.is_synced());
        let checks = checks.filter(|it| !self.waits_for_service(it.1));
        let checks = checks.map(|(id, row)| {
            let queues = (Queue::Checks, Queue::PostponedChecks);
            (id, row.sync, &row.caller, queues)
        });
        let all = services.chain(checks);
        all.map(|(id, sync, caller, (first, again))| Pending {
            id,
            version: sync.changed,
            queue: if sync.was_postponed() { again } else { first },
            caller,
        })
    }

    /// Whether a check is written only together with its service, or after it. While the catalog
    /// rejects a new definition of a service, it still gets the health of the former one.
    fn waits_for_service(&self, row: &CheckRow) -> bool {
        let service = self.services.get(&row.check.service_id);
        service
            .is_some_and(|it| !(it.is_listed && (it.sync.is_synced() || it.sync.was_postponed())))
    }

    fn has_token_of(&self, one: &ApiCaller, other: &ApiCaller) -> bool {
        self.tokens.token_of(one) == self.tokens.token_of(other)
    }

    /// The changes in one queue of a token. The node takes along what has not been tried yet.
    fn queued(&self, caller: &ApiCaller, queue: Queue) -> Vec<Pending<'_>> {
        let is_in = |own: Queue| own == queue || queue == Queue::Node && own.rank() == 0;
        let all = self.pending();
        all.filter(|it| is_in(it.queue) && self.has_token_of(it.caller, caller))
            .collect()
    }

    /// Builds a command that registers the first services or checks of the next queue. If the node's
    /// own data is unsynced, that comes first, with whatever has the agent's token.
    fn registrations(&self, one_at_a_time: bool) -> Option<Batch> {
        let (caller, queue) = if self.node_sync.is_synced() {
            let all = self.pending();
            let next = all.min_by_key(|it| (it.queue.rank(), it.version))?;
            (next.caller.clone(), next.queue)
        } else {
            (ApiCaller::of(TokenSetting::Agent), Queue::Node)
        };
        let mut groups = self.groups(&caller, queue);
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
            queue,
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

    /// Builds one registration per service from the oldest changes of a queue, in their order. The
    /// node's checks get a registration of their own. Each registration comes with a list of the
    /// items to mark as synced once it is written.
    fn groups(&self, caller: &ApiCaller, queue: Queue) -> Vec<(Registration, Vec<Mark>)> {
        let mut queued = self.queued(caller, queue);
        if queued.len() > CHECKS_MAX {
            queued.select_nth_unstable_by_key(CHECKS_MAX, |it| it.version);
            queued.truncate(CHECKS_MAX);
        }
        let (mut groups, mut checks) = (BTreeMap::<&str, _>::new(), Vec::new());
        queued.sort_unstable_by_key(|it| it.version);
        for pending in queued {
            let mark = pending.mark();
            if let Mark::Check(..) = mark {
                checks.extend(self.checks.get(pending.id));
            } else if groups.len() < SERVICES_MAX {
                let mut registration = self.registration();
                registration.service = self
                    .services
                    .get(pending.id)
                    .map(|it| (*it.service).clone());
                groups.insert(pending.id, (pending.version, registration, vec![mark]));
            }
        }
        checks.extend(self.checks.values().filter(|row| {
            (!row.sync.is_synced() || row.sync.was_postponed())
                && groups.contains_key(row.check.service_id.as_str())
                && self.has_token_of(&row.caller, caller)
        }));
        for row in checks {
            let new = || (row.sync.changed, self.registration(), Vec::new());
            let (_, registration, marks) = groups.entry(&row.check.service_id).or_insert_with(new);
            registration.checks.push((*row.check).clone());
            marks.push(Mark::Check(row.check.id.clone(), row.sync.changed));
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_key(|it| it.0);
        groups.into_iter().map(|it| (it.1, it.2)).collect()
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
            && self.pending().next().is_none()
    }

    /// Records that the node data, services and checks in `marks` were written to the catalog. An
    /// item stays unsynced if it changed again during the write.
    pub(super) fn confirm(&mut self, marks: &[Mark]) {
        for mark in marks {
            match mark {
                Mark::Node(version) => self.node_sync.confirm(*version),
                Mark::Service(id, version) => {
                    if let Some(row) = self.services.get_mut(id) {
                        row.sync.confirm(*version);
                        row.is_listed = true;
                    }
                }
                Mark::Check(id, version) => {
                    if let Some(row) = self.checks.get_mut(id) {
                        row.sync.confirm(*version);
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

    /// Sets aside what the catalog has rejected until the next retry, so that it does not block
    /// later batches. It goes to the end of its queue, so that each change gets its turn. Checks
    /// that came with a new definition of a listed service stay pending, and are sent without it.
    pub(super) fn postpone(&mut self, batch: &Batch) {
        for mark in &batch.marks {
            let version = Some(self.next());
            if let Mark::Check(id, _) = mark
                && !batch.queue.is_of_checks()
                && self
                    .checks
                    .get(id)
                    .is_some_and(|it| !self.waits_for_service(it))
            {
                continue;
            }
            self.postpone_one(mark, version);
        }
    }

    /// Removes a service from the catalog, but not from this table, if ACLs have denied a batch with its
    /// critical check. It would otherwise stay in DNS. The agent's own token may remove it.
    pub(super) fn withdraw_failed(&mut self, denied: &Batch) -> Option<()> {
        let mut checks = denied.marks.iter().filter_map(|mark| match mark {
            Mark::Check(id, _) if denied.queue.is_of_checks() => self.checks.get(id),
            _ => None,
        });
        let failed = checks.find(|it| it.check.status == Health::Critical)?;
        let id = failed.check.service_id.clone();
        let service = self.services.get(&id)?;
        // With another token than the check's, the service would return at once, and look healthy.
        (service.is_listed && self.has_token_of(&service.caller, &denied.caller)).then_some(())?;
        let service = self.services.get_mut(&id)?;
        service.is_listed = false;
        let checks = self
            .checks
            .values_mut()
            .filter(|it| it.check.service_id == id);
        for sync in checks.map(|it| &mut it.sync).chain([&mut service.sync]) {
            sync.postpone(sync.changed);
        }
        self.gone_services.insert(id);
        Some(())
    }

    /// Sets aside the rest of a batch's queue too, in its order. Returns how many changes that were.
    pub(super) fn postpone_queue(&mut self, batch: &Batch) -> usize {
        let marks: Vec<Mark> = match batch.queue {
            Queue::Removals => {
                let services = self.gone_services.iter().cloned().map(Mark::GoneService);
                let checks = self.gone_checks.keys().cloned().map(Mark::GoneCheck);
                services.chain(checks).collect()
            }
            Queue::Node => Vec::new(),
            queue => {
                let queued = self.queued(&batch.caller, queue);
                let ids: BTreeSet<&String> = queued.iter().map(|it| it.id).collect();
                let unlisted = self.checks.iter().filter(|(_, row)| {
                    let service = &row.check.service_id;
                    ids.contains(service)
                        && self.services.get(service).is_some_and(|it| !it.is_listed)
                });
                let checks = unlisted.map(|(id, row)| Mark::Check(id.clone(), row.sync.changed));
                queued.iter().map(Pending::mark).chain(checks).collect()
            }
        };
        for mark in &marks {
            self.postpone_one(mark, None);
        }
        marks.len()
    }

    fn postpone_one(&mut self, mark: &Mark, new_version: Option<u64>) {
        let (sync, sent) = match mark {
            Mark::Node(sent) => (Some(&mut self.node_sync), sent),
            Mark::Service(id, sent) => (self.services.get_mut(id).map(|it| &mut it.sync), sent),
            Mark::Check(id, sent) => (self.checks.get_mut(id).map(|it| &mut it.sync), sent),
            Mark::GoneService(_) | Mark::GoneCheck(_) => {
                self.confirm(std::slice::from_ref(mark));
                if self.refused_removals.len() < REFUSED_REMOVALS_MAX {
                    self.refused_removals.push(mark.clone());
                }
                return;
            }
        };
        if let Some(sync) = sync.filter(|it| it.changed == *sent) {
            sync.postpone(new_version.unwrap_or(*sent));
        }
    }

    /// Makes the postponed removals and checks pending again.
    pub(super) fn retry_health(&mut self) {
        for mark in std::mem::take(&mut self.refused_removals) {
            match mark {
                Mark::GoneService(id) => self.queue_service_removal(&id),
                Mark::GoneCheck(id) => self.queue_check_removal(&id, ""),
                Mark::Node(_) | Mark::Service(..) | Mark::Check(..) => {}
            }
        }
        retry(self.checks.values_mut().map(|it| &mut it.sync));
    }

    /// Makes everything that was postponed pending again.
    pub(super) fn retry_all(&mut self) {
        self.refused = None;
        self.retry_health();
        let services = self.services.values_mut().map(|it| &mut it.sync);
        retry(services.chain([&mut self.node_sync]));
    }

    /// Marks the local data as unsynced wherever it differs from the catalog. `found` is what the
    /// catalog holds for this node, or `None` if the node is not registered.
    ///
    /// Pending removals stay, because ACLs may have hidden their entries from `found`.
    pub(super) fn compare(&mut self, found: Option<&NodeItems>) {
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
            (row.sync.synced, row.is_listed) = (0, false);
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
            row.is_listed = remote_ids.contains(id.as_str());
            if !row.is_listed {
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

/// Returns the new sync status of a local item after comparing it with the catalog's copy. The
/// item counts as synced only if `is_same` is true.
const fn after_comparison(mut sync: SyncStatus, is_same: bool) -> SyncStatus {
    if is_same {
        sync.confirm(sync.changed);
    } else {
        sync.synced = 0;
    }
    sync
}

fn retry<'a>(all: impl Iterator<Item = &'a mut SyncStatus>) {
    for sync in all.filter(|it| it.was_postponed()) {
        sync.synced = 0;
    }
}
