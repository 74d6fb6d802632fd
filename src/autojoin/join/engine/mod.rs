//! The retry-join state machine.
//!
//! The `round` module begins and ends rounds of lookups across the join sources. The `attempt`
//! module takes a single source through one lookup and join.

mod attempt;
mod round;

use super::budget::Budget;
use super::evidence::Contacts;
use super::{
    Actions, Activity, Cost, Event, Evidence, Policy, Source, SourceId, Token, Waker, backoff,
};

/// The retry-join state machine. See the [module documentation](crate::join) for how to drive it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Engine {
    policy: Policy,
    phase: Phase,
    sources: Vec<Source>,
    contacts: Contacts,
    /// Whether this agent is in contact with others. Set when a join succeeds or gossip sees
    /// another live member. Cleared when gossip sees no other live member any more.
    is_joined: bool,
    /// `is_joined` was true at some time.
    was_joined: bool,
    is_leader_known: bool,
    /// The token of the most recently set refresh timer. When that timer fires, an agent that has
    /// already joined repeats its address lookups.
    last_refresh: Token,
    /// Set on a client.
    budget: Option<Budget>,
}

/// The stage that an agent has reached in its search for a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phase {
    /// Joining has not started yet. Changes of leader and membership are recorded, but no addresses
    /// are looked up.
    New,
    /// Looking for other agents, or for a leader.
    Seeking,
    /// The agent has joined and knows a leader. Nothing needs doing until the refresh timer fires
    /// and the lookups are repeated.
    Resting {
        /// The token of the pending refresh timer.
        token: Token,
    },
    /// The agent never joined, and every `retry_join` entry is misconfigured or has run out of
    /// attempts. The engine ignores all events.
    Stopped,
}

impl Engine {
    /// Creates an engine in [`Phase::New`]. A source's index in `sources` is its [`SourceId`].
    /// Sources beyond 65,536 are ignored; the configuration's limit is far lower.
    pub fn new(policy: Policy, sources: impl IntoIterator<Item = Cost>) -> Self {
        let numbered = (0..=u16::MAX).zip(sources);
        let fast_retries_left = if policy.founds {
            backoff::FAST_RETRIES_MAX
        } else {
            0
        };
        Self {
            policy,
            phase: Phase::New,
            sources: numbered
                .map(|(id, cost)| Source::new(SourceId(id), cost, fast_retries_left))
                .collect(),
            contacts: Contacts::default(),
            is_joined: false,
            was_joined: false,
            is_leader_known: false,
            last_refresh: Token {
                source: None,
                number: 0,
            },
            budget: None,
        }
    }

    /// Sets whether sources that need no API call are read every few seconds until a leader is first
    /// known. It has no effect while `retry_max` counts attempts, which would be used up too soon.
    #[must_use]
    pub fn polling(mut self, polls: bool) -> Self {
        for source in &mut self.sources {
            source.polls = polls && source.cost == Cost::Light;
        }
        self
    }

    /// Makes this the engine of a client, which shares its lookups with the fleet. `has_stored`
    /// says whether one source holds the addresses of the last run.
    #[must_use]
    pub fn of_client(mut self, has_stored: bool) -> Self {
        self.budget.get_or_insert_default().has_stored = has_stored;
        self
    }

    /// Takes over what an engine with other sources has learnt about the agent. An agent that has
    /// joined, or has a leader, thus never gives up because of its new sources.
    #[must_use]
    pub fn succeeding(mut self, earlier: &Self) -> Self {
        (self.is_joined, self.was_joined) = (earlier.is_joined, earlier.was_joined);
        if earlier.is_leader_known {
            self.was_joined = true;
            self.note_leader();
        }
        self
    }

    /// Sets the number of live members, which would all learn what one of them finds.
    #[must_use]
    pub fn set_members(&mut self, members: usize) -> Actions {
        let calls = self.sources.iter().filter(|it| it.cost == Cost::Call);
        let mut actions = Actions::new();
        if let Some(budget) = &mut self.budget
            && budget.resize(members, calls.count())
            && self.phase == Phase::Seeking
        {
            for source in &mut self.sources {
                if let Activity::Sleeping { attempt } = source.activity {
                    let window = budget.before_first(source);
                    actions.push(source.put_off(attempt, window));
                }
            }
        }
        actions
    }

    /// Whether this is a client in a fleet so large that it leaves most attempts to others.
    pub fn shares_lookups(&self) -> bool {
        self.budget.is_some_and(|budget| budget.is_shared())
    }

    /// Handles an event and returns the actions to perform.
    #[must_use]
    pub fn handle(mut self, event: Event) -> (Self, Actions) {
        let mut actions = Actions::new();
        if self.phase != Phase::Stopped {
            self.apply(event, &mut actions);
            self.update_phase(&mut actions);
        }
        (self, actions)
    }

    /// Returns the current phase of the retry-join state machine.
    pub const fn phase(&self) -> Phase {
        self.phase
    }

    /// The sources, by [`SourceId`].
    pub fn sources(&self) -> &[Source] {
        &self.sources
    }

    /// Returns, for each `retry_join` entry, the addresses that it resolved to and which of those
    /// this agent has joined.
    pub fn evidence(&self) -> Vec<Evidence> {
        let numbered = (0..=u16::MAX).zip(&self.sources);
        numbered
            .map(|(id, source)| self.contacts.evidence(SourceId(id), &source.listing))
            .collect()
    }

    fn note_leader(&mut self) {
        self.is_leader_known = true;
        for source in &mut self.sources {
            source.stop_fast_retries();
        }
    }

    fn start(&mut self, actions: &mut Actions) {
        self.phase = Phase::Seeking;
        self.begin_all(actions);
        if let Some(budget) = &mut self.budget {
            budget.has_stored = false;
        }
    }

    fn apply(&mut self, event: Event, actions: &mut Actions) {
        match event {
            Event::Started if self.phase == Phase::New => self.start(actions),
            Event::Started => {}
            Event::Resolved { token, answer } => self.on_resolved(token, answer, actions),
            Event::Joined {
                token,
                reached,
                own,
            } => self.on_joined(token, reached, own, actions),
            Event::JoinFailed { token, failure } => self.on_join_failed(token, failure, actions),
            Event::Woke(token) if self.phase == (Phase::Resting { token }) => {
                self.refresh(&[], actions);
            }
            Event::Woke(token) => self.on_woke(token, actions),
            Event::LeaderKnown => self.note_leader(),
            Event::LeaderLost => {
                if std::mem::take(&mut self.is_leader_known) {
                    self.wake(Waker::LeaderLost, actions);
                }
            }
            Event::Met => self.note_joined(actions),
            Event::Isolated => {
                if std::mem::take(&mut self.is_joined) {
                    self.wake(Waker::Isolated, actions);
                }
            }
            Event::BelowFloor => self.wake(Waker::BelowFloor, actions),
            Event::Asked => self.wake(Waker::Asked, actions),
            Event::Changed(source) => self.on_changed(source, actions),
        }
    }
}
