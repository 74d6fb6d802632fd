//! Translates a vendor's word for the state of a machine into the same terms for all providers.
//!
//! This module does no I/O, and knows no vendor's words: each provider has its own [`States`]. An
//! answer that omits a running server looks complete, and the other servers could then bootstrap
//! without it. So a machine is gone only if its vendor's word is known to mean that.

use super::Instance;
use crate::keys::check_list;

/// The reason for leaving out a machine that runs, but fails its platform's test of readiness.
#[doc(hidden)]
pub const NOT_READY: &str = "is not ready";

/// One vendor's words for the state of a machine. A machine in any other state is not joined, and
/// counts as stopped, so that new servers wait for it.
#[derive(Debug)]
#[doc(hidden)]
pub struct States {
    /// The guest runs or may run, so it is joined. A word may also be in `starting`.
    pub running: &'static [&'static str],
    pub starting: &'static [&'static str],
    pub stopped: &'static [&'static str],
    pub ended: &'static [&'static str],
}

/// What a machine's state means, in the same terms for all providers.
///
/// This is for Quorate's agent. It is not promised, and may change in any release.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    /// Nothing shows that the machine does not run.
    #[default]
    MayRun,
    /// It goes on to run without anybody's help.
    Starting,
    /// It runs again only if somebody starts it.
    Stopped,
    /// Its provider still lists it, but it will never run again.
    Ended,
}

impl States {
    pub fn phase(&self, state: &str) -> Phase {
        match state {
            _ if is_among(self.starting, state) => Phase::Starting,
            _ if is_among(self.stopped, state) => Phase::Stopped,
            _ if is_among(self.ended, state) => Phase::Ended,
            _ => Phase::MayRun,
        }
    }

    /// Returns why a machine in `state` is excluded, or `None` if it may be running. If the query
    /// has a comma-separated list of `wanted` states, only those count.
    pub fn exclusion_reason(&self, state: &str, wanted: Option<&str>) -> Option<String> {
        let is_wanted = match wanted {
            Some(list) => list.split(',').any(|word| word.trim() == state),
            // An API that has lost contact with a host cannot tell that its machines have stopped.
            None => is_among(self.running, state) || state.eq_ignore_ascii_case("unknown"),
        };
        (!is_wanted).then(|| format!("is {state}"))
    }

    /// Checks a query's list of states. `all` is the word that selects every state, if there is one.
    ///
    /// # Errors
    /// The list has an unknown word.
    pub fn check(&self, list: &str, all: Option<&str>) -> Result<(), String> {
        let known = [self.running, self.starting, self.stopped, self.ended];
        check_list(list, &known.concat(), all)
    }
}

impl Instance {
    /// Records the vendor's word for the state, and what it means.
    #[doc(hidden)]
    #[must_use]
    pub fn with_state(mut self, state: String, states: &States) -> Self {
        self.phase = states.phase(&state);
        self.state = Some(state);
        self
    }

    /// Like [`Instance::with_state`], but also excludes a machine that is not running. An earlier
    /// reason stays, because it shows that the query does not ask for the machine.
    #[doc(hidden)]
    #[must_use]
    pub fn kept_if_running(mut self, state: String, states: &States) -> Self {
        self.dropped = self
            .dropped
            .or_else(|| states.exclusion_reason(&state, None));
        self.with_state(state, states)
    }

    /// Whether the query asks for this machine, whatever its state is.
    ///
    /// This is for Quorate's agent. It is not promised, and may change in any release.
    #[doc(hidden)]
    pub fn matches_query(&self) -> bool {
        self.dropped.is_none() || self.is_dropped_for_state()
    }

    /// Any other reason, such as a missing tag, means that the query does not ask for the machine.
    pub(super) fn is_dropped_for_state(&self) -> bool {
        let both = self.dropped.as_deref().zip(self.state.as_deref());
        both.is_some_and(|(why, state)| why == NOT_READY || why.starts_with(&format!("is {state}")))
    }
}

fn is_among(words: &[&str], state: &str) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(state))
}
