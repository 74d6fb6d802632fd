//! What some agents believe while they are cut off does not become the cluster's belief.

use super::*;

const CROWD: u16 = 23;

/// What passes between the agents that are cut off and the rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leak {
    Nothing,
    DatagramsOut,
    DatagramsIn,
    Streams,
}

/// Cuts the first agents off and heals the cut. None of the others may see another of them failed.
fn cut_off(seed: u64, count: u16, leak: Leak, seconds: u64) {
    let case = format!("seed {seed}, {count} cut off for {seconds} s, {leak:?}");
    let mut crowd = Crowd::of(CROWD, seed);
    (crowd.cut_after, crowd.leak) = (Some(count), leak);
    crowd.pass(Duration::from_secs(seconds));
    crowd.cut_after = None;
    // The stale list arrives before anything can correct it.
    crowd.exchange(1, CROWD);
    let healed = crowd.until(Duration::from_secs(10), Crowd::all_see_all);
    assert!(healed.is_some(), "{case}");
    crowd.pass(Duration::from_secs(6));
    let is_harm = |it: &&Change| {
        let is_failed = it.status == Some(MemberStatus::Failed);
        is_failed && (leak == Leak::Streams || (it.by > count && it.about > count))
    };
    let harm: Vec<_> = crowd.changes.iter().filter(is_harm).collect();
    assert!(harm.is_empty(), "{case}: {harm:?}");
    assert!(crowd.all_see_all(), "{case}");
}

#[test]
fn agent_that_was_cut_off_fails_no_other() {
    for seconds in [5, 12, 30, 60] {
        cut_off(seconds, 1, Leak::Nothing, seconds);
    }
}

#[test]
fn agent_that_was_partly_cut_off_fails_no_other() {
    for leak in [Leak::DatagramsOut, Leak::DatagramsIn, Leak::Streams] {
        cut_off(1, 1, leak, 15);
    }
}

#[test]
fn minority_that_was_cut_off_fails_no_other() {
    for seconds in [4, 20] {
        cut_off(seconds, 5, Leak::Nothing, seconds);
    }
}

#[test]
fn agent_that_hears_nobody_doubts_itself() {
    let mut crowd = Crowd::of(CROWD, 1);
    crowd.cut_after = Some(1);
    crowd.pass(Duration::from_secs(8));
    assert_eq!(crowd.failed_but(&[1]), BTreeSet::new());
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn cuts_fail_no_other_agent_for_many_seeds() {
    use Leak::{DatagramsIn, DatagramsOut, Nothing, Streams};
    for seconds in 1..=60 {
        for leak in [Nothing, DatagramsOut, DatagramsIn, Streams] {
            for count in [1, 5] {
                cut_off(seconds, count, leak, seconds);
            }
        }
    }
}
