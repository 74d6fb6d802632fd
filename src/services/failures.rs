//! Remembers the failures that a look at the present checks would miss: checks that keep failing and
//! recovering, and services that were deregistered because they stayed critical.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::Services;

/// A check flaps if it has turned critical this often, which is more than a restart or two cause.
const FLAPS_MIN: u32 = 3;
/// Two failures belong together if they are closer than this: a few intervals of a usual check.
const FLAP_PAUSE_MAX: Duration = Duration::from_mins(2);
/// Long enough to look for a service after somebody has missed it.
const REMOVAL_SHOWN_FOR: Duration = Duration::from_hours(1);
/// These two limits let the removals fit into one text of the report to the leader.
const REMOVALS_MAX: usize = 5;
const OUTPUT_CHARS_MAX: usize = 200;

/// How often a check has turned critical without a long pause.
#[derive(Debug, Clone)]
pub(super) struct Flaps {
    count: u32,
    last: Instant,
    /// Of the first failure, so that the note does not change with each one.
    output: String,
}

impl Flaps {
    /// Counts a failure.
    pub(super) fn after(before: Option<Self>, output: &str, now: Instant) -> Self {
        let before = before.filter(|before| before.goes_on(now));
        Self {
            count: before
                .as_ref()
                .map_or(1, |before| before.count.saturating_add(1)),
            last: now,
            output: before.map_or_else(|| quote(output), |before| before.output),
        }
    }

    fn goes_on(&self, now: Instant) -> bool {
        now < self.last + FLAP_PAUSE_MAX
    }
}

/// The last services that `deregister_critical_service_after` has removed.
#[derive(Debug, Default)]
pub(super) struct Removals(VecDeque<Removal>);

#[derive(Debug)]
struct Removal {
    service: String,
    output: String,
    at: Instant,
}

impl Removals {
    pub(super) fn add(&mut self, service: &str, output: &str, at: Instant) {
        self.0.retain(|removal| removal.service != service);
        self.0.push_front(Removal {
            service: service.to_owned(),
            output: quote(output),
            at,
        });
        self.0.truncate(REMOVALS_MAX);
    }
}

fn quote(output: &str) -> String {
    output.trim().chars().take(OUTPUT_CHARS_MAX).collect()
}

impl Services {
    /// The id of each check that flaps, with the output of a failure.
    pub fn flapping(&self) -> Vec<String> {
        let now = Instant::now();
        self.read(|table| {
            let flapping = table.checks.iter().filter_map(|(id, row)| {
                let flaps = row.flaps.as_ref()?;
                (flaps.count >= FLAPS_MIN && flaps.goes_on(now))
                    .then(|| format!("{id} ({})", flaps.output))
            });
            flapping.collect()
        })
    }

    /// The id of each service that was lately removed as critical and has not returned, with the
    /// last output of its check.
    pub fn removed_as_critical(&self) -> Vec<String> {
        self.read(|table| {
            let removals = table.removals.0.iter();
            removals
                .filter(|removal| removal.at.elapsed() < REMOVAL_SHOWN_FOR)
                .filter(|removal| !table.services.contains_key(&removal.service))
                .map(|removal| format!("{} ({})", removal.service, removal.output))
                .collect()
        })
    }
}
