//! One event that could fork the history of a cluster in a scaling group. The seed chooses it.
//!
//! Servers that are cut off from production, but share its store, are the family `y`.

use std::time::Duration;

use quorate_api::backups::{Choice, Source};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;

use super::scaling_group::Operation;
use super::{BACKUP_INTERVAL_MS, Cloud, FAMILY, RETURN_MS, Run};
use crate::checks::Check;
use crate::computer::Computer;
use crate::coverage::counted;
use crate::net::What;

const ISOLATED: char = 'y';
const NIGHT: [Operation; 2] = [Operation::Resize(0), Operation::Resize(3)];
/// A server looks for a new head every 5 s, and may first have to give up a request.
const NOTICE_MS: u64 = 20_000;

counted! {
    /// What happens to the cluster.
    pub enum Fork {
        OldDisksMeetBlankServer,
        AllDisksAreReverted,
        DisksAreCopied,
        CloudDeniesRunningServers,
        CloudDeniesServersThatLackTheStore,
        ReplacementsCannotForm,
        StoreHasThousandEarlierClusters,
        LeaderLosesTheStoreBeforeTheNight,
        MachinesAreReimaged,
        OperatorRecoversServerThatIsCutOff,
        MajorityReturnsAfterRecovery,
    }
}

/// Runs the event of a seed.
pub fn run(seed: u64) {
    let fork = Fork::ALL[seed as usize % Fork::ALL.len()];
    fork.count();
    let mut run = Run::start(seed, Cloud::Enabled, 10_000);
    run.pass(10_000);
    match fork {
        Fork::OldDisksMeetBlankServer => run.start_old_disks_with_blank_server(),
        Fork::AllDisksAreReverted => run.revert_all(),
        Fork::DisksAreCopied => run.drill_on_copies(),
        Fork::CloudDeniesRunningServers => run.start_standby(),
        Fork::CloudDeniesServersThatLackTheStore => run.replace_by_mistake(),
        Fork::ReplacementsCannotForm => run.start_unfit_replacements(),
        Fork::StoreHasThousandEarlierClusters => run.compare_nights(),
        Fork::LeaderLosesTheStoreBeforeTheNight => run.stop_while_leader_lacks_store(),
        Fork::MachinesAreReimaged => run.reimage(),
        Fork::OperatorRecoversServerThatIsCutOff => run.recover_beside_leader(),
        Fork::MajorityReturnsAfterRecovery => run.return_after_recovery(),
    }
}

impl Run {
    fn start_old_disks_with_blank_server(&mut self) {
        let old = self.world.server_numbers(FAMILY);
        self.operate(&[Operation::Lose(3)]);
        self.start_isolated(&old, 1);
        self.expect_isolated_to_wait(Check::ReturnedDisksDoNotServe);

        // An operator prefers the old data after all.
        self.world
            .server_numbers(FAMILY)
            .into_iter()
            .for_each(|at| self.end(at));
        let server = &self.world.computers[self.world.server_numbers(ISOLATED)[0]];
        let agent = server.agent().unwrap();
        server.spawn(async move {
            if let Err(error) = agent.recover(Source::Own, None).await {
                crate::story::fail(&format!("raft recover: {error}"));
            }
        });
        // The command waits for an objection.
        self.pass(8_000);
        self.until(Check::ClusterReturns, 35_000, |run| run.serves(ISOLATED));
    }

    /// The cloud has the other machines, and their leader reaches the store.
    fn recover_beside_leader(&mut self) {
        let mut servers = self.world.server_numbers(FAMILY);
        let lone = servers.remove(self.world.rng.random_range(0..3));
        self.cut_off(lone);
        self.pass(15_000);
        for (is_forced, expected) in [(false, "cloud still has machines"), (true, "has objected")] {
            let outcome = self.continue_from(lone, is_forced);
            let is_refused = outcome.as_ref().is_err_and(|why| why.contains(expected));
            Check::LivingClusterIsNotReplaced.that(is_refused, || format!("{outcome:?}"));
        }
        self.world.net.heal();
        self.until(Check::EveryServerVotes, RETURN_MS, |run| {
            run.world.computers[lone].is_ready() && run.world.has_all_voters(FAMILY)
        });
        self.check_writes(|_| false);
    }

    /// Two servers are stopped, and return with or without a way to the store.
    fn return_after_recovery(&mut self) {
        let mut stopped = self.world.server_numbers(FAMILY);
        let survivor = stopped.remove(self.world.rng.random_range(0..3));
        let old = self.world.computers[survivor].cluster();
        let lost_at = self.world.now;
        for at in &stopped {
            self.world.computers[*at].cut_power(&self.world.net);
        }
        self.pass(15_000);
        if let Err(error) = self.continue_from(survivor, true) {
            return crate::story::fail(&format!("raft recover -force: {error}"));
        }
        self.pass(1_000);
        if self.world.rng.random() {
            let ips = stopped.iter().map(|at| self.world.computers[*at].ip);
            self.vendor.records().store.cut_off(ips.collect());
        }
        stopped.iter().for_each(|at| self.world.start(*at));
        for _ in 0..RETURN_MS / 1_000 {
            self.pass(1_000);
            let leads_old_cluster = |server: &Computer| {
                server.cluster() == old && server.raft_status().is_some_and(|raft| raft.is_leader())
            };
            let has_leader = self.world.members(FAMILY).any(leads_old_cluster);
            Check::ReplacedClusterStops.that(!has_leader, || "it has elected a leader".to_owned());
        }
        self.check_writes(|time| (lost_at - 1_000..=lost_at).contains(&time));
    }

    /// Runs `raft recover -keep` on a server, and waits for its outcome.
    fn continue_from(&mut self, at: usize, is_forced: bool) -> Result<(), String> {
        let choice = Choice {
            source: Source::Own,
            is_forced,
            ..Choice::default()
        };
        let server = &self.world.computers[at];
        let agent = server.agent().ok_or("the server does not run")?;
        let (sender, mut outcome) = tokio::sync::oneshot::channel();
        server.spawn(async move { drop(sender.send(agent.recover_with(choice).await)) });
        for _ in 0..RETURN_MS / 1_000 {
            self.pass(1_000);
            if let Ok(outcome) = outcome.try_recv() {
                return outcome;
            }
        }
        Err("the command does not end".to_owned())
    }

    fn cut_off(&self, at: usize) {
        let ip = self.world.computers[at].ip;
        for other in self.world.members(FAMILY).filter(|other| other.ip != ip) {
            self.world.net.cut(ip, other.ip, What::All);
            self.world.net.cut(other.ip, ip, What::All);
        }
    }

    fn revert_all(&mut self) {
        let servers = self.world.server_numbers(FAMILY);
        let taken = self.world.now;
        let snapshot = |at: &usize| self.world.computers[*at].disk.snapshot();
        let snapshots: Vec<_> = servers.iter().map(snapshot).collect();
        self.pass(BACKUP_INTERVAL_MS + 10_000);
        for (at, snapshot) in servers.into_iter().zip(&snapshots) {
            self.world.revert(at, snapshot);
            self.world.start(at);
        }
        let undone = taken - 1_000..=self.world.now;
        self.pass(15_000);
        self.check_writes(|time| undone.contains(&time));
        self.restore_production();
    }

    fn drill_on_copies(&mut self) {
        self.start_isolated(&self.world.server_numbers(FAMILY), 0);
        self.expect_isolated_to_wait(Check::CopiesDoNotServe);
        self.deny_production(true);
        self.expect_isolated_to_wait(Check::CopiesDoNotServe);
        for at in self.world.server_numbers(ISOLATED) {
            self.world.computers[at].send_sigterm();
        }
        // A survivor rightly trusts no cloud that denies its own machine.
        self.deny_production(false);
        self.restore_production();
    }

    /// The standby must not win even when production later loses its store.
    fn start_standby(&mut self) {
        self.deny_production(true);
        self.start_isolated(&[], 3);
        self.expect_isolated_to_wait(Check::LivingClusterIsNotReplaced);
        self.cut_production_off_from_store();
        self.expect_isolated_to_wait(Check::LivingClusterIsNotReplaced);
        let is_serving = self.last_write() + 5_000 > self.world.now;
        Check::MajorityKeepsServing.that(is_serving, || "production needs its store".to_owned());
    }

    fn replace_by_mistake(&mut self) {
        self.deny_production(true);
        self.cut_production_off_from_store();
        self.start_isolated(&[], 3);
        self.until(Check::ClusterReturns, RETURN_MS, |run| run.serves(ISOLATED));
        self.vendor.records().store.cut_off(Vec::new());
        self.pass(NOTICE_MS);
        let stopped = self.world.now;
        self.pass(5_000);
        // The stop has to outlast a restart without the store.
        self.cut_production_off_from_store();
        for at in self.world.server_numbers(FAMILY) {
            self.world.computers[at].kill();
            self.world.start(at);
        }
        self.pass(NOTICE_MS);
        let has_stopped = self.last_write() < stopped && !self.serves(FAMILY);
        Check::ReplacedClusterStops.that(has_stopped, || {
            format!("a write at {} ms", self.last_write())
        });
    }

    fn start_unfit_replacements(&mut self) {
        let mut lost = self.world.server_numbers(FAMILY);
        let survivor = lost.remove(self.world.rng.random_range(0..3));
        lost.into_iter().for_each(|at| self.end(at));
        for _ in 0..4 {
            let at = self.add('a', true);
            self.world.computers[at].role.expect = Some(5);
            self.world.start(at);
        }
        self.pass(RETURN_MS);
        let cluster = self.world.computers[survivor].cluster();
        Check::SurvivorKeepsItsData.that(cluster.as_ref() == self.clusters.last(), || {
            format!("it is in {cluster:?}")
        });
    }

    fn compare_nights(&mut self) {
        // In the morning, the cloud has forgotten the machines. The leader knew them for long enough.
        self.vendor.records().forgets_for = Some(Duration::from_mins(5));
        self.pass(310_000);
        let evening = self.world.now;
        self.operate(&NIGHT);
        let pause = self.longest_pause(evening);
        Check::ClusterReturns.that(pause < 240_000, || format!("no write for {pause} ms"));
        self.vendor.records().forgets_for = None;

        let store = self.vendor.records().store.clone();
        let [few, many] = [0, 1_000].map(|clusters| {
            store.add_replaced_clusters(clusters);
            let before = store.requests();
            self.operate(&NIGHT);
            store.requests() - before
        });
        let cost = format!("a night took {few} requests, and {many} with 1,000 more clusters");
        self.world.tell(&cost);
        Check::CostIgnoresEarlierClusters.that(many <= few * 2, || cost);
        self.pass(30_000);
        Check::BackupsArePruned.that(store.backups() == 3, || {
            format!("{} are left", store.backups())
        });
    }

    /// The servers stop at once or one by one, with or without the time to hand leadership over.
    fn stop_while_leader_lacks_store(&mut self) {
        let leads = |server: &&Computer| server.raft_status().is_some_and(|raft| raft.is_leader());
        let leader = self.world.members(FAMILY).find(leads).unwrap().ip;
        let store = self.vendor.records().store.clone();
        store.cut_off(vec![leader]);
        let (has_time, is_one_by_one) = self.world.rng.random::<(bool, bool)>();
        self.pass(if has_time { 30_000 } else { 1_000 });
        let mut servers = self.world.server_numbers(FAMILY);
        servers.shuffle(&mut self.world.rng);
        for at in &servers {
            self.world.computers[*at].send_sigterm();
            self.pass(if is_one_by_one { 2_000 } else { 0 });
        }
        self.pass(30_000);
        store.cut_off(Vec::new());
        self.operate(&NIGHT);
        let first = self.world.server_numbers(FAMILY)[0];
        let why = self
            .request(first, "GET /v1/agent/why")
            .map(|why| why.json().to_string());
        let is_quiet = why
            .as_ref()
            .is_some_and(|why| !why.contains("backup-restored"));
        Check::CompleteBackupRaisesNoWarning.that(is_quiet, || format!("{why:?}"));
    }

    /// Two or three machines get new disks, and keep their identity in the cloud.
    fn reimage(&mut self) {
        let mut servers = self.world.server_numbers(FAMILY);
        servers.shuffle(&mut self.world.rng);
        servers.truncate(self.world.rng.random_range(2..=3));
        for at in servers {
            let computer = &mut self.world.computers[at];
            computer.cut_power(&self.world.net);
            computer.disk.wipe();
            self.world.wiped(at);
            self.world.start(at);
        }
        let reimaged = self.world.now;
        self.until(Check::ClusterReturns, RETURN_MS, |run| {
            run.last_write() > reimaged + 1_000
        });
        self.check_writes(|time| time + BACKUP_INTERVAL_MS > reimaged && time <= reimaged);
    }

    /// Ends most or all servers. `operate` checks that the successor has the acknowledged writes.
    fn restore_production(&mut self) {
        if self.world.rng.random() {
            self.operate(&NIGHT);
        } else {
            self.operate(&[Operation::Lose(2)]);
        }
    }

    /// Starts copies of these disks and some blank servers, all on new machines.
    fn start_isolated(&mut self, disks: &[usize], blank: usize) {
        let mut group: Vec<_> = disks.iter().map(|at| self.copy_disk(*at)).collect();
        group.extend((0..blank).map(|_| self.add('a', true)));
        for at in &group {
            self.world.computers[*at].role.family = ISOLATED;
        }
        self.world.update_views();
        for at in group {
            let ip = self.world.computers[at].ip;
            for other in self.world.members(FAMILY) {
                self.world.net.cut(ip, other.ip, What::All);
                self.world.net.cut(other.ip, ip, What::All);
            }
            self.world.start(at);
        }
    }

    fn expect_isolated_to_wait(&mut self, check: Check) {
        for _ in 0..RETURN_MS / 2_000 {
            self.pass(2_000);
            check.that(!self.serves(ISOLATED), || {
                "a second cluster serves".to_owned()
            });
        }
    }

    fn serves(&self, family: char) -> bool {
        self.world
            .members(family)
            .filter(|computer| computer.is_server())
            .any(Computer::is_ready)
    }

    /// Lets the cloud call the running servers' machines gone, or ends that.
    fn deny_production(&self, is_denied: bool) {
        for at in self.world.server_numbers(FAMILY) {
            self.vendor
                .records()
                .machines
                .get_mut(&at)
                .unwrap()
                .is_terminated = is_denied;
        }
    }

    fn cut_production_off_from_store(&self) {
        self.vendor
            .records()
            .store
            .cut_off(self.world.servers(FAMILY));
    }
}
