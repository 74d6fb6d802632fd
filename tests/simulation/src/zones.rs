//! A cluster in three zones whose agents know their cloud. Machines get notices, are terminated,
//! stopped or cut off, while the cloud misbehaves and leaders are lost. Half of the runs are secured.

mod vendor;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::types::Health;
use quorate_raft::Status;
use quorate_state::{Answer, Query};
use rand::RngExt as _;

pub use vendor::{Trouble, Vendor};

use crate::checks::{Check, agent_nodes};
use crate::computer::{Computer, Role};
use crate::coverage::counted;
use crate::net::What;
use crate::security::Security;
use crate::story;
use crate::workload::Load;
use crate::world::World;

const FAMILY: char = 'x';
/// The first three bootstrap the cluster, so one zone begins with a majority.
const SERVER_ZONES: [char; 5] = ['a', 'a', 'b', 'c', 'b'];
const CLIENTS: usize = 8;
const ROUNDS: usize = 6;
/// The manual's times in milliseconds: from a notice to the drain, from the end of the cloud's trouble
/// to a removal after the longest pause between two calls, and the same without trouble.
const DRAIN_MS: u64 = 10_000;
const REMOVAL_AFTER_TROUBLE_MS: u64 = 100_000;
const REMOVAL_MS: u64 = 60_000;

counted! {
    /// What happens to a machine.
    pub enum Fate {
        ClientGetsNotice,
        LeaderGetsNotice,
        NoticeIsWithdrawn,
        Terminated,
        Stopped,
        CutOff,
    }
}

struct Run {
    world: World,
    vendor: Vendor,
    security: Option<Arc<Security>>,
    /// The computers that have been in the catalog, and must stay there.
    listed: BTreeSet<usize>,
    /// The kinds of trouble take turns, so that a few seeds reach all.
    troubles: usize,
}

/// Runs the scenario of a seed. Every fifth has ten times the clients.
pub fn run(seed: u64) {
    let mut run = Run {
        world: World::new(),
        vendor: Vendor::default(),
        security: (seed % 2 == 1).then(|| Security::new(0)),
        listed: BTreeSet::new(),
        troubles: seed as usize * 3,
    };
    let (clients, rounds) = if seed % 5 == 4 {
        (CLIENTS * 10, 2)
    } else {
        (CLIENTS, ROUNDS)
    };
    for (n, zone) in SERVER_ZONES.into_iter().enumerate() {
        run.launch(zone, true);
        if n == 2 {
            run.until(Check::ClusterHeals, 30_000, Run::is_whole);
        }
    }
    (0..clients).for_each(|n| run.launch(SERVER_ZONES[n % 4], false));
    for _ in 0..rounds {
        run.until(Check::ClusterHeals, 120_000, Run::is_whole);
        run.until(
            Check::VotersAreInDifferentZones,
            40_000,
            Run::has_spread_voters,
        );
        if !story::has_failed() {
            run.round();
        }
    }
    run.until(Check::ClusterHeals, 120_000, Run::is_whole);
}

impl Run {
    fn launch(&mut self, zone: char, is_server: bool) {
        let (at, ip) = (self.world.computers.len(), self.world.new_ip());
        let words = [
            "--retry-join=servers.example",
            r#"--hcl=cloud { enabled = true provider = "aws" }"#,
            r#"--hcl=autopilot { redundancy_zone_tag = "quorate-zone" }"#,
        ];
        let role = Role {
            name: format!("{FAMILY}-{zone}{at}"),
            family: FAMILY,
            expect: is_server.then_some(3),
            reconnect: Duration::from_hours(72),
            words: words.map(str::to_owned).into(),
            security: self.security.clone(),
        };
        self.world.add(role, ip);
        let computer = &mut self.world.computers[at];
        computer.proof.instance = (self.security.is_some() && !is_server).then_some(at);
        computer.vendor = Some(self.vendor.launch(at, zone, is_server));
        computer.load = if is_server { Load::Keys } else { Load::None };
        computer.has_service = false;
        self.world.update_views();
        self.world.start(at);
    }

    fn round(&mut self) {
        let fate = self.world.choose(Fate::ALL).unwrap();
        fate.count();
        let is_client = |(_, it): &(usize, &Computer)| it.is_member() && !it.is_server();
        let clients = self.world.computers.iter().enumerate().filter(is_client);
        let clients: Vec<usize> = clients.map(|it| it.0).collect();
        let at = match fate {
            Fate::LeaderGetsNotice => self.world.leader(FAMILY).unwrap(),
            _ => self.world.choose(&clients).unwrap(),
        };
        self.world
            .tell(&format!("{fate:?}: {}", self.world.computers[at].role.name));
        match fate {
            Fate::ClientGetsNotice | Fate::LeaderGetsNotice => self.announce_end(at),
            Fate::NoticeIsWithdrawn => self.withdraw_notice(at),
            // In a large run, more machines vanish than one call can ask about.
            Fate::Terminated if clients.len() > CLIENTS => {
                self.terminate(&clients[..clients.len() * 2 / 3])
            }
            Fate::Terminated => self.terminate(&[at]),
            Fate::Stopped | Fate::CutOff => self.interrupt(at, fate),
        }
    }

    fn announce_end(&mut self, at: usize) {
        let end = self.world.now + self.world.rng.random_range(30_000..=120_000);
        self.set_notice(at, Some((end, true)));
        let computer = &mut self.world.computers[at];
        (computer.is_terminated, computer.is_leaving) = (true, true);
        self.until(Check::NoticeDrains, DRAIN_MS, |it| {
            it.is_drained(at) && it.world.leader(FAMILY) != Some(at)
        });
        // What is known stays in force.
        self.trouble(end - self.world.now);
        self.until(Check::NoticeEndsInALeave, end - self.world.now, |it| {
            it.health(at).is_none()
        });
        self.wait(end.saturating_sub(self.world.now));
        self.replace(&[at]);
    }

    fn withdraw_notice(&mut self, at: usize) {
        let is_final = self.world.rng.random();
        self.set_notice(at, Some((self.world.now + 120_000, is_final)));
        self.until(Check::NoticeDrains, DRAIN_MS, |it| it.is_drained(at));
        self.wait(if is_final { 20_000 } else { 130_000 });
        self.set_notice(at, None);
        self.until(Check::WithdrawnNoticeIsUndone, DRAIN_MS, |it| {
            !it.is_drained(at)
        });
    }

    fn terminate(&mut self, victims: &[usize]) {
        self.end(victims);
        let troubled_ms = self.trouble(40_000);
        self.lose_leader_at_times();
        self.wait(troubled_ms);
        let limit = if troubled_ms > 0 {
            REMOVAL_AFTER_TROUBLE_MS
        } else {
            REMOVAL_MS
        };
        self.until(Check::TerminatedMachineGoes, limit, |run| {
            let mut all = run.world.members(FAMILY);
            let is_victim = |name: &str| {
                victims
                    .iter()
                    .any(|at| run.world.computers[*at].role.name == name)
            };
            victims.iter().all(|at| run.health(*at).is_none())
                && all.all(|it| {
                    it.with(|node| {
                        node.members()
                            .iter()
                            .any(|member| is_victim(member.info.name.as_str()))
                    }) != Some(true)
                })
        });
        self.replace(victims);
    }

    /// The machine is unreachable for a while, but exists. `wait` checks that it stays listed.
    fn interrupt(&mut self, at: usize, fate: Fate) {
        let (net, ip) = (self.world.net.clone(), self.world.computers[at].ip);
        if fate == Fate::Stopped {
            self.world.computers[at].cut_power(&net);
        }
        for other in self
            .world
            .computers
            .iter()
            .filter(|it| fate == Fate::CutOff && it.ip != ip)
        {
            net.cut(ip, other.ip, What::All);
            net.cut(other.ip, ip, What::All);
        }
        self.wait(8_000);
        let troubled_ms = self.trouble(40_000);
        self.lose_leader_at_times();
        self.wait(troubled_ms + 25_000);
        net.heal();
        if fate == Fate::Stopped {
            self.world.start(at);
        }
    }

    /// Lets the cloud misbehave in two of three cases. Returns for how long, in milliseconds.
    fn trouble(&mut self, most_ms: u64) -> u64 {
        if self.world.rng.random_ratio(1, 3) {
            return 0;
        }
        self.troubles += 1;
        let trouble = Trouble::ALL[self.troubles % Trouble::ALL.len()];
        trouble.count();
        let ms = if trouble == Trouble::TerminatesClients {
            9_000
        } else {
            most_ms
        };
        self.world
            .tell(&format!("the cloud {trouble:?} for {ms} ms"));
        self.vendor.records().trouble = Some((trouble, self.world.now + ms));
        ms
    }

    fn lose_leader_at_times(&mut self) {
        let after_ms = self.world.rng.random_range(0..40_000);
        if after_ms < 20_000 {
            self.wait(after_ms);
            let leader = self.world.leader(FAMILY).unwrap();
            self.world.computers[leader].kill();
            self.wait(6_000);
            self.world.start(leader);
        }
    }

    fn end(&mut self, victims: &[usize]) {
        for at in victims {
            self.world.terminate(*at);
            self.vendor
                .records()
                .machines
                .get_mut(at)
                .unwrap()
                .is_terminated = true;
        }
    }

    fn replace(&mut self, victims: &[usize]) {
        self.end(victims);
        self.vendor.records().trouble = None;
        for at in victims {
            let zone = self.vendor.records().machines[at].zone;
            self.launch(zone, self.world.computers[*at].is_server());
        }
    }

    fn set_notice(&self, at: usize, notice: Option<(u64, bool)>) {
        self.vendor.records().machines.get_mut(&at).unwrap().notice = notice;
    }

    fn check_of(&self, at: usize, id: &str) -> Option<Health> {
        let node = self.world.computers[at].role.name.clone();
        let (_, Answer::NodeItems(items)) =
            self.world.state(FAMILY).query(&Query::NodeItems { node })
        else {
            unreachable!("the answer fits its query");
        };
        let checks = items?.checks;
        Some(checks.iter().find(|it| it.check.id == id)?.check.status)
    }

    fn health(&self, at: usize) -> Option<Health> {
        self.check_of(at, "serfHealth")
    }

    fn is_drained(&self, at: usize) -> bool {
        self.check_of(at, "_cloud_notice") == Some(Health::Critical)
    }

    /// Whether all agents are ready and healthy, and have published their instance.
    fn is_whole(&self) -> bool {
        let nodes = agent_nodes(self.world.state(FAMILY));
        let placed = nodes.iter().filter(|(it, health)| {
            *health == Health::Passing && it.info.meta.contains_key("quorate-instance")
        });
        placed.count() == self.world.members(FAMILY).count()
            && self.world.members(FAMILY).all(Computer::is_ready)
    }

    fn has_spread_voters(&self) -> bool {
        let mut statuses = self.world.members(FAMILY).filter_map(Computer::raft_status);
        statuses.find(Status::is_leader).is_some_and(|status| {
            let mut zones: Vec<_> = status.voters().map(|it| &it.peer.name[2..3]).collect();
            zones.sort_unstable();
            zones == ["a", "b", "c"] && status.peers.len() == SERVER_ZONES.len()
        })
    }

    fn wait(&mut self, ms: u64) {
        let end = self.world.now + ms;
        while self.world.now < end && !story::has_failed() {
            self.world.run_until(end.min(self.world.now + 500));
            for at in 0..self.world.computers.len() {
                let (computer, is_listed) = (&self.world.computers[at], self.health(at).is_some());
                // Autopilot removes a dead server that a spare has replaced.
                if computer.is_member()
                    && !computer.is_server()
                    && (is_listed || self.listed.contains(&at))
                {
                    Check::LiveMemberStays.that(is_listed, || computer.role.name.clone());
                    self.listed.insert(at);
                }
            }
        }
    }

    fn until(&mut self, check: Check, limit_ms: u64, is_so: impl Fn(&Self) -> bool) {
        let end = self.world.now + limit_ms;
        while !story::has_failed() && !is_so(self) {
            if self.world.now >= end {
                return self
                    .world
                    .explain(&format!("{check:?}: not within {limit_ms} ms"));
            }
            self.wait(500);
        }
        check.count();
        self.world.tell(&format!("{check:?}"));
    }
}
