//! Injects faults, one at a time.

use rand::RngExt as _;

use super::kinds::Kind;
use super::{FAMILY, FaultRun, Later};
use crate::clock::{DAY_MS, HOUR_MS};
use crate::coverage::Event;
use crate::net::{TICK_MS, Weather, What};
use crate::operator::Run as _;
use crate::oracle::alive;
use crate::world::LARGE_CLUSTER;

/// The longest that a power cut waits for a write to interrupt, in milliseconds.
const STRIKE_MS: u64 = 400;
/// How long a `LongCut` lasts, in milliseconds: long enough for each side to declare the other
/// failed and forget it.
const LONG_CUT_MS: u64 = 26_000;

/// Where a `CrashInWrite` begins to count the disk's calls: anywhere, or at a new file of the log, a
/// snapshot, a record or a removal.
const WRITES: [&str; 5] = [
    "",
    "create /data/raft/log/",
    ".writing",
    ".record",
    "remove",
];
/// How many clients a `ScaleOut` adds.
const SCALE_OUT: usize = 8;

impl FaultRun {
    pub(super) fn in_ms(&mut self, least: u64, most: u64) -> u64 {
        self.world.now + self.world.rng.random_range(least..=most)
    }

    /// The members of any family whose process runs.
    fn running(&self) -> Vec<usize> {
        let all = self.world.computers.iter().enumerate();
        all.filter(|(_, c)| c.is_on() && !c.is_paused() && c.is_member())
            .map(|(at, _)| at)
            .collect()
    }

    /// Whether no fault is active.
    fn is_quiet(&self) -> bool {
        self.later.iter().all(|(_, l)| matches!(l, Later::See(..)))
    }

    /// Whether this computer's cluster has formed and includes all its servers.
    fn is_whole(&self, at: usize) -> bool {
        self.world.is_whole(self.world.computers[at].role.family)
    }

    /// Injects one random fault.
    pub(super) fn happen(&mut self) {
        let is_copy = |later: &Later| matches!(later, Later::EndCopy(_) | Later::CopyForgotten);
        if self.later.iter().any(|(_, later)| is_copy(later)) {
            return;
        }
        if !self.is_operating && self.world.rng.random_bool(0.15) && self.ambush().is_some() {
            return;
        }
        let kinds = self.kinds.clone();
        let Some(kind) = self.world.choose(&kinds) else {
            return;
        };
        let Some(at) = self.victim(kind) else {
            return;
        };
        if self.is_possible(kind, at) {
            self.inject(kind, at);
        }
    }

    /// Waits for a quiet cluster, injects a fault, and lets enough time pass for even a `LongCut`.
    pub(super) fn force(&mut self, kind: Kind) {
        let victim = self.calm().and_then(|()| self.victim(kind));
        if let Some(at) = victim.filter(|at| self.is_possible(kind, *at)) {
            self.inject(kind, at);
            self.pass_until(self.world.now + LONG_CUT_MS);
        }
    }

    /// Injects a fault that begins with this computer.
    pub(super) fn inject(&mut self, kind: Kind, at: usize) {
        kind.count();
        if alive(&self.world.computers[at]) >= LARGE_CLUSTER {
            Event::FaultInLargeCluster.count();
        }
        let name = self.world.computers[at].role.name.clone();
        self.world.tell(&format!("{kind:?}, beginning with {name}"));
        match kind {
            Kind::Partition | Kind::OneWay | Kind::NoRpc | Kind::Isolate => self.cut(kind, at),
            Kind::Storm => {
                let (weather, until) = (self.bad_weather(), self.in_ms(2_000, 10_000));
                self.world.net.set_weather(weather);
                self.later.push((until, Later::Calm));
            }
            Kind::BadLink => {
                let (weather, until) = (self.bad_weather(), self.in_ms(2_000, 15_000));
                self.world
                    .net
                    .set_link(self.world.computers[at].ip, weather);
                self.later.push((until, Later::Heal));
            }
            Kind::Pause | Kind::Suspend => {
                match kind {
                    Kind::Pause => self.world.computers[at].pause(),
                    _ => self.world.computers[at].suspend(&self.world.net),
                }
                let until = self.in_ms(200, 9_000);
                self.later.push((until, Later::Resume(at)));
            }
            Kind::LongCut => self.long_cut(at),
            Kind::Kill | Kind::Move => self.stop(at, kind),
            Kind::PowerCut => {
                self.await_writes(&[at]);
                self.stop(at, kind);
            }
            Kind::Blackout => {
                self.await_writes(&self.running());
                self.stop_all(kind);
            }
            Kind::CrashInWrite => {
                let (from, calls) = (
                    self.world.choose(&WRITES).unwrap(),
                    self.world.rng.random_range(0..6),
                );
                self.world.computers[at].disk.arm(from, calls);
                let until = self.in_ms(5_000, 10_000);
                self.later.push((until, Later::DiskGood(at)));
            }
            Kind::KillAll => self.stop_all(Kind::Kill),
            Kind::MoveAll => self.stop_all(Kind::Move),
            Kind::Wipe => self.wipe(at),
            Kind::Copy => self.copy(at),
            Kind::Reuse => self.reuse(at),
            Kind::DiskTrouble => {
                let is_full = self.world.rng.random_bool(0.5);
                let disk = self.world.computers[at].disk.clone();
                disk.set_full(is_full);
                disk.set_write_ms(0..=400);
                let until = self.in_ms(500, 6_000);
                self.later.push((until, Later::DiskGood(at)));
            }
            Kind::SlowDisks => {
                let slowest = self.world.choose(&[100, 300, 600, 2_000]).unwrap();
                let until = self.in_ms(2_000, 9_000);
                for at in self.running() {
                    self.world.computers[at].disk.set_write_ms(0..=slowest);
                    self.later.push((until, Later::DiskGood(at)));
                }
            }
            Kind::HungDisk => {
                let until = self.in_ms(1_000, 15_000);
                self.world.computers[at].disk.hang(until);
                self.last_until(until, Later::Nothing);
            }
            Kind::ClockJump => {
                let errors = [2 * HOUR_MS, -2 * HOUR_MS, 31 * DAY_MS, -31 * DAY_MS];
                let error = self.world.choose(&errors).unwrap();
                self.world.tell(&format!("by {} h", error / HOUR_MS));
                self.world.computers[at].clock.set_error(error);
                let until = self.in_ms(2_000, 15_000);
                self.later.push((until, Later::ClockGood(at)));
            }
            Kind::Throttle => {
                let until = self.in_ms(2_000, 20_000);
                self.world.net.throttle(until);
            }
            Kind::AddClient => drop(self.launch(None, None)),
            Kind::RemoveClient => self.remove_client(at),
            Kind::ReplaceClient => drop(self.replace(at)),
            Kind::RenameClient => self.rename(at),
            Kind::CloneClient => self.launch_from(at),
            Kind::ScaleOut => {
                for _ in 0..SCALE_OUT {
                    self.launch(None, None);
                }
            }
            Kind::Stranger => self.start_stranger(),
            Kind::Reload => self.world.computers[at].reload(),
        }
    }

    /// Schedules the end of a fault, and makes the fault run last that long.
    fn last_until(&mut self, until: u64, end: Later) {
        self.until = self.until.max(until + 1_000);
        self.later.push((until, end));
    }

    /// Chooses the computer for a fault. However many clients there are, servers get half of the
    /// faults, except during an operation.
    fn victim(&mut self, kind: Kind) -> Option<usize> {
        let is_scaling = matches!(
            kind,
            Kind::AddClient
                | Kind::RemoveClient
                | Kind::ReplaceClient
                | Kind::RenameClient
                | Kind::CloneClient
        );
        let (servers, clients): (Vec<_>, Vec<_>) = self
            .running()
            .into_iter()
            .partition(|at| self.world.computers[*at].is_server());
        if self.is_operating || is_scaling {
            return self.world.choose(&clients).filter(|_| kind.is_local());
        }
        let is_server = clients.is_empty() || self.world.rng.random_bool(0.5);
        self.world
            .choose(if is_server { &servers } else { &clients })
    }

    /// Whether a fault may hit this computer now. A `Copy` is never combined with other faults,
    /// because behind a partition a copy cannot be told from the original (ADR 11). During a
    /// `LongCut`, no fault may change the sides or heal the partition early.
    pub(super) fn is_possible(&self, kind: Kind, at: usize) -> bool {
        let is_cut = |(_, later): &(u64, Later)| matches!(later, Later::Reunite(_));
        if self.later.iter().any(is_cut) {
            return matches!(kind, Kind::Kill | Kind::PowerCut | Kind::SlowDisks);
        }
        match kind {
            // Before the original has enrolled, its copy could spend its join token.
            Kind::Copy => {
                self.is_quiet() && self.is_whole(at) && self.world.computers[at].is_ready()
            }
            Kind::LongCut => !self.had_long_cut && self.is_quiet() && self.is_whole(at),
            // A token that is created with a wrong clock has a wrong expiry.
            Kind::ClockJump => self.security.as_ref().is_none_or(|it| it.is_set_up()),
            Kind::AddClient | Kind::ReplaceClient => self.spare_tokens > 0,
            Kind::ScaleOut => self.spare_tokens >= SCALE_OUT,
            // Wiping several at once could lose data irrecoverably.
            Kind::Wipe => {
                let is_early = self.world.now < self.last_wipe + 5_000;
                self.spare_tokens > 0 && !is_early && self.is_quiet() && self.is_whole(at)
            }
            // Agents of different families can be told apart only once they have cluster ids.
            Kind::Reuse => self.world.is_whole(FAMILY) && self.world.is_whole('y'),
            Kind::Stranger => self.security.as_ref().is_some_and(|it| it.is_set_up()),
            Kind::Reload => self.world.computers[at].is_running(),
            Kind::RenameClient => self.world.computers[at].proof.instance.is_some(),
            Kind::CloneClient => {
                self.security.is_some()
                    && self.spare_tokens > 0
                    && self.world.computers[at].is_ready()
            }
            _ => true,
        }
    }

    /// Starts a copy of a computer's disk at another address, for a while.
    fn copy(&mut self, of: usize) {
        let (mut role, ip) = (self.world.computers[of].role.clone(), self.world.new_ip());
        // A client's join token admits only one name.
        let is_renamed = role.expect.is_some() && self.world.rng.random_bool(0.5);
        if is_renamed {
            role.name.push_str("-copy");
        }
        self.world.see_all(ip, role.family);
        let at = self.world.add_from(of, role, ip);
        let proof = self.world.computers[of].proof.clone();
        let copy = &mut self.world.computers[at];
        (copy.is_copy, copy.proof) = (true, proof);
        if is_renamed {
            copy.disk.delete("node-id");
        }
        self.world.start(at);
        let until = self.in_ms(3_000, 12_000);
        self.later.push((until, Later::EndCopy(at)));
    }

    /// Runs until more than half of these disks have unsynced writes, or `STRIKE_MS` passes.
    fn await_writes(&mut self, at: &[usize]) {
        let until = self.world.now + STRIKE_MS;
        while self.world.now < until {
            let busy = at
                .iter()
                .filter(|at| self.world.computers[**at].disk.unsynced() > 0);
            if busy.count() * 2 > at.len() {
                return;
            }
            self.world.run_until(self.world.now + TICK_MS);
        }
    }

    fn stop_all(&mut self, kind: Kind) {
        for at in self.running() {
            self.stop(at, kind);
        }
    }

    /// Partitions the network until each side has forgotten the other.
    fn long_cut(&mut self, at: usize) {
        let all = 0..self.world.computers.len();
        let mut side = vec![at];
        for other in all.filter(|other| *other != at) {
            if self.world.rng.random_bool(0.4) {
                side.push(other);
            }
        }
        let ips: Vec<_> = self.world.computers.iter().map(|c| c.ip).collect();
        for (outside, out_ip) in ips.iter().enumerate().filter(|(at, _)| !side.contains(at)) {
            self.world.tell(&format!("{outside} is across"));
            for inside in &side {
                self.world.net.cut(*out_ip, ips[*inside], What::All);
                self.world.net.cut(ips[*inside], *out_ip, What::All);
            }
        }
        let until = self.world.now + LONG_CUT_MS;
        self.had_long_cut = true;
        self.last_until(until, Later::Reunite(side));
    }

    fn cut(&mut self, kind: Kind, at: usize) {
        let what = if kind == Kind::NoRpc {
            What::Rpc
        } else {
            What::All
        };
        let ips: Vec<_> = self.world.computers.iter().map(|c| c.ip).collect();
        let one = ips[at];
        let mut side = vec![one];
        if kind == Kind::Partition {
            side.extend(
                ips.iter()
                    .copied()
                    .filter(|_| self.world.rng.random_bool(0.4)),
            );
        }
        let is_deaf = self.world.rng.random_bool(0.5);
        for inside in &side {
            for outside in ips.iter().filter(|ip| !side.contains(ip)) {
                if kind != Kind::OneWay || is_deaf {
                    self.world.net.cut(*outside, *inside, what);
                }
                if kind != Kind::OneWay || !is_deaf {
                    self.world.net.cut(*inside, *outside, what);
                }
            }
        }
        if kind == Kind::Isolate && !self.had_isolation && !self.is_operating {
            self.had_isolation = true;
            let until = self.in_ms(5_000, 60_000);
            return self.last_until(until, Later::Heal);
        }
        let until = self.in_ms(500, 15_000);
        self.later.push((until, Later::Heal));
    }

    /// Half of the time the weather is one that must cost no node anything.
    fn bad_weather(&mut self) -> Weather {
        let (loss, slowest_ms) = self.world.choose(&[(0.1, 30), (0.3, 400)]).unwrap();
        Weather {
            loss: self.world.rng.random_range(0.0..loss),
            doubled: self.world.rng.random_range(0.0..0.2),
            slowest_ms: self.world.rng.random_range(6..slowest_ms),
        }
    }

    /// Stops a computer, and starts it again later, elsewhere if it moves.
    fn stop(&mut self, at: usize, kind: Kind) {
        let net = self.world.net.clone();
        if kind == Kind::Kill {
            self.world.computers[at].kill();
        } else {
            self.world.computers[at].cut_power(&net);
        }
        if kind == Kind::Move {
            let ip = self.world.new_ip();
            self.world.computers[at].ip = ip;
            self.world.update_views();
            // Its old address does not answer, so it is refused until that has failed (ADR 11).
            let family = self.world.computers[at].role.family;
            self.world.family(family).reasons.name_changed_hands(at);
        }
        let until = self.in_ms(100, 8_000);
        self.later.push((until, Later::Start(at)));
    }

    /// Wipes one computer, in whole or in part.
    fn wipe(&mut self, at: usize) {
        self.last_wipe = self.world.now;
        self.spare_tokens -= 1;
        let computer = &mut self.world.computers[at];
        computer.cut_power(&self.world.net);
        let lost = match self.world.rng.random_range(0..4) {
            0 => {
                computer.disk.delete("node-id");
                "node-id"
            }
            1 if computer.disk.clear("raft").is_ok() => "raft/",
            _ => {
                computer.disk.wipe();
                computer.proof.argument = Default::default();
                "everything"
            }
        };
        self.world.tell(&format!("it has lost {lost}"));
        self.world.wiped(at);
        let until = self.in_ms(100, 4_000);
        self.later.push((until, Later::Start(at)));
    }

    /// Reassigns a computer's address to a computer of the other cluster.
    fn reuse(&mut self, at: usize) {
        let family = self.world.computers[at].role.family;
        let others: Vec<usize> = self
            .running()
            .into_iter()
            .filter(|other| self.world.computers[*other].role.family != family)
            .collect();
        let Some(other) = self.world.choose(&others) else {
            return;
        };
        self.world.mix(FAMILY);
        self.world.mix('y');
        let ip = self.world.computers[at].ip;
        self.stop(at, Kind::Move);
        self.stop(other, Kind::PowerCut);
        self.world.computers[other].ip = ip;
        self.world.update_views();
    }
}
