//! Quorum calculations that check whether an operator can safely change the set of voters.

use std::collections::BTreeSet;

use quorate_base::types::RaftId;

/// Returns whether every majority of the voter set `one` overlaps every majority of the voter set
/// `other`.
///
/// If so, switching between the two configurations cannot produce two leaders, even if only some
/// servers know of the switch (Raft dissertation, section 4.1). Returns `false` if either set is
/// empty.
pub fn majorities_meet(one: &BTreeSet<RaftId>, other: &BTreeSet<RaftId>) -> bool {
    if one.is_empty() || other.is_empty() {
        return false;
    }
    let both = one.intersection(other).count();
    // Pick a majority of `other` that uses as few servers of `one` as possible. Then check whether
    // the remaining servers of `one` could still form a majority of their own.
    let taken = majority(other).saturating_sub(other.len().saturating_sub(both));
    let left = one.len().saturating_sub(taken);
    left < majority(one)
}

/// Returns whether it is safe to remove the voter with id `goes`. A majority of the remaining
/// voters must be responding, or they could not commit the removal. The last voter can never be
/// removed.
pub fn may_go(voters: &BTreeSet<RaftId>, answering: &BTreeSet<RaftId>, goes: RaftId) -> bool {
    let rest = voters.iter().filter(|voter| **voter != goes);
    let answer = rest.clone().filter(|voter| answering.contains(voter));
    answer.count().saturating_mul(2) > rest.count()
}

fn majority(voters: &BTreeSet<RaftId>) -> usize {
    voters.len() / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ids: &[u128]) -> BTreeSet<RaftId> {
        ids.iter().copied().map(RaftId::new).collect()
    }

    /// All majority subsets of a set, by brute force.
    fn majorities(of: &BTreeSet<RaftId>) -> Vec<BTreeSet<RaftId>> {
        let all: Vec<RaftId> = of.iter().copied().collect();
        let parts = 0_u32..1 << all.len();
        let part = |bits: u32| -> BTreeSet<RaftId> {
            let has = |at: usize| bits & (1 << at) != 0;
            all.iter()
                .enumerate()
                .filter(|(at, _)| has(*at))
                .map(|(_, id)| *id)
                .collect()
        };
        parts
            .map(part)
            .filter(|part| part.len() * 2 > all.len())
            .collect()
    }

    #[test]
    fn majorities_meet_matches_brute_force() {
        for one in 0_u128..64 {
            for other in 0_u128..64 {
                let of = |bits: u128| {
                    let ids: Vec<u128> = (0..6).filter(|at| bits & (1 << at) != 0).collect();
                    set(&ids)
                };
                let (one, other) = (of(one), of(other));
                let apart = majorities(&one).iter().any(|a| {
                    let mut others = majorities(&other).into_iter();
                    others.any(|b| a.is_disjoint(&b))
                });
                let expected = !one.is_empty() && !other.is_empty() && !apart;
                assert_eq!(majorities_meet(&one, &other), expected, "{one:?} {other:?}");
            }
        }
    }

    #[test]
    fn voter_removal_requires_remaining_quorum() {
        let three = set(&[1, 2, 3]);
        let goes = |answering: &[u128], id: u128| may_go(&three, &set(answering), RaftId::new(id));
        assert!(goes(&[1, 2], 3), "the dead one of three");
        assert!(goes(&[1, 2, 3], 3), "one of three");
        assert!(!goes(&[1, 3], 3), "an alive one beside a dead one");
        assert!(!may_go(&set(&[1]), &set(&[1]), RaftId::new(1)), "the last");
        assert!(may_go(&set(&[1, 2]), &set(&[1]), RaftId::new(2)));
    }
}
