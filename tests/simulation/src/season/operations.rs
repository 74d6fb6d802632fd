//! What happens to the servers of a healthy cluster, step by step, while faults go on among the
//! clients. Each step says what the cluster must still do.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{FAMILY, Season};
use crate::disk::HEALTHY_MS;
use crate::security::MANAGEMENT;
use crate::story;

/// All operations. Half of the seasons end with one.
pub(super) const OPERATIONS: [Operation; 7] = [
    Operation::ElectOnSlowDisks,
    Operation::HangLeaderDisk,
    Operation::RestartWithLeave,
    Operation::ReplaceServers,
    Operation::GrowAndShrink,
    Operation::RevokeClient,
    Operation::ReplaceCa,
];

/// How soon a write must succeed after a server is gone, in milliseconds.
const WRITE_MS: u64 = 10_000;
/// How soon the voters must be the servers of the scaling group again, in milliseconds.
const VOTERS_MS: u64 = 60_000;
/// How long a hung disk stays so, in milliseconds.
const OUTAGE_MS: u64 = 15_000;

/// A sequence of events among the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    /// Every sync takes up to 2 s on all servers, and the leader is killed.
    ElectOnSlowDisks,
    /// The leader's disk hangs.
    HangLeaderDisk,
    /// Each server in turn leaves and starts again.
    RestartWithLeave,
    /// Three servers in turn are terminated and replaced.
    ReplaceServers,
    /// Two servers with a higher `bootstrap_expect` are added, and terminated again.
    GrowAndShrink,
    /// In a secured cluster, a client is revoked.
    RevokeClient,
    /// In a secured cluster, the operator's CA is replaced.
    ReplaceCa,
}

impl Season {
    /// Runs an operation. It ends early if the run fails.
    pub(super) fn operate(&mut self, operation: Operation) -> Option<()> {
        self.world.tell(&format!("{operation:?}"));
        let all = self.world.computers.iter().enumerate();
        let servers =
            all.filter(|(_, it)| it.role.family == FAMILY && it.is_member() && it.is_server());
        let servers: Vec<usize> = servers.map(|(at, _)| at).collect();
        match operation {
            Operation::ElectOnSlowDisks => self.elect_on_slow_disks(&servers),
            Operation::RevokeClient => self.revoke_client(),
            Operation::ReplaceCa => self.replace_ca(&servers),
            Operation::HangLeaderDisk => self.hang_leader_disk(),
            Operation::RestartWithLeave => self.restart_with_leave(&servers),
            Operation::ReplaceServers => servers.iter().take(3).try_for_each(|old| {
                self.replace(*old);
                self.expect_write(WRITE_MS, "a server was terminated")?;
                self.expect_voters()
            }),
            Operation::GrowAndShrink => {
                let expect = Some(servers.len() as u32 + 2);
                let added = [self.launch(expect, None), self.launch(expect, None)];
                self.expect_voters()?;
                added.into_iter().for_each(|at| self.terminate(at));
                self.expect_write(WRITE_MS, "the group shrank")?;
                self.expect_voters()
            }
        }
    }

    fn elect_on_slow_disks(&mut self, servers: &[usize]) -> Option<()> {
        let ms = self.world.choose(&[400, 1_000, 2_000])?;
        self.world.tell(&format!("every sync takes {ms} ms"));
        for at in servers {
            self.world.computers[*at].disk.set_write_ms(ms..=ms);
        }
        let history = self.world.family(FAMILY).history.clone();
        for second in 0..8 {
            let since = self.world.now;
            // The last fault may have begun an election, which the slow disks now hold up.
            let within = if second == 0 {
                WRITE_MS + 10 * ms
            } else {
                2_000
            };
            self.expect(within, "slow disks: no read", |_| history.has_read(since))?;
            self.pass_until(since + 1_000);
        }
        self.expect_write(WRITE_MS + 4 * ms, "the disks became slow")?;
        let leader = self.world.leader(FAMILY)?;
        self.world.computers[leader].kill();
        self.expect_write(WRITE_MS + 10 * ms, "the leader was killed, on slow disks")?;
        for at in servers {
            self.world.computers[*at].disk.set_write_ms(HEALTHY_MS);
        }
        self.world.start(leader);
        Some(())
    }

    fn hang_leader_disk(&mut self) -> Option<()> {
        let (leader, until) = (self.world.leader(FAMILY)?, self.world.now + OUTAGE_MS);
        self.world.computers[leader].disk.hang(until);
        self.expect(WRITE_MS, "a hung disk: no other leader", |it| {
            it.world.leader(FAMILY) != Some(leader)
        })?;
        self.expect_write(WRITE_MS, "the leader's disk hung")?;
        self.pass_until(until - 1_000);
        let (agent, is_named) = (
            self.world.computers[leader].agent()?,
            Arc::new(AtomicBool::new(false)),
        );
        let result = Arc::clone(&is_named);
        self.world.computers[leader].spawn(async move {
            let why = agent
                .get(MANAGEMENT, "/v1/agent/why")
                .await
                .unwrap_or_default();
            let mut warnings = why["Warnings"].as_array().into_iter().flatten();
            result.store(
                warnings.any(|it| it["Code"] == "disk-slow"),
                Ordering::Relaxed,
            );
        });
        self.expect(500, "a hung disk: no warning", |_| {
            is_named.load(Ordering::Relaxed)
        })?;
        self.pass_until(until);
        Some(())
    }

    fn restart_with_leave(&mut self, servers: &[usize]) -> Option<()> {
        for at in servers {
            self.world.computers[*at].is_terminated = true;
            self.leave(*at);
            self.expect(30_000, "a leave: no end", |it| {
                !it.world.computers[*at].is_running()
            })?;
            self.world.computers[*at].is_terminated = false;
            self.expect_write(WRITE_MS, "a server left")?;
            self.world.computers[*at].kill();
            self.world.start(*at);
            self.expect(VOTERS_MS, "a restart: not ready", |it| {
                it.world.computers[*at].is_ready()
            })?;
        }
        Some(())
    }

    fn expect_write(&mut self, within_ms: u64, after: &str) -> Option<()> {
        let (history, since) = (self.world.family(FAMILY).history.clone(), self.world.now);
        self.expect(within_ms, &format!("{after}: no write"), |_| {
            history.has_written(since)
        })
    }

    fn expect_voters(&mut self) -> Option<()> {
        self.expect(VOTERS_MS, "scaling: the voters are not the servers", |it| {
            it.world.has_all_voters(FAMILY)
        })?;
        // A leader lists its new voters before that change is committed.
        self.pass_until(self.world.now + 1_000);
        Some(())
    }

    /// Lets time pass until a condition holds, and fails the run if that takes too long.
    pub(super) fn expect(
        &mut self,
        within_ms: u64,
        lack: &str,
        is_so: impl Fn(&Self) -> bool,
    ) -> Option<()> {
        let until = self.world.now + within_ms;
        while !story::has_failed() && !is_so(self) {
            if self.world.now >= until {
                self.world
                    .explain(FAMILY, &format!("after {lack} within {within_ms} ms"));
            }
            self.pass_until(self.world.now + 100);
        }
        (!story::has_failed()).then_some(())
    }
}
