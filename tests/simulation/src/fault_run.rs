//! A fault run: one run whose agents and faults are all derived from the seed.

mod ambush;
mod credentials;
mod endings;
mod happen;
mod kinds;
mod operations;
mod restarts;
mod runaway;
mod scaling;

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;

use crate::computer::Role;
use crate::disk::HEALTHY_MS;
use crate::net::{TICK_MS, Weather};
use crate::operator::Run;
use crate::security::Security;
use crate::world::World;
use crate::{cloud, story};
use ambush::Target;
use kinds::Kind;
use operations::Operation;

/// The family that has clients, scaling groups and secrets. The other one only has three servers.
const FAMILY: char = 'x';
/// How many kinds of fault a fault run has.
const KINDS_EACH: usize = 7;
/// Each fault run picks one of these as the highest number of clients.
const CLIENTS_MAX: [u32; 8] = [1, 2, 2, 3, 5, 8, 16, 30];
/// One fault run in this many has over 64 members instead, from where on gossip has a mode of its own.
const LARGE_EVERY: u64 = 29;
/// These faults need a quiet cluster, so chance alone brings each only a few times in 300 fault runs.
const RARE_KINDS: [Kind; 3] = [Kind::LongCut, Kind::Wipe, Kind::Copy];
/// In a cycle of this many seeds, each of the `RARE_KINDS` is forced on one fault run.
const RARE_CYCLE: u64 = 31;
/// The operations take turns in a cycle of this many seeds; the rest of them have none. Like
/// `LARGE_EVERY` it is a prime, so that each operation meets each number of servers.
const OPERATION_CYCLE: u64 = 23;
/// How many clients may be added, replaced or wiped.
const SPARE_TOKENS: usize = 10;

/// How long faults are injected, in milliseconds; half as long if an operation follows.
const SEASON_MS: u64 = 40_000;
/// How long the programs are watched at the end, when all is quiet, in milliseconds.
const QUIET_MS: u64 = 4_000;

/// Each fault run picks one of these as its disks' maximum sync time, in milliseconds.
const SLOWEST_MS: [u64; 4] = [4, 4, 60, 300];
/// The agents' arguments: short timeouts and short logs, so that more happens in less time.
const WORDS: [&str; 4] = [
    "--retry-interval=10s",
    "--hcl=raft_snapshot_threshold = 60",
    "--hcl=raft_trailing_logs = 30",
    "--hcl=autopilot { server_stabilization_time = \"2s\" }",
];
/// How long failed members are kept in fault runs that wait for them to be forgotten.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10);

/// A scheduled event, usually the end of a fault.
#[derive(Debug)]
enum Later {
    Heal,
    /// The end of a `LongCut`, with the computers on one side of it.
    Reunite(Vec<usize>),
    Calm,
    Resume(usize),
    Start(usize),
    Terminate(usize),
    EndCopy(usize),
    EndStranger(usize),
    /// Resumes fault injection after a `Copy`. The pause is needed because the copy's identity
    /// conflict lingers for 10 s.
    CopyForgotten,
    /// The end of a fault that ends by itself.
    Nothing,
    DiskGood(usize),
    ClockGood(usize),
    See(usize, Sight),
}

#[derive(Debug)]
enum Sight {
    Some,
    All,
}

/// A fault run under way.
#[derive(Debug)]
pub struct FaultRun {
    seed: u64,
    world: World,
    later: Vec<(u64, Later)>,
    kinds: Vec<Kind>,
    /// The fault that follows the random ones, once the cluster is quiet.
    forced: Option<Kind>,
    last_wipe: u64,
    slowest_ms: u64,
    /// When the next fault is injected, and when fault injection ends.
    next: u64,
    until: u64,
    had_long_cut: bool,
    had_isolation: bool,
    /// Whether a fault waits for the first bootstrap.
    awaits_bootstrap: bool,
    /// The `retry_join` entry of all agents.
    source: &'static str,
    security: Option<Arc<Security>>,
    spare_tokens: usize,
    /// The computers whose disks new servers and new clients start with.
    server_image: Option<usize>,
    client_image: Option<usize>,
    operation: Option<Operation>,
    /// Whether the operation has begun, so that faults hit only clients.
    is_operating: bool,
}

impl FaultRun {
    /// Creates the scenario for a seed.
    pub fn new(seed: u64) -> Self {
        let mut world = World::new();
        let mut kinds: Vec<Kind> = Kind::ALL.to_vec();
        while kinds.len() > KINDS_EACH {
            kinds.remove(world.rng.random_range(0..kinds.len()));
        }
        let operation = Operation::ALL
            .get((seed % OPERATION_CYCLE) as usize)
            .copied();
        let most = world.choose(&CLIENTS_MAX).unwrap();
        let clients = if seed % LARGE_EVERY == LARGE_EVERY - 1 {
            kinds.extend([Kind::ScaleOut, Kind::Isolate]);
            64
        } else {
            let least = operation.map_or(0, Operation::clients_needed);
            world.rng.random_range(most / 2..=most).max(least)
        };
        let is_secured =
            world.rng.random_bool(0.5) || operation.is_some_and(Operation::needs_security);
        let secure = match operation {
            Some(Operation::ReplaceCa) => Security::by_hand,
            _ => Security::new,
        };
        let has_cloud = kinds.contains(&Kind::Throttle) || world.rng.random_bool(0.2);
        let mut fault_run = Self {
            seed,
            later: Vec::new(),
            kinds,
            forced: RARE_KINDS.get((seed % RARE_CYCLE) as usize).copied(),
            last_wipe: 0,
            slowest_ms: world.choose(&SLOWEST_MS).unwrap(),
            next: world.rng.random_range(0..8_000),
            until: SEASON_MS / if operation.is_some() { 2 } else { 1 },
            had_long_cut: false,
            had_isolation: false,
            awaits_bootstrap: world.rng.random_bool(0.5),
            source: if has_cloud {
                cloud::JOIN
            } else {
                "servers.example"
            },
            security: is_secured.then(|| secure(clients as usize + SPARE_TOKENS)),
            spare_tokens: SPARE_TOKENS,
            server_image: None,
            client_image: None,
            operation,
            is_operating: false,
            world,
        };
        let (servers, expect) = match seed % 10 {
            1 | 6 => (5, 5),
            2 => (7, 3),
            7 => (6, 3),
            3 | 8 => (4, 3),
            _ => (3, 3),
        };
        let has_image = fault_run.world.rng.random_bool(0.25);
        fault_run.world.tell(&format!(
            "seed {seed}: {servers} servers expect {expect}; {clients} clients; secured: {is_secured}; \
             image: {has_image}; {}; disks up to {} ms; {:?}; {operation:?}",
            fault_run.source, fault_run.slowest_ms, fault_run.kinds
        ));
        if has_image {
            fault_run.server_image = Some(fault_run.make_image(Some(expect)));
            fault_run.client_image = Some(fault_run.make_image(None));
        }
        fault_run.cast(FAMILY, servers, expect, clients, seed);
        if seed.is_multiple_of(6) || fault_run.kinds.contains(&Kind::Reuse) {
            fault_run.cast('y', 3, 3, 0, seed);
        }
        fault_run
    }

    /// The configuration of the next computer.
    fn role(&self, family: char, expect: Option<u32>) -> Role {
        let kind = if expect.is_some() { "s" } else { "c" };
        let words = WORDS.map(str::to_owned).into_iter();
        let has_dns_cache = self.world.computers.len() % 3 == 2;
        let words = words.chain([format!(
            "--hcl=dns_config {{ use_cache = {has_dns_cache} }}"
        )]);
        let forgets = self.kinds.contains(&Kind::LongCut)
            || self.forced == Some(Kind::LongCut)
            || self.operation == Some(Operation::LetThingsExpire);
        Role {
            name: format!("{family}-{kind}{}", self.world.computers.len()),
            family,
            expect,
            reconnect: if forgets {
                FORGOTTEN_AFTER
            } else {
                Duration::from_hours(72)
            },
            words: words
                .chain([format!("--retry-join={}", self.source)])
                .collect(),
            security: self.security.clone().filter(|_| family == FAMILY),
        }
    }

    /// Adds the computers of one cluster. They start at random times and gradually appear in each
    /// other's DNS.
    fn cast(&mut self, family: char, servers: u32, expect: u32, clients: u32, seed: u64) {
        let spread = if seed.is_multiple_of(2) {
            1_000
        } else {
            15_000
        };
        let mut cast = Vec::new();
        for n in 1..=servers + clients {
            let ip = self.world.new_ip();
            cast.push(self.add(family, (n <= servers).then_some(expect), ip));
        }
        for at in cast {
            let ip = self.world.computers[at].ip;
            self.world.net.set_view(ip, vec![ip]);
            let start = self.world.rng.random_range(0..=spread);
            self.later.push((start, Later::Start(at)));
            let some = start + self.world.rng.random_range(0..=5_000);
            // With twice the expected number of servers or more, partial views could create two
            // clusters. No rule prevents that, so skip the partial view.
            if servers < 2 * expect {
                self.later.push((some, Later::See(at, Sight::Some)));
            }
            let all = some + self.world.rng.random_range(0..=10_000);
            self.later.push((all, Later::See(at, Sight::All)));
        }
    }

    /// Runs the faults, the recovery and the operation. Returns the longest recovery in
    /// milliseconds.
    pub fn run(mut self) -> u64 {
        while self.world.now < self.until && !story::has_failed() {
            self.pass_until(self.until);
        }
        self.awaits_bootstrap = false;
        if let Some(kind) = self.forced {
            self.force(kind);
        }
        if let Some(operation) = self.calm().and(self.operation) {
            self.is_operating = true;
            if self.operate(operation).is_some() {
                operation.count();
            } else if !story::has_failed() {
                story::fail(&format!("{operation:?} broke off"));
            }
            self.calm();
        }
        self.world.stay_quiet(QUIET_MS);
        self.world.ask_all();
        self.world.healed_ms
    }

    /// Lets time pass, with its faults.
    fn pass_until(&mut self, end: u64) {
        while self.world.now < end && !story::has_failed() {
            let due = self.later.iter().map(|(at, _)| *at).min();
            let step = if self.awaits_bootstrap {
                self.world.now + TICK_MS
            } else {
                end
            };
            self.world
                .run_until(due.unwrap_or(end).min(self.next).min(step));
            self.do_due();
            if self.awaits_bootstrap {
                self.ambush_bootstrap();
            }
            if self.world.now >= self.next {
                self.happen();
                self.next = self.in_ms(300, 6_000);
            }
        }
    }

    fn do_due(&mut self) {
        let now = self.world.now;
        let mut all = std::mem::take(&mut self.later);
        all.sort_by_key(|(at, _)| *at);
        let (due, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(|(at, _)| *at <= now);
        self.later = rest;
        for (_, later) in due {
            self.end(later);
        }
    }

    fn end(&mut self, later: Later) {
        match later {
            Later::Heal => {
                self.world.tell("cuts mended");
                self.world.net.heal();
            }
            Later::Reunite(side) => {
                self.world.await_forgotten(&side);
                self.world.tell("the long cut is mended");
                self.world.net.heal();
            }
            Later::Calm => self.world.net.set_weather(Weather::CALM),
            Later::Resume(at) => self.world.computers[at].resume(&self.world.net),
            Later::Start(at) => {
                let computer = &self.world.computers[at];
                if !computer.is_on() && computer.is_member() {
                    self.world.start(at);
                }
            }
            Later::Terminate(at) => self.world.terminate(at),
            Later::EndCopy(at) => {
                self.world.computers[at].cut_power(&self.world.net);
                self.later
                    .push((self.world.now + 12_000, Later::CopyForgotten));
            }
            Later::EndStranger(at) => self.end_stranger(at),
            Later::CopyForgotten | Later::Nothing => {}
            Later::DiskGood(at) => {
                self.world.computers[at].disk.disarm();
                self.world.computers[at].disk.set_full(false);
                self.world.computers[at]
                    .disk
                    .set_write_ms(0..=self.slowest_ms);
            }
            Later::ClockGood(at) => {
                self.world.tell("a clock is corrected");
                self.world.computers[at].clock.set_error(0);
            }
            Later::See(at, sight) => self.see(at, &sight),
        }
    }

    fn see(&mut self, at: usize, sight: &Sight) {
        let (ip, family) = (
            self.world.computers[at].ip,
            self.world.computers[at].role.family,
        );
        if self.world.computers[at].is_terminated {
            return;
        }
        let mut servers = self.world.servers(family);
        if matches!(sight, Sight::Some) {
            servers.retain(|_| self.world.rng.random_bool(0.5));
        }
        self.world.net.set_view(ip, servers);
    }
}

impl Run for FaultRun {
    fn world(&self) -> &World {
        &self.world
    }

    fn world_mut(&mut self) -> &mut World {
        &mut self.world
    }

    fn pass(&mut self, ms: u64) {
        self.pass_until(self.world.now + ms);
    }

    fn end_faults(&mut self) {
        if story::has_failed() {
            return;
        }
        self.world.tell("the faults end");
        for (_, later) in std::mem::take(&mut self.later) {
            self.end(later);
        }
        self.later.clear();
        self.slowest_ms = *HEALTHY_MS.end();
        for computer in &self.world.computers {
            computer.disk.set_write_ms(HEALTHY_MS);
        }
        self.world.net.heal();
        self.world.net.throttle(0);
        self.world.net.set_weather(Weather::CALM);
        self.world.update_views();
    }

    fn launch_server(&mut self, _: char) -> usize {
        let mut servers = self
            .world
            .computers
            .iter()
            .filter(|it| it.role.family == FAMILY);
        let expect = servers.find_map(|it| it.role.expect);
        self.launch(expect, None)
    }
}

/// The names of all that the fault runs must reach.
pub fn counted() -> impl Iterator<Item = &'static str> {
    Kind::names()
        .chain(Target::names())
        .chain(Operation::names())
}
