//! A cluster with scheduled backups loses all its servers, and blank ones start. Nobody runs a
//! command, unless the stored list of servers is out of date. Half of the runs are secured, and every tenth has ten times the clients.
//!
//! The old servers and the clients are the family `x`; `y` and `z` are groups of new servers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_api::backups::Source;
use quorate_base::types::ClusterId;
use rand::RngExt as _;

use crate::checks::Check;
use crate::computer::{Computer, Role};
use crate::coverage::counted;
use crate::net::What;
use crate::security::Security;
use crate::workload::Load;
use crate::world::World;
use crate::zones::{Trouble, Vendor};
use crate::{cloud, store, story};

/// The manual's time from the start of the new servers until all serve, in milliseconds.
const RETURN_MS: u64 = 60_000;
/// The time for any other stage. It allows for a store that fails.
const STAGE_MS: u64 = 180_000;
/// How many backups a cluster keeps.
const RETAIN: usize = 3;
/// The share of the requests that a troubled store fails.
const FAILURES: f64 = 0.15;

counted! {
    /// How the servers are lost.
    pub enum Loss {
        AllAreTerminated,
        TwoGroupsStart,
        OldOnesStillExist,
        /// The servers were replaced while the store was down, and are only stopped.
        ListIsOutOfDate,
        SuccessorIsLostToo,
        /// Any new server from its start, or the first leader.
        OneServerLacksTheStore,
    }
}

struct Run {
    world: World,
    vendor: Vendor,
    security: Option<Arc<Security>>,
    old: Option<ClusterId>,
    /// The highest index that a read has shown, in the lost clusters and in any.
    lost_index: u64,
    index: Arc<AtomicU64>,
}

/// Runs the scenario of a seed.
pub fn run(seed: u64) {
    let loss = Loss::ALL[seed as usize / 2 % Loss::ALL.len()];
    loss.count();
    let mut run = Run {
        world: World::new(),
        vendor: Vendor::default(),
        security: (seed % 2 == 1).then(|| Security::new(0)),
        old: None,
        lost_index: 0,
        index: Arc::default(),
    };
    run.prepare(if seed % 10 == 5 { 40 } else { 4 }, loss);
    match loss {
        Loss::AllAreTerminated => {
            run.terminate('x');
            run.launch_group('y');
            return run.until(Check::ClusterReturns, RETURN_MS, Run::is_back);
        }
        Loss::OneServerLacksTheStore => run.cut_off_from_store((seed + seed / 12) % 2 == 1),
        Loss::TwoGroupsStart => run.start_two_groups(),
        Loss::OldOnesStillExist => run.start_beside_old_machines(),
        Loss::ListIsOutOfDate => {
            run.start_beside_old_machines();
            run.wait(20_000);
            run.replace_by_hand();
        }
        Loss::SuccessorIsLostToo => {
            run.terminate('x');
            run.launch_group('y');
            let ms = run.world.rng.random_range(3_000..40_000);
            run.wait(ms);
            run.terminate('y');
            run.launch_group('z');
        }
    }
    run.until(Check::ClusterReturns, STAGE_MS, Run::is_back);
}

impl Run {
    fn launch(&mut self, family: char, is_server: bool) {
        let (at, ip) = (self.world.computers.len(), self.world.new_ip());
        let mut words = vec![
            format!("--retry-join={}", cloud::JOIN),
            r#"--hcl=cloud { enabled = true provider = "aws" }"#.to_owned(),
        ];
        words.extend(is_server.then(|| format!(
            r#"--hcl=backup {{ url = "s3://backups?endpoint=http://{}" key = "MDEyMzQ1Njc4OWFiY2RlZg=="
            interval = "10s" retain = {RETAIN} restore_at_bootstrap = true }}"#,
            store::HOST
        )));
        let role = Role {
            name: format!("{family}-{at}"),
            family,
            expect: is_server.then_some(3),
            reconnect: Duration::from_hours(72),
            words,
            security: self.security.clone(),
        };
        self.world.add(role, ip);
        let computer = &mut self.world.computers[at];
        computer.proof.instance = (self.security.is_some() && !is_server).then_some(at);
        computer.vendor = Some(self.vendor.launch(at, ['a', 'b', 'c'][at % 3], is_server));
        (computer.load, computer.has_service) = (Load::None, false);
        self.world.update_views();
        self.world.start(at);
    }

    /// Starts three blank servers. The cloud lists them to each other and to the clients.
    fn launch_group(&mut self, family: char) {
        (0..3).for_each(|_| self.launch(family, true));
        self.list_new_servers(&['x']);
        ['x', family]
            .into_iter()
            .for_each(|it| self.world.await_restore(it));
    }

    fn list_new_servers(&self, to: &[char]) {
        let new = [self.world.servers('y'), self.world.servers('z')].concat();
        let all = self
            .world
            .computers
            .iter()
            .filter(|it| to.contains(&it.role.family));
        for computer in all.filter(|it| it.role.family != 'x' || !it.is_server()) {
            self.world.net.set_view(computer.ip, new.clone());
        }
    }

    fn store(&self) -> store::Store {
        self.vendor.records().store.clone()
    }

    /// Runs the old cluster until a backup has its key, and then replaces its servers.
    fn prepare(&mut self, clients: usize, loss: Loss) {
        (0..3 + clients).for_each(|n| self.launch('x', n < 3));
        self.until(Check::ClusterHeals, STAGE_MS, Self::are_ready);
        self.store().set_failures(FAILURES);
        self.world.note_failing_store('x', true);
        for _ in 0..8 {
            self.send(0, "PUT /v1/kv/kept");
            self.wait(8_000);
        }
        self.store().set_failures(0.0);
        for _ in 0..RETAIN {
            self.wait(20_000);
            // The requests that were under way have ended by now.
            self.world.note_failing_store('x', false);
            self.send(0, "PUT /v1/kv/kept");
        }
        self.wait(30_000);
        let kept = self.store().backups();
        Check::BackupsArePruned.that(kept == RETAIN, || format!("{kept} are left"));
        self.old = self.world.computers[0].cluster();
        let is_unlisted = loss == Loss::ListIsOutOfDate;
        self.store().set_failures(f64::from(is_unlisted));
        for at in 0..if is_unlisted {
            3
        } else {
            self.world.rng.random_range(0..=3)
        } {
            self.end(at);
            self.launch('x', true);
            self.until(Check::ClusterHeals, STAGE_MS, |it| it.world.is_whole('x'));
            // The leader shows a promotion before it is committed.
            self.wait(1_000);
        }
        self.send(3, "PUT /v1/kv/kept");
        self.wait(2_000);
    }

    fn cut_off_from_store(&mut self, is_from_start: bool) {
        self.terminate('x');
        self.launch_group('y');
        let end = self.world.now + RETURN_MS;
        while !is_from_start && self.world.leader('y').is_none() && self.world.now < end {
            self.wait(20);
        }
        let any = self.world.server_numbers('y')[self.world.rng.random_range(0..3)];
        let server = self.world.leader('y').unwrap_or(any);
        self.store().cut_off(vec![self.world.computers[server].ip]);
    }

    fn start_two_groups(&mut self) {
        self.terminate('x');
        self.store().set_failures(FAILURES);
        self.launch_group('y');
        self.launch_group('z');
        self.cut('y', &['z']);
        self.wait(60_000);
        if let Some(leader) = self.world.leader('y').or(self.world.leader('z')) {
            self.world.computers[leader].kill();
            self.wait(3_000);
            self.world.start(leader);
        }
        self.wait(60_000);
        self.store().set_failures(0.0);
        self.world.net.heal();
        self.list_new_servers(&['x', 'y', 'z']);
    }

    /// The old machines are stopped or cut off, while the cloud lies. Only later are they terminated.
    fn start_beside_old_machines(&mut self) {
        let old = self.world.server_numbers('x');
        for at in &old {
            self.world.computers[*at].cut_power(&self.world.net);
        }
        self.store().set_failures(0.0);
        self.launch_group('y');
        // With only one of them listed, the new servers would be a majority.
        let mut listed = self.world.servers('y');
        listed.push(self.world.computers[old[0]].ip);
        listed[..3]
            .iter()
            .for_each(|ip| self.world.net.set_view(*ip, listed.clone()));
        if old[0] < 3 && self.world.rng.random() {
            self.cut('y', &['x']);
            old.iter().for_each(|at| self.world.start(*at));
        }
        for trouble in [
            Trouble::ForgetsAll,
            Trouble::TerminatesAll,
            Trouble::Throttles,
        ] {
            self.vendor.records().trouble = Some((trouble, self.world.now + 20_000));
            self.wait(25_000);
        }
        self.terminate('x');
        self.world.net.heal();
        self.list_new_servers(&['x', 'y']);
    }

    /// No cloud can be asked about servers that the list lacks, so the manual wants one command.
    fn replace_by_hand(&self) {
        let server = &self.world.computers[self.world.server_numbers('y')[0]];
        let agent = server.agent().unwrap();
        server.spawn(async move {
            if let Err(error) = agent.recover(Source::Newest, None).await {
                story::fail(&format!("raft recover: {error}"));
            }
        });
    }

    fn cut(&self, family: char, others: &[char]) {
        let others = self
            .world
            .computers
            .iter()
            .filter(|it| others.contains(&it.role.family));
        for other in others.filter(|it| it.is_server()) {
            for ip in self.world.servers(family) {
                self.world.net.cut(ip, other.ip, What::All);
                self.world.net.cut(other.ip, ip, What::All);
            }
        }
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

    fn terminate(&mut self, family: char) {
        self.world
            .server_numbers(family)
            .into_iter()
            .for_each(|at| self.end(at));
        // The answers that are on their way.
        self.world.run_until(self.world.now + 200);
        if self
            .world
            .state(family)
            .index_of(&quorate_state::Query::Nodes)
            > 1 << 36
            || family == 'x'
        {
            self.lost_index = self.index.load(Ordering::Relaxed);
        }
    }

    /// Sends a request for the key through an agent. No read may find an empty or an earlier state.
    fn send(&self, at: usize, request: &'static str) {
        let (computer, token) = (&self.world.computers[at], self.security.as_ref());
        let Some(agent) = computer.agent() else {
            return;
        };
        let token = token.map(|it| it.management_token()).unwrap_or_default();
        let (name, seen) = (computer.role.name.clone(), Arc::clone(&self.index));
        let is_lost = computer.cluster() == self.old || computer.role.family == 'x';
        let least = if is_lost { 0 } else { self.lost_index + 1 };
        // Each write has its own value, so that it causes a backup.
        let value = self.world.now.to_string();
        computer.spawn(async move {
            let answer = agent.send(&token, request, value).await;
            seen.fetch_max(answer.index, Ordering::Relaxed);
            let failure = || format!("{name} answers {answer}, and {least} is the least index");
            Check::RestoreComesBeforeAnyAnswer.that(![403, 404].contains(&answer.status), failure);
            if answer.status == 200 && least > 0 {
                Check::SuccessorRepeatsNoIndex.that(answer.index >= least, failure);
            }
        });
    }

    fn are_ready(&self) -> bool {
        let mut members = self.world.computers.iter().filter(|it| it.is_member());
        members.all(Computer::is_ready)
    }

    fn is_back(&self) -> bool {
        let members = self.world.computers.iter().filter(|it| it.is_member());
        let clusters: BTreeSet<_> = members.map(Computer::cluster).collect();
        self.are_ready() && clusters.len() == 1 && !clusters.contains(&self.old)
    }

    fn wait(&mut self, ms: u64) {
        let end = self.world.now + ms;
        while self.world.now < end && !story::has_failed() {
            self.world.run_until(end.min(self.world.now + 250));
            let Some(old) = self.old else { continue };
            let servers = self
                .world
                .computers
                .iter()
                .filter(|it| it.is_member() && it.is_server());
            let cluster = |it: &Computer| it.cluster().or((it.role.family == 'x').then_some(old));
            let clusters: BTreeSet<_> = servers.filter_map(cluster).collect();
            Check::OneClusterHasTheHistory.that(clusters.len() <= 1, || format!("{clusters:?}"));
            // The first client, and every server.
            for at in 0..self.world.computers.len() {
                if at == 3 || self.world.computers[at].is_server() {
                    self.send(at, "GET /v1/kv/kept?stale");
                }
            }
        }
    }

    fn until(&mut self, check: Check, limit_ms: u64, is_so: impl Fn(&Self) -> bool) {
        let began = self.world.now;
        while !story::has_failed() && !is_so(self) {
            if self.world.now >= began + limit_ms {
                return self
                    .world
                    .explain(&format!("{check:?}: not within {limit_ms} ms"));
            }
            self.wait(500);
        }
        check.count();
        self.world
            .tell(&format!("{check:?} after {} ms", self.world.now - began));
    }
}
