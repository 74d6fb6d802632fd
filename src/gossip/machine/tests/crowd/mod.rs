//! Many state machines in virtual time, on a network with latency, loss, partitions, dead hosts and
//! paused processes. Loss affects datagrams and TCP packets alike; TCP retransmits.

mod accusations;
mod coordinates;
mod large;
mod quality;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::types::{NodeId, Role};
use rand::RngExt;
use rand::rngs::StdRng;

use super::*;
use crate::testing::announcement_of;
use crate::wire::Message;
use accusations::Leak;
use stream::StreamId;

/// The maximum latency of a packet; generous for a local network.
const LATENCY_MICROS: u64 = 2_000;

/// How many of our datagrams fit Linux's default socket buffer while a process is paused.
const SOCKET_HOLDS: usize = 90;

/// How many datagrams a machine reads before its timers run, as in the driver.
const BURST: usize = 64;

/// How long a new cluster runs before a test, so that news of the joins has finished spreading.
const QUIET: Duration = Duration::from_secs(4);

/// What happened to the process and the host of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Life {
    Runs,
    Paused,
    /// The process is gone and the host refuses connections in its place.
    Killed,
    /// The host is gone with it.
    HostDown,
}

struct Agent {
    machine: Machine,
    life: Life,
    wake: Instant,
    /// What arrived while the process was paused.
    waiting: Vec<Event>,
    sees: Roster,
}

#[derive(Debug)]
enum Event {
    Datagram { from: u16, to: u16, bytes: Vec<u8> },
    Stream(stream::Step),
}

/// The status of a member has changed in one agent's list.
#[derive(Debug, Clone, Copy)]
struct Change {
    by: u16,
    about: u16,
    status: Option<MemberStatus>,
}

struct Crowd {
    now: Instant,
    agents: BTreeMap<u16, Agent>,
    /// When each agent wants to be woken.
    wakes: BTreeSet<(Instant, u16)>,
    events: BTreeMap<(Instant, u64), Event>,
    last_event: u64,
    open: BTreeSet<StreamId>,
    rng: StdRng,
    loss_percent: u32,
    /// Agents up to this number are cut off from the others.
    cut_after: Option<u16>,
    leak: Leak,
    /// The delay of datagrams between two agents, on top of the random latency.
    distance: fn(u16, u16) -> Duration,
    changes: Vec<Change>,
}

fn number(node_id: NodeId) -> u16 {
    u16::try_from(node_id.bits()).unwrap()
}

impl Crowd {
    fn empty(seed: u64) -> Self {
        Self {
            now: Instant::now(),
            agents: BTreeMap::new(),
            wakes: BTreeSet::new(),
            events: BTreeMap::new(),
            last_event: 0,
            open: BTreeSet::new(),
            rng: StdRng::seed_from_u64(seed),
            loss_percent: 0,
            cut_after: None,
            leak: Leak::Nothing,
            distance: |_, _| Duration::ZERO,
            changes: Vec::new(),
        }
    }

    /// A cluster whose members all know each other and have no news left to spread.
    fn of(count: u16, seed: u64) -> Self {
        let mut crowd = Self::empty(seed);
        for n in 1..=count {
            crowd.start(n, Role::Client);
            crowd.pass(Duration::from_millis(7));
            if n > 1 {
                let to = crowd.rng.random_range(1..n);
                crowd.exchange(n, to);
            }
        }
        let met = crowd.until(QUIET, Self::all_see_all);
        assert!(
            met.is_some(),
            "seed {seed}: not everybody knows everybody after {QUIET:?}"
        );
        crowd.pass(QUIET);
        let more = crowd.rng.random_range(0..1_000);
        crowd.pass(Duration::from_millis(more));
        crowd.changes.clear();
        crowd
    }

    fn start(&mut self, n: u16, role: Role) {
        let rng = StdRng::seed_from_u64(self.rng.random());
        let made = Machine::new(
            Announcement {
                role,
                ..announcement_of(&format!("s{n}"), n)
            },
            Encryption::new(None),
            Tuning::default(),
            (rng, self.now),
        );
        let agent = Agent {
            machine: made.unwrap(),
            life: Life::Runs,
            wake: self.now,
            waiting: Vec::new(),
            sees: Roster::default(),
        };
        self.wakes.insert((agent.wake, n));
        self.agents.insert(n, agent);
    }

    /// Runs one step of a machine and carries out its effects.
    fn step<T>(&mut self, n: u16, step: impl FnOnce(&mut Machine, Instant) -> T) -> T {
        let now = self.now;
        let agent = self.agents.get_mut(&n).unwrap();
        let result = step(&mut agent.machine, now);
        self.wakes.remove(&(agent.wake, n));
        agent.wake = agent.machine.next_wake();
        self.wakes.insert((agent.wake, n));
        let effects = agent.machine.take_effects();
        if let Some(members) = effects.roster {
            self.look(n, members);
        }
        for (to, bytes) in effects.datagrams {
            self.send(n, to.port(), bytes);
        }
        for call in effects.calls {
            self.run(n, call);
        }
        result
    }

    fn look(&mut self, by: u16, members: Roster) {
        let sees = &mut self.agents.get_mut(&by).unwrap().sees;
        let before = std::mem::replace(sees, members);
        for (old, new) in sees.changes_since(&before) {
            let status = new.map(|it| it.status);
            if old.map(|it| it.status) != status {
                let about = number(old.or(new).unwrap().info.node_id);
                self.changes.push(Change { by, about, status });
            }
        }
    }

    fn is_lost(&mut self) -> bool {
        self.rng.random_range(0..100) < self.loss_percent
    }

    fn is_cut(&self, a: u16, b: u16) -> bool {
        self.cut_after
            .is_some_and(|last| (a <= last) != (b <= last))
    }

    fn latency(&mut self) -> Duration {
        Duration::from_micros(self.rng.random_range(LATENCY_MICROS / 10..LATENCY_MICROS))
    }

    fn schedule(&mut self, after: Duration, event: Event) {
        self.last_event += 1;
        let at = (self.now + after, self.last_event);
        self.events.insert(at, event);
    }

    fn send(&mut self, from: u16, to: u16, bytes: Vec<u8>) {
        let leaks = self.leak
            == if from < to {
                Leak::DatagramsOut
            } else {
                Leak::DatagramsIn
            };
        if self.is_lost() || (self.is_cut(from, to) && !leaks) {
            return;
        }
        let after = self.latency() + (self.distance)(from, to);
        self.schedule(after, Event::Datagram { from, to, bytes });
    }

    fn deliver(&mut self, event: Event) {
        let (from, to) = match &event {
            Event::Datagram { from, to, .. } => (*from, *to),
            Event::Stream(step) => step.way(),
        };
        let agent = self.agents.get_mut(&to).unwrap();
        match agent.life {
            Life::Runs => {}
            Life::Paused => return agent.hold(event),
            Life::Killed | Life::HostDown => return,
        }
        match event {
            Event::Datagram { bytes, .. } => {
                self.step(to, |machine, now| machine.receive(now, addr(from), &bytes));
            }
            Event::Stream(step) => self.go_on(step),
        }
    }

    /// Runs the next event, if it is due by `end`.
    fn advance(&mut self, end: Instant) -> bool {
        let mut wakes = self.wakes.iter().copied();
        let wake = wakes.find(|(_, n)| self.agents[n].life == Life::Runs);
        let event = self.events.first_key_value().map(|((at, _), _)| *at);
        match (event, wake) {
            (Some(at), Some((wake, _))) if at <= wake.min(end) => {
                let (_, event) = self.events.pop_first().unwrap();
                self.now = self.now.max(at);
                self.deliver(event);
                true
            }
            (_, Some((wake, n))) if wake <= end => {
                self.now = self.now.max(wake);
                self.step(n, Machine::wake);
                true
            }
            _ => {
                self.now = end;
                false
            }
        }
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while self.advance(end) {}
    }

    /// Runs until a condition holds and returns how long that took; `None` after the limit.
    fn until(&mut self, limit: Duration, is_so: impl Fn(&Self) -> bool) -> Option<Duration> {
        let (begin, end) = (self.now, self.now + limit);
        while !is_so(self) {
            if !self.advance(end) {
                return None;
            }
        }
        Some(self.now - begin)
    }

    fn end(&mut self, n: u16, life: Life) {
        self.agents.get_mut(&n).unwrap().life = life;
    }

    /// Resumes a paused process, which reads its socket and runs its timers.
    fn resume(&mut self, n: u16) {
        let agent = self.agents.get_mut(&n).unwrap();
        agent.life = Life::Runs;
        let (datagrams, streams): (Vec<Event>, Vec<Event>) = std::mem::take(&mut agent.waiting)
            .into_iter()
            .partition(|event| matches!(event, Event::Datagram { .. }));
        for (read, event) in datagrams.into_iter().enumerate() {
            if read == BURST {
                self.step(n, Machine::wake);
            }
            self.deliver(event);
        }
        self.step(n, Machine::wake);
        for event in streams {
            self.deliver(event);
        }
    }

    /// Lets an agent leave as the driver does, and ends its process.
    fn leave(&mut self, n: u16) {
        let notice = self.step(n, Machine::begin_leave);
        self.exchange(n, notice.notify.unwrap().port());
        self.pass(notice.wait);
        self.step(n, Machine::finish_leave);
        self.pass(Duration::from_millis(20));
        self.step(n, Machine::finish_leave);
        self.end(n, Life::Killed);
    }

    fn running(&self) -> impl Iterator<Item = &Agent> {
        self.agents
            .values()
            .filter(|agent| agent.life == Life::Runs)
    }

    /// Whether all running agents see this member with this status.
    fn all_see(&self, about: u16, status: MemberStatus) -> bool {
        let id = NodeId::new(u128::from(about));
        let own = addr(about);
        let mut others = self
            .running()
            .filter(|a| a.machine.own().gossip_addr != own);
        others.all(|agent| agent.sees.get(id).map(|it| it.status) == Some(status))
    }

    fn all_see_all(&self) -> bool {
        let count = self.running().count();
        self.running().all(|agent| agent.sees.alive() == count)
    }

    /// The members that any agent saw as failed, except the given ones.
    fn failed_but(&self, dead: &[u16]) -> BTreeSet<u16> {
        let failed = self
            .changes
            .iter()
            .filter(|change| change.status == Some(MemberStatus::Failed));
        let about = failed.map(|change| change.about);
        about.filter(|n| !dead.contains(n)).collect()
    }
}

impl Agent {
    /// Queues what arrives during a pause; a full socket drops datagrams.
    fn hold(&mut self, event: Event) {
        let is_datagram = |event: &Event| matches!(event, Event::Datagram { .. });
        let held = self.waiting.iter().filter(|e| is_datagram(e)).count();
        if !is_datagram(&event) || held < SOCKET_HOLDS {
            self.waiting.push(event);
        }
    }
}
