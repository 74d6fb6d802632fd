//! The invariants of every state, and the goal states.

use quorate_autojoin::bootstrap::{BootstrapState, Expectation, LedgerState};
use quorate_base::types::ClusterId;

use super::steps::Steps;
use super::terms::{NOBODY, ProposalStatuses, UNTOLD};
use super::world::{Knowledge, OLD_CLUSTER, OTHER_CLUSTER, PROPOSALS, has, place_of, raft_number};
use super::world::{OLD_RAFT, OTHER_RAFT};

impl Steps<'_> {
    /// Checks the invariants in this state.
    pub(super) fn check(&self) -> Result<(), String> {
        let places = || (0..PROPOSALS).filter(|i| self.world.begun[*i] != 0);
        let committed: Vec<usize> = places().filter(|i| self.has_committed(*i)).collect();
        let alive = committed.iter().filter(|i| self.has_quorum(**i)).count();
        if alive + usize::from(self.setup.living > 0) > 1 {
            return Err(format!("I1: clusters {committed:?} besides another"));
        }
        for own in self.left() {
            for place in &committed {
                let raft = self.world.nodes[own].raft;
                if has(self.world.acked[*place], own) && raft != raft_number(*place) {
                    return Err(format!("I7: {own} lost what {place} committed"));
                }
            }
            self.check_one_cluster(own)?;
        }
        self.check_proposals()
    }

    /// Checks P1 and P2, which hold if all servers know each other from the start and none is lost.
    fn check_proposals(&self) -> Result<(), String> {
        let setup = self.setup;
        if setup.knowledge != Knowledge::Full || setup.latecomers != 0 || setup.losses != 0 {
            return Ok(());
        }
        let expects = setup.expects[..setup.servers].iter();
        let sizes: Vec<_> = expects
            .filter(|expect| matches!(expect, Expectation::Servers(_)))
            .collect();
        if self.world.begun[0] != 0 && sizes.iter().any(|size| *size != sizes[0]) {
            return Err("P1: a proposal among servers that disagree".to_owned());
        }
        if self.world.begun[1] != 0 && setup.is_calm {
            return Err("P2: a second proposal without any failure".to_owned());
        }
        Ok(())
    }

    /// No disk belongs to one cluster and holds raft data of another.
    fn check_one_cluster(&self, own: usize) -> Result<(), String> {
        let raft = self.world.nodes[own].raft;
        let wanted = match self.ledger(own).cluster() {
            None => return Ok(()),
            Some(cluster) if cluster == OLD_CLUSTER.cluster => OLD_RAFT,
            Some(cluster) if cluster == OTHER_CLUSTER.cluster => OTHER_RAFT,
            Some(cluster) => (0..PROPOSALS)
                .find(|i| super::world::cluster_of(*i) == cluster)
                .map_or(0, raft_number),
        };
        if raft != 0 && raft != wanted {
            return Err(format!("I5: {own} holds raft data of another cluster"));
        }
        Ok(())
    }

    /// Whether a quorum of the proposal's members still have their disks, so that the cluster can
    /// commit.
    fn has_quorum(&self, place: usize) -> bool {
        let members = self.members(place);
        (members & !self.world.lost).count_ones() > members.count_ones() / 2
    }

    /// The servers that have started and are not lost.
    fn left(&self) -> Vec<usize> {
        let there = self.world.here & !self.world.lost;
        (0..self.setup.places())
            .filter(|s| has(there, *s))
            .collect()
    }

    /// Whether this is a goal state: all remaining servers are in one cluster; or none is bound to
    /// a proposal and no bootstrap is possible in this run; or, where allowed, the bound servers
    /// report that they are blocked. Servers that lost their ledger are ignored.
    pub(super) fn is_good(&mut self) -> bool {
        let mut left = self.left();
        let may_lose = self.setup.ledger_losses;
        left.retain(|s| !has(may_lose, *s) || self.word(*s) != Some(BootstrapState::Lost));
        let clusters: Vec<Option<ClusterId>> =
            left.iter().map(|s| self.ledger(*s).cluster()).collect();
        let is_one = clusters.first().is_some_and(Option::is_some)
            && clusters.iter().all(|c| Some(c) == clusters.first());
        let is_spent = self.world.begun[self.setup.proposals - 1] != 0;
        let cannot = is_spent || self.setup.is_other || !self.can_found(&left);
        is_one
            || (cannot && left.iter().all(|s| self.ledger(*s).bound().is_none()))
            || ((self.setup.may_block || self.is_that_instant(&left)) && self.is_blocked(&left))
    }

    /// Whether a member has admitted a raft message but has not stored the first entry.
    fn is_that_instant(&self, left: &[usize]) -> bool {
        left.iter().any(|s| {
            matches!(self.ledger(*s).seat(), LedgerState::Founding(_))
                && self.world.nodes[*s].raft == 0
        })
    }

    /// Whether these servers are enough to bootstrap and their `bootstrap_expect` values agree.
    fn can_found(&self, left: &[usize]) -> bool {
        let told = || {
            left.iter()
                .map(|s| self.setup.expects[*s])
                .filter(|told| *told != Expectation::Nothing)
        };
        let first = told().next();
        match first {
            Some(Expectation::Servers(expect)) => {
                told().all(|told| Some(told) == first)
                    && left.len() >= usize::try_from(expect).unwrap()
            }
            Some(Expectation::Nothing) | None => false,
        }
    }

    /// Whether some of these servers are bound to a proposal and, given truthful answers, all of
    /// those report that they are blocked.
    fn is_blocked(&mut self, left: &[usize]) -> bool {
        let bound: Vec<usize> = left
            .iter()
            .copied()
            .filter(|s| self.ledger(*s).bound().is_some())
            .collect();
        !bound.is_empty() && bound.iter().all(|own| self.reports_blocked(*own))
    }

    fn reports_blocked(&mut self, own: usize) -> bool {
        let bound = self.ledger(own).bound().cloned();
        let Some(place) = bound.as_ref().and_then(place_of) else {
            return false;
        };
        let mut fates: ProposalStatuses = UNTOLD;
        for other in (0..self.setup.places()).filter(|other| *other != own) {
            let answers = has(self.world.here & !self.world.lost, other);
            let fate = answers.then(|| self.ask_fate(other, place).1);
            fates[other] = Some(fate);
        }
        let ledger = self.world.nodes[own].ledger;
        let key = (own, ledger, self.raft_fact(own), NOBODY, fates);
        self.code.decide(&key).1 == "founding-blocked"
    }
}
