//! What happens to the servers of a healthy cluster, step by step, while faults go on among the
//! clients. Each step says what the cluster must still do.

use super::{FAMILY, FaultRun};
use crate::checks::Check;
use crate::computer::Computer;
use crate::coverage::counted;
use crate::disk::HEALTHY_MS;
use crate::operator::{self, Run as _, VOTERS_MS};

/// How soon a write must succeed after a server is gone, in milliseconds.
pub(super) const WRITE_MS: u64 = 10_000;
/// How long a hung disk stays so, in milliseconds.
const OUTAGE_MS: u64 = 15_000;
/// A shorter hang, which a leaving server must outlast, in milliseconds.
const STALL_MS: u64 = 7_000;

counted! {
    /// A sequence of events among the servers.
    pub enum Operation {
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
        /// A client is revoked.
        RevokeClient,
        /// A CA that the operator has made by hand is replaced.
        ReplaceCa,
        /// The secret file is rotated.
        RotateSecretFile,
        /// The gossip key is changed, and then a server is replaced.
        RotateGossipKey,
        /// Reloads change what a rule grants.
        ChangeRule,
        /// A backup is restored.
        Restore,
        /// All servers but one are lost.
        RecoverQuorum,
        /// All servers are lost, and there is a backup.
        RecoverFromBackup,
        /// Without other faults, nodes leave or die.
        LoseNodes,
        /// Without other faults, a minute passes.
        LetThingsExpire,
        /// A program writes new keys in a loop, while the leader is killed.
        RunAway,
        /// A server leaves while the disks of all other servers hang.
        LeaveOnHungDisks,
        /// Each server in turn stops and starts again, and there are more than `bootstrap_expect`.
        RestartServers,
        /// A follower's disk is reverted to a snapshot.
        RevertFollower,
        /// Each server in turn stops, and starts again with an empty disk.
        ReplaceDisks,
    }
}

impl Operation {
    /// Whether it makes sense only in a secured cluster.
    pub(super) const fn needs_security(self) -> bool {
        use Operation::*;
        matches!(
            self,
            RevokeClient
                | ReplaceCa
                | RotateSecretFile
                | RotateGossipKey
                | ChangeRule
                | LetThingsExpire
                | RunAway
        )
    }

    /// How many clients it needs.
    pub(super) const fn clients_needed(self) -> u32 {
        use Operation::*;
        match self {
            ChangeRule | LoseNodes => 3,
            RecoverQuorum | RecoverFromBackup => 2,
            _ if self.needs_security() => 2,
            _ => 0,
        }
    }
}

impl FaultRun {
    /// Runs an operation. It ends early if the run fails.
    pub(super) fn operate(&mut self, operation: Operation) -> Option<()> {
        self.world.tell(&format!("{operation:?}"));
        while self.clients().len() < operation.clients_needed() as usize {
            self.spare_tokens += 1;
            self.launch(None, None);
            self.calm()?;
        }
        let servers = self.world.server_numbers(FAMILY);
        match operation {
            Operation::ElectOnSlowDisks => self.elect_on_slow_disks(&servers),
            Operation::RevokeClient => self.revoke_client(),
            Operation::ReplaceCa => {
                // New machines would need the new CA in their settings.
                self.spare_tokens = 0;
                operator::replace_ca(self, FAMILY)
            }
            Operation::RotateSecretFile => operator::rotate_secret_file(self, &[FAMILY]),
            Operation::RotateGossipKey => operator::rotate_gossip_key(self, FAMILY),
            Operation::ChangeRule => self.change_rule(),
            Operation::Restore => operator::restore(self, FAMILY),
            Operation::RecoverQuorum => operator::recover_quorum(self, FAMILY),
            Operation::RecoverFromBackup => operator::recover_from_backup(self, FAMILY),
            Operation::LoseNodes => self.lose_nodes(),
            Operation::LetThingsExpire => self.let_things_expire(),
            Operation::RunAway => self.run_away(),
            Operation::HangLeaderDisk => self.hang_leader_disk(),
            Operation::RestartWithLeave => self.restart_with_leave(&servers),
            Operation::LeaveOnHungDisks => self.leave_on_hung_disks(&servers),
            Operation::RestartServers => self.restart_servers(&servers),
            Operation::ReplaceDisks => self.replace_disks(&servers),
            Operation::RevertFollower => self.revert_follower(&servers),
            Operation::ReplaceServers => servers.iter().take(3).try_for_each(|old| {
                self.replace(*old);
                self.expect_write(WRITE_MS, "a server was terminated")?;
                self.expect_voters()
            }),
            Operation::GrowAndShrink => {
                let expect = Some(servers.len() as u32 + 2);
                let added = [self.launch(expect, None), self.launch(expect, None)];
                self.expect_voters()?;
                added.into_iter().for_each(|at| self.world.terminate(at));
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
        for second in 0..8 {
            let since = self.world.now;
            // The last fault may have begun an election, which the slow disks now hold up. It lasts
            // until the winner has committed an entry, and so knows all that is committed.
            let commit = |at: usize| self.world.computers[at].raft_status()?.commit;
            let highest = servers.iter().filter_map(|at| commit(*at)).max();
            let within = if second == 0 || self.world.leader(FAMILY).and_then(commit) < highest {
                WRITE_MS + 10 * ms
            } else {
                2_000
            };
            self.expect(within, "slow disks: no read", |it| {
                it.history(FAMILY).lock().registers.has_read(since)
            })?;
            self.pass_until(since + 1_000);
        }
        for _ in 0..2 {
            // The second write begins in the middle of a sync that is too early to hold it.
            self.pass(ms / 2);
            let began = self.world.now;
            self.request(FAMILY, "PUT /v1/kv/app/slow", "")?;
            let took = self.world.now - began;
            Check::WriteWaitsForTheDisk.that(took >= ms, || {
                format!("a write took {took} ms, and a sync {ms} ms")
            });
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
            it.leader(FAMILY) != Some(leader)
        })?;
        self.expect_write(WRITE_MS, "the leader's disk hung")?;
        self.pass_until(until - 1_000);
        let token = self
            .security
            .as_ref()
            .map(|it| it.management_token())
            .unwrap_or_default();
        let why = self.act(leader, |agent| async move {
            agent.send(&token, "GET /v1/agent/why", "").await
        })?;
        Check::ReasonFitsAFault.that(why.contains("disk-slow"), || format!("a hung disk: {why}"));
        self.pass_until(until);
        Some(())
    }

    fn leave_on_hung_disks(&mut self, servers: &[usize]) -> Option<()> {
        let (leaver, until) = (self.world.choose(servers)?, self.world.now + STALL_MS);
        // A leaver records its leave before it exits, so its own hung disk would hide an early exit.
        for at in servers.iter().filter(|at| **at != leaver) {
            self.world.computers[*at].disk.hang(until);
        }
        self.restart_with_leave(&[leaver])
    }

    fn restart_with_leave(&mut self, servers: &[usize]) -> Option<()> {
        for at in servers {
            let id = self.world.computers[*at].agent()?.raft_id?;
            self.world.computers[*at].leave();
            self.expect(30_000, "a leave: no end", |world| {
                !world.computers[*at].is_running()
            })?;
            let is_removed = self
                .world
                .members(FAMILY)
                .filter_map(Computer::raft_status)
                .any(|status| status.is_membership_settled && status.peer(id).is_none());
            Check::LeaverWaitsForItsRemoval.that(is_removed, || {
                let name = &self.world.computers[*at].role.name;
                format!("{name} has exited, and its removal is not committed")
            });
            self.world.computers[*at].is_terminated = false;
            self.expect_write(WRITE_MS, "a server left")?;
            self.world.computers[*at].kill();
            self.world.start(*at);
            self.expect(VOTERS_MS, "a restart: not ready", |world| {
                world.computers[*at].is_ready()
            })?;
        }
        Some(())
    }

    pub(super) fn expect_write(&mut self, within_ms: u64, after: &str) -> Option<()> {
        let since = self.world.now;
        self.expect(within_ms, &format!("{after}: no write"), |it| {
            it.history(FAMILY).lock().registers.has_written(since)
        })
    }

    fn expect_voters(&mut self) -> Option<()> {
        self.expect(VOTERS_MS, "scaling: the voters are not the servers", |it| {
            it.has_all_voters(FAMILY)
        })?;
        // A leader lists its new voters before that change is committed.
        self.pass_until(self.world.now + 1_000);
        Some(())
    }
}
