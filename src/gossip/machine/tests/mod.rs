//! State machines on a simulated network, in virtual time.

mod crowd;
mod failure;
mod keys;
mod ping;
mod refuse;
mod scale;
mod spread;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{MemberStatus, NodeId};
use rand::RngExt;

use super::*;
use crate::ConflictKind;
use crate::call::Partner;
use crate::testing::announcement_of;
use crate::wire::{Broadcast, Message};

/// A handler for the answer to a push/pull.
type Take = fn(PushPull<'_>, SocketAddr, Message) -> Result<Partner, GossipError>;

/// State machines by address, and the network between them.
struct World {
    now: Instant,
    machines: BTreeMap<SocketAddr, Machine>,
    /// Pairs that neither datagrams nor streams pass between, in either order.
    cut: BTreeSet<(SocketAddr, SocketAddr)>,
    /// How many of a hundred datagrams are lost.
    loss_percent: u32,
    rng: StdRng,
    datagrams: u64,
    /// The bytes of all datagrams, by receiver.
    bytes: BTreeMap<SocketAddr, usize>,
    wakes: u64,
    exchanges: u64,
}

fn addr(number: u16) -> SocketAddr {
    announcement_of("x", number).gossip_addr
}

impl World {
    fn new() -> Self {
        let now = Instant::now();
        Self {
            now,
            machines: BTreeMap::new(),
            cut: BTreeSet::new(),
            loss_percent: 0,
            rng: StdRng::seed_from_u64(7),
            datagrams: 0,
            bytes: BTreeMap::new(),
            wakes: 0,
            exchanges: 0,
        }
    }

    /// A world of agents `s1` to `sN` that each joined the first.
    fn of(count: u16) -> Self {
        let mut world = Self::new();
        for number in 1..=count {
            world.start(announcement_of(&format!("s{number}"), number));
            if number > 1 {
                world.exchange(addr(number), addr(1)).unwrap();
            }
        }
        world
    }

    fn start(&mut self, announcement: Announcement) {
        self.start_with(announcement, Tuning::default());
    }

    fn start_with(&mut self, announcement: Announcement, tuning: Tuning) {
        self.start_so(Encryption::new(None), announcement, tuning);
    }

    fn start_behind(&mut self, encryption: Encryption, announcement: Announcement) {
        self.start_so(encryption, announcement, Tuning::default());
    }

    fn start_so(&mut self, encryption: Encryption, announcement: Announcement, tuning: Tuning) {
        let addr = announcement.gossip_addr;
        let rng = StdRng::seed_from_u64(u64::from(addr.port()));
        let machine = Machine::new(announcement, encryption, tuning, (rng, self.now));
        self.machines.insert(addr, machine.unwrap());
        self.deliver();
    }

    fn kill(&mut self, number: u16) {
        self.machines.remove(&addr(number));
    }

    fn cut(&mut self, a: u16, b: u16) {
        self.cut.insert((addr(a), addr(b)));
        self.cut.insert((addr(b), addr(a)));
    }

    fn step<T>(&mut self, number: u16, step: impl FnOnce(&mut Machine, Instant) -> T) -> T {
        let now = self.now;
        let result = step(self.machines.get_mut(&addr(number)).unwrap(), now);
        self.deliver();
        result
    }

    fn members(&self, number: u16) -> BTreeMap<String, MemberStatus> {
        let table = &self.machines[&addr(number)].table;
        let members = table.list.members().into_iter();
        members
            .map(|m| (m.info.name.to_string(), m.status))
            .collect()
    }

    fn status(&self, number: u16, name: &str) -> Option<MemberStatus> {
        self.members(number).get(name).copied()
    }

    fn conflicts(&mut self, number: u16) -> Vec<ConflictKind> {
        let log = &mut self
            .machines
            .get_mut(&addr(number))
            .unwrap()
            .report
            .conflicts;
        let later = self.now + Duration::from_mins(1);
        let list = log.publish(later).unwrap_or_default();
        list.iter().map(|seen| seen.conflict.kind).collect()
    }

    /// Whether each running agent lists exactly the running agents, as alive.
    fn all_see_all(&self) -> bool {
        let running = self.machines.len();
        self.machines.keys().all(|addr| {
            let members = self.members(addr.port());
            let alive = |status: &MemberStatus| *status == MemberStatus::Alive;
            members.len() == running && members.values().all(alive)
        })
    }

    /// Runs until a condition holds and returns how long that took; `None` after the limit.
    fn until(&mut self, limit: Duration, is_so: impl Fn(&Self) -> bool) -> Option<Duration> {
        let begin = self.now;
        let end = begin + limit;
        while !is_so(self) {
            let next = self.machines.values().map(Machine::next_wake).min()?;
            if next > end {
                self.now = end;
                return is_so(self).then_some(limit);
            }
            self.now = self.now.max(next);
            self.wake();
        }
        Some(self.now - begin)
    }

    fn pass(&mut self, time: Duration) {
        assert_eq!(self.until(time, |_| false), None);
    }

    fn wake(&mut self) {
        let now = self.now;
        for machine in self.machines.values_mut() {
            if machine.next_wake() <= now {
                self.wakes += 1;
                machine.wake(now);
            }
        }
        self.deliver();
    }

    /// Delivers messages until there are none left.
    fn deliver(&mut self) {
        let mut calm = false;
        while !calm {
            calm = true;
            let froms: Vec<SocketAddr> = self.machines.keys().copied().collect();
            for from in froms {
                let effects = self.machines.get_mut(&from).unwrap().take_effects();
                calm &= effects.datagrams.is_empty() && effects.calls.is_empty();
                for (to, datagram) in effects.datagrams {
                    self.send(from, to, &datagram);
                }
                for call in effects.calls {
                    self.run(from, call);
                }
            }
        }
    }

    fn send(&mut self, from: SocketAddr, to: SocketAddr, datagram: &[u8]) {
        assert!(datagram.len() <= crate::wire::DATAGRAM_BYTES_MAX);
        self.datagrams += 1;
        *self.bytes.entry(to).or_default() += datagram.len();
        let lost = self.rng.random_range(0..100) < self.loss_percent;
        if lost || self.cut.contains(&(from, to)) {
            return;
        }
        if let Some(machine) = self.machines.get_mut(&to) {
            machine.receive(self.now, from, datagram);
        }
    }

    fn run(&mut self, from: SocketAddr, call: Call) {
        match call {
            Call::Exchange(to) => drop(self.call(from, to)),
            Call::ExchangeWith(to, wanted) => self.meet(from, to, wanted),
            Call::CheckOldAddress(home, wanted) => {
                self.meet(from, home, wanted);
                let now = self.now;
                self.machines
                    .get_mut(&from)
                    .unwrap()
                    .with_table(now, |table| table.forget_old_address(wanted));
            }
            Call::CheckSuspect(suspect) => {
                let is_there = self.call(from, suspect.addr).is_ok();
                let check = match (is_there, self.machines.contains_key(&suspect.addr)) {
                    (true, _) => Check::Answered,
                    (false, true) => Check::Unreachable,
                    (false, false) => Check::Gone,
                };
                let now = self.now;
                let machine = self.machines.get_mut(&from).unwrap();
                machine.checked(now, &suspect, check);
            }
        }
    }

    /// A push/pull with a member, unless another agent has its address.
    fn meet(&mut self, from: SocketAddr, to: SocketAddr, wanted: NodeId) {
        let is_there = |machine: &Machine| machine.own().node_id == wanted;
        if self.machines.get(&to).is_some_and(is_there) {
            drop(self.call(from, to));
        }
    }

    /// A push/pull that the machine asked for.
    fn call(&mut self, from: SocketAddr, to: SocketAddr) -> Result<Partner, String> {
        self.swap(from, to, |it, addr, answer| {
            it.handle_or_defer(addr, answer)
        })
    }

    /// A push/pull to join.
    fn exchange(&mut self, from: SocketAddr, to: SocketAddr) -> Result<Partner, String> {
        self.swap(from, to, |it, addr, answer| {
            it.handle_response(addr, answer)
        })
    }

    /// A push/pull whose messages are encoded and parsed as on the wire.
    fn swap(&mut self, from: SocketAddr, to: SocketAddr, take: Take) -> Result<Partner, String> {
        let now = self.now;
        if self.cut.contains(&(from, to)) || !self.machines.contains_key(&to) {
            return Err(String::from("unreachable"));
        }
        self.exchanges += 1;
        let question = self.machines.get_mut(&from).unwrap().list().unwrap();
        let Message::List(list) = Message::parse(&question.encode()).unwrap() else {
            panic!("{question:?}");
        };
        let answer = self.machines.get_mut(&to).unwrap().answer(now, *list);
        let answer = Message::parse(&answer.encode()).unwrap();
        let asker = self.machines.get_mut(&from).unwrap();
        let taken = asker.push_pull(now, |it| take(it, to, answer));
        self.deliver();
        taken.map_err(|error| error.to_string())
    }
}
