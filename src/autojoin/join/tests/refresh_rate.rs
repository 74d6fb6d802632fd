//! Whole hours in virtual time: how often the sources are asked, and how soon when it matters.
//!
//! The driver here answers at once and draws each sleep; nothing else takes time.

use std::collections::{BTreeMap, VecDeque};

use super::*;

const START: Duration = Duration::ZERO;
const REFRESH: Duration = Duration::from_mins(5);
/// The longest time from one refresh to the next.
const REFRESH_MAX: Duration = Duration::from_mins(7);

/// A source that always says the same.
#[derive(Debug, Clone, Copy)]
struct FakeSource {
    cost: Cost,
    /// An agent answers at the listed address.
    is_right: bool,
}

const fn fake(cost: Cost) -> FakeSource {
    FakeSource {
        cost,
        is_right: true,
    }
}

const LIST: FakeSource = fake(Cost::Light);
const API: FakeSource = fake(Cost::Call);

/// An engine, its clock, and what it asked.
struct Simulation {
    engine: Engine,
    fake: Vec<FakeSource>,
    now: Duration,
    /// Pending sleeps by wake time, with a sequence number to break ties.
    asleep: BTreeMap<(Duration, usize), Token>,
    asked: Vec<(usize, Duration)>,
    chance: u64,
}

impl Simulation {
    fn new(fake: &[FakeSource], seed: u64) -> Self {
        Self {
            engine: Engine::new(Policy::default(), fake.iter().map(|source| source.cost)),
            fake: fake.to_vec(),
            now: START,
            asleep: BTreeMap::new(),
            asked: Vec::new(),
            chance: seed | 1,
        }
    }

    /// Handles an event and all its immediate consequences.
    fn happens(&mut self, event: Event) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let (engine, actions) = self.engine.clone().handle(event);
            self.engine = engine;
            for action in actions {
                events.extend(self.take(action));
            }
        }
    }

    fn take(&mut self, action: Action) -> Option<Event> {
        match action {
            Action::Resolve { source, token } => {
                let index = usize::from(source.0);
                self.asked.push((index, self.now));
                let answer = Ok(Found {
                    addresses: addresses(&[&format!("10.0.0.{index}")]),
                    has_own: false,
                    complete: true,
                });
                Some(Event::Resolved { token, answer })
            }
            Action::Join {
                source,
                token,
                addresses,
                ..
            } => {
                let is_right = self.fake[usize::from(source.0)].is_right;
                let reached = if is_right { addresses } else { Vec::new() };
                let own = Vec::new();
                Some(Event::Joined {
                    token,
                    reached,
                    own,
                })
            }
            Action::Sleep { token, window } => {
                let span = window.to.saturating_sub(window.from);
                let share = u32::try_from(self.draw() >> 32).unwrap();
                let more = span.saturating_mul(share).checked_div(u32::MAX).unwrap();
                let at = [window.from, more]
                    .into_iter()
                    .fold(self.now, Duration::saturating_add);
                self.asleep.insert((at, self.asleep.len()), token);
                None
            }
            Action::Notice(_) => None,
            Action::GiveUp => panic!("the engine gave up"),
        }
    }

    /// A linear congruential generator (Knuth's MMIX); its upper half is good enough.
    fn draw(&mut self) -> u64 {
        self.chance = self
            .chance
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        self.chance
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now.saturating_add(time);
        while let Some(entry) = self.asleep.first_entry().filter(|e| e.key().0 <= end) {
            let ((at, _), token) = entry.remove_entry();
            self.now = at;
            self.happens(Event::Woke(token));
        }
        self.now = end;
    }

    /// The times at which the matching sources were queried again after the start.
    fn later_lookups(&self, is_it: impl Fn(usize) -> bool) -> Vec<Duration> {
        let it = self.asked.iter().filter(|(index, _)| is_it(*index));
        let times = it.map(|(_, at)| *at);
        times.filter(|at| *at > START).collect()
    }
}

/// Sources that found others at once, under a leader.
fn idle(fake: &[FakeSource], seed: u64) -> Simulation {
    let mut simulation = Simulation::new(fake, seed);
    for event in [Event::Met, Event::LeaderKnown, Event::Started] {
        simulation.happens(event);
    }
    assert!(matches!(simulation.engine.phase(), Phase::Resting { .. }));
    simulation
}

/// The intervals between consecutive times, counting from the start.
fn gaps(times: &[Duration]) -> Vec<Duration> {
    let before = std::iter::once(&START).chain(times);
    before
        .zip(times)
        .map(|(from, to)| to.saturating_sub(*from))
        .collect()
}

#[test]
fn idle_server_resolves_each_source_once_per_refresh() {
    let mut simulation = idle(&[API, LIST, LIST, API], 3);
    simulation.pass(Duration::from_hours(1));
    for index in 0..4 {
        let times = simulation.later_lookups(|other| other == index);
        let is_right = |gap: &Duration| (REFRESH..=REFRESH_MAX).contains(gap);
        assert!((8..=12).contains(&times.len()), "{times:?}");
        assert!(gaps(&times).iter().all(is_right), "{times:?}");
    }
}

#[test]
fn alarm_resolves_all_sources_immediately() {
    let sources = [LIST, API, LIST, API];
    for alarm in [
        Event::Isolated,
        Event::LeaderLost,
        Event::BelowFloor,
        Event::Asked,
    ] {
        let mut simulation = idle(&sources, 1);
        simulation.pass(Duration::from_mins(1));
        simulation.happens(alarm.clone());
        let asked = simulation.later_lookups(|_| true);
        assert_eq!(asked, [simulation.now; 4], "{alarm:?}");
    }
}

#[test]
fn changed_source_alone_is_resolved_immediately() {
    let mut simulation = idle(&[API, LIST], 1);
    simulation.pass(Duration::from_mins(1));
    simulation.happens(Event::Changed(B));
    assert_eq!(simulation.asked[2..], [(1, simulation.now)]);
    simulation.pass(Duration::from_mins(4));
    assert_eq!(simulation.asked.len(), 3, "and then comes the usual time");
}

/// No agent answers at the listed addresses for an hour, and then one does.
#[test]
fn isolated_agent_has_bounded_calls_and_rejoins_within_interval() {
    for seed in 1..=20 {
        let wrong = FakeSource {
            is_right: false,
            ..API
        };
        let mut simulation = Simulation::new(&[wrong], seed);
        simulation.happens(Event::Started);
        simulation.pass(Duration::from_hours(1));
        // Full jitter: half the interval on average.
        let calls = simulation.asked.len();
        assert!((200..=300).contains(&calls), "{calls}");
        simulation.fake[0].is_right = true;
        simulation.happens(Event::LeaderKnown);
        simulation.pass(Duration::from_secs(30));
        assert!(matches!(simulation.engine.phase(), Phase::Resting { .. }));
    }
}
