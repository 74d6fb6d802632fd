//! Faults among 150 agents, where gossip saves datagrams (`LARGE_CLUSTER`), while a burst of
//! clients joins. The limits for the members from before are those of the smaller crowds.

use std::ops::RangeInclusive;

use quorate_base::types::{RaftId, ServerRole};

use super::*;

const CROWD: u16 = 150;
const _: () = assert!(LARGE_CLUSTER < 75, "each half of a partition is large");

/// One is among the first agents, which a cut separates from the rest.
const SERVERS: [u16; 3] = [1, 100, 150];

/// How many clients join during a fault, one in each `STEP`. A burst takes 30 at this size.
const JOINS: u16 = 36;

/// How often a client joins, and how exactly times are measured.
const STEP: Duration = Duration::from_millis(100);

const SECOND: Duration = Duration::from_secs(1);

/// A client may lack a member until its next periodic exchange of lists. That comes every two
/// minutes at this size, and up to half as late again after a burst.
const NEXT_EXCHANGE: Duration = Duration::from_mins(3);

/// A large crowd, and the clients that join it.
struct Fleet {
    crowd: Crowd,
    /// The number of the last client that is to join.
    last: u16,
    /// Whether a member from before the fault has treated the joins as a burst.
    had_burst: bool,
    case: String,
}

fn role(n: u16) -> Role {
    let server = ServerRole {
        raft_id: RaftId::new(n.into()),
        rpc_addr: addr(n),
        expect: Some(3),
        bootstrap: false,
    };
    if SERVERS.contains(&n) {
        Role::Server(server)
    } else {
        Role::Client
    }
}

impl Fleet {
    /// A quiet cluster. Its members get each other's records directly, because 150 joins would take
    /// longer than the test.
    fn new(seed: u64, case: &str) -> Self {
        let mut crowd = Crowd::empty(seed);
        for n in 1..=CROWD {
            crowd.start(n, role(n));
            crowd.pass(Duration::from_millis(7));
        }
        let all: Vec<_> = crowd.running().map(|it| it.machine.own()).collect();
        for n in 1..=CROWD {
            let add = |table: &mut Table| {
                for info in &all {
                    table.apply(Announcement::clone(info), 0).unwrap();
                }
            };
            crowd.step(n, |machine, now| machine.with_table(now, add));
            crowd.pass(Duration::from_millis(7));
        }
        assert!(crowd.all_see_all());
        crowd.changes.clear();
        Self {
            crowd,
            last: CROWD,
            had_burst: false,
            case: format!("{case}, seed {seed}"),
        }
    }

    fn begin_joins(&mut self) {
        self.last += JOINS;
    }

    /// Starts the next client, and lets one step pass. A client that is alone asks a random server
    /// once a second.
    fn step(&mut self) {
        let crowd = &mut self.crowd;
        let next = *crowd.agents.keys().next_back().unwrap() + 1;
        if next <= self.last {
            crowd.start(next, Role::Client);
        }
        let new = crowd.agents.range(CROWD + 1..);
        let alone: Vec<u16> = new
            .filter(|(_, it)| it.sees.len() <= 1)
            .map(|(n, _)| *n)
            .collect();
        for n in alone {
            if n == next || crowd.rng.random_ratio(1, 10) {
                let server = SERVERS[crowd.rng.random_range(0..SERVERS.len())];
                crowd.exchange(n, server);
            }
        }
        crowd.pass(STEP);
        let mut old = crowd.agents.range(..=CROWD);
        self.had_burst |= old.any(|(_, it)| it.machine.detector.swim.is_in_burst);
    }

    fn pass(&mut self, time: Duration) {
        let end = self.crowd.now + time;
        while self.crowd.now < end {
            self.step();
        }
    }

    /// Runs until a condition holds, which must take less than `limit`.
    fn within(&mut self, limit: Duration, what: &str, is_so: impl Fn(&Crowd) -> bool) {
        let (begin, case) = (self.crowd.now, self.case.clone());
        while !is_so(&self.crowd) {
            self.step();
            assert!(
                self.crowd.now < begin + limit,
                "{case}: not {what} within {limit:?}"
            );
        }
        println!("{case}: {what} after {:.1?}", self.crowd.now - begin);
    }

    /// Waits until the members from before see one of them with this status.
    fn finds(&mut self, limit: Duration, about: u16, status: MemberStatus) {
        self.within(limit, "seen by all", |crowd| {
            let mut others = runners(crowd, 1..=CROWD).filter(|n| *n != about);
            others.all(|by| seen(crowd, by, about) == Some(status))
        });
    }

    /// Checks that all lists become right after the fault, and returns what changed in them.
    fn settle(mut self) -> Crowd {
        while !self.crowd.agents.contains_key(&self.last) {
            self.step();
        }
        let everybody = 1..=self.last;
        self.within(10 * SECOND, "complete at the servers", |crowd| {
            let mut servers = runners(crowd, 1..=CROWD).filter(|n| SERVERS.contains(n));
            servers.all(|by| sees_alive(crowd, by, everybody.clone()))
        });
        self.within(NEXT_EXCHANGE, "complete everywhere", Crowd::all_see_all);
        for by in runners(&self.crowd, everybody.clone()) {
            assert!(
                sees_alive(&self.crowd, by, everybody.clone()),
                "{}",
                self.case
            );
        }
        // Long enough for any suspicion that is left to end in a verdict.
        self.pass(6 * SECOND);
        assert!(self.crowd.all_see_all(), "{}", self.case);
        assert!(self.had_burst, "{}: the joins were no burst", self.case);
        self.crowd
    }

    fn settle_with_no_failure_but(self, dead: &[u16]) {
        let case = self.case.clone();
        assert_eq!(self.settle().failed_but(dead), BTreeSet::new(), "{case}");
    }
}

fn runners(crowd: &Crowd, among: RangeInclusive<u16>) -> impl Iterator<Item = u16> {
    let running = crowd
        .agents
        .range(among)
        .filter(|(_, it)| it.life == Life::Runs);
    running.map(|(n, _)| *n)
}

fn seen(crowd: &Crowd, by: u16, about: u16) -> Option<MemberStatus> {
    let member = crowd.agents[&by].sees.get(NodeId::new(about.into()));
    member.map(|it| it.status)
}

/// Whether an agent sees all running agents with these numbers as alive.
fn sees_alive(crowd: &Crowd, by: u16, among: RangeInclusive<u16>) -> bool {
    runners(crowd, among).all(|about| seen(crowd, by, about) == Some(MemberStatus::Alive))
}

/// One member ends, two seconds into the joins.
fn find(seed: u64, how: Life, limit: Duration) {
    let mut fleet = Fleet::new(seed, &format!("{how:?}"));
    fleet.begin_joins();
    fleet.pass(2 * SECOND);
    let victim = fleet.crowd.rng.random_range(1..=CROWD);
    fleet.crowd.end(victim, how);
    fleet.finds(limit, victim, MemberStatus::Failed);
    fleet.settle_with_no_failure_but(&[victim]);
}

/// One member leaves at the height of the burst.
fn leave(seed: u64, loss_percent: u32) {
    let mut fleet = Fleet::new(seed, &format!("leave at {loss_percent} % loss"));
    fleet.crowd.loss_percent = loss_percent;
    fleet.begin_joins();
    fleet.pass(STEP * u32::from(JOINS - 1));
    let leaver = fleet.crowd.rng.random_range(1..=CROWD);
    fleet.crowd.leave(leaver);
    fleet.finds(5 * SECOND, leaver, MemberStatus::Left);
    fleet.crowd.loss_percent = 0;
    fleet.settle_with_no_failure_but(&[]);
}

/// How many live members any agent declares failed in a minute of packet loss.
fn false_failures(seed: u64, loss_percent: u32) -> usize {
    let mut fleet = Fleet::new(seed, &format!("{loss_percent} % loss"));
    fleet.crowd.loss_percent = loss_percent;
    fleet.begin_joins();
    fleet.pass(60 * SECOND);
    fleet.crowd.loss_percent = 0;
    fleet.settle().failed_but(&[]).len()
}

fn survive_a_pause(seed: u64, count: u16) {
    let mut fleet = Fleet::new(seed, &format!("{count} paused for 5 s"));
    let first = fleet.crowd.rng.random_range(1..=CROWD - count);
    for n in first..first + count {
        fleet.crowd.end(n, Life::Paused);
    }
    fleet.begin_joins();
    fleet.pass(5 * SECOND);
    for n in first..first + count {
        fleet.crowd.resume(n);
    }
    fleet.settle_with_no_failure_but(&[]);
}

/// Cuts the first agents off, lets clients join the others in the last four seconds, and heals the
/// cut. None of the others may see another of them fail. A new client has only the word of the server
/// that it joins, so its first list may have that server's mistakes.
fn cut_off(seed: u64, count: u16, leak: Leak, seconds: u32) {
    let case = format!("{count} cut off for {seconds} s, {leak:?}");
    let mut fleet = Fleet::new(seed, &case);
    (fleet.crowd.cut_after, fleet.crowd.leak) = (Some(count), leak);
    fleet.pass((seconds - 4) * SECOND);
    fleet.begin_joins();
    fleet.pass(4 * SECOND);
    fleet.crowd.cut_after = None;
    // The stale list arrives before anything can correct it.
    fleet.crowd.exchange(1, CROWD);
    fleet.within(10 * SECOND, "healed", |crowd| {
        (1..=CROWD).all(|by| sees_alive(crowd, by, 1..=CROWD))
    });
    let mut known = BTreeSet::new();
    let is_harm = |it: &Change| {
        let is_first_word = known.insert((it.by, it.about)) && it.by > CROWD;
        let is_failed = it.status == Some(MemberStatus::Failed) && !is_first_word;
        is_failed && (leak == Leak::Streams || (it.by > count && it.about > count))
    };
    let harm: Vec<_> = fleet.settle().changes.into_iter().filter(is_harm).collect();
    assert!(harm.is_empty(), "{case}, seed {seed}: {harm:?}");
}

#[test]
fn dead_host_is_detected_within_5_s_during_joins() {
    // With this seed, a server misses a client unless the client itself tells it.
    find(1, Life::HostDown, 5 * SECOND);
}

#[test]
#[ignore = "takes ten seconds in a debug build: just crowd"]
fn minority_that_was_cut_off_during_joins_fails_no_other() {
    cut_off(1, 5, Leak::Nothing, 8);
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn failures_during_joins_are_detected_for_many_seeds() {
    for seed in 1..=5 {
        find(seed, Life::Killed, 5 * SECOND);
        find(seed, Life::HostDown, 5 * SECOND);
        find(seed, Life::Paused, 8 * SECOND);
    }
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn leaves_and_pauses_during_joins_are_no_failures_for_many_seeds() {
    for seed in 1..=3 {
        for loss in [0, 10, 25] {
            leave(seed, loss);
        }
        for count in [1, 30] {
            survive_a_pause(seed, count);
        }
    }
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn loss_during_joins_causes_at_most_one_false_failure_for_many_seeds() {
    for seed in 1..=3 {
        assert_eq!(false_failures(seed, 10), 0, "seed {seed}");
        assert!(false_failures(seed, 25) <= 1, "seed {seed}");
    }
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn cuts_during_joins_fail_no_other_agent_for_many_seeds() {
    use Leak::{DatagramsIn, DatagramsOut, Nothing, Streams};
    for seconds in [5, 20] {
        for leak in [Nothing, DatagramsOut, DatagramsIn, Streams] {
            for count in [1, 15] {
                cut_off(seconds.into(), count, leak, seconds);
            }
        }
    }
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn partition_during_joins_heals_within_10_s_for_many_seeds() {
    for seconds in [8, 20, 90] {
        cut_off(seconds.into(), CROWD / 2, Leak::Nothing, seconds);
    }
}
