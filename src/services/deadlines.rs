//! Handles the deadlines of services and checks.
//!
//! There are three kinds of deadline. A TTL check expires if no client renews it. A service is
//! deregistered if it stays critical for too long. To reduce load, a check's new output is written
//! to the catalog only after a delay.

use std::collections::BTreeSet;

use quorate_base::types::Health;
use quorate_definitions::Probe;

use super::table::{Moment, Table};

/// The checks and services whose deadlines have passed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Overdue {
    /// TTL checks that no client renewed in time.
    pub(super) expired: Vec<String>,
    /// Services that have been critical for too long, as (service id, check id). The caller must
    /// deregister them.
    pub(super) to_deregister: Vec<(String, String)>,
}

impl Table {
    /// Processes all deadlines that have passed, and schedules the next wake-up.
    pub(super) fn process_deadlines(&mut self, at: Moment) -> Overdue {
        let mut overdue = Overdue::default();
        let is_due = |time: Option<_>| time.is_some_and(|time| time <= at.now);
        let rows = self.checks.iter();
        let expired = rows.filter(|(_, row)| is_due(row.expires));
        overdue.expired = expired.map(|(id, _)| id.clone()).collect();
        for id in &overdue.expired {
            self.expire(id, at);
        }
        let rows = self.checks.iter();
        let due = rows.filter(|(_, row)| is_due(row.output_due));
        let due: Vec<String> = due.map(|(id, _)| id.clone()).collect();
        for id in due {
            let version = self.next();
            if let Some(row) = self.checks.get_mut(&id) {
                row.output_due = None;
                row.sync.changed = version;
            }
        }
        let mut services = BTreeSet::new();
        for (id, row) in &self.checks {
            if is_due(row.deregister_at()) && services.insert(&row.check.service_id) {
                let service = &row.check.service_id;
                self.removals.add(service, &row.check.output, at.now);
                overdue.to_deregister.push((service.clone(), id.clone()));
            }
        }
        let times = self.checks.values().flat_map(|row| {
            let deregister_at = row.deregister_at().filter(|time| *time > at.now);
            [row.expires, row.output_due, deregister_at]
        });
        self.next_deadline = times.flatten().min();
        overdue
    }

    /// Marks a check as critical because its TTL has run out. Its output becomes "TTL expired",
    /// followed by any previous output.
    fn expire(&mut self, id: &str, at: Moment) {
        let Some(row) = self.checks.get_mut(id) else {
            return;
        };
        row.expires = None;
        let output = match row.check.output.as_str() {
            "" => "TTL expired".to_owned(),
            // It had expired before a restart.
            last if last.starts_with("TTL expired") => last.to_owned(),
            last => format!("TTL expired (last output before timeout follows): {last}"),
        };
        self.update(id, Health::Critical, &output, at);
    }

    /// Stores the state that a client reports for a TTL check, and restarts the TTL.
    ///
    /// Returns `Some(true)` if the catalog must be updated immediately. Returns `None` if `id` is
    /// not a TTL check.
    pub(super) fn update_ttl(
        &mut self,
        id: &str,
        status: Health,
        output: &str,
        at: Moment,
    ) -> Option<bool> {
        let row = self.checks.get_mut(id)?;
        let Probe::Ttl(ttl) = row.definition.as_ref()?.probe else {
            return None;
        };
        // `wake_at` never postpones a wake-up, so the timer may still fire at the old expiry time.
        // That is harmless, and cheaper than resetting the timer at every TTL renewal.
        row.expires = Some(at.now + ttl);
        self.wake_at(Some(at.now + ttl));
        Some(self.update(id, status, output, at))
    }
}
