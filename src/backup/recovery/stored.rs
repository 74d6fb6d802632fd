//! Decides about a recovery that was ordered while its server was stopped, once that server runs.
//!
//! No operator watches then. So such a recovery goes on only in the plain case of a lost quorum, and
//! never replaces a second cluster.

use std::collections::BTreeSet;

use quorate_base::types::RaftId;

use super::{Choice, Facts, Obstacle, Plan, Planner};

/// Why a stored recovery does not go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Halt {
    /// The recovery stays stored, and its server stays out of elections.
    Waits(Obstacle),
    /// The cluster has a leader, so the recovery is cancelled.
    LeaderAnswers,
    /// The cluster can elect a leader, so the recovery is cancelled.
    MajorityAnswers,
    /// The cluster has gone on elsewhere, so the recovery is cancelled.
    Recovered,
}

/// Returns the plan for a stored recovery. `listed` are the servers that `peers.json` keeps, if the
/// recovery comes from that file.
pub fn check_stored(
    facts: &Facts,
    is_forced: bool,
    listed: &BTreeSet<RaftId>,
) -> Result<Plan, Halt> {
    let member = facts.member.as_ref().ok_or(Halt::Waits(Obstacle::NoData))?;
    let choice = Choice {
        is_forced,
        ..Choice::default()
    };
    let planner = Planner { facts, choice };
    if member.has_leader() {
        return Err(Halt::LeaderAnswers);
    }
    let later = planner.latest(&facts.strangers, member.cluster);
    if facts.other_side(member).or(later).is_some() {
        return Err(Halt::Recovered);
    }
    let declared_by = facts
        .manifest
        .as_ref()
        .and_then(|found| found.declared_by());
    let has_begun = facts.is_declared_lost_by(member)
        || declared_by.is_some_and(|server| listed.contains(&server.raft_id));
    if !has_begun {
        if facts.is_replaced_in_store(member) {
            return Err(Halt::Recovered);
        }
        // The servers of one file wait for each other, and so elect nobody.
        let mut answering = member.servers.iter();
        let are_all_listed = answering.all(|server| listed.contains(&server.raft_id));
        if member.has_majority() && !are_all_listed && !is_forced {
            return Err(Halt::MajorityAnswers);
        }
    }
    planner
        .continue_from_disk(member, None)
        .map_err(Halt::Waits)
}
