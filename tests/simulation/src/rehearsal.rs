//! A year in the life of servers in a scaling group, with the quiet times left out. A client writes
//! throughout, and nobody runs a command. Half of the runs are secured.

pub mod comparison;
pub mod forks;
#[path = "../../support/scaling_group.rs"]
#[expect(
    dead_code,
    reason = "servers that hang need the user data, which runs only with real agents"
)]
mod scaling_group;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use comparison::Outcome;
use quorate_base::types::ClusterId;
use quorate_raft::Status;
use rand::RngExt as _;
use rand::rngs::StdRng;
use scaling_group::{Event, Group, Operation, Policy};

use crate::checks::Check;
use crate::computer::{Computer, Role};
use crate::process::Response;
use crate::security::Security;
use crate::workload::Load;
use crate::world::World;
use crate::zones::Vendor;
use crate::{cloud, entropy, store, story};

const FAMILY: char = 'x';
/// The index of the client that writes.
const WRITER: usize = 0;
const OPERATIONS: usize = 6;
const BACKUP_INTERVAL_MS: u64 = 120_000;
/// The manual's time from the start of the replacements until the cluster serves.
const RETURN_MS: u64 = 60_000;
/// The longest pause in the writes while a majority stays: an election, and the client's search
/// for another server.
const PAUSE_MS: u64 = 15_000;
/// The time for a whole operation. A refresh of five slow machines takes longest.
const OPERATION_MS: u64 = 1_500_000;

/// The value of `cloud.enabled` on all agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cloud {
    Enabled,
    Disabled,
}

struct Run {
    cloud: Cloud,
    /// Draws only the operations, so that they do not depend on what the agents do.
    rng: StdRng,
    world: World,
    vendor: Vendor,
    security: Option<Arc<Security>>,
    group: Group,
    /// The computer of each instance that exists.
    computers: BTreeMap<u8, usize>,
    /// The computers that the present operation has terminated.
    terminated: Vec<usize>,
    /// When an instance last booted or ended.
    changed_at: u64,
    /// Each write is a key named after its time. These were acknowledged.
    written: Arc<Mutex<BTreeSet<u64>>>,
    /// The clusters that have had a server that was ready, in their order.
    clusters: Vec<ClusterId>,
}

/// Runs the year of a seed. Every tenth has ten times the clients.
pub fn run(seed: u64, cloud: Cloud) {
    let mut run = Run::start(seed, cloud, 120_000);
    for _ in 0..OPERATIONS {
        let operations = run.draw();
        run.operate(&operations);
    }
    run.move_disks();
}

impl Run {
    /// Starts the clients and three servers. A machine boots within `slowest_ms`.
    fn start(seed: u64, cloud: Cloud, slowest_ms: u64) -> Self {
        let mut world = World::without_checks();
        let fastest = world.rng.random_range(5_000..=slowest_ms);
        let policy = Policy {
            launches_first: seed % 4 < 2,
            hook_ms: (!seed.is_multiple_of(3)).then_some(60_000),
            spot_notice_ms: 120_000,
            boot_ms: fastest..=world.rng.random_range(fastest..=slowest_ms),
            abandon_ms: 60_000,
            shutdown_ms: 10_000,
        };
        world.tell(&format!("{policy:?}"));
        let mut run = Self {
            cloud,
            rng: entropy::rng(4),
            world,
            vendor: Vendor::default(),
            security: (seed % 2 == 1).then(|| Security::new(0)),
            group: Group::new(policy, entropy::rng(3)),
            computers: BTreeMap::new(),
            terminated: Vec::new(),
            changed_at: 0,
            written: Arc::default(),
            clusters: Vec::new(),
        };
        for _ in 0..if seed % 10 == 9 { 10 } else { 1 } {
            let client = run.add('a', false);
            run.world.start(client);
        }
        run.operate(&[Operation::Resize(3)]);
        run
    }

    fn draw(&mut self) -> Vec<Operation> {
        let size = self.computers.len();
        let count = self.rng.random_range(1..=size.max(1));
        match self.rng.random_range(0..12) {
            0 => vec![Operation::Deploy],
            1 => vec![Operation::DeployBroken],
            2 | 3 => vec![Operation::Resize(if size == 3 { 5 } else { 3 })],
            4 => vec![Operation::Resize(0), Operation::Resize(3)],
            5 | 6 => vec![Operation::Terminate(count)],
            7 => vec![Operation::Interrupt(count)],
            8 => vec![Operation::LoseZone],
            _ => vec![Operation::Lose(count)],
        }
    }

    /// Carries out the operations, and checks what they have cost.
    fn operate(&mut self, operations: &[Operation]) {
        let began = self.world.now;
        let size = self.computers.len();
        let clusters = self.clusters.len();
        let mut taken = 0;
        self.terminated.clear();
        for operation in operations {
            self.world.tell(&format!("the group: {operation:?}"));
            taken += self.group.begin(*operation, self.world.now);
            self.until(Check::GroupSettles, OPERATION_MS, |run| {
                run.group.is_settled()
            });
        }
        let settled = self.world.now;
        let left_ms = (self.changed_at + RETURN_MS).saturating_sub(settled);
        self.until(Check::ClusterReturns, left_ms, |run| {
            run.last_write() > run.changed_at
        });
        self.until(Check::EveryServerVotes, RETURN_MS, |run| {
            run.world.has_all_voters(FAMILY)
        });
        let is_sudden = matches!(operations, [Operation::Lose(_) | Operation::LoseZone]);
        let is_replaced = self.clusters.len() > clusters;
        let pause = self.longest_pause(began);
        // The promises hold with the setting. Without it, the year goes on while the cluster returns.
        let is_promised = self.cloud == Cloud::Enabled;
        if is_promised && taken * 2 < size {
            Check::MajorityKeepsServing.that(!is_replaced && pause <= PAUSE_MS, || {
                format!(
                    "{operations:?}: no write for {pause} ms, in {:?}",
                    self.clusters
                )
            });
        }
        let may_be_lost_since = match (is_sudden && is_replaced, taken < size) {
            (false, _) => u64::MAX,
            // The survivor may lack the write that was on its way.
            (true, true) => began - 1_000,
            (true, false) => began.saturating_sub(BACKUP_INTERVAL_MS + 5_000),
        };
        let lost_writes = self.check_writes(|time| {
            !is_promised || (may_be_lost_since..=began + 1_000).contains(&time)
        });
        if !story::has_failed() {
            let outcome = Outcome {
                operations: format!("{operations:?}"),
                pause_ms: pause,
                lost_writes,
                is_replaced,
            };
            println!("{}", outcome.line());
        }
        if is_sudden && is_replaced {
            self.return_with_old_disks();
        }
    }

    /// Starts the lost servers' disks on new machines. `pass` checks that they do not serve.
    fn return_with_old_disks(&mut self) {
        let lost = self.terminated.clone();
        let returned: Vec<_> = lost.into_iter().map(|at| self.attach_disk(at)).collect();
        self.pass(20_000);
        for at in returned {
            let read = self.request(at, "GET /v1/kv/w/?keys&stale");
            let status = read.map(|read| read.status);
            Check::ReturnedDisksDoNotServe.that(status != Some(200), || format!("computer {at}"));
            self.end(at);
        }
        self.pass(30_000);
    }

    /// Moves all disks to new machines, as when the pods of a stateful set are deleted.
    fn move_disks(&mut self) {
        let clusters = self.clusters.len();
        for (id, old) in self.computers.clone() {
            self.end(old);
            let new = self.attach_disk(old);
            self.computers.insert(id, new);
        }
        let moved = self.world.now;
        self.until(Check::MovedDisksServe, RETURN_MS, |run| {
            run.last_write() > moved && run.clusters.len() == clusters
        });
        self.check_writes(|_| false);
    }

    fn attach_disk(&mut self, old: usize) -> usize {
        let at = self.copy_disk(old);
        self.world.start(at);
        at
    }

    fn copy_disk(&mut self, old: usize) -> usize {
        let role = self.world.computers[old].role.clone();
        let ip = self.world.new_ip();
        let at = self.world.add_from(old, role, ip);
        self.list(at, 'a');
        at
    }

    fn last_write(&self) -> u64 {
        self.written.lock().unwrap().last().copied().unwrap_or(0)
    }

    fn longest_pause(&self, since: u64) -> u64 {
        let mut times = vec![since];
        times.extend(self.written.lock().unwrap().range(since..));
        let pauses = times.windows(2).map(|pair| pair[1] - pair[0]);
        pauses.max().unwrap_or(0)
    }

    /// Returns how many acknowledged writes are lost.
    fn check_writes(&mut self, may_be_lost: impl Fn(u64) -> bool) -> usize {
        let mut lost = self.written.lock().unwrap().clone();
        let listed = self.request(WRITER, "GET /v1/kv/w/?keys&consistent");
        if story::has_failed() {
            return 0;
        }
        let keys = listed.as_ref().map(Response::json).unwrap_or_default();
        for key in keys.as_array().into_iter().flatten() {
            lost.remove(&key.as_str().unwrap()["w/".len()..].parse::<u64>().unwrap());
        }
        Check::WritesOutlastTheServers.that(lost.iter().copied().all(may_be_lost), || {
            let status = listed.map(|listed| listed.status);
            format!(
                "lost from {:?} to {:?} ms; the list gave {status:?}",
                lost.first(),
                lost.last()
            )
        });
        self.written
            .lock()
            .unwrap()
            .retain(|time| !lost.contains(time));
        lost.len()
    }

    fn add(&mut self, zone: char, is_server: bool) -> usize {
        let mut words = vec![format!("--retry-join={}", cloud::JOIN)];
        if self.cloud == Cloud::Enabled {
            words.push(r#"--hcl=cloud { enabled = true provider = "aws" }"#.to_owned());
        }
        words.extend(is_server.then(|| format!(
            r#"--hcl=backup {{ url = "s3://backups?endpoint=http://{}" key = "MDEyMzQ1Njc4OWFiY2RlZg=="
            interval = "{BACKUP_INTERVAL_MS}ms" retain = 3 restore_at_bootstrap = true }}"#,
            store::HOST
        )));
        let role = Role {
            name: format!("{FAMILY}-{zone}{}", self.world.computers.len()),
            family: FAMILY,
            expect: is_server.then_some(3),
            reconnect: Duration::from_hours(72),
            words,
            security: self.security.clone(),
        };
        let ip = self.world.new_ip();
        let at = self.world.add(role, ip);
        self.list(at, zone);
        at
    }

    /// Makes a new computer known to the cloud.
    fn list(&mut self, at: usize, zone: char) {
        let computer = &mut self.world.computers[at];
        let is_server = computer.is_server();
        computer.proof.instance = (self.security.is_some() && !is_server).then_some(at);
        computer.vendor = Some(self.vendor.launch(at, zone, is_server));
        computer.load = Load::None;
        computer.has_service = false;
        self.world.update_views();
    }

    fn end(&mut self, at: usize) {
        self.world.terminate(at);
        self.vendor
            .records()
            .machines
            .get_mut(&at)
            .unwrap()
            .is_terminated = true;
    }

    fn carry_out(&mut self, id: u8, event: Event) {
        if let Event::Launch { zone } = event {
            let at = self.add(zone, true);
            self.computers.insert(id, at);
        }
        let at = self.computers[&id];
        let now = self.world.now;
        self.world.tell(&format!(
            "{}: {event:?}",
            self.world.computers[at].role.name
        ));
        let announce = |lead_ms: u64| {
            let mut records = self.vendor.records();
            records.machines.get_mut(&at).unwrap().notice = Some((now + lead_ms, true));
        };
        match event {
            Event::Launch { .. } | Event::Boot { is_broken: true } => {}
            Event::Boot { is_broken: false } => {
                self.world.start(at);
                self.changed_at = now;
            }
            // The provider assumes this time, because the group names none.
            Event::ScaleInNotice => announce(30_000),
            Event::SpotNotice { lead_ms } => announce(lead_ms),
            Event::Hang => self.world.computers[at].pause(),
            Event::Sigterm => self.world.computers[at].send_sigterm(),
            Event::Terminated => {
                self.end(at);
                self.computers.remove(&id);
                self.terminated.push(at);
                self.changed_at = now;
            }
        }
    }

    fn token(&self) -> String {
        let security = self.security.as_ref();
        security
            .map(|security| security.management_token())
            .unwrap_or_default()
    }

    /// Sends a request to an agent, and waits for the answer.
    fn request(&mut self, at: usize, request: &str) -> Option<Response> {
        let request = request.to_owned();
        let agent = self.world.computers[at].agent()?;
        let token = self.token();
        let (sender, answer) = std::sync::mpsc::channel();
        self.world.computers[at].spawn(async move {
            drop(sender.send(agent.send(&token, &request, "").await));
        });
        (0..20).find_map(|_| {
            self.pass(1_000);
            answer.try_recv().ok()
        })
    }

    fn write(&self) {
        let writer = &self.world.computers[WRITER];
        let Some(agent) = writer.agent() else { return };
        let token = self.token();
        let now = self.world.now;
        let written = Arc::clone(&self.written);
        writer.spawn(async move {
            if agent
                .send(&token, &format!("PUT /v1/kv/w/{now}"), "")
                .await
                .status
                == 200
            {
                written.lock().unwrap().insert(now);
            }
        });
    }

    /// Lets time pass in whole seconds. Once a cluster has served, no earlier one may serve again.
    fn pass(&mut self, ms: u64) {
        let end = self.world.now + ms;
        while self.world.now < end && !story::has_failed() {
            let is_ready = |id| completes_hook(&self.world.computers[self.computers[&id]]);
            for (id, event) in self.group.advance(self.world.now, is_ready) {
                self.carry_out(id, event);
            }
            self.write();
            self.world.run_until(self.world.now + 1_000);
            let serving = self.world.members(FAMILY);
            let serving = serving.filter(|computer| computer.is_server() && computer.is_ready());
            for cluster in serving.filter_map(Computer::cluster) {
                if !self.clusters.contains(&cluster) {
                    self.clusters.push(cluster);
                }
                Check::OneClusterHasTheHistory.that(self.clusters.last() == Some(&cluster), || {
                    format!("{cluster} serves after its successor")
                });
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
            self.pass(1_000);
        }
        check.count();
        self.world.tell(&format!("{check:?}"));
    }
}

/// As in the user data of the module for AWS, a server has to be ready and to vote.
fn completes_hook(server: &Computer) -> bool {
    let votes = |status: Status| status.voters().any(|voter| voter.id == status.id);
    server.is_ready() && server.raft_status().is_some_and(votes)
}
