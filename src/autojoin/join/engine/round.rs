//! Starts and ends rounds of address lookups.
//!
//! A round looks up some or all of the `retry_join` entries. It keeps retrying until the agent has
//! joined and knows a leader, unless the agent gives up first.

use super::super::{
    Action, Actions, Activity, Cost, Ended, Notice, Source, SourceId, Waker, backoff,
};
use super::{Engine, Phase};

impl Engine {
    /// Looks up all `retry_join` entries again, without interrupting attempts that are already
    /// running.
    pub(super) fn wake(&mut self, waker: Waker, actions: &mut Actions) {
        if self.phase == Phase::New {
            return;
        }
        self.phase = Phase::Seeking;
        if waker == Waker::BelowFloor && self.budget.is_some() {
            // A client's floor is one server.
            self.is_leader_known = false;
        }
        actions.push(Action::Notice(Notice::Woken(waker)));
        self.begin_all(actions);
    }

    /// Starts an address lookup for every `retry_join` entry. Skips entries that are misconfigured
    /// or already have an attempt running.
    pub(super) fn begin_all(&mut self, actions: &mut Actions) {
        for index in 0..self.sources.len() {
            self.begin(index, actions);
        }
    }

    /// Starts the periodic lookups that an agent makes after joining. A client calls an API only for
    /// the sources that have `failed`.
    pub(super) fn refresh(&mut self, failed: &[SourceId], actions: &mut Actions) {
        self.phase = Phase::Seeking;
        actions.push(Action::Notice(Notice::Woken(Waker::Refresh)));
        for source in &mut self.sources {
            let is_spared = self.budget.is_some() && source.cost == Cost::Call;
            if source.is_startable() && (!is_spared || failed.contains(&source.id)) {
                actions.push(source.resolve(1));
            }
        }
    }

    /// Looks up a `retry_join` entry again because its data changed, for example after an address
    /// file was edited. Does nothing if the entry is misconfigured or an attempt is already
    /// running.
    pub(super) fn on_changed(&mut self, id: SourceId, actions: &mut Actions) {
        let index = usize::from(id.0);
        if self.phase != Phase::New && self.sources.get(index).is_some_and(Source::is_startable) {
            self.phase = Phase::Seeking;
            actions.push(Action::Notice(Notice::Woken(Waker::Changed(id))));
            self.begin(index, actions);
        }
    }

    /// Makes the periodic lookups now, and repeats those that have `failed`. Does nothing while the
    /// agent is searching anyway.
    #[must_use]
    pub fn recheck(&mut self, failed: &[SourceId]) -> Actions {
        let mut actions = Actions::new();
        if matches!(self.phase, Phase::Resting { .. }) {
            self.refresh(failed, &mut actions);
            self.update_phase(&mut actions);
        }
        actions
    }

    /// Decides whether the search for a cluster should go idle, give up or continue.
    ///
    /// The search goes idle once the agent has joined and a leader is known. However, it first lets
    /// every `retry_join` entry finish one attempt, so that a slow entry's addresses are tried too.
    /// Attempts have deadlines, so this wait always ends.
    pub(super) fn update_phase(&mut self, actions: &mut Actions) {
        if self.phase != Phase::Seeking {
            return;
        }
        if self.is_joined_with_leader() {
            for source in &mut self.sources {
                if let Activity::Sleeping { .. } = source.activity {
                    source.activity = Activity::Idle;
                }
            }
            if !self.sources.iter().any(Source::is_on_first_attempt) {
                self.rest(actions);
            }
        } else if self.should_give_up() {
            self.phase = Phase::Stopped;
            actions.push(Action::GiveUp);
        }
    }

    /// Whether the agent has joined others and knows a leader, so that it can stop searching.
    pub(super) const fn is_joined_with_leader(&self) -> bool {
        self.is_joined && self.is_leader_known
    }

    /// Whether to give up: the agent never joined, no source will be retried, and `retry_max` is
    /// set. Without `retry_max` the agent keeps running, as in Consul, because others may join it.
    fn should_give_up(&self) -> bool {
        let has_sources = !self.sources.is_empty();
        let are_ended = self.sources.iter().all(Source::is_ended);
        !self.was_joined && self.policy.retry_max.is_some() && has_sources && are_ended
    }

    /// Records that this agent has joined other agents. The `retry_max` limit no longer applies
    /// after that, so any `retry_join` entry that ran out of attempts is tried again.
    pub(super) fn note_joined(&mut self, actions: &mut Actions) {
        self.is_joined = true;
        if std::mem::replace(&mut self.was_joined, true) {
            return;
        }
        for source in &mut self.sources {
            if source.activity == Activity::Ended(Ended::Exhausted) {
                actions.push(source.resolve(1));
            }
        }
    }

    fn rest(&mut self, actions: &mut Actions) {
        for source in &mut self.sources {
            if source.activity != Activity::Ended(Ended::Misconfigured) {
                source.activity = Activity::Idle;
            }
        }
        self.last_refresh = self.last_refresh.next();
        let token = self.last_refresh;
        self.phase = Phase::Resting { token };
        let window = backoff::refresh(&self.policy);
        actions.push(Action::Notice(Notice::Rests));
        actions.push(Action::Sleep { token, window });
    }

    fn begin(&mut self, index: usize, actions: &mut Actions) {
        let (is_served, is_shared) = (self.is_joined_with_leader(), self.shares_lookups());
        let Some(source) = self.sources.get_mut(index) else {
            return;
        };
        if !source.is_startable() || (is_served && is_shared && source.cost == Cost::Call) {
            return;
        }
        let delay = self.budget.map(|budget| budget.before_first(source));
        match delay.filter(|window| !is_served && !window.to.is_zero()) {
            Some(window) => actions.push(source.put_off(0, window)),
            None => actions.push(source.resolve(1)),
        }
    }
}
