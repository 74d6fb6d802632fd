//! Faults that wait for the worst moment. An election or a bootstrap takes a fraction of a second,
//! which a fault at a random time would hardly ever hit.

use quorate_raft::ServerState;
use rand::RngExt as _;

use super::kinds::Kind;
use super::{FAMILY, FaultRun};
use crate::coverage::counted;
use crate::net::TICK_MS;
use crate::story;

/// The faults that an ambush uses.
const STRIKES: [Kind; 8] = [
    Kind::Kill,
    Kind::PowerCut,
    Kind::Partition,
    Kind::Isolate,
    Kind::OneWay,
    Kind::NoRpc,
    Kind::Pause,
    Kind::Suspend,
];
/// How long an ambush waits for an election, in milliseconds.
const ELECTION_MS: u64 = 3_000;

counted! {
    /// Whom an ambush hits.
    pub enum Target {
        /// The leader, with writes on their way.
        Leader,
        /// A server that stands for election, or votes.
        Election,
        /// A leader in its first moments.
        NewLeader,
        /// A server that has just proposed a cluster, or is asked for its promise.
        Bootstrap,
    }
}

impl FaultRun {
    /// Hits the leader, and half of the time also the election that follows.
    pub(super) fn ambush(&mut self) -> Option<()> {
        let old = self.world.leader(FAMILY)?;
        self.hurry_for(40);
        self.strike(old, Target::Leader)?;
        let (state, target) = match self.world.rng.random_range(0..4) {
            0 => (ServerState::Candidate, Target::Election),
            1 => (ServerState::Leader, Target::NewLeader),
            _ => return Some(()),
        };
        let (servers, until) = (
            self.world.server_numbers(FAMILY),
            self.world.now + ELECTION_MS,
        );
        while self.world.now < until && !story::has_failed() {
            let is_found = |at: &&usize| {
                let status = self.world.computers[**at].raft_status();
                **at != old && status.is_some_and(|it| it.state == state)
            };
            if let Some(found) = servers.iter().find(is_found).copied() {
                self.hurry_for(30);
                let voter = self
                    .world
                    .choose(&servers)
                    .filter(|_| target == Target::Election);
                return self.strike(voter.unwrap_or(found), target);
            }
            self.world.run_until(self.world.now + TICK_MS);
        }
        None
    }

    /// Hits the first bootstrap, if that has just been proposed.
    pub(super) fn ambush_bootstrap(&mut self) -> Option<()> {
        let name = story::speakers(story::PROPOSED)
            .into_iter()
            .find(|it| it.starts_with(FAMILY))?;
        self.awaits_bootstrap = false;
        let servers = self.world.server_numbers(FAMILY);
        let proposer = servers
            .iter()
            .find(|at| self.world.computers[**at].role.name == name);
        let other = self
            .world
            .choose(&servers)
            .filter(|_| self.world.rng.random_bool(0.3));
        self.hurry_for(100);
        self.strike(other.or(proposer.copied())?, Target::Bootstrap)
    }

    fn strike(&mut self, at: usize, target: Target) -> Option<()> {
        let (kind, victim) = (self.world.choose(&STRIKES)?, &self.world.computers[at]);
        (victim.is_running() && victim.is_member() && self.is_possible(kind, at)).then_some(())?;
        target.count();
        self.world.tell(&format!("an ambush: {target:?}"));
        self.inject(kind, at);
        self.hurry_for(0);
        Some(())
    }

    /// Makes all programs send their next requests, and lets up to `ms` pass.
    fn hurry_for(&mut self, ms: u64) {
        self.world.computers.iter().for_each(|it| it.hurry());
        let until = self.in_ms(0, ms);
        self.world.run_until(until);
    }
}
