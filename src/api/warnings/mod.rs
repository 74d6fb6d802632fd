//! The agent's current warnings. Tasks tell it what they observe, and it applies the times in the
//! table of [`WarningCode`]. A task that cannot tell says nothing, so the last verdict stands.

mod readiness;

pub use readiness::{LIVE_WITHIN, SETTLING_TIME, is_settling, log_readiness};

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::log::{info, warn};
use quorate_base::types::{Warning, WarningCode};
use tokio::sync::watch;
use tokio::time::Instant;

/// How often an agent looks at its own state.
pub const TICK: Duration = Duration::from_secs(1);
/// How often it asks other machines, or its disk, for the sake of a warning.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// A handle to the warnings that `info -why`, `/v1/agent/why` and the metrics show. Clones share
/// them.
#[derive(Debug, Clone, Default)]
pub struct Warnings {
    raised: watch::Sender<BTreeMap<WarningCode, Warning>>,
    /// Only the report to the leader has these.
    notes: Arc<Mutex<BTreeMap<WarningCode, Warning>>>,
    /// Since when each cause has been observed.
    began: Arc<Mutex<BTreeMap<WarningCode, Instant>>>,
    /// When each event has last happened.
    happened: Arc<Mutex<BTreeMap<WarningCode, Instant>>>,
}

impl Warnings {
    /// Takes the observation of a state; `None` if all is well. A code with a delay is raised by the
    /// first call after that delay.
    pub fn set(&self, code: WarningCode, warning: Option<Warning>) {
        let mut began = lock(&self.began);
        let since = began.remove(&code).unwrap_or_else(Instant::now);
        if warning.is_some() {
            began.insert(code, since);
        }
        let has_lasted = since.elapsed() >= code.raise_after();
        self.show(code, warning.filter(|_| has_lasted));
    }

    /// Raises the warning about an event, which ends by itself.
    pub fn note(&self, code: WarningCode, warning: Warning) {
        lock(&self.happened).insert(code, Instant::now());
        self.show(code, Some(warning));
    }

    /// Clears the warnings about events that no longer count.
    pub fn expire(&self) {
        let mut happened = lock(&self.happened);
        for (code, _) in happened.extract_if(.., |code, at| at.elapsed() >= code.clear_after()) {
            self.show(code, None);
        }
    }

    fn show(&self, code: WarningCode, warning: Option<Warning>) {
        if code.is_note() {
            let mut notes = lock(&self.notes);
            notes.remove(&code);
            return notes.extend(warning.map(|note| (code, note)));
        }
        let reason = code.as_str();
        self.raised.send_if_modified(|all| {
            let Some(warning) = warning else {
                let had = all.remove(&code).is_some();
                if had {
                    info!(target: "agent", reason, "warning cleared");
                }
                return had;
            };
            let before = all.insert(code, warning.clone());
            if before.is_none() {
                warn!(target: "agent", reason, detail = warning.line, advice = warning.advice,
                    "warning raised");
            }
            before != Some(warning)
        });
    }

    pub fn now(&self) -> BTreeMap<WarningCode, Warning> {
        self.raised.borrow().clone()
    }

    pub fn notes(&self) -> BTreeMap<WarningCode, Warning> {
        lock(&self.notes).clone()
    }

    pub fn watch(&self) -> watch::Receiver<BTreeMap<WarningCode, Warning>> {
        self.raised.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn state_must_last_without_a_break_and_ends_at_once() {
        let (warnings, code) = (Warnings::default(), WarningCode::DeadVoters);
        for (is_observed, is_raised) in [
            (true, false),
            (false, false),
            (true, false),
            (true, true),
            (false, false),
        ] {
            advance(code.raise_after()).await;
            warnings.set(code, is_observed.then(|| Warning::new("failed", "")));
            assert_eq!(warnings.now().contains_key(&code), is_raised);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn event_counts_from_its_last_time() {
        let (warnings, code) = (Warnings::default(), WarningCode::ConnectionLimit);
        for _ in 0..2 {
            warnings.note(code, Warning::new("full", ""));
            advance(code.clear_after().saturating_sub(TICK)).await;
            warnings.expire();
            assert!(warnings.now().contains_key(&code));
        }
        advance(TICK).await;
        warnings.expire();
        assert!(warnings.now().is_empty());
    }
}
