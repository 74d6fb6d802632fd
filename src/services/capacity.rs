//! Bounds what programs can register at one agent.
//!
//! The agent keeps a service even if the catalog refuses it, so the servers' quota does not protect
//! its memory. What is in its files or its data directory always loads.

use quorate_base::acl::ApiCaller;
use quorate_base::host::{Host as _, Real};
use quorate_base::types::bytes::format;
use quorate_base::types::{ErrorKind, Service, encoded_len};
use quorate_definitions::CheckDefinition;
use quorate_state::memory_of;

use super::files::FileChange;
use super::table::Table;

/// The agent holds several copies of a definition, and fetches all from the catalog to compare them.
const MEMORY_DIVISOR: usize = 16;

/// The bytes that an agent's services and checks take, and may take.
#[derive(Debug, Clone, Copy)]
pub(super) struct Capacity {
    pub(super) taken: usize,
    pub(super) max: usize,
}

impl Default for Capacity {
    fn default() -> Self {
        let max = share_of(Real.memory());
        Self { taken: 0, max }
    }
}

/// The bytes that services and checks may take on a machine with this much memory.
pub(super) fn share_of(memory: usize) -> usize {
    memory / MEMORY_DIVISOR
}

/// What a check counts as. Its entry in the catalog repeats its service.
pub(super) fn check_bytes(check: &CheckDefinition, service: Option<&Service>) -> usize {
    let file = FileChange::check(&check.check(), Some(check), &ApiCaller::default());
    file.content.map_or(0, |content| content.len()) + service.map_or(0, encoded_len)
}

impl Table {
    /// Checks that there is room for a registration. One token leaves a quarter to the others.
    pub(super) fn check_room(
        &self,
        caller: &ApiCaller,
        service: Option<&Service>,
        checks: &[CheckDefinition],
    ) -> Result<(), String> {
        let mut new = service.map_or(0, memory_of);
        let stored = service.and_then(|service| self.services.get(&service.id));
        let mut old = stored.map_or(0, |row| row.bytes);
        for check in checks {
            let stored = self
                .services
                .get(&check.service_id)
                .map(|row| &*row.service);
            new += check_bytes(check, service.or(stored));
            old += self.checks.get(&check.id).map_or(0, |row| row.bytes);
        }
        let Capacity { taken, max } = self.capacity;
        let more = new.saturating_sub(old);
        let share = max / 4 * 3;
        let fits_share = || taken + more <= share || self.bytes_of(caller) + more <= share;
        if more == 0 || (taken + more <= max && fits_share()) {
            return Ok(());
        }
        let [max, share] = [max, share].map(format);
        Err(ErrorKind::QuotaExceeded.message(&format!(
            ": this agent's services and checks may take {max}, a sixteenth of its memory, and those \
             of one token {share}. Deregister some, or give the agent more memory (rule: memory)"
        )))
    }

    fn bytes_of(&self, caller: &ApiCaller) -> usize {
        let services = self.services.values().filter(|row| row.caller == *caller);
        let checks = self.checks.values().filter(|row| row.caller == *caller);
        services
            .map(|row| row.bytes)
            .chain(checks.map(|row| row.bytes))
            .sum()
    }
}
