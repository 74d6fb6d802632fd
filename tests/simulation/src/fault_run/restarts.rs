//! Servers that return: after an orderly stop, with an empty disk, or with a reverted one.

use super::operations::WRITE_MS;
use super::{FAMILY, FaultRun};
use crate::checks::Check;
use crate::operator::{Run as _, VOTERS_MS};

/// How long a stop may take, in milliseconds.
const STOP_MS: u64 = 15_000;

impl FaultRun {
    /// Restarts each server with a `bootstrap_expect` below their number, and then one more under that
    /// setting. As soon as that one is ready, the cluster must survive the loss of a minority.
    pub(super) fn restart_servers(&mut self, servers: &[usize]) -> Option<()> {
        let expect = if servers.len() > 3 { 3 } else { 2 };
        let last = self.world.choose(servers)?;
        for at in servers.iter().copied().chain([last]) {
            self.world.computers[at].role.expect = Some(expect);
            self.stop_server(at)?;
            self.start_voter(at)?;
        }
        self.survive_without_minority(servers, last)
    }

    /// Gives each server an empty disk as soon as all are ready, as Kubernetes does when it replaces
    /// nodes with local volumes.
    pub(super) fn replace_disks(&mut self, servers: &[usize]) -> Option<()> {
        for at in servers.iter().copied() {
            self.expect(VOTERS_MS, "a new disk: not all are ready", |world| {
                servers.iter().all(|at| world.computers[*at].is_ready())
            })?;
            self.stop_server(at)?;
            self.world.computers[at].cut_power(&self.world.net);
            self.world.computers[at].disk.wipe();
            self.world.wiped(at);
            self.start_voter(at)?;
        }
        self.survive_without_minority(servers, *servers.last()?)
    }

    fn stop_server(&mut self, at: usize) -> Option<()> {
        let computer = &mut self.world.computers[at];
        let name = computer.role.name.clone();
        // This lets the leader take its vote.
        computer.is_leaving = true;
        computer.send_sigterm();
        self.expect(STOP_MS, "SIGTERM: no exit", |world| {
            world.computers[at].has_exited()
        })?;
        self.world.computers[at].kill();
        self.expect_write(WRITE_MS, "a server stopped")?;
        let voters = self.voter_names()?;
        Check::StopKeepsThreeVoters.that(voters.len() >= 3, || {
            format!("{name} has stopped, and only {voters:?} vote")
        });
        // After the longer pause, the leader has removed a server that gave up its vote.
        let pause_ms = self.world.choose(&[300, 300, 6_000])?;
        self.pass(pause_ms);
        Some(())
    }

    fn start_voter(&mut self, at: usize) -> Option<()> {
        self.start_until_ready(at)?;
        let computer = &self.world.computers[at];
        let (name, id) = (&computer.role.name, computer.agent()?.raft_id?);
        let status = self.world.computers[self.world.leader(FAMILY)?].raft_status()?;
        Check::ServerVotesWhenReady.that(status.voters().any(|voter| voter.id == id), || {
            format!("{name} is ready, and has no vote in {:?}", status.peers)
        });
        Some(())
    }

    /// Reverts a follower's disk, so that it lacks entries which it has acknowledged to this leader.
    pub(super) fn revert_follower(&mut self, servers: &[usize]) -> Option<()> {
        let mut followers = servers.to_vec();
        followers.retain(|at| Some(*at) != self.world.leader(FAMILY));
        let at = self.world.choose(&followers)?;
        let snapshot = self.world.computers[at].disk.snapshot();
        // After the longer time, the leader has purged the entries that the follower will lack.
        let age_ms = self.world.choose(&[300, 8_000])?;
        self.expect_write(WRITE_MS, "a disk was copied")?;
        self.pass(age_ms);
        let before = self.world.computers[at].raft_status()?.applied;
        self.world.revert(at, &snapshot);
        self.start_until_ready(at)?;
        let after = self.world.computers[at].raft_status()?.applied;
        Check::RevertedServerCatchesUp.that(after >= before, || {
            format!("it is ready at index {after:?}, and had reached {before:?}")
        });
        self.survive_without_minority(servers, at)
    }

    fn start_until_ready(&mut self, at: usize) -> Option<()> {
        self.world.start(at);
        self.expect(VOTERS_MS, "a restart: not ready", |world| {
            world.computers[at].is_ready()
        })
    }

    /// Kills so many other servers that a write needs the `returned` one.
    fn survive_without_minority(&mut self, servers: &[usize], returned: usize) -> Option<()> {
        let others = servers.iter().copied().filter(|at| *at != returned);
        let victims: Vec<usize> = others.take((servers.len() - 1) / 2).collect();
        for at in &victims {
            self.world.computers[*at].kill();
        }
        self.expect_write(WRITE_MS, "a minority was killed")?;
        victims.into_iter().for_each(|at| self.world.start(at));
        Some(())
    }

    fn voter_names(&self) -> Option<Vec<String>> {
        let status = self.world.computers[self.world.leader(FAMILY)?].raft_status()?;
        let names = status.voters().map(|voter| voter.peer.name.clone());
        Some(names.collect())
    }
}
