//! The choices that a provider made during a lookup, recorded to explain the result to the user.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::instance::shown;
use super::{Instance, Starting};

/// A log of where a lookup searched and what it decided. It explains the lookup's result or failure
/// to the user. Pass a new log to [`Io::with_notes`](crate::Io::with_notes) for each lookup. Clones
/// share their content.
#[derive(Debug, Clone, Default)]
pub struct Notes(Arc<Mutex<Lines>>);

#[derive(Debug, Default)]
struct Lines {
    places: Vec<String>,
    steps: Vec<String>,
    hints: Vec<String>,
    remedy: Option<String>,
    was_throttled: bool,
    starting: Vec<Starting>,
    /// By the id of the machine.
    serials: BTreeMap<String, String>,
}

impl Notes {
    /// Returns the regions or projects that the provider searched by default, when the query named
    /// none. An example is `region eu-west-1 (from the instance)`. After an empty answer from AWS,
    /// Azure or Google Cloud, it also has those that the query named.
    pub fn places(&self) -> Vec<String> {
        self.lines().places.clone()
    }

    /// The provider's decisions during the lookup, in order, such as
    /// `recognised AWS by sys_vendor`. They contain no secrets.
    pub fn steps(&self) -> Vec<String> {
        self.lines().steps.clone()
    }

    /// Whether the API throttled a call of the lookup, even if a retry succeeded. A program that
    /// runs on many machines should then repeat its lookups less often.
    pub fn was_throttled(&self) -> bool {
        self.lines().was_throttled
    }

    /// What an operator can change if the answer lacks the servers, in whole sentences; `None` if
    /// the lookup has seen no cause.
    pub fn remedy(&self) -> Option<String> {
        self.lines().remedy.clone()
    }

    #[doc(hidden)]
    pub fn set_remedy(&self, remedy: &str) {
        self.lines().remedy = Some(shown(remedy));
    }

    /// All hints, on one line.
    pub(super) fn hint(&self) -> Option<String> {
        Some(self.lines().hints.join("; ")).filter(|line| !line.is_empty())
    }

    pub(crate) fn add_hint(&self, hint: &str) {
        let hint = shown(hint);
        let hints = &mut self.lines().hints;
        if !hints.contains(&hint) {
            hints.push(hint);
        }
    }

    /// Records that a machine is starting, for a provider that knows more than its state tells.
    #[doc(hidden)]
    pub fn add_starting(&self, starting: Starting) {
        self.lines().starting.push(starting);
    }

    pub(super) fn starting(&self, instance: &Instance) -> Option<Starting> {
        let all = &self.lines().starting;
        all.iter()
            .rfind(|one| one.instance.id == instance.id)
            .cloned()
    }

    /// What tells the machine `id` from earlier ones with that id. See
    /// [`Io::with_serials`](crate::Io::with_serials).
    #[doc(hidden)]
    pub fn serial(&self, id: &str) -> Option<String> {
        self.lines().serials.get(id).cloned()
    }

    #[doc(hidden)]
    pub fn add_serial(&self, id: &str, serial: &str) {
        self.lines().serials.insert(id.to_owned(), shown(serial));
    }

    pub(crate) fn add_throttling(&self) {
        self.lines().was_throttled = true;
    }

    pub(crate) fn add_place(&self, place: &str) {
        self.lines().places.push(shown(place));
    }

    pub(crate) fn add_step(&self, step: &str) {
        self.lines().steps.push(shown(step));
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
