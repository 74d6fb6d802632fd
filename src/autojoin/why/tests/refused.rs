//! Others that are refused, or refuse.

use super::super::*;
use super::{
    check, client, codes, decide, founding, member, readiness_of, refusing, refusing_at, told,
    voters,
};

#[test]
fn rejecting_address_precedes_missing_servers() {
    for waits in [Reason::WaitingForServers, Reason::WaitingUnknownPeers] {
        for reason in [Reason::KeyMismatch, Reason::ClusterConflict] {
            let facts = refusing(founding(waits, false), reason);
            let told = decide(&facts);
            assert_eq!(told.missing, ["192.0.2.2:8301"]);
            assert_eq!(codes(&facts), [reason, waits], "nothing is hidden");
            check([(reason, facts)]);
        }
    }
    let called = |is_alone| Facts {
        is_called_with_another_key: true,
        ..founding(Reason::WaitingForServers, is_alone)
    };
    check([
        (Reason::KeyMismatch, called(true)),
        (Reason::WaitingForServers, called(false)),
    ]);
}

#[test]
fn rejected_agent_is_reason_only_if_it_is_missing_server() {
    let refused = |waits, lacking, count| Facts {
        strangers: vec![readiness_of(Reason::NodeIdConflict, &["s9"]); count],
        lacking,
        ..founding(waits, false)
    };
    let waits = Reason::WaitingForServers;
    let rows = [
        (Reason::NodeIdConflict, refused(waits, 1, 1)),
        (Reason::NodeIdConflict, refused(waits, 2, 2)),
        (waits, refused(waits, 2, 1)),
        (
            Reason::WaitingUnknownPeers,
            refused(Reason::WaitingUnknownPeers, 0, 1),
        ),
        (
            Reason::WaitingForProposer,
            refused(Reason::WaitingForProposer, 0, 1),
        ),
    ];
    let whole = |facts: &Facts| {
        [waits, Reason::NodeIdConflict].map(|reason| codes(facts).contains(&reason))
    };
    for (_, facts) in rows.iter().take(3) {
        assert_eq!(whole(facts), [true, true], "nothing is hidden: {facts:?}");
    }
    check(rows);
    assert!(decide(&refused(waits, 2, 1)).missing.is_empty());
    let client = Facts {
        strangers: vec![readiness_of(Reason::NodeIdConflict, &["s9"])],
        ..told(client(), waits)
    };
    assert_eq!(codes(&client), [waits]);
}

#[test]
fn key_mismatch_explains_no_leader_only_for_majority() {
    let lost = |alive: &[bool], hosts: &[u8]| {
        let facts = Facts {
            founding: Some(readiness_of(Reason::QuorumLost, &["s1", "s2"])),
            voters: voters(alive),
            ..member(false, true)
        };
        refusing_at(facts, Reason::KeyMismatch, hosts)
    };
    let third = [false, false, true];
    check([
        (Reason::KeyMismatch, lost(&third, &[1, 2])),
        // An unrelated agent took a dead voter's address, listed by one source or by two.
        (Reason::QuorumLost, lost(&third, &[1])),
        (Reason::QuorumLost, lost(&third, &[1, 1])),
        // Refusals at addresses that belong to no voter.
        (Reason::QuorumLost, lost(&third, &[8, 9])),
        (Reason::QuorumLost, lost(&[true, true, false], &[1, 2])),
        (
            Reason::KeyMismatch,
            lost(&[false, false, false, true, true], &[1, 2, 3]),
        ),
        (
            Reason::QuorumLost,
            lost(&[false, false, false, true, true], &[1, 2]),
        ),
    ]);
    let told = decide(&lost(&third, &[1]));
    assert_eq!(told.missing, ["s1", "s2"]);
    assert_eq!(
        codes(&lost(&third, &[1])),
        [Reason::QuorumLost, Reason::KeyMismatch]
    );
}

#[test]
fn key_mismatch_explains_unfinished_bootstrap_of_lone_server() {
    let waits = Reason::FoundingInProgress;
    let facts = refusing(founding(waits, true), Reason::KeyMismatch);
    assert_eq!(codes(&facts), [Reason::KeyMismatch, waits]);
}
