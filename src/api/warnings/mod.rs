//! The agent's current warnings. Tasks tell it what they observe, and it applies the times in the
//! table of [`WarningCode`]. A task that cannot tell says nothing, so the last verdict stands.

mod failures;
mod readiness;

pub use failures::Failures;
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
    observed: Arc<Mutex<Observations>>,
}

/// The latest observation for each code and source.
type Observations = BTreeMap<(WarningCode, &'static str), Observation>;

#[derive(Debug)]
struct Observation {
    began: Instant,
    /// `None` until the cause has lasted long enough.
    shown: Option<Warning>,
}

/// The source of all events.
const EVENT: &str = "event";

impl Warnings {
    /// Takes the observation of a state; `None` if all is well. A code with a delay is raised by the
    /// first call after that delay.
    pub fn set(&self, code: WarningCode, warning: Option<Warning>) {
        self.set_from("", code, warning);
    }

    /// Like [`set`](Self::set), for a code that other tasks also set. The warning has the findings of
    /// all sources, and each source clears only its own.
    pub fn set_from(&self, source: &'static str, code: WarningCode, warning: Option<Warning>) {
        let mut observed = lock(&self.observed);
        let before = observed.remove(&(code, source));
        if let Some(warning) = warning {
            let state = before.as_ref().filter(|_| source != EVENT);
            let began = state.map_or_else(Instant::now, |state| state.began);
            let shown = (began.elapsed() >= code.raise_after()).then_some(warning);
            if let Some(warning) = shown.as_ref().filter(|_| !code.is_note())
                && before.is_none_or(|before| before.shown.is_none())
            {
                warn!(target: "agent", reason = code.as_str(), detail = warning.line,
                    advice = warning.advice, "warning raised");
            }
            observed.insert((code, source), Observation { began, shown });
        } else if before.is_none() {
            return;
        }
        self.publish(code, &observed);
    }

    /// Raises the warning about an event, which ends by itself.
    pub fn note(&self, code: WarningCode, warning: Warning) {
        self.set_from(EVENT, code, Some(warning));
    }

    /// Clears the warnings about events that no longer count.
    pub fn expire(&self) {
        let mut observed = lock(&self.observed);
        let over = observed.extract_if(.., |(code, source), event| {
            *source == EVENT && event.began.elapsed() >= code.clear_after()
        });
        for ((code, _), _) in over.collect::<Vec<_>>() {
            self.publish(code, &observed);
        }
    }

    fn publish(&self, code: WarningCode, observed: &Observations) {
        let warning = shown(code, observed).filter(|_| !code.is_note());
        self.raised.send_if_modified(|all| {
            let before = all.remove(&code);
            if before.is_some() && warning.is_none() {
                info!(target: "agent", reason = code.as_str(), "warning cleared");
            }
            all.extend(warning.clone().map(|warning| (code, warning)));
            before != warning
        });
    }

    pub fn now(&self) -> BTreeMap<WarningCode, Warning> {
        self.raised.borrow().clone()
    }

    /// Only the report to the leader has these.
    pub fn notes(&self) -> BTreeMap<WarningCode, Warning> {
        let observed = lock(&self.observed);
        let codes = observed.keys().filter(|(code, _)| code.is_note());
        codes
            .filter_map(|(code, _)| Some((*code, shown(*code, &observed)?)))
            .collect()
    }

    pub fn watch(&self) -> watch::Receiver<BTreeMap<WarningCode, Warning>> {
        self.raised.subscribe()
    }
}

fn shown(code: WarningCode, observed: &Observations) -> Option<Warning> {
    let of_code = observed.iter().filter(|((other, _), _)| *other == code);
    Warning::joined(of_code.map(|(_, observation)| observation.shown.clone()))
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn state_must_last_without_a_break_and_ends_at_once() {
        let (warnings, code) = (Warnings::default(), WarningCode::FewVoters);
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
    async fn sources_of_one_code_end_independently() {
        let (warnings, code) = (Warnings::default(), WarningCode::RequestsRefused);
        let line = || warnings.now().remove(&code).map(|warning| warning.line);
        warnings.set(code, Some(Warning::new("a", "")));
        warnings.set_from("dns", code, Some(Warning::new("b", "")));
        warnings.note(code, Warning::new("c", ""));
        assert_eq!(line().as_deref(), Some("a; b; c"));
        warnings.set(code, None);
        assert_eq!(line().as_deref(), Some("b; c"));
        advance(code.clear_after()).await;
        warnings.expire();
        assert_eq!(line().as_deref(), Some("b"));
        warnings.set_from("dns", code, None);
        assert_eq!(line(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn event_counts_from_its_last_time() {
        let (warnings, code) = (Warnings::default(), WarningCode::RequestsRefused);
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
