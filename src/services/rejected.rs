//! Sets aside the changes that the catalog has rejected, and makes them pending again for a retry.

use std::collections::BTreeSet;

use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::types::{ErrorKind, Health};

use super::batch::{Batch, Mark, Pending, Queue};
use super::table::{CheckRow, ServiceRow, SyncStatus, Table};

/// How many rejected removals are tried again. Chosen: more than a node has entries, and a bound on
/// the requests of an agent whose token never gets the right.
const REFUSED_REMOVALS_MAX: usize = 256;

impl Table {
    /// Sets aside what the catalog has rejected until the next retry, so that it does not block
    /// later batches. It goes to the end of its queue, so that each change gets its turn. Checks
    /// that came with a new definition of a listed service stay pending, and are sent without it.
    pub(super) fn postpone(&mut self, batch: &Batch, kind: Option<ErrorKind>) {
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
            self.postpone_one(mark, kind, version);
        }
    }

    /// Gets a service out of DNS if it has lost its grant, or if ACLs or the quota have rejected a
    /// critical check of the service or the node: the agent removes the service from the catalog, but
    /// not from this table.
    pub(super) fn withhold(&mut self, rejected: &Batch, kind: Option<ErrorKind>) {
        use ErrorKind::{Denied, QuotaExceeded, UnknownToken};
        if let Some(Mark::Service(id, _)) = rejected.marks.first()
            && kind == Some(Denied)
            && self.node_rights.is_some()
            && self
                .services
                .get(id)
                .is_some_and(|service| service.is_listed && service.is_ungranted())
        {
            return self.unlist(id.clone(), None);
        }
        if !rejected.queue.is_of_checks()
            || !matches!(kind, Some(Denied | UnknownToken | QuotaExceeded))
        {
            return;
        }
        let mut checks = rejected.marks.iter().filter_map(|mark| match mark {
            Mark::Check(id, _) => self.checks.get(id),
            _ => None,
        });
        let Some(failed) = checks.find(|it| self.hides_failure(it)) else {
            return;
        };
        let (check, id) = (failed.check.id.clone(), failed.check.service_id.clone());
        if id.is_empty() {
            self.unlist_all(check);
        } else {
            self.unlist(id, Some(check));
        }
    }

    /// Writes a service again at once, if the check that has recovered or gone has withheld it.
    pub(super) fn release(&mut self, service: &str, check: &str) {
        let row = self.services.get_mut(service);
        if let Some(row) = row.filter(|row| row.withheld_for.as_deref() == Some(check)) {
            let checks = self.checks.values_mut();
            let own = checks.filter(|row| row.check.service_id == service);
            retry(own.map(|row| &mut row.sync).chain([&mut row.sync]));
        }
    }

    /// The services stay pending, so that they return as soon as the node's check no longer holds them.
    fn unlist_all(&mut self, because_of: String) {
        for (id, service) in self.services.iter_mut().filter(|it| it.1.is_listed) {
            (service.is_listed, service.sync.synced) = (false, 0);
            service.withheld_for = Some(because_of.clone());
            self.gone_services.insert(id.clone());
        }
        let checks = self.checks.values_mut();
        for row in checks.filter(|it| !it.check.service_id.is_empty()) {
            row.sync.synced = 0;
        }
        self.refused_node_check = Some(because_of);
    }

    /// The critical check of the node that the catalog has refused. No service is written meanwhile.
    pub(super) fn refused_node_failure(&self) -> Option<&CheckRow> {
        let row = self.checks.get(self.refused_node_check.as_ref()?)?;
        self.hides_failure(row).then_some(row)
    }

    /// The caller of a withheld service, if that has to remove it: the agent has no token, and the
    /// refused one was another.
    pub(super) fn withdraws_itself(&self, id: &str) -> Option<ApiCaller> {
        let service = self.services.get(id)?;
        let refused = &self.checks.get(service.withheld_for.as_ref()?)?.caller;
        let agent = ApiCaller::of(TokenSetting::Agent);
        (self.tokens.token_of(&agent).is_none() && !self.has_token_of(refused, &service.caller))
            .then(|| service.caller.clone())
    }

    fn unlist(&mut self, id: String, because_of: Option<String>) {
        if let Some(service) = self.services.get_mut(&id) {
            (service.is_listed, service.withheld_for) = (false, because_of);
            service.sync.postpone(service.sync.changed);
        }
        let checks = self.checks.values_mut();
        for row in checks.filter(|it| it.check.service_id == id) {
            row.sync.postpone(row.sync.changed);
        }
        self.gone_services.insert(id);
    }

    /// Whether a failed service or node looks healthy in the catalog, because that lacks this check's state.
    fn hides_failure(&self, rejected: &CheckRow) -> bool {
        let id = &rejected.check.service_id;
        let is_listed = id.is_empty() || self.services.get(id).is_some_and(|it| it.is_listed);
        let is_failure =
            |it: &CheckRow| it.check.status == Health::Critical && it.check.service_id == *id;
        let is_shown = |it: &CheckRow| is_failure(it) && it.sync.is_accepted();
        is_listed
            && is_failure(rejected)
            && !rejected.awaits_first_run()
            && !self.deciding_checks(id).any(is_shown)
    }

    /// The check that keeps a withheld service out of the catalog, while it is critical. The service
    /// is written with the token of that check, so that it cannot return without the check.
    pub(super) fn withholding_check(&self, service: &ServiceRow) -> Option<&CheckRow> {
        let row = self.checks.get(service.withheld_for.as_ref()?)?;
        let has_failed =
            row.check.service_id == service.service.id && row.check.status == Health::Critical;
        (has_failed && !service.is_listed).then_some(row)
    }

    /// Sets aside the rest of a batch's queue too, in its order. Returns how many changes that were.
    pub(super) fn postpone_queue(&mut self, batch: &Batch, kind: Option<ErrorKind>) -> usize {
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
            self.postpone_one(mark, kind, None);
        }
        marks.len()
    }

    fn postpone_one(&mut self, mark: &Mark, kind: Option<ErrorKind>, new_version: Option<u64>) {
        let (sync, sent) = match mark {
            Mark::Node(sent) => (Some(&mut self.node_sync), sent),
            Mark::Service(id, sent) => (self.services.get_mut(id).map(|it| &mut it.sync), sent),
            Mark::Check(id, sent) => {
                let sync = self.checks.get_mut(id).map(|row| {
                    row.was_limited = kind == Some(ErrorKind::RateLimited);
                    &mut row.sync
                });
                (sync, sent)
            }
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
}

fn retry<'a>(all: impl Iterator<Item = &'a mut SyncStatus>) {
    for sync in all.filter(|it| it.was_postponed()) {
        sync.synced = 0;
    }
}
