//! Checks of this machine and its data directory.

use std::slice;

use quorate_base::types::{Reason, WarningCode, short_list};

use crate::why::{Facts, Problem, Readiness, words};

/// A removed server is also leaving, and the removal says more.
pub(in crate::why) fn running(facts: &Facts) -> Option<Problem> {
    let leaving = || facts.leaving.as_deref().map(words::leaving);
    let readiness = facts.removed.clone().or_else(leaving);
    readiness.map(Problem::new)
}

/// The agent may still reach the others, but the catalog and DNS send everyone to the old address.
pub(in crate::why) fn own_address(facts: &Facts) -> Option<Problem> {
    let problem = Problem::of_warning(Reason::PortUnreached, WarningCode::AddressGone, facts)?;
    Some(problem.missing(slice::from_ref(&facts.name)))
}

/// A server that cannot write names itself as missing, and the others repeat its status.
pub(in crate::why) fn disk(facts: &Facts) -> Option<Problem> {
    let own = facts.disk_error.as_ref().map(|error| Readiness {
        reason: Reason::FoundingBlocked,
        line: format!("{} cannot write to its disk: {error}", facts.name),
        missing: vec![facts.name.clone()],
    });
    let needs_others = facts.bootstrap_in(&[Reason::Joining]).is_none();
    let other = facts.reported.iter().find_map(|(name, readiness)| {
        let names_itself = readiness.missing == slice::from_ref(name);
        (needs_others && readiness.reason == Reason::FoundingBlocked && names_itself)
            .then_some(readiness)
    });
    let readiness = own.or_else(|| other.cloned())?;
    let remedy = format!(
        "Free space on the disk of {}, or repair it. The bootstrap then continues without a restart.",
        short_list(&readiness.missing)
    );
    Some(Problem::caused_by(
        readiness,
        WarningCode::DiskWriteFailed,
        remedy,
    ))
}

/// The other servers ignore a server whose data directory is a copy.
pub(in crate::why) fn raft_id(facts: &Facts) -> Option<Problem> {
    let code = WarningCode::RaftIdConflict;
    Problem::of_warning(Reason::NodeIdConflict, code, facts).filter(|_| facts.is_copy)
}
