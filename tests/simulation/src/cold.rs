//! A cold start without faults, with a source that lists the other servers late: three servers that
//! expect three, five that expect five, or six that expect three. Measures how soon they form one
//! cluster.
//!
//! There are *enough* servers when three conditions hold: `bootstrap_expect` servers are running,
//! their join sources connect them, and they are a majority of all listed addresses (rule 5 in
//! `docs/internals/one-cluster.md`). If that stays true, a leader must be elected within
//! [`LED_MS`].

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::FutureExt as _;
use rand::RngExt as _;

use crate::cloud;
use crate::computer::{Computer, Role};
use crate::oracle::alive;
use crate::story;
use crate::world::World;

/// The label of the one cluster that all servers should form.
const FAMILY: char = 'x';
/// How long the servers take to start, in milliseconds.
const START_MS: u64 = 20_000;
/// The longest delay before a source lists a server, in milliseconds.
const LATE_MS: u64 = 15_000;
/// How soon there must be a leader once there are enough servers, in milliseconds.
const LED_MS: u64 = 5_000;
/// How long an attempt waits for a listed address that does not answer, in milliseconds.
const ATTEMPT_MS: u64 = 10_000;
/// How soon all servers must have joined once all are running and listed, in milliseconds.
const JOINED_MS: u64 = 30_000;
/// The interval between checks, in milliseconds.
const LOOK_MS: u64 = 50;

/// A cold start under way.
#[derive(Debug)]
pub struct Cold {
    world: World,
    servers: Vec<Server>,
    expect: usize,
    /// Whether join sources list servers before they run, as clouds do with booting machines.
    is_early: bool,
    /// Since when there have been enough servers.
    enough_since: Option<u64>,
    /// For how long after that a server was still in an attempt with an earlier list.
    held_up_ms: u64,
    /// The time from enough servers until the first server knew a leader.
    led_ms: Option<u64>,
}

/// When a server starts, and what its source shows it.
#[derive(Debug)]
struct Server {
    starts: u64,
    /// When it appears in the other servers' sources.
    shown: u64,
    /// When its own source starts to list some servers, and all servers.
    some_from: u64,
    all_from: u64,
    some: BTreeSet<usize>,
}

/// How long it took, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct Figures {
    /// The time from having enough servers to having a leader.
    pub led_ms: u64,
    /// The time from all servers being available to all having joined.
    pub joined_ms: u64,
}

impl Cold {
    /// Creates the scenario for a seed.
    pub fn new(seed: u64) -> Self {
        let mut world = World::new();
        let (count, expect) = match seed % 3 {
            0 => (3, 3),
            1 => (5, 5),
            _ => (6, 3),
        };
        let (join, is_early) = match seed / 3 % 4 {
            0 => ("servers.example", true),
            1 => ("servers.example", false),
            2 => (cloud::JOIN, true),
            _ => (cloud::JOIN, false),
        };
        for n in 1..=count {
            let role = Role {
                name: format!("{FAMILY}-s{n}"),
                family: FAMILY,
                expect: Some(expect),
                reconnect: Duration::from_hours(72),
                words: vec![format!("--retry-join={join}")],
                security: None,
            };
            let ip = world.new_ip();
            world.add(role, ip);
        }
        let expect = usize::try_from(expect).unwrap();
        let servers = (0..count).map(|_| Server::new(&mut world, count, expect));
        let servers = servers.collect();
        world.tell(&format!(
            "seed {seed}: {count} servers expect {expect}; {join}; listed early: {is_early}"
        ));
        Self {
            world,
            servers,
            expect,
            is_early,
            enough_since: None,
            held_up_ms: 0,
            led_ms: None,
        }
    }

    /// Runs until all servers have joined. Returns `None` if a check failed.
    pub fn run(mut self) -> Option<Figures> {
        let all_ms = self.servers.iter().map(|s| s.all_from.max(s.shown));
        let all_ms = all_ms.max().unwrap_or(0);
        while !self.has_all_joined() {
            self.step();
            self.look_for_leader();
            if self.world.now > all_ms + JOINED_MS {
                let failure = "not all joined 30 s after all were there and shown";
                self.world.explain(failure);
            }
            if story::has_failed() {
                return None;
            }
        }
        let joined_ms = self.world.now.saturating_sub(all_ms);
        self.world.settle();
        self.world.ask_all();
        Some(Figures {
            led_ms: self.led_ms?,
            joined_ms,
        })
    }

    /// Notes when there is a leader; fails if there is none in time.
    fn look_for_leader(&mut self) {
        if self.led_ms.is_some() {
            return;
        }
        let waits = self.enough_since.map_or(0, |since| self.world.now - since);
        // A server founds nothing before its first attempt at each listed address has ended.
        let is_held_up = |it: &Computer| {
            let sources = it
                .with(|node| node.health().why().sources)
                .unwrap_or_default();
            sources.iter().any(|source| source.busy_for.is_some())
        };
        if self.world.computers.iter().any(knows_leader) {
            self.led_ms = Some(waits);
        } else if waits <= LATE_MS + ATTEMPT_MS && self.world.computers.iter().any(is_held_up) {
            self.held_up_ms = waits;
        } else if waits > self.held_up_ms + LED_MS {
            let failure =
                format!("no leader {LED_MS} ms after enough servers could know each other");
            self.world.explain(&failure);
        }
    }

    /// Advances time by one step.
    fn step(&mut self) {
        let now = self.world.now;
        for at in 0..self.servers.len() {
            let view = self.view(at).into_iter().map(|other| self.ip(other));
            self.world.net.set_view(self.ip(at), view.collect());
            if self.servers[at].starts <= now && !self.world.computers[at].is_on() {
                self.world.start(at);
            }
        }
        if !self.is_enough() {
            self.enough_since = None;
        } else if self.enough_since.is_none() {
            self.enough_since = Some(now);
            self.world.tell("enough could know each other");
        }
        self.world.run_until(now + LOOK_MS);
        for computer in self.world.computers.iter().filter(|c| c.is_on()) {
            check_alone(computer);
        }
    }

    fn ip(&self, at: usize) -> IpAddr {
        self.world.computers[at].ip
    }

    /// The servers that a server's source lists now: only itself, or enough that the lists of any
    /// two proposers overlap.
    fn view(&self, at: usize) -> BTreeSet<usize> {
        let listed = self.listed(at);
        if listed.len() < least(self.servers.len(), self.expect) {
            return BTreeSet::from([at]);
        }
        listed
    }

    /// The servers that the join source would list if `view` enforced no minimum size.
    fn listed(&self, at: usize) -> BTreeSet<usize> {
        let (server, now) = (&self.servers[at], self.world.now);
        let is_shown = |other: usize| {
            let is_told = now >= server.all_from || server.some.contains(&other);
            let is_there = self.is_early || now >= self.servers[other].shown;
            now >= server.some_from && is_told && is_there
        };
        // The partial list may omit the server itself. Before that stage, the source lists only the
        // server itself.
        (0..self.servers.len())
            .filter(|other| is_shown(*other) || (*other == at && now < server.some_from))
            .collect()
    }

    /// Whether there are enough servers now, as defined in the module documentation.
    fn is_enough(&self) -> bool {
        let views: Vec<_> = (0..self.servers.len()).map(|at| self.view(at)).collect();
        let is_on = |at: &usize| self.world.computers[*at].is_on();
        (0..self.servers.len()).filter(is_on).any(|first| {
            let mut tied = BTreeSet::from([first]);
            while let Some(next) = (0..self.servers.len()).filter(is_on).find(|next| {
                let sees = |at: &usize| views[*at].contains(next) || views[*next].contains(at);
                !tied.contains(next) && tied.iter().any(sees)
            }) {
                tied.insert(next);
            }
            let listed = tied.iter().flat_map(|at| views[*at].iter());
            let listed: BTreeSet<_> = listed.chain(&tied).collect();
            tied.len() >= self.expect && tied.len() * 2 > listed.len()
        })
    }

    fn has_all_joined(&self) -> bool {
        let all = &self.world.computers;
        all.iter().all(Computer::is_ready) && self.world.is_settled(FAMILY)
    }
}

impl Server {
    fn new(world: &mut World, count: usize, expect: usize) -> Self {
        let starts = world.rng.random_range(0..=START_MS);
        let all_from = starts + world.rng.random_range(0..=LATE_MS);
        let least = least(count, expect);
        let mut some: BTreeSet<_> = (0..count).filter(|_| world.rng.random_bool(0.5)).collect();
        while some.len() < least {
            some.insert(world.rng.random_range(0..count));
        }
        Self {
            starts,
            shown: starts + world.rng.random_range(0..=LATE_MS),
            some_from: world.rng.random_range(starts..=all_from),
            all_from,
            some,
        }
    }
}

/// The minimum size of a partial list. With twice the expected number of servers, two halves that
/// do not see each other may create two clusters, which no rule prevents. In that case a list must
/// contain more than half.
const fn least(count: usize, expect: usize) -> usize {
    if count >= 2 * expect {
        count / 2 + 1
    } else {
        0
    }
}

fn knows_leader(computer: &Computer) -> bool {
    let answer = computer.with(|node| node.leader().now_or_never());
    matches!(answer, Some(Some(Ok(Some(_)))))
}

/// Fails if an agent with no other live member claims in any way to have joined.
fn check_alone(computer: &Computer) {
    let name = &computer.role.name;
    if alive(computer) > 1 {
        return;
    }
    let info = computer.with(|node| {
        let why = node.health().why();
        (why.is_ready(), why.is_formed)
    });
    let (is_ready, is_formed) = info.unwrap_or_default();
    for (is_so, what) in [
        (is_ready, "ready"),
        (is_formed, "formed"),
        (knows_leader(computer), "led"),
        (story::speakers(story::JOINED).contains(name), "joined"),
    ] {
        if is_so {
            story::fail(&format!("{name} says it is {what} and sees only itself"));
        }
    }
}
