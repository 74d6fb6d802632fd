//! Bounds what programs can register at one agent.
//!
//! The agent keeps a service even if the catalog refuses it, so the servers' quota does not protect
//! its memory. What is in its files or its data directory always loads.

use super::files::FileChange;
use super::table::Table;
use crate::acl::ApiCaller;
use crate::definition::CheckDefinition;
use crate::host::{Host as _, Real};
use crate::state::memory_of;
use crate::types::bytes::format;
use crate::types::{ErrorKind, Service, encoded_len};

/// The agent holds several copies of a definition, and fetches all from the catalog to compare them.
const MEMORY_DIVISOR: usize = 32;
const BYTES_MIN: usize = 8 << 20;

/// The bytes that an agent's services and checks take, and may take.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    pub(super) taken: usize,
    pub(super) max: usize,
}

impl Default for Room {
    fn default() -> Self {
        let max = share_of(Real.memory());
        Self { taken: 0, max }
    }
}

/// The bytes that services and checks may take on a machine with this much memory.
pub(super) fn share_of(memory: usize) -> usize {
    BYTES_MIN.max(memory / MEMORY_DIVISOR)
}

/// What a check counts as. Its entry in the catalog repeats its service.
pub(super) fn check_bytes(check: &CheckDefinition, service: Option<&Service>) -> usize {
    let file = FileChange::check(&check.check(), Some(check), &ApiCaller::default());
    file.content.map_or(0, |it| it.len()) + service.map_or(0, encoded_len)
}

impl Table {
    /// Checks that there is room for a registration. One caller leaves a quarter to the others.
    pub(super) fn check_room(
        &self,
        caller: &ApiCaller,
        service: Option<&Service>,
        checks: &[CheckDefinition],
    ) -> Result<(), String> {
        let mut new = service.map_or(0, memory_of);
        let stored = service.and_then(|it| self.services.get(&it.id));
        let mut old = stored.map_or(0, |it| it.bytes);
        for check in checks {
            let stored = self.services.get(&check.service_id).map(|it| &*it.service);
            new += check_bytes(check, service.or(stored));
            old += self.checks.get(&check.id).map_or(0, |it| it.bytes);
        }
        let (Room { taken, max }, more) = (self.room, new.saturating_sub(old));
        let share = max / 4 * 3;
        if more == 0 || taken + more <= share {
            return Ok(());
        }
        let services = self.services.values().map(|it| (&it.caller, it.bytes));
        let all = services.chain(self.checks.values().map(|it| (&it.caller, it.bytes)));
        let own: usize = all.filter(|it| it.0 == caller).map(|it| it.1).sum();
        if own + more <= share && taken + more <= max {
            return Ok(());
        }
        let [taken, max, share] = [taken, max, share].map(format);
        Err(ErrorKind::QuotaExceeded.message(&format!(
            ": this agent's services and checks take {taken}. With its memory they may take {max}, \
             and those of one token {share}. Deregister some, or give the agent more memory"
        )))
    }
}
