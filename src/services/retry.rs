//! Decides when the agent repeats the writes that the servers have rejected, and how many of them.
//!
//! A program can leave an agent with thousands of services that the catalog rejects. The agent
//! therefore gives up on a token's [`Queue`] after some rejections, and goes on with the next changes
//! of that queue at the next retry.

use std::collections::HashMap;
use std::time::Duration;

use quorate_base::acl::Secret;
use quorate_base::types::{ErrorKind, FleetInterval, encoded_len};
use tokio::time::Instant;

use super::batch::{Batch, Queue};

/// This is long, because a retry can only succeed after the catalog changes or an operator intervenes.
const ALL_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_secs(15),
    per_second: 100,
};

/// For checks and removals that a rate has refused, because DNS is wrong meanwhile. Under the lowest
/// rate, the servers prefer a sender to a loop only if it pauses for 4 s.
const HEALTH_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 1_000,
};

/// How many small writes of a queue may be rejected in one sync, if they have been postponed before.
const RETRIES_MAX: usize = 16;
/// The same for new changes. It is higher, so that a service is not late because others are wrong.
const FIRST_ATTEMPTS_MAX: usize = 256;
/// A write counts once more for this many bytes.
const BYTES_PER_WRITE: usize = 32 << 10;

/// When the rejected writes are due again.
#[derive(Debug, Default)]
pub(super) struct Retries {
    all_at: Option<Instant>,
    health_at: Option<Instant>,
    /// Whether a rejection suggests that the agent is wrong about what the catalog has.
    is_in_doubt: bool,
}

impl Retries {
    /// Notes a rejection. `kind` is `None` if the command did not fit the catalog's content. An earlier
    /// time stays, because a stream of rejections would otherwise put off the retry for ever.
    pub(super) fn schedule(&mut self, batch: &Batch, kind: Option<ErrorKind>, agents: usize) {
        let now = Instant::now();
        self.all_at
            .get_or_insert_with(|| now + ALL_EVERY.at(agents));
        self.is_in_doubt |= kind.is_none() || batch.queue == Queue::Node;
        let is_health = batch.queue == Queue::Removals || batch.queue.is_of_checks();
        if is_health && kind == Some(ErrorKind::RateLimited) {
            self.health_at
                .get_or_insert_with(|| now + HEALTH_EVERY.at(agents));
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.all_at.into_iter().chain(self.health_at).min()
    }

    pub(super) fn needs_comparison(&self) -> bool {
        self.is_in_doubt && is_due(self.all_at)
    }

    /// Whether all postponed changes are due.
    pub(super) fn take_all(&mut self, is_comparing: bool) -> bool {
        let is_all = is_comparing || !self.is_in_doubt && is_due(self.all_at);
        if is_all {
            *self = Self::default();
        }
        is_all
    }

    /// Whether the postponed checks and removals are due.
    pub(super) fn take_health(&mut self) -> bool {
        self.health_at.take_if(|it| is_due(Some(*it))).is_some()
    }
}

fn is_due(at: Option<Instant>) -> bool {
    at.is_some_and(|it| it <= Instant::now())
}

/// The rejected writes of each token's queues in one sync.
#[derive(Debug, Default)]
pub(super) struct Budgets(HashMap<(Option<Secret>, Queue), usize>);

impl Budgets {
    /// Counts a rejection, and returns whether the rest of the batch's queue should wait too.
    pub(super) fn spend(
        &mut self,
        token: Option<Secret>,
        batch: &Batch,
        kind: Option<ErrorKind>,
    ) -> bool {
        let most = match batch.queue {
            Queue::Node | Queue::Services | Queue::Checks => FIRST_ATTEMPTS_MAX,
            Queue::Removals | Queue::PostponedServices | Queue::PostponedChecks => RETRIES_MAX,
        };
        let spent = self.0.entry((token, batch.queue)).or_default();
        *spent += 1 + encoded_len(&batch.command) / BYTES_PER_WRITE;
        *spent >= most || kind == Some(ErrorKind::RateLimited)
    }
}
