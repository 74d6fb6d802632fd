//! Checks that writes reach the leader, are committed, and arrive here.

use quorate_base::types::{Reason, Warning, WarningCode, short_list};

use crate::why::{Awaited, Facts, Problem, Readiness};

const STALL_ADVICE: &str = "Large packets may be lost: compare the MTU of the named servers and of \
    the network between them (`ping -M do -s 1472 ADDRESS`). Otherwise look for a slow link, or a \
    slow disk on an older server.";
const VOTE_ADVICE: &str = "Wait, and stop no other server. A new server gets its vote once it has \
    been healthy for autopilot's `server_stabilization_time`, 10 s by default. If it takes longer, \
    `quorate operator autopilot state` shows whether the leader finds this server healthy.";
const NO_COMMITS: &str = "the leader cannot commit its log entries";

/// The leader commits entries, and they reach this server. Only the leader can tell, so a follower
/// reads the status that this check has produced there.
pub(in crate::why) fn commits(facts: &Facts) -> Option<Problem> {
    if let Some(stall) = &facts.stall {
        let problem = match facts.stall_warning() {
            Some(warning) => stalled(warning.line).missing(&stall.behind),
            None => slow_disks(NO_COMMITS, facts),
        };
        return stall.stops_writes.then_some(problem);
    }
    let (leader, status) = facts.reported.first_key_value()?;
    let is_slow = |name: &String| facts.slow_disks.contains(name);
    Some(match status.reason {
        Reason::NoLeader if status.missing.iter().any(is_slow) => slow_disks(NO_COMMITS, facts),
        Reason::PortUnreached => stalled(status.line.clone()).missing(&status.missing),
        Reason::Ready if status.missing.contains(&facts.name) => {
            stalled(not_reaching(leader, &facts.name)).missing(std::slice::from_ref(&facts.name))
        }
        _ => return None,
    })
}

/// A large write that is lost on its way to the leader stalls no log, so only its sender can tell.
pub(in crate::why) fn large_packets(facts: &Facts) -> Option<Problem> {
    let code = WarningCode::LargePacketsLost;
    let loses_writes = facts.writes_keep_failing && facts.is_current;
    let warning = facts.warnings.get(&code).filter(|_| loses_writes)?;
    let line = format!("writes keep timing out: {}", warning.line);
    let readiness = Readiness::new(Reason::PortUnreached, line);
    Some(Problem::caused_by(readiness, code, &warning.advice))
}

/// No earlier node keeps this agent out of the catalog.
pub(in crate::why) fn node_name(facts: &Facts) -> Option<Problem> {
    Problem::of_warning(Reason::Formed, WarningCode::NodeNameHeld, facts)
        .filter(|_| !facts.is_current)
}

/// The agent has applied what was committed, and its node is in the catalog. A server that is meant
/// to vote also votes.
pub(in crate::why) fn catch_up(facts: &Facts) -> Option<Problem> {
    let cluster = facts.cluster?;
    let formed = |what| Readiness::new(Reason::Formed, format!("in cluster {cluster}, {what}"));
    match facts.awaited {
        Some(Awaited::Vote) => Some(Problem::with_remedy(
            formed("waiting to become a voter"),
            VOTE_ADVICE,
        )),
        None if facts.is_current => None,
        _ => Some(Problem::new(formed("catching up with its leader"))),
    }
}

/// Names the slow disks as the cause of `effect`.
pub(super) fn slow_disks(effect: &str, facts: &Facts) -> Problem {
    let names = short_list(&facts.slow_disks);
    let readiness = Readiness {
        reason: Reason::NoLeader,
        line: format!("{effect}; an fsync takes more than 1 s on the disk of {names}"),
        missing: facts.slow_disks.clone(),
    };
    let remedy = format!(
        "Repair or replace the disk of {names}, or take other load off it. The cluster goes on \
         without a restart."
    );
    Problem::caused_by(readiness, WarningCode::DiskSlow, remedy)
}

fn stalled(line: String) -> Problem {
    let readiness = Readiness::new(Reason::PortUnreached, line);
    Problem::caused_by(readiness, WarningCode::ReplicationStalled, STALL_ADVICE)
}

fn not_reaching(leader: &str, behind: &str) -> String {
    format!(
        "heartbeats are answered, but log entries of the leader {leader} do not reach {behind}; \
         is the MTU wrong?"
    )
}

impl Facts {
    /// Describes this leader's stall, unless slow disks explain it.
    pub fn stall_warning(&self) -> Option<Warning> {
        let stall = self.stall.as_ref()?;
        let line = if !stall.behind.is_empty() {
            not_reaching(&self.name, &short_list(&stall.behind))
        } else if stall.stops_writes && self.slow_disks.is_empty() {
            format!("the leader {} cannot commit its log entries", self.name)
        } else {
            return None;
        };
        Some(Warning::new(line, STALL_ADVICE))
    }
}
