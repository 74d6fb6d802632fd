//! Decides from a machine's state whether the machine may be running, is about to, or is gone.
//!
//! This module does no I/O, and knows no vendor's words: each provider has its own [`States`]. An
//! answer that omits a running server looks complete, and the other servers could then bootstrap
//! without it. So a machine is gone only if its vendor's word is known to mean that.

use super::Instance;
use crate::common::keys::check_list;

/// The reason for leaving out a machine that runs, but fails its platform's test of readiness.
pub(crate) const NOT_READY: &str = "is not ready";

/// One vendor's words for the state of a machine. A machine in any other state is not joined, and
/// counts as stopped, so that new servers wait for it.
#[derive(Debug)]
pub(crate) struct States {
    /// The guest runs or may run, so it is joined. A word may also be in `starting`.
    pub(crate) running: &'static [&'static str],
    pub(crate) starting: &'static [&'static str],
    pub(crate) stopped: &'static [&'static str],
    pub(crate) ended: &'static [&'static str],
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
    pub(crate) fn phase(&self, state: &str) -> Phase {
        match state {
            _ if is_among(self.starting, state) => Phase::Starting,
            _ if is_among(self.stopped, state) => Phase::Stopped,
            _ if is_among(self.ended, state) => Phase::Ended,
            _ => Phase::MayRun,
        }
    }

    /// Returns why a machine in `state` is excluded, or `None` if it may be running. If the query
    /// has a comma-separated list of `wanted` states, only those count.
    pub(crate) fn exclusion_reason(&self, state: &str, wanted: Option<&str>) -> Option<String> {
        let is_wanted = match wanted {
            Some(list) => list.split(',').any(|word| word.trim() == state),
            // An API that has lost contact with a host cannot tell that its machines have stopped.
            None => is_among(self.running, state) || state.eq_ignore_ascii_case("unknown"),
        };
        (!is_wanted).then(|| format!("is {state}"))
    }

    /// Checks a query's list of states. `all` is the word that selects every state, if there is one.
    pub(crate) fn check(&self, list: &str, all: Option<&str>) -> Result<(), String> {
        let known = [self.running, self.starting, self.stopped, self.ended];
        check_list(list, &known.concat(), all)
    }
}

/// What an answer says about one machine, in the same terms for all providers.
///
/// This is for Quorate's agent. It is not promised, and may change in any release.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// It matches the query, and may be running, starting or rebooting.
    Running,
    /// It matches the query, and may run later.
    Stopped,
    /// It will never run again, or the query does not ask for it.
    Gone,
}

impl Instance {
    /// Records the vendor's word for the state, and what it means.
    pub(crate) fn with_state(mut self, state: String, states: &States) -> Self {
        self.phase = states.phase(&state);
        self.state = Some(state);
        self
    }

    /// Like [`Instance::with_state`], but also excludes a machine that is not running. An earlier
    /// reason stays, because it shows that the query does not ask for the machine.
    pub(crate) fn kept_if_running(mut self, state: String, states: &States) -> Self {
        self.dropped = self
            .dropped
            .or_else(|| states.exclusion_reason(&state, None));
        self.with_state(state, states)
    }

    /// See [`Presence`].
    #[doc(hidden)]
    pub fn presence(&self) -> Presence {
        match (&self.dropped, self.phase) {
            (None, Phase::Stopped) => Presence::Stopped,
            (None, _) => Presence::Running,
            _ if !self.is_dropped_for_state() => Presence::Gone,
            (_, Phase::Ended) => Presence::Gone,
            (_, Phase::Starting) => Presence::Running,
            (_, Phase::MayRun | Phase::Stopped) => Presence::Stopped,
        }
    }

    /// A phrase such as `is stopped`, if the machine does not run but can be started again.
    #[doc(hidden)]
    pub fn why_stopped(&self) -> Option<String> {
        let state = self.state.as_deref()?;
        (self.presence() == Presence::Stopped).then(|| format!("is {state}"))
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

#[cfg(test)]
mod tests {
    use super::*;

    const STATES: States = States {
        running: &["on"],
        starting: &["booting"],
        stopped: &["off"],
        ended: &["destroyed"],
    };

    #[test]
    fn final_state_and_a_missing_tag_count_as_gone() {
        for (state, dropped, presence) in [
            ("on", None, Presence::Running),
            ("booting", None, Presence::Running),
            ("off", None, Presence::Stopped),
            ("on", Some(NOT_READY), Presence::Stopped),
            ("destroyed", None, Presence::Gone),
            ("on", Some("lacks the tag"), Presence::Gone),
            ("off", Some("is a template"), Presence::Gone),
        ] {
            let instance = Instance {
                dropped: dropped.map(str::to_owned),
                ..Instance::default()
            };
            let instance = instance.kept_if_running(state.to_owned(), &STATES);
            assert_eq!(instance.presence(), presence, "{state} {dropped:?}");
        }
    }

    #[test]
    fn unlisted_word_is_never_gone() {
        let unlisted = || "hibernating".to_owned();
        let left_out = Instance::default().kept_if_running(unlisted(), &STATES);
        assert_eq!(left_out.why_stopped().as_deref(), Some("is hibernating"));
        let asked_for = Instance::default().with_state(unlisted(), &STATES);
        assert_eq!(asked_for.presence(), Presence::Running);
    }
}
