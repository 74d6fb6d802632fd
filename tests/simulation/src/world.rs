//! The simulated world: computers, the network and time. A *family* is a group of agents meant to
//! form one cluster; a run has one or two.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::http::{Consistency, Node, Read};
use quorate::state::{Command, Query};
use quorate::types::MemberStatus;
use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::clients::value_of;
use crate::computer::{Computer, Role, Running};
use crate::disk::Disk;
use crate::entropy;
use crate::history::History;
use crate::isolation::Isolation;
use crate::net::{Net, TICK_MS};
use crate::oracle::{Oracle, alive, configuration};
use crate::reasons::Reasons;
use crate::security::EXPIRING;
use crate::story;

/// The interval between invariant checks, in milliseconds.
const LOOK_MS: u64 = 50;
/// The interval between the checks that visit every agent, in milliseconds.
const SURVEY_MS: u64 = 250;
/// How soon after the last fault every agent must be ready and served, in milliseconds.
const CALM_MS: u64 = 90_000;

/// What is recorded and checked for one family.
#[derive(Debug, Default)]
pub struct Family {
    /// The operations on keys.
    pub history: History,
    /// The faults so far.
    pub reasons: Reasons,
    isolation: Isolation,
}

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
        computer.start(&net, &history);
    }

    /// Notes that a computer has lost its raft data.
    pub fn wiped(&mut self, at: usize) {
        self.oracle.wiped(at);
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
            for computer in &mut self.computers {
                computer.run(self.now);
            }
            story::set_speaker("oracle", self.now);
            if self.now.is_multiple_of(LOOK_MS) {
                self.oracle.check(&self.computers);
            }
            if self.now.is_multiple_of(SURVEY_MS) {
                self.survey();
            }
        }
    }

    fn survey(&mut self) {
        for computer in &self.computers {
            self.oracle.check_members(computer);
        }
        for (name, family) in &mut self.families {
            let all = self.computers.iter().enumerate();
            let ours: Vec<_> = all.filter(|(_, c)| c.role.family == *name).collect();
            family.reasons.check(&ours, &self.net);
            family
                .isolation
                .check(&ours, &self.net, self.oracle.leader(*name));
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
        self.members(family).any(|computer| {
            let Some(configuration) = configuration(computer) else {
                return false;
            };
            let last = configuration.peers.iter().map(|peer| peer.last_index).max();
            let leads = |p: &quorate::http::RaftPeer| p.is_leader && p.name == computer.role.name;
            configuration.peers.len() == servers.len()
                && configuration
                    .peers
                    .iter()
                    .all(|peer| servers.contains(&Some(peer.raft_id)))
                && configuration.peers.iter().any(leads)
                && configuration
                    .peers
                    .iter()
                    .all(|peer| peer.is_voter && peer.last_index + 20 >= last.unwrap_or(0))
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
                    let other = number(member.says.gossip_addr.ip());
                    other.is_some_and(|other| side.contains(&other) != side.contains(&at))
                })?;
                Some(format!(
                    "{} still lists {}",
                    computer.role.name, member.says.name
                ))
            })
    }

    /// Waits for every family to recover, and fails with a diagnosis on timeout.
    pub fn settle(&mut self) {
        let families: Vec<char> = self.families.keys().copied().collect();
        let began = self.now;
        while let Some((family, lack)) = families.iter().find_map(|it| Some((*it, self.lack(*it)?)))
        {
            if story::has_failed() {
                return;
            }
            if self.now >= began + CALM_MS {
                let seconds = CALM_MS / 1_000;
                return self.explain(
                    family,
                    &format!("healing: {seconds} s after the faults, {lack}"),
                );
            }
            self.run_until(self.now + 500);
        }
        self.healed_ms = self.healed_ms.max(self.now - began);
        self.tell("all is well");
    }

    /// What keeps a family from being one cluster that serves all its agents.
    fn lack(&self, family: char) -> Option<String> {
        for computer in self.members(family) {
            let name = &computer.role.name;
            let Some(report) = computer.with(|node| node.why()) else {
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
            return Some(format!("the member lists of family {family} differ"));
        }
        let isolation = &self.families[&family].isolation;
        let unserved = self
            .members(family)
            .find(|c| c.has_service && !isolation.is_served(c))?;
        Some(format!(
            "{} has no session or is not in DNS",
            unserved.role.name
        ))
    }

    /// Fails the run and reports the state of each computer in a family.
    pub fn explain(&self, family: char, failure: &str) {
        for computer in self.members(family) {
            let own = computer.with(Node::own);
            let stats = own.map(|own| own.stats["quorate"].clone());
            let peers = configuration(computer).map(|c| c.peers);
            self.tell(&format!(
                "{}: on {} alive {} {stats:?} {peers:?}",
                computer.role.name,
                computer.is_on(),
                alive(computer)
            ));
        }
        story::fail(failure);
    }

    /// Writes through every agent, and reads all that was acknowledged.
    pub fn ask_all(&mut self) {
        let missing = Arc::new(Mutex::new(BTreeSet::new()));
        for computer in self.computers.iter().filter(|c| c.is_member()) {
            let Some(agent) = computer.agent() else {
                continue;
            };
            let name = computer.role.name.clone();
            missing.lock().unwrap().insert(name.clone());
            let history = self.families[&computer.role.family].history.clone();
            let history = if computer.has_writers {
                history
            } else {
                History::default()
            };
            let (is_secured, missing) = (computer.role.security.is_some(), Arc::clone(&missing));
            computer.spawn(async move {
                if let Err(error) = last_word(&*agent.application, &history).await {
                    story::fail(&format!("{name}: {error}"));
                }
                if is_secured {
                    check_access(&agent).await;
                }
                missing.lock().unwrap().remove(&name);
            });
        }
        let until = self.now + 30_000;
        while self.now < until && !missing.lock().unwrap().is_empty() && !story::has_failed() {
            self.run_until(self.now + 100);
        }
        let missing = missing.lock().unwrap();
        if !missing.is_empty() && !story::has_failed() {
            story::fail(&format!("no last word from {missing:?}"));
        }
    }
}

/// Checks that default deny holds, and that no wrong clock has ended a token early.
async fn check_access(agent: &Running) {
    for (token, status) in [("", 403), (EXPIRING, 404)] {
        let found = agent.get(token, "/v1/kv/absent").await;
        if found != Err(status) {
            story::fail(&format!(
                "a read with token {token:?} gave {found:?}, not {status}"
            ));
        }
    }
}

/// A write, and a read of every key.
async fn last_word(node: &dyn Node, history: &History) -> Result<(), String> {
    let command = Command::KvSet {
        key: "last".to_owned(),
        value: "word".into(),
        flags: 0,
        cas: None,
    };
    // A connection broken by an earlier fault may fail only now, so retry. The write is idempotent,
    // and the caller enforces a deadline.
    while node.apply(command.clone()).await.is_err() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    for (key, acknowledged) in history.acknowledged() {
        let began = story::now();
        let read = Read {
            query: Query::KvGet { key: key.clone() },
            consistency: Consistency::Default,
            min_index: None,
            wait: Duration::ZERO,
        };
        let found = node.read(read).await.map_err(|error| error.to_string())?;
        let value = value_of(&found.answer);
        if value < acknowledged {
            return Err(format!(
                "{key} holds {value}, but {acknowledged} was acknowledged"
            ));
        }
        history.read(&key, value, (began, story::now()))?;
    }
    Ok(())
}

impl World {
    /// Picks a random element.
    pub fn choose<T: Copy>(&mut self, from: &[T]) -> Option<T> {
        if from.is_empty() {
            return None;
        }
        let at = self.rng.random_range(0..from.len());
        Some(from[at])
    }
}
