//! Checks of this machine and its data directory.

use std::slice;

use crate::types::{Reason, short_list};
use crate::why::finding::Outcome;
use crate::why::{Facts, Problem, Said, Signs, WarningCode, words};

/// A removed server is also leaving, and the removal says more.
pub(in crate::why) fn running(facts: &Facts, _: &Signs) -> Outcome {
    let leaving = || facts.leaving.as_deref().map(words::leaving);
    let said = facts.removed.clone().or_else(leaving);
    said.map(Problem::new).into()
}

/// The agent may still reach the others, but the catalog and DNS send everyone to the old address.
pub(in crate::why) fn own_address(_: &Facts, signs: &Signs) -> Outcome {
    let code = WarningCode::AddressGone;
    let Some(warning) = signs.warnings.get(&code) else {
        return Outcome::Passed;
    };
    let problem = Problem::of_warning(Reason::PortUnreached, code, warning);
    Outcome::Failed(problem.missing(slice::from_ref(&signs.name)))
}

/// A server that cannot write names itself as missing, and the others repeat its status.
pub(in crate::why) fn disk(facts: &Facts, signs: &Signs) -> Outcome {
    let own = signs.disk_error.as_ref().map(|error| Said {
        reason: Reason::FoundingBlocked,
        line: format!("{} cannot write to its disk: {error}", signs.name),
        missing: vec![signs.name.clone()],
    });
    let needs_others = facts.bootstrap_in(&[Reason::Joining]).is_none();
    let other = signs.reported.iter().find_map(|(name, said)| {
        let names_itself = said.missing == slice::from_ref(name);
        (needs_others && said.reason == Reason::FoundingBlocked && names_itself).then_some(said)
    });
    let Some(said) = own.or_else(|| other.cloned()) else {
        return Outcome::Passed;
    };
    let remedy = format!(
        "Free space on the disk of {}, or repair it. The bootstrap then continues without a restart.",
        short_list(&said.missing)
    );
    Outcome::Failed(Problem::caused_by(
        said,
        WarningCode::DiskWriteFailed,
        remedy,
    ))
}

/// The other servers ignore a server whose data directory is a copy.
pub(in crate::why) fn raft_id(_: &Facts, signs: &Signs) -> Outcome {
    let code = WarningCode::RaftIdConflict;
    let warning = signs.warnings.get(&code).filter(|_| signs.is_copy);
    warning
        .map(|warning| Problem::of_warning(Reason::NodeIdConflict, code, warning))
        .into()
}
