//! What a leader writes into the manifest, and when it stops serving.

use super::*;

#[test]
fn leader_writes_the_first_manifest_unless_it_waits_for_a_restore() {
    let mut observed = Observed {
        manifest: None,
        ..leading(LEADER, serving())
    };
    // The catalog may not have the machines yet.
    for server in &mut observed.member.as_mut().unwrap().servers {
        server.machine = None;
    }
    assert_eq!(
        written(&observed),
        Manifest {
            number: 0,
            ..serving()
        }
    );
    observed.held.insert(OLD);
    assert_eq!(decide(&observed), Stage::Idle);
}

#[test]
fn leader_writes_only_to_correct_the_manifest_or_to_object() {
    assert_eq!(decide(&leading(LEADER, serving())), Stage::Idle);
    let outdated = Manifest {
        phase: Phase::Proposed,
        servers: servers("a", &[1, 2, 4]),
        stops: vec![stop(4)],
        has_old_machines: true,
        ..serving().challenged(None)
    };
    assert_eq!(written(&leading(LEADER, outdated)), serving());
    let patient = Leader {
        has_old_machines: true,
        ..LEADER
    };
    assert!(written(&leading(patient, serving())).has_old_machines);
}

#[test]
fn other_leader_is_a_copy_only_if_its_record_is_later_than_the_own() {
    for (recorded_in, fork) in [(None, None), (Some(5), None), (Some(4), Some(Fork::Copied))] {
        let leader = Leader {
            id: 8,
            recorded_in,
            ..LEADER
        };
        assert_eq!(
            written(&leading(leader, serving())).fork,
            fork,
            "{recorded_in:?}"
        );
    }
}

#[test]
fn cluster_that_was_declared_lost_stops_serving() {
    let manifest = Manifest {
        phase: lost(),
        ..serving()
    };
    assert_eq!(decide(&leading(LEADER, manifest)), Stage::Fence(true));
}

#[test]
fn unsigned_manifest_stops_no_cluster() {
    let forged = Manifest {
        is_signed: false,
        phase: lost(),
        ..serving()
    };
    assert_eq!(written(&leading(LEADER, forged.clone())), serving());

    // The leader's entry as a rival must not vouch for the rest of the record.
    let replaced = Manifest {
        cluster: OTHER,
        predecessors: vec![predecessor(OWN, true, None)],
        ..forged
    };
    let answered = written(&leading(LEADER, replaced));
    assert_eq!((answered.is_signed, answered.rivals), (false, [OWN].into()));
}

#[test]
fn sealed_verdict_stops_a_cluster_that_cannot_verify_the_rest_of_the_manifest() {
    let mut manifest = Manifest {
        is_signed: false,
        cluster: OTHER,
        predecessors: vec![predecessor(OWN, true, None)],
        ..serving()
    };
    manifest.seals.valid = manifest.lasting_verdicts();
    assert_eq!(decide(&leading(LEADER, manifest)), Stage::Fence(true));
}

#[test]
fn leader_of_another_cluster_lists_it_as_a_rival() {
    let manifest = Manifest {
        cluster: OTHER,
        ..serving()
    };
    assert_eq!(written(&leading(LEADER, manifest)).rivals, [OWN].into());
}

#[test]
fn moved_majority_takes_over_once_its_own_former_machines_are_gone() {
    let moved = Member {
        has_moved: true,
        ..member(Role::Leader(Leader { id: 8, ..LEADER }))
    };
    let observed = observed(servers("b", &[1, 2]), Some(moved), serving());
    let former = servers("a", &[1, 2]);
    assert_eq!(decide(&observed), Stage::AskCloud(former.clone()));
    let manifest = taken_over(observed);
    assert_eq!(manifest.moved_from, former);
    assert!(manifest.has_replaced(OWN, &former[0]));
    for server in [servers("b", &[1]), servers("a", &[3, 4])].concat() {
        assert!(!manifest.has_replaced(OWN, &server), "{server:?}");
    }
}
