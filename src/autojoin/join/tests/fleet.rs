//! Thousands of clients in virtual time, with one API: how many lookups they make together.
#![expect(clippy::arithmetic_side_effects, reason = "the numbers are small")]

use std::collections::BTreeSet;

use super::*;

const MINUTE_MS: u64 = 60_000;

/// When a sleep ends, whose it is, and its token's source and number.
type PendingSleep = (u64, usize, Option<SourceId>, u64);

/// Clients whose API lists one server, which does not answer.
struct Fleet {
    engines: Vec<Engine>,
    paces: Vec<Pace>,
    now_ms: u64,
    asleep: BTreeSet<PendingSleep>,
    /// When each lookup was made.
    lookups: Vec<u64>,
    /// The time until which the quota is spent, if the API throttles like EC2.
    spent_until: Option<u64>,
    chance: u64,
}

impl Fleet {
    fn new(clients: usize, sources: usize, has_stored: bool) -> Self {
        let engine = engine(&vec![Cost::Call; sources], 0).of_client(has_stored);
        Self {
            engines: vec![engine; clients],
            paces: vec![Pace::default(); clients],
            now_ms: 0,
            asleep: BTreeSet::new(),
            lookups: Vec::new(),
            spent_until: None,
            chance: 1,
        }
    }

    /// Clients that know each other and a leader.
    fn healthy(clients: usize, sources: usize) -> Self {
        let mut fleet = Self::new(clients, sources, false);
        fleet.all(&[Event::Started, Event::Met, Event::LeaderKnown]);
        fleet.resize(clients);
        fleet
    }

    fn all(&mut self, events: &[Event]) {
        for at in 0..self.engines.len() {
            for event in events {
                self.happens(at, event.clone());
            }
        }
    }

    fn resize(&mut self, members: usize) {
        for at in 0..self.engines.len() {
            let actions = self.engines[at].set_members(members);
            self.perform(at, actions);
        }
    }

    fn happens(&mut self, at: usize, event: Event) {
        let (engine, actions) = self.engines[at].clone().handle(event);
        self.engines[at] = engine;
        self.perform(at, actions);
    }

    fn perform(&mut self, at: usize, actions: Actions) {
        for action in actions {
            match action {
                Action::Resolve { token, .. } if self.is_throttled() => {
                    self.note_throttling(at);
                    self.happens(at, unresolved(token, Retry::Backoff));
                }
                Action::Resolve { token, .. } => self.happens(at, found(token, &["10.0.0.1"])),
                Action::Join { token, .. } => self.happens(at, join_failed(token)),
                Action::Sleep { token, window } => {
                    // Attempts within the pause get the directory's last list, and cost no lookup.
                    let pause = self.paces[at].pause(Asker::Client { members: 1 });
                    let pause_ms = u64::try_from(pause.as_millis()).unwrap();
                    let due = self.now_ms + self.draw(window).max(pause_ms);
                    self.asleep.insert((due, at, token.source, token.number));
                }
                Action::Notice(_) => {}
                Action::GiveUp => panic!("the engine gave up"),
            }
        }
    }

    fn note_throttling(&mut self, at: usize) {
        let [from, to] = [0, 1_000].map(Duration::from_millis);
        let jitter = Duration::from_millis(self.draw(Window { from, to })).as_secs_f64();
        self.paces[at].note(Call {
            was_throttled: true,
            jitter,
            ..Call::default()
        });
    }

    /// Counts a lookup. The quota is 20 a second, and 100 at once.
    fn is_throttled(&mut self) -> bool {
        self.lookups.push(self.now_ms);
        let Some(until) = &mut self.spent_until else {
            return false;
        };
        let is_throttled = *until >= self.now_ms + 100 * 50;
        if !is_throttled {
            *until = self.now_ms.max(*until) + 50;
        }
        is_throttled
    }

    fn draw(&mut self, window: Window) -> u64 {
        let [from, to] = [window.from, window.to].map(|it| u64::try_from(it.as_millis()).unwrap());
        self.chance = self
            .chance
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        from + (self.chance >> 32) % (to - from + 1)
    }

    /// Lets minutes pass, and returns the number of lookups in each, with those just made.
    fn minutes(&mut self, count: usize) -> Vec<usize> {
        (0..count).map(|_| self.minute()).collect()
    }

    fn minute(&mut self) -> usize {
        let end = self.now_ms + MINUTE_MS;
        while self.asleep.first().is_some_and(|next| next.0 < end) {
            let (due, at, source, number) = self.asleep.pop_first().unwrap();
            self.now_ms = due;
            self.happens(at, Event::Woke(Token { source, number }));
        }
        self.now_ms = end;
        std::mem::take(&mut self.lookups).len()
    }
}

#[test]
fn healthy_clients_make_no_lookups() {
    for clients in [3, 5_000] {
        let mut fleet = Fleet::healthy(clients, 1);
        assert_eq!(fleet.minute(), clients, "one each to join");
        assert_eq!(fleet.minutes(15), [0; 15]);
        fleet.all(&[Event::Asked]);
        let after_reload = if clients == 3 { 3 } else { 0 };
        assert_eq!(fleet.minute(), after_reload);
    }
}

#[test]
fn outage_costs_at_most_120_lookups_a_minute_at_any_size() {
    for (clients, sources) in [(8, 1), (9, 1), (20, 1), (500, 1), (500, 3), (5_000, 1)] {
        let mut fleet = Fleet::healthy(clients, sources);
        fleet.minute();
        fleet.all(&[Event::BelowFloor, Event::LeaderLost]);
        let counts = fleet.minutes(150);
        println!("{clients} clients: at most {:?}", counts.iter().max());
        // The lower bound is what finds servers at new addresses.
        let is_right = |count: &usize| (15..=120).contains(count);
        assert!(counts.iter().all(is_right), "{clients}: {counts:?}");
    }
}

#[test]
fn small_cluster_looks_at_once() {
    let mut fleet = Fleet::healthy(8, 1);
    fleet.minute();
    fleet.all(&[Event::BelowFloor]);
    assert_eq!(fleet.lookups, [MINUTE_MS; 8]);
}

#[test]
fn last_clients_of_a_fleet_do_not_keep_its_long_delays() {
    let mut fleet = Fleet::healthy(10, 1);
    fleet.resize(5_000);
    fleet.minute();
    fleet.all(&[Event::BelowFloor]);
    assert!(fleet.minute() < 3);
    fleet.resize(10);
    assert!(fleet.minute() >= 10);
}

#[test]
fn restarted_clients_try_stored_addresses_first() {
    let mut served = Fleet::new(100, 1, true);
    served.all(&[Event::Started, Event::Met, Event::LeaderKnown]);
    assert_eq!(served.minute(), 0);
    assert!(served.engines[0].sources()[0].was_tried());

    let mut in_outage = Fleet::new(5_000, 1, true);
    in_outage.all(&[Event::Started, Event::Met]);
    in_outage.resize(5_000);
    assert!(in_outage.minute() <= 120);

    let mut alone = Fleet::new(1, 1, true);
    alone.all(&[Event::Started]);
    assert!(alone.asleep.first().unwrap().0 <= 2_000);
    assert!(alone.minute() > 0);
}

#[test]
fn throttling_brings_clients_that_know_nobody_below_the_quota() {
    let mut fleet = Fleet::new(5_000, 1, false);
    fleet.spent_until = Some(0);
    fleet.all(&[Event::Started]);
    let counts = fleet.minutes(30);
    println!("{counts:?}");
    assert!(
        counts[10..].iter().sum::<usize>() < 20 * 1_200,
        "{counts:?}"
    );
}

#[test]
fn servers_are_not_slowed() {
    let mut server = resting();
    assert_eq!(server.set_members(5_000), NOTHING);
    let (server, actions) = server.handle(Event::LeaderLost);
    assert_eq!(actions, [woken(Waker::LeaderLost), resolve(A, 2)]);
    let (_, actions) = server.handle(unresolved(work(A, 2), Retry::Backoff));
    assert_eq!(actions.last(), Some(&sleep(work(A, 2), 0, 250)));
}

#[test]
fn delays_are_drawn_anew_only_when_the_share_has_doubled_or_halved() {
    let mut budget = budget::Budget::default();
    let is_off = [3, 4, 1000, 1999, 2000, 1000].map(|members| budget.resize(members, 1));
    assert_eq!(is_off, [false, false, true, false, true, true]);
}
