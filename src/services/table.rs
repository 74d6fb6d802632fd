//! The in-memory table of this agent's services and checks, with their sync status.
//!
//! The caller passes in the current time, so the table can be tested without a clock. Each change
//! gives its row a new version number. A row is synced once that version is in the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::acl::{AgentTokens, ApiCaller, Authorizer};
use quorate_base::types::{Check, Health, Service};
use quorate_definitions::{CheckDefinition, Probe};
use quorate_state::{CheckEntry, NodeInfo, SERF_HEALTH, memory_of};
use tokio::time::Instant;

use super::capacity::{Capacity, check_bytes};
use super::counting::Counter;
use super::failures::{Flaps, Removals};

/// Settings for all checks of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// How long to defer the catalog write when a check's output changes but its state doesn't.
    /// If this is zero, the write happens immediately.
    pub output_defer: Duration,
    /// Maximum number of bytes of output to store per check.
    pub output_max: usize,
    /// Whether output is kept at all.
    pub keeps_output: bool,
    /// Whether checks from configuration files may run programs.
    pub files_run_scripts: bool,
    /// Whether checks that are registered over the API may run programs.
    pub api_runs_scripts: bool,
}

/// Where a service or check was defined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A configuration file.
    File,
    /// Registered over the API. The definition is stored in the data directory.
    Api,
}

/// The current time, and a random number from 0 to 1 for jitter.
#[derive(Debug, Clone, Copy)]
pub(super) struct Moment {
    pub(super) now: Instant,
    pub(super) jitter: f64,
}

/// Tracks whether the catalog has the latest version of a service, check or node. `changed` is
/// the current local version. `synced` is the version last written to the catalog, or postponed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SyncStatus {
    pub(super) changed: u64,
    pub(super) synced: u64,
    /// The version that was postponed, and has not been written since.
    pub(super) postponed: u64,
}

impl SyncStatus {
    pub(super) const fn is_synced(self) -> bool {
        self.changed == self.synced
    }

    pub(super) const fn confirm(&mut self, version: u64) {
        (self.synced, self.postponed) = (version, 0);
    }

    pub(super) const fn postpone(&mut self, version: u64) {
        (self.changed, self.synced, self.postponed) = (version, version, version);
    }

    /// Whether the catalog has the current version.
    pub(super) const fn is_accepted(self) -> bool {
        self.is_synced() && !self.was_postponed()
    }

    pub(super) const fn was_postponed(self) -> bool {
        self.changed == self.postponed
    }
}

#[derive(Debug, Clone)]
pub(super) struct ServiceRow {
    pub(super) service: Arc<Service>,
    pub(super) origin: Origin,
    /// Who registered it. It is written to the catalog with that token.
    pub(super) caller: ApiCaller,
    pub(super) sync: SyncStatus,
    /// Whether the catalog has this service, perhaps with a former definition.
    pub(super) is_listed: bool,
    /// The check because of which the agent has [withheld](Table::withhold) it from the catalog.
    pub(super) withheld_for: Option<String>,
    /// What it counts as in [`Table::capacity`].
    pub(super) bytes: usize,
}

#[derive(Debug, Clone)]
pub(super) struct CheckRow {
    pub(super) check: Arc<Check>,
    pub(super) definition: Option<Arc<CheckDefinition>>,
    pub(super) origin: Origin,
    /// Who registered it. It is written to the catalog with that token.
    pub(super) caller: ApiCaller,
    /// Whether a rate was the cause when it was last postponed.
    pub(super) was_limited: bool,
    pub(super) sync: SyncStatus,
    /// The version of the check's definition. If the check is redefined while it runs, the result
    /// of that run carries the old version and is ignored.
    pub(super) run: u64,
    pub(super) counter: Counter,
    /// True if the check ran shortly before the agent started, and has not produced a result since.
    pub(super) is_restored: bool,
    /// When a TTL check expires.
    pub(super) expires: Option<Instant>,
    /// The time at which the check's new output must be written to the catalog. When the output
    /// changes but the status does not, the write is delayed until this time to reduce load.
    pub(super) output_due: Option<Instant>,
    pub(super) critical_since: Option<Instant>,
    pub(super) flaps: Option<Flaps>,
    /// What it counts as in [`Table::capacity`].
    pub(super) bytes: usize,
}

impl CheckRow {
    /// Whether the check is critical only because it starts that way.
    pub(super) fn awaits_first_run(&self) -> bool {
        let runs = |check: &Arc<CheckDefinition>| !check.interval.is_zero();
        self.check.status == Health::Critical
            && self.critical_since.is_none()
            && self.definition.as_ref().is_some_and(runs)
    }
}

/// The services and checks of this agent.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) rules: Rules,
    pub(super) node: NodeInfo,
    pub(super) node_sync: SyncStatus,
    pub(super) services: BTreeMap<String, ServiceRow>,
    pub(super) checks: BTreeMap<String, CheckRow>,
    /// The ids of the checks of each service. Those of the node are under the empty id.
    checks_by_service: BTreeMap<String, BTreeSet<String>>,
    /// Whether something has changed that an alias check may mirror.
    pub(super) has_stale_aliases: bool,
    /// The ids of the services that the configuration files define.
    pub(super) loaded_services: BTreeSet<String>,
    pub(super) removals: Removals,
    /// The ids of the services that still have to be removed from the catalog.
    pub(super) gone_services: BTreeSet<String>,
    /// The checks that still have to be removed from the catalog. Maps each check id to its
    /// service id.
    pub(super) gone_checks: BTreeMap<String, String>,
    /// The removals that the catalog has rejected since the last retry.
    pub(super) refused_removals: Vec<super::batch::Mark>,
    /// See [`Table::refused_node_failure`].
    pub(super) refused_node_check: Option<String>,
    /// The time at which to wake up for the next timed action, such as a TTL expiry. This time may
    /// be earlier than needed.
    pub(super) next_deadline: Option<Instant>,
    /// The version of the set of checks. Changes when a check is added, redefined or removed.
    pub(super) checks_version: u64,
    /// Describes the last write that the catalog rejected. This field is cleared whenever the
    /// agent tries all rejected writes again.
    pub(super) refused: Option<String>,
    /// Like `refused`, for writes that ACLs denied. It stays while they are tried again.
    pub(super) denied: super::denied::Denials,
    /// Like `denied`, for writes that were rejected for another reason, such as the quota.
    pub(super) refused_otherwise: Vec<String>,
    /// The address of another node that has this node's name in the catalog, and counts as alive.
    pub(super) name_holder: Option<String>,
    /// Whether a file has defined a service whose tags the catalog owns. Nothing is written until
    /// a comparison has fetched them.
    pub(super) lacks_tags: bool,
    pub(super) tokens: AgentTokens,
    /// What `tokens.issued` may do, once that is known.
    pub(super) node_rights: Option<Arc<Authorizer>>,
    /// Whether those were set since the last comparison with the catalog.
    pub(super) has_new_rights: bool,
    /// `None` if ACLs are switched off.
    pub(super) alias_rights: Option<super::alias::AliasRights>,
    pub(super) capacity: Capacity,
    last: u64,
}

impl Table {
    pub(super) fn new(rules: Rules, node: NodeInfo) -> Self {
        Self {
            rules,
            node,
            node_sync: SyncStatus {
                changed: 1,
                ..SyncStatus::default()
            },
            services: BTreeMap::new(),
            checks: BTreeMap::new(),
            checks_by_service: BTreeMap::new(),
            has_stale_aliases: false,
            loaded_services: BTreeSet::new(),
            removals: Removals::default(),
            gone_services: BTreeSet::new(),
            gone_checks: BTreeMap::new(),
            refused_removals: Vec::new(),
            refused_node_check: None,
            next_deadline: None,
            checks_version: 0,
            refused: None,
            refused_otherwise: Vec::new(),
            name_holder: None,
            lacks_tags: false,
            denied: Vec::new(),
            tokens: AgentTokens::default(),
            node_rights: None,
            has_new_rights: false,
            alias_rights: None,
            capacity: Capacity::default(),
            last: 1,
        }
    }

    /// Allocates the next version number.
    pub(super) const fn next(&mut self) -> u64 {
        self.last = self.last.saturating_add(1);
        self.last
    }

    /// Sets the node's data for the catalog.
    pub(super) fn set_node(&mut self, node: NodeInfo) {
        if self.node != node {
            self.node = node;
            self.node_sync.changed = self.next();
        }
    }

    pub(super) fn set_service(
        &mut self,
        service: Service,
        (origin, mut caller): (Origin, ApiCaller),
    ) {
        self.choose_for_service(&mut caller, &service);
        let old = self.services.get(&service.id);
        let (mut sync, is_listed) = old.map_or_default(|old| (old.sync, old.is_listed));
        let withheld_for = old.and_then(|old| old.withheld_for.clone());
        if old.is_none_or(|old| *old.service != service || old.caller != caller) {
            sync.changed = self.next();
        }
        self.gone_services.remove(&service.id);
        let row = ServiceRow {
            bytes: memory_of(&service),
            service: Arc::new(service),
            origin,
            caller,
            sync,
            is_listed,
            withheld_for,
        };
        self.capacity.taken += row.bytes;
        let old = self.services.insert(row.service.id.clone(), row);
        self.capacity.taken -= old.map_or(0, |old| old.bytes);
    }

    /// Adds or replaces a check. A replaced check keeps its state, since a new definition says
    /// nothing about the health of the service.
    pub(super) fn set_check(
        &mut self,
        mut check: Check,
        definition: Option<CheckDefinition>,
        (origin, mut caller): (Origin, ApiCaller),
        at: Moment,
    ) {
        self.choose_for_check(&mut caller, &check, definition.as_ref());
        let old = self.checks.get(&check.id).cloned();
        if let Some(old) = &old {
            check.status = old.check.status;
            check.output.clone_from(&old.check.output);
        }
        let mut sync = old.as_ref().map_or_default(|old| old.sync);
        let is_changed = old
            .as_ref()
            .is_none_or(|old| *old.check != check || old.caller != caller);
        let critical_since = old.as_ref().and_then(|old| old.critical_since);
        let flaps = old.as_ref().and_then(|old| old.flaps.clone());
        let same = old.filter(|old| old.definition.as_deref() == definition.as_ref());
        let run = same.map(|old| (old.run, old.counter, old.is_restored));
        let limits = definition.as_ref().map_or_default(|given| given.limits);
        let (run, counter, is_restored) = run.unwrap_or_else(|| {
            self.checks_version = self.next();
            (self.checks_version, Counter::new(limits), false)
        });
        if is_changed {
            sync.changed = self.next();
        }
        let expires = definition.as_ref().and_then(|it| match it.probe {
            Probe::Ttl(ttl) => Some(at.now + ttl),
            _ => None,
        });
        self.wake_at(expires);
        self.gone_checks.remove(&check.id);
        let service = self.services.get(&check.service_id).map(|it| &*it.service);
        let row = CheckRow {
            bytes: definition.as_ref().map_or(0, |it| check_bytes(it, service)),
            check: Arc::new(check),
            definition: definition.map(Arc::new),
            origin,
            caller,
            was_limited: false,
            sync,
            run,
            counter,
            is_restored,
            expires,
            output_due: None,
            critical_since,
            flaps,
        };
        self.capacity.taken += row.bytes;
        self.take_check(&row.check.id);
        let of_service = self.checks_by_service.entry(row.check.service_id.clone());
        of_service.or_default().insert(row.check.id.clone());
        self.checks.insert(row.check.id.clone(), row);
        self.has_stale_aliases = true;
    }

    /// Takes a check out of the table and its index.
    fn take_check(&mut self, id: &str) -> Option<CheckRow> {
        let row = self.checks.remove(id)?;
        self.capacity.taken -= row.bytes;
        let of_service = self.checks_by_service.get_mut(&row.check.service_id)?;
        of_service.remove(id);
        if of_service.is_empty() {
            self.checks_by_service.remove(&row.check.service_id);
        }
        Some(row)
    }

    /// Removes a service with its checks, and returns the ids of the checks; `None` if the service
    /// doesn't exist.
    pub(super) fn remove_service(&mut self, id: &str) -> Option<Vec<String>> {
        self.capacity.taken -= self.services.remove(id)?.bytes;
        self.queue_service_removal(id);
        let checks = self.checks_of(id);
        for check in &checks {
            self.remove_check(check);
        }
        self.has_stale_aliases = true;
        Some(checks)
    }

    /// Removes a check; false if it doesn't exist.
    pub(super) fn remove_check(&mut self, id: &str) -> bool {
        let Some(row) = self.take_check(id) else {
            return false;
        };
        self.has_stale_aliases = true;
        self.checks_version = self.next();
        self.queue_check_removal(id, &row.check.service_id);
        self.release(&row.check.service_id, id);
        true
    }

    /// Has a service removed from the catalog. The catalog ignores case, so if the id is also that
    /// of a remaining service, that one is written instead.
    pub(super) fn queue_service_removal(&mut self, id: &str) {
        let (version, mut rows) = (self.next(), self.services.iter_mut());
        match rows.find(|(own, _)| own.eq_ignore_ascii_case(id)) {
            Some((_, row)) => row.sync.changed = version,
            None => self.gone_services.extend([id.to_owned()]),
        }
    }

    /// The same for a check. Gossip's check is never removed, because that ends the node's sessions.
    pub(super) fn queue_check_removal(&mut self, id: &str, service: &str) {
        let (version, mut rows) = (self.next(), self.checks.iter_mut());
        match rows.find(|(own, _)| own.eq_ignore_ascii_case(id)) {
            Some((_, row)) => row.sync.changed = version,
            None if id.eq_ignore_ascii_case(SERF_HEALTH) => {}
            None => drop(self.gone_checks.insert(id.to_owned(), service.to_owned())),
        }
    }

    /// Ids of the checks of a service.
    pub(super) fn checks_of(&self, service: &str) -> Vec<String> {
        let ids = self.checks_by_service.get(service);
        ids.into_iter().flatten().cloned().collect()
    }

    /// The checks that decide a service's health, sorted by id: its own and those of the node.
    pub(super) fn deciding_checks(&self, service: &str) -> impl Iterator<Item = &CheckRow> {
        let owners = ["", service].map(|owner| self.checks_by_service.get(owner));
        let ids: BTreeSet<&String> = owners.into_iter().flatten().flatten().collect();
        ids.into_iter().filter_map(|id| self.checks.get(id))
    }

    /// Stores a check's result locally. Returns whether the result must be sent to the servers'
    /// catalog immediately.
    pub(super) fn update(&mut self, id: &str, status: Health, output: &str, at: Moment) -> bool {
        let needs_sync = self.set_state(id, status, output, at);
        self.has_stale_aliases |= needs_sync;
        needs_sync
    }

    /// Like [`Self::update`], but causes no refresh of the alias checks.
    pub(super) fn set_state(&mut self, id: &str, status: Health, output: &str, at: Moment) -> bool {
        let (rules, version) = (self.rules, self.next());
        let Some(row) = self.checks.get_mut(id) else {
            return false;
        };
        let output = if rules.keeps_output { output } else { "" };
        row.is_restored = false;
        row.critical_since = match status {
            Health::Critical => row.critical_since.or(Some(at.now)),
            Health::Passing | Health::Warning => None,
        };
        let deregister_at = row.deregister_at();
        let is_new_status = row.check.status != status;
        if is_new_status && status == Health::Critical {
            row.flaps = Some(Flaps::after(row.flaps.take(), output, at.now));
        }
        if !is_new_status && row.check.output == output {
            self.wake_at(deregister_at);
            return false;
        }
        // When only a check's output changes, the catalog write is normally delayed. The first
        // output is written immediately, because it explains the new check's status.
        let is_first = row.check.output.is_empty();
        let needs_sync = is_new_status || is_first || rules.output_defer.is_zero();
        let check = Arc::make_mut(&mut row.check);
        check.status = status;
        output.clone_into(&mut check.output);
        if needs_sync {
            row.sync.changed = version;
            row.output_due = None;
        } else if row.output_due.is_none() {
            let defer = rules.output_defer;
            row.output_due = Some(at.now + defer / 2 + defer.mul_f64(at.jitter));
        }
        let (due, service) = (row.output_due, row.check.service_id.clone());
        if status != Health::Critical {
            self.release(&service, id);
        }
        self.wake_at(deregister_at);
        self.wake_at(due);
        needs_sync
    }

    /// Ensures that timers, such as TTL expiries, are next processed no later than `at`. Does
    /// nothing if `at` is `None`.
    pub(super) fn wake_at(&mut self, at: Option<Instant>) {
        self.next_deadline = self.next_deadline.into_iter().chain(at).min();
    }

    /// All checks, as catalog entries.
    pub(super) fn entries(&self) -> Vec<CheckEntry> {
        let rows = self.checks.values();
        rows.map(|row| self.entry(row)).collect()
    }

    pub(super) fn entry(&self, row: &CheckRow) -> CheckEntry {
        let service = self.services.get(&row.check.service_id);
        CheckEntry {
            node: self.node.name.to_string(),
            check: Arc::clone(&row.check),
            service: service.map(|row| Arc::clone(&row.service)),
            create_index: 0,
            modify_index: 0,
        }
    }
}

impl CheckRow {
    /// Returns the time at which the service will be deregistered if this check stays critical.
    pub(super) fn deregister_at(&self) -> Option<Instant> {
        let after = self.definition.as_ref()?.deregister_after;
        let is_bound = !after.is_zero() && !self.check.service_id.is_empty();
        self.critical_since
            .filter(|_| is_bound)
            .map(|since| since + after)
    }
}
