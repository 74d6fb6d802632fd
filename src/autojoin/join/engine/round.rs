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

    /// Starts the periodic lookups that an agent makes after joining.
    ///
    /// A `retry_join` entry is skipped while its last result is within its TTL. Entries that call
    /// an API are queried round-robin, only one per call of this method, and not by clients.
    pub(super) fn refresh(&mut self, actions: &mut Actions) {
        self.phase = Phase::Seeking;
        actions.push(Action::Notice(Notice::Woken(Waker::Refresh)));
        let from_turn = (self.turn..self.sources.len()).chain(0..self.turn);
        let mut is_called = false;
        for index in from_turn {
            let Some(source) = self.sources.get_mut(index) else {
                continue;
            };
            if !source.is_startable() || !source.take_refresh() {
                continue;
            }
            if source.cost == Cost::Call {
                if is_called || self.budget.is_some() {
                    continue;
                }
                is_called = true;
                self.turn = index.saturating_add(1);
            }
            self.begin(index, actions);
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

    /// Looks these sources up once more, unless the agent is searching anyway.
    ///
    /// That restarts the timer of the periodic lookups, so the caller asks for those now and then.
    #[must_use]
    pub fn recheck(&mut self, ids: &[SourceId], with_refresh: bool) -> Actions {
        let mut actions = Actions::new();
        if !matches!(self.phase, Phase::Resting { .. }) {
            return actions;
        }
        if with_refresh {
            self.refresh(&mut actions);
        }
        for id in ids {
            if let Some(source) = self.sources.get_mut(usize::from(id.0))
                && source.is_startable()
            {
                self.phase = Phase::Seeking;
                actions.push(source.resolve(1));
            }
        }
        self.update_phase(&mut actions);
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
