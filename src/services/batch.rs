//! Puts the changes that the catalog lacks into commands, in the order in which they are written.

use std::collections::BTreeMap;

use quorate_base::acl::{ApiCaller, Level, Resource, Rule, TokenSetting};
use quorate_base::types::{Check, encoded_len};
use quorate_definitions::Probe;
use quorate_state::{Command, Deregistration, Registration};

use super::run::without_path;
use super::table::{CheckRow, Table};

/// Maximum number of services in one command, so that log entries stay small.
const SERVICES_MAX: usize = 64;
/// Maximum number of checks in one command, apart from those that come with their service.
const CHECKS_MAX: usize = 256;
/// Maximum size of a command in bytes, unless it has only one service and one check. This is a
/// quarter of what a log entry may hold.
const BYTES_MAX: usize = 1 << 20;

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
pub(super) struct Pending<'a> {
    pub(super) id: &'a String,
    version: u64,
    queue: Queue,
    caller: &'a ApiCaller,
}

impl Pending<'_> {
    pub(super) fn mark(&self) -> Mark {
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
    /// Whose token writes it. The node and most removals belong to the agent itself.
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
        self.removal().or_else(|| self.registrations(one_at_a_time))
    }

    /// The next deregistration. That of a service also removes its checks.
    fn removal(&self) -> Option<Batch> {
        let (service_id, check_id, marks) = if let Some(id) = self.gone_services.first() {
            let checks = self
                .gone_checks
                .iter()
                .filter(|(_, service)| *service == id);
            let mut marks = vec![Mark::GoneService(id.clone())];
            marks.extend(checks.map(|(check, _)| Mark::GoneCheck(check.clone())));
            (Some(id.clone()), None, marks)
        } else {
            let id = self.gone_checks.keys().next()?;
            (None, Some(id.clone()), vec![Mark::GoneCheck(id.clone())])
        };
        let own = service_id.as_ref().and_then(|id| self.withdraws_itself(id));
        Some(Batch {
            command: Command::Deregister(Deregistration {
                node: self.node.name.to_string(),
                service_id,
                check_id,
            }),
            marks,
            caller: own.unwrap_or_else(|| ApiCaller::of(TokenSetting::Agent)),
            queue: Queue::Removals,
        })
    }

    /// All unsynced services, and the unsynced checks that can be written without their service.
    fn pending(&self) -> impl Iterator<Item = Pending<'_>> {
        let is_open = self.refused_node_failure().is_none();
        let services = self.services.iter();
        let services = services.filter(move |it| is_open && !it.1.sync.is_synced());
        let services = services.map(|(id, row)| {
            let queues = (Queue::Services, Queue::PostponedServices);
            let failed = self.withholding_check(row);
            let writer = failed.map_or(&row.caller, |it| &it.caller);
            (id, row.sync, writer, queues)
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
    pub(super) fn waits_for_service(&self, row: &CheckRow) -> bool {
        let service = self.services.get(&row.check.service_id);
        service
            .is_some_and(|it| !(it.is_listed && (it.sync.is_synced() || it.sync.was_postponed())))
    }

    pub(super) fn has_token_of(&self, one: &ApiCaller, other: &ApiCaller) -> bool {
        self.tokens.token_of(one) == self.tokens.token_of(other)
    }

    /// The changes in one queue of a token. The node takes along what has not been tried yet.
    pub(super) fn queued(&self, caller: &ApiCaller, queue: Queue) -> Vec<Pending<'_>> {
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
        let is_own = |row: &CheckRow| self.has_token_of(&row.caller, caller);
        checks.extend(self.checks.values().filter(|row| {
            !row.sync.is_accepted()
                && groups.contains_key(row.check.service_id.as_str())
                && is_own(row)
        }));
        if queue == Queue::Checks {
            // A check that changes all the time would otherwise take every write that a rate allows.
            let limited = self.checks.values().filter(|row| {
                row.was_limited
                    && row.sync.was_postponed()
                    && is_own(row)
                    && !self.waits_for_service(row)
            });
            checks.extend(limited.take(CHECKS_MAX));
        }
        for row in checks {
            let new = || (row.sync.changed, self.registration(), Vec::new());
            let (_, registration, marks) = groups.entry(&row.check.service_id).or_insert_with(new);
            registration.checks.push(self.for_catalog(row));
            marks.push(Mark::Check(row.check.id.clone(), row.sync.changed));
        }
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_key(|it| it.0);
        groups.into_iter().map(|it| (it.1, it.2)).collect()
    }

    /// A check as the catalog gets it. Every reader of a service can read that, so the output keeps
    /// only the origin of a checked URL. An alias quotes the output of another check.
    pub(super) fn for_catalog(&self, row: &CheckRow) -> Check {
        let mut check = (*row.check).clone();
        let is_alias = check.kind == "alias";
        let others = is_alias.then(|| self.checks.values()).into_iter().flatten();
        for definition in others
            .chain([row])
            .filter_map(|it| it.definition.as_deref())
        {
            if let Probe::Http(http) = &definition.probe {
                check.output = without_path(&check.output, &http.url);
            }
        }
        check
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
                        (row.is_listed, row.withheld_for) = (true, None);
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
