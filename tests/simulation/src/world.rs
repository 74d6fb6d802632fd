//! The simulated world: computers, the network and time. A *family* is a group of agents meant to
//! form one cluster; a run has one or two.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::types::MemberStatus;
use quorate_raft::Status;
use quorate_state::State;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::checks::{Check, Family, HEALING_MS, View};
use crate::computer::{Computer, Role};
use crate::disk::{Disk, DiskSnapshot};
use crate::net::{Net, TICK_MS};
use crate::oracle::{Oracle, alive};
use crate::security::{APPLICATION, EXPIRING};
use crate::workload::{History, Registers, read_all};
use crate::{entropy, story};

/// The interval between invariant checks, in milliseconds.
const LOOK_MS: u64 = 50;
/// The interval between the checks that visit every agent, in milliseconds.
const SURVEY_MS: u64 = 250;

/// From this many members on, gossip has a mode for large clusters.
pub const LARGE_CLUSTER: usize = 64;
/// In that mode a client may lack a member until its next exchange of lists, in milliseconds.
pub const NEXT_EXCHANGE_MS: u64 = 120_000;
const LISTS_DIFFER: &str = "the member lists differ";

/// The whole state of a simulation.
pub struct World {
    /// The network.
    pub net: Net,
    /// Every computer created in this run, by index.
    pub computers: Vec<Computer>,
    /// The random generator for fault injection.
    pub rng: StdRng,
    /// The time in milliseconds.
    pub now: u64,
    /// The longest time from the end of the faults until all was well, in milliseconds.
    pub healed_ms: u64,
    families: BTreeMap<char, Family>,
    oracle: Oracle,
    next_ip: u32,
    has_checks: bool,
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(&self.computers).finish()
    }
}

impl World {
    /// An empty world.
    pub fn new() -> Self {
        Self {
            net: Net::new(entropy::rng(1)),
            computers: Vec::new(),
            rng: entropy::rng(2),
            now: 0,
            healed_ms: 0,
            families: BTreeMap::new(),
            oracle: Oracle::default(),
            next_ip: 0,
            has_checks: true,
        }
    }

    /// An empty world for a run that brings its own checks. The usual ones have to be told in advance
    /// when a cluster is replaced.
    pub fn without_checks() -> Self {
        Self {
            has_checks: false,
            ..Self::new()
        }
    }

    /// An address that was never used.
    pub fn new_ip(&mut self) -> IpAddr {
        self.next_ip += 1;
        IpAddr::V4(Ipv4Addr::from_bits((10 << 24) + self.next_ip))
    }

    /// Adds a powered-off computer and returns its index.
    pub fn add(&mut self, role: Role, ip: IpAddr) -> usize {
        let number = self.computers.len();
        let disk = Disk::new(entropy::rng(100 + number as u64));
        self.computers.push(Computer::new(role, ip, disk));
        number
    }

    /// Like [`Self::add`], with a copy of another computer's disk.
    pub fn add_from(&mut self, original: usize, role: Role, ip: IpAddr) -> usize {
        let number = self.computers.len();
        let rng = entropy::rng(100 + number as u64);
        let disk = self.computers[original].disk.copy(rng);
        self.computers.push(Computer::new(role, ip, disk));
        number
    }

    /// The records of a family.
    pub fn family(&mut self, family: char) -> &mut Family {
        self.families.entry(family).or_default()
    }

    /// The newest state of a family's servers.
    pub fn state(&self, family: char) -> &State {
        self.families[&family].states.newest()
    }

    /// The history of a family's programs.
    pub fn history(&self, family: char) -> &History {
        &self.families[&family].history
    }

    /// The computer that led a family last.
    pub fn leader(&self, family: char) -> Option<usize> {
        self.oracle.leader(family).map(|(at, _)| at)
    }

    /// Adds a line to the trace under the name `world`.
    pub fn tell(&self, text: &str) {
        story::set_speaker("world", self.now);
        story::tell(text);
    }

    /// Starts a computer's process.
    pub fn start(&mut self, at: usize) {
        let family = self.computers[at].role.family;
        let history = self.family(family).history.clone();
        let net = self.net.clone();
        let computer = &mut self.computers[at];
        story::set_speaker("world", self.now);
        story::tell(&format!("{} starts at {}", computer.role.name, computer.ip));
        computer.start(at, &net, &history);
    }

    /// Switches a computer off for good.
    pub fn terminate(&mut self, at: usize) {
        let computer = &mut self.computers[at];
        computer.is_terminated = true;
        computer.cut_power(&self.net);
        let family = computer.role.family;
        self.family(family).reasons.server_stopped(at);
        self.update_views();
    }

    /// Notes that a family's state is about to go back, and to forget that tokens have ended from
    /// time `to` on. Returns what its programs have written.
    pub fn begin_recovery(&mut self, family: char, to: u64) -> Registers {
        self.family(family).conditions.is_recovering = true;
        self.family(family).history.end_era(to)
    }

    /// Notes that the operator is about to make a successor for a family's cluster.
    pub fn replace_cluster(&mut self, family: char) {
        self.oracle.replace_cluster(family);
        self.family(family).replace_cluster();
        self.mix(family);
    }

    /// Notes that all agents of a family may join the cluster of the `successor` family.
    pub fn give_up_cluster(&mut self, family: char, successor: char) {
        self.replace_cluster(family);
        self.await_restore(family);
        self.await_restore(successor);
    }

    /// Notes that the present agents of a family may meet another cluster, until they have all
    /// found each other again.
    pub fn mix(&mut self, family: char) {
        let all = 0..self.computers.len();
        self.family(family).reasons.set_mixed(all);
    }

    /// Notes that the agents of a family wait for the successor of a lost cluster.
    pub fn await_restore(&mut self, family: char) {
        self.mix(family);
        self.oracle.may_merge = true;
        self.family(family).conditions.has_lost_cluster = true;
    }

    /// Tells the checks whether a family's requests to its store may fail.
    pub fn note_failing_store(&mut self, family: char, is_failing: bool) {
        self.family(family).conditions.is_store_failing = is_failing;
    }

    /// Notes that a computer has lost its raft data.
    pub fn wiped(&mut self, at: usize) {
        self.oracle.wiped(at);
        let family = self.computers[at].role.family;
        self.family(family).reasons.name_changed_hands(at);
        self.family(family).history.lock().registered.remove(&at);
    }

    /// Switches a computer off, and reverts its disk.
    pub fn revert(&mut self, at: usize, snapshot: &DiskSnapshot) {
        self.tell(&format!("{} is reverted", self.computers[at].role.name));
        let computer = &mut self.computers[at];
        computer.cut_power(&self.net);
        computer.disk.revert_to(snapshot);
        let family = computer.role.family;
        self.oracle.reverted(at);
        self.family(family).history.lock().registered.remove(&at);
    }

    /// The computers that should be in a family's cluster.
    pub fn members(&self, family: char) -> impl Iterator<Item = &Computer> {
        let all = self.computers.iter();
        all.filter(move |c| c.role.family == family && c.is_member())
    }

    /// The addresses of a family's servers.
    pub fn servers(&self, family: char) -> Vec<IpAddr> {
        let servers = self.members(family).filter(|c| c.is_server());
        servers.map(|c| c.ip).collect()
    }

    /// The indexes of a family's servers.
    pub fn server_numbers(&self, family: char) -> Vec<usize> {
        let all = self.computers.iter().enumerate();
        let servers =
            all.filter(|(_, c)| c.role.family == family && c.is_member() && c.is_server());
        servers.map(|(at, _)| at).collect()
    }

    /// Makes DNS return all of a cluster's servers to the computer at `at`.
    pub fn see_all(&self, at: IpAddr, family: char) {
        self.net.set_view(at, self.servers(family));
    }

    /// Makes DNS return the full server list to every computer.
    pub fn update_views(&self) {
        for computer in self.computers.iter().filter(|c| !c.is_terminated) {
            self.see_all(computer.ip, computer.role.family);
        }
    }

    /// Advances the simulation to a time, or to its first failure.
    pub fn run_until(&mut self, until: u64) {
        while self.now < until && !story::has_failed() {
            self.now += TICK_MS;
            story::set_speaker("network", self.now);
            self.net.advance(self.now);
            for at in 0..self.computers.len() {
                self.computers[at].run(self.now);
                if self.computers[at].disk.has_died() {
                    self.crash(at);
                }
            }
            if !self.has_checks {
                continue;
            }
            story::set_speaker("oracle", self.now);
            for server in self
                .computers
                .iter()
                .filter(|it| it.is_server() && !it.is_copy)
            {
                if let Some(family) = self.families.get_mut(&server.role.family) {
                    family.states.follow(server, &family.history);
                }
            }
            if self.now.is_multiple_of(LOOK_MS) {
                self.oracle.check(&self.computers);
                self.each_family(Family::look);
            }
            if self.now.is_multiple_of(SURVEY_MS) {
                self.survey();
            }
        }
    }

    /// Lets time pass without checks. The computers after the first `servers` run only every 50 ms,
    /// because waking hundreds at every tick would take most of the time. One that still waits
    /// for its address uses no network, and runs only as often as it looks at its cards.
    pub fn run_fleet(&mut self, servers: usize, ms: u64) {
        const CLIENT_TICK_MS: u64 = 50;
        const WAITING_TICK_MS: u64 = 250;
        for _ in 0..ms / TICK_MS {
            self.now += TICK_MS;
            self.net.advance(self.now);
            let runs_all = self.now.is_multiple_of(CLIENT_TICK_MS);
            let count = if runs_all { usize::MAX } else { servers };
            let runs_waiting = self.now.is_multiple_of(WAITING_TICK_MS);
            for computer in self.computers.iter_mut().take(count) {
                if runs_waiting || !computer.picks_address || computer.agent().is_some() {
                    computer.run(self.now);
                }
            }
        }
    }

    /// Restarts a computer whose disk has stopped in the middle of a write. What a kill leaves
    /// unsynced, a later power cut may still lose.
    fn crash(&mut self, at: usize) {
        if self.rng.random() {
            self.computers[at].kill();
        } else {
            self.computers[at].cut_power(&self.net);
        }
        self.start(at);
    }

    fn survey(&mut self) {
        for computer in &self.computers {
            self.oracle.check_members(computer);
        }
        self.each_family(Family::survey);
        let is_mixed = self.families.values().any(|it| it.reasons.is_mixed());
        if is_mixed && self.families.keys().all(|it| self.lack(*it).is_none()) {
            self.each_family(|family, _| family.reasons.set_mixed([]));
        }
    }

    fn each_family(&mut self, mut check: impl FnMut(&mut Family, &View<'_>)) {
        for (name, family) in &mut self.families {
            let all = self.computers.iter().enumerate();
            let view = View {
                computers: all.filter(|(_, c)| c.role.family == *name).collect(),
                net: &self.net,
                leader: self.oracle.leader(*name),
            };
            check(family, &view);
        }
    }

    /// Whether a family has all its voters, and all its agents are running.
    pub fn is_whole(&self, family: char) -> bool {
        self.members(family).all(Computer::is_running) && self.has_all_voters(family)
    }

    /// Whether the voters of a family are exactly its servers, and keep up.
    pub fn has_all_voters(&self, family: char) -> bool {
        let servers = self.members(family).filter(|c| c.is_server());
        let servers: Vec<_> = servers.map(|c| c.agent()?.raft_id).collect();
        let statuses = self.members(family).filter_map(Computer::raft_status);
        statuses.filter(Status::is_leader).any(|status| {
            let last = status.last_log.map_or(0, |(index, _)| index);
            status.leader.is_some()
                && status.peers.len() == servers.len()
                && status.peers.iter().all(|peer| {
                    let keeps_up = peer.matched.unwrap_or(0) + 20 >= last;
                    servers.contains(&Some(peer.id)) && peer.is_voter && keeps_up
                })
        })
    }

    /// Whether all computers of this group have formed one cluster.
    pub fn is_settled(&self, family: char) -> bool {
        let count = self.members(family).count();
        self.is_whole(family) && self.members(family).all(|c| alive(c) == count)
    }

    /// Fails unless all agents forget the other side of a `LongCut`. An agent that is nearly alone
    /// takes longer, because it has to probe each member itself.
    pub fn await_forgotten(&mut self, side: &[usize]) {
        let until = self.now + 1_000 * self.computers.len() as u64;
        while let Some(listed) = self.listed_across(side) {
            if self.now >= until {
                return story::fail(&format!("reaping: {listed} after the long cut"));
            }
            self.run_until(self.now + 500);
        }
    }

    fn listed_across(&self, side: &[usize]) -> Option<String> {
        let number = |ip: IpAddr| self.computers.iter().rposition(|c| c.ip == ip);
        self.computers
            .iter()
            .enumerate()
            .find_map(|(at, computer)| {
                let members = computer.with(|node| node.members())?;
                // A dead server that autopilot removed is marked as left, and stays listed for a day.
                let mut listed = members.iter().filter(|it| it.status != MemberStatus::Left);
                let member = listed.find(|member| {
                    let other = number(member.info.gossip_addr.ip());
                    other.is_some_and(|other| side.contains(&other) != side.contains(&at))
                })?;
                Some(format!(
                    "{} still lists {}",
                    computer.role.name, member.info.name
                ))
            })
    }

    /// Waits for every family to recover, and fails with a diagnosis on timeout.
    pub fn settle(&mut self) {
        let took = self.settle_within(HEALING_MS);
        self.healed_ms = self.healed_ms.max(took);
    }

    /// Like [`Self::settle`], with another limit. Returns how long it took.
    pub fn settle_within(&mut self, limit_ms: u64) -> u64 {
        let began = self.now;
        let mut counted_from = began;
        while let Some(lack) = self.families.keys().find_map(|it| self.lack(*it)) {
            // An agent that has missed a broadcast learns the news from its next exchange of lists.
            let lists_differ = lack.starts_with(LISTS_DIFFER);
            let limit_ms = match self.computers.iter().map(alive).max() {
                Some(LARGE_CLUSTER..) if lists_differ => NEXT_EXCHANGE_MS,
                _ => limit_ms,
            };
            // A client that the API has throttled has to keep its pause first.
            let clients = self
                .computers
                .iter()
                .filter(|computer| !computer.is_server());
            for client in clients.filter(|client| client.is_on() && !client.is_ready()) {
                let paused_until = self.net.quota(|quota| quota.paused_until(client.ip, began));
                counted_from = counted_from.max(paused_until);
            }
            if self.now >= counted_from + limit_ms {
                self.explain(&format!(
                    "{:?}: {limit_ms} ms after the faults, {lack}",
                    Check::ClusterHeals
                ));
            }
            if story::has_failed() {
                return 0;
            }
            self.run_until(self.now + 500);
        }
        Check::ClusterHeals.count();
        self.tell("all is well");
        self.now - began
    }

    /// What keeps a family from being one cluster that serves all its agents.
    fn lack(&self, family: char) -> Option<String> {
        for computer in self.members(family) {
            let name = &computer.role.name;
            let Some(report) = computer.with(|node| node.health().why()) else {
                return Some(format!("{name} does not run"));
            };
            if !report.is_ready() {
                return Some(format!("{name} reports {}", report.line()));
            }
        }
        if !self.is_whole(family) || self.oracle.clusters(family) != 1 {
            return Some(format!(
                "I6: the voters of family {family} are not its servers"
            ));
        }
        if !self.is_settled(family) {
            return Some(format!("{LISTS_DIFFER} in family {family}"));
        }
        let unserved = self
            .members(family)
            .find(|c| c.has_service && !self.families[&family].is_served(c))?;
        Some(format!(
            "{} has no session, or the catalog is wrong about it",
            unserved.role.name
        ))
    }

    /// Fails the run and reports the state of each computer.
    pub fn explain(&self, failure: &str) {
        for computer in self.computers.iter().filter(|it| it.is_member()) {
            let why = computer.with(|node| node.health().why().line());
            let (name, status) = (&computer.role.name, computer.raft_status());
            self.tell(&format!(
                "{name}: {why:?}; {} alive; {status:?}",
                alive(computer)
            ));
        }
        story::fail(failure);
    }

    /// Runs without faults until every program has been held to the promises of a quiet cluster for
    /// `ms`.
    pub fn stay_quiet(&mut self, ms: u64) {
        let all = self
            .computers
            .iter()
            .enumerate()
            .filter(|(_, it)| it.is_member());
        let from = all.map(|(at, it)| self.families[&it.role.family].conditions.quiet_from(at));
        self.run_until(from.max().unwrap_or(0).max(self.now) + ms);
    }

    /// Stops the programs. Then writes through every agent, reads all that was acknowledged, waits
    /// for the short sessions to expire, and compares the servers.
    pub fn ask_all(&mut self) {
        self.each_family(|family, _| family.history.lock().is_stopped = true);
        let missing = Arc::new(Mutex::new(BTreeSet::new()));
        for computer in self.computers.iter().filter(|c| c.is_member()) {
            let Some(agent) = computer.agent() else {
                continue;
            };
            let name = computer.role.name.clone();
            missing.lock().unwrap().insert(name.clone());
            let history = self.families[&computer.role.family].history.clone();
            let (reads, missing) = (computer.is_server(), Arc::clone(&missing));
            let token = computer
                .role
                .security
                .as_ref()
                .map_or(APPLICATION, |_| EXPIRING);
            computer.spawn(async move {
                // A connection broken by an earlier fault may fail only now, so retry. The write is
                // idempotent, and the caller enforces a deadline.
                while agent
                    .send(token, "PUT /v1/kv/app/last", "word")
                    .await
                    .status
                    != 200
                {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                if reads {
                    Check::ReadIsLinearizable.passes(read_all(&agent, &history).await);
                }
                missing.lock().unwrap().remove(&name);
            });
        }
        let (until, mut is_done) = (self.now + 30_000, false);
        while !is_done && !story::has_failed() {
            if self.now >= until {
                let missing = missing.lock().unwrap();
                story::fail(&format!(
                    "no last write through {missing:?}, or a server lags"
                ));
            }
            self.run_until(self.now + LOOK_MS);
            is_done = missing.lock().unwrap().is_empty();
            self.each_family(|family, view| {
                is_done &= family.states.is_everywhere(view) && !family.awaits_expiry()
            });
        }
        self.each_family(Family::survey);
    }

    /// Picks a random element.
    pub fn choose<T: Copy>(&mut self, from: &[T]) -> Option<T> {
        if from.is_empty() {
            return None;
        }
        let at = self.rng.random_range(0..from.len());
        Some(from[at])
    }
}
