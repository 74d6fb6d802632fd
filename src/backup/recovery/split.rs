//! Plans for a cluster whose history has gone on elsewhere too (ADR 89).
//!
//! If either side may have writes that the other lacks, only the operator can choose. The side that is
//! kept must then outrank the other on every server that returns later, so it gets a new id if it needs one.

use quorate_base::types::ClusterId;

use super::{Facts, Member, Obstacle, Plan, Planner, Source, has_caught_up, require};

impl Facts {
    /// The cluster that competes with this member's. One whose servers answer comes first.
    pub fn other_side(&self, member: &Member) -> Option<ClusterId> {
        let own = member.cluster;
        let answering = member.others.iter().filter(|(id, other)| {
            if other.replaces_own {
                // The member's cluster may have replaced it in turn, without a new id.
                return true;
            }
            if self.released.contains(id) || own.succeeds(**id) {
                // Old servers without a leader must not keep a successor from recovering its own quorum.
                let is_settled = member.summary.given_up.contains(id);
                return !is_settled && (other.has_leader || member.has_leader());
            }
            has_caught_up(**id, own)
        });
        let latest = answering.max_by_key(|(id, other)| (other.has_leader, id.number()));
        let latest = latest.map(|(id, _)| *id);
        latest
            .or_else(|| self.successor_in_store(member))
            .or(member.known_successor)
            .or_else(|| self.rival_in_store(member))
    }

    /// Whether `other` is known to name the member's cluster as replaced, so that its servers can join it.
    pub fn is_successor(&self, other: ClusterId, member: &Member) -> bool {
        match member.others.get(&other) {
            Some(answer) => answer.replaces_own,
            None => {
                other.succeeds(member.cluster)
                    || self.successor_in_store(member) == Some(other)
                    || member.known_successor == Some(other)
            }
        }
    }

    fn successor_in_store(&self, member: &Member) -> Option<ClusterId> {
        let owner = self.manifest.as_ref()?.cluster;
        (owner != member.cluster && self.is_replaced_in_store(member)).then_some(owner)
    }

    /// A cluster with the same history whose leader has used the store beside this cluster's, as after a
    /// forced recovery during a cut.
    fn rival_in_store(&self, member: &Member) -> Option<ClusterId> {
        let own = member.cluster;
        let manifest = self.manifest.as_ref().filter(|_| member.has_leader())?;
        let mut others = [&manifest.cluster].into_iter().chain(&manifest.rivals);
        let is_rival = |other: &&ClusterId| {
            let has_same_history = has_caught_up(**other, own) || own.succeeds(**other);
            has_same_history && !member.summary.given_up.contains(other)
        };
        others.find(is_rival).copied()
    }
}

impl Planner<'_> {
    pub(super) fn between_sides(
        &self,
        member: &Member,
        other: ClusterId,
    ) -> Result<Plan, Obstacle> {
        let answer = member.others.get(&other);
        let is_successor = self.facts.is_successor(other, member);
        match self.choice.source {
            Source::Side(named) if named == member.cluster => self.keep_own(member, other),
            Source::Side(named) if named == other => {
                require(is_successor, Obstacle::KeepThere(other))?;
                Ok(rejoin(member, true))
            }
            Source::Side(named) => Err(Obstacle::UnknownSide(named)),
            Source::Newest | Source::Own if self.choice.cluster == Some(other) => {
                self.keep_own(member, other)
            }
            Source::Own if answer.is_none() => self.keep_own(member, other),
            Source::Newest
                if is_successor
                    && !member.has_leader()
                    && answer.is_some_and(|answer| answer.has_leader && answer.has_all_writes) =>
            {
                Ok(rejoin(member, false))
            }
            Source::Newest | Source::Own => Err(Obstacle::TwoSides(other)),
            Source::Backup(_) | Source::File | Source::Empty => Err(Obstacle::UnfitSource),
        }
    }

    /// Plans for a cluster that its store has stopped, although the store names no other cluster. It was
    /// just declared lost, or copies of its disks have taken over.
    pub(super) fn without_successor(&self, member: &Member) -> Result<Plan, Obstacle> {
        match self.choice.source {
            Source::Newest => Ok(rejoin(member, false)),
            Source::Own => {
                self.check_majority(member)?;
                self.continue_from_disk(member, None)
            }
            _ => Err(Obstacle::UnfitSource),
        }
    }

    fn keep_own(&self, member: &Member, other: ClusterId) -> Result<Plan, Obstacle> {
        let Self { facts, .. } = self;
        if !member.others.contains_key(&other) && facts.is_replaced_in_store(member) {
            self.check_majority(member)?;
        }
        let is_outranked = facts.is_successor(other, member) || other.succeeds(member.cluster);
        let serves = member.has_leader() && !member.is_held() && !member.is_fenced;
        if serves && !is_outranked {
            Ok(Plan::GiveUp(other))
        } else {
            self.continue_from_disk(member, Some(other))
        }
    }

    /// A minority of a replaced cluster may lack its last writes, besides all of the successor's.
    fn check_majority(&self, member: &Member) -> Result<(), Obstacle> {
        let is_enough = member.has_majority() || self.choice.is_forced;
        require(is_enough, Obstacle::ReplacedMinority)
    }
}

fn rejoin(member: &Member, is_chosen: bool) -> Plan {
    let servers = member.servers.iter().map(|server| server.raft_id);
    Plan::Rejoin {
        servers: servers.collect(),
        is_chosen,
    }
}
