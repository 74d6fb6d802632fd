//! Decisions that do not depend on an order of events.

use quorate_base::types::ClusterId;

use super::decide::{Cause, Stage, decide};
use super::manifest::{Fork, Manifest, UNKNOWN_SOURCE};
use super::observed::{Answer, CloudReport, Observed, Peer, Role};
use super::records::{Name, SuccessorRecord};
use super::stop::Stop;
use super::{FIRST, after, backup, first_manifest, leader, member, observed, position, server};

/// A blank server on machine 1 that has all it needs to declare the first cluster lost.
fn about_to_take_over() -> Observed {
    let seen = observed(
        server(1, 1),
        first_manifest().challenged(None),
        Some(backup(position(1, 5))),
    );
    Observed {
        answer: Answer::Silence,
        cloud: Some(CloudReport::Gone),
        ..seen
    }
}

fn written(seen: &Observed) -> Manifest {
    match decide(seen) {
        Stage::Write(manifest) => *manifest,
        other => panic!("{other:?}"),
    }
}

#[test]
fn neither_a_blank_server_nor_a_survivor_gives_a_cluster_up_in_doubt() {
    type Change = fn(&mut Observed);
    let doubts: [(Change, Cause); 7] = [
        (
            |seen| seen.manifest.as_mut().unwrap().sources = vec![UNKNOWN_SOURCE.to_owned()],
            Cause::Doubt("the store has lost its record of them".to_owned()),
        ),
        (|seen| seen.addresses.clear(), Cause::OtherSources),
        (
            |seen| {
                seen.manifest
                    .as_mut()
                    .unwrap()
                    .sources
                    .push("production".into());
            },
            Cause::OtherSources,
        ),
        (
            |seen| seen.manifest.as_mut().unwrap().fork = Some(Fork::Copied),
            Cause::Copied,
        ),
        (
            |seen| seen.stored.as_mut().unwrap().has_other_key = true,
            Cause::OtherKey,
        ),
        (|seen| seen.answer = Answer::Objection, Cause::Objection),
        (
            |seen| seen.bootstrap_obstacle = Some(String::new()),
            Cause::NoBootstrap(String::new()),
        ),
    ];
    for member in [
        None,
        Some(member(Role::Survivor, &server(1, 1), position(1, 5))),
    ] {
        let seen = Observed {
            member,
            ..about_to_take_over()
        };
        assert!(written(&seen).is_lost());
        for (change, cause) in doubts.clone() {
            assert_eq!(decide(&after(&seen, change)), Stage::Blocked(cause));
        }
    }
}

#[test]
fn server_whose_folder_is_not_mounted_starts_no_empty_cluster() {
    let mut seen = Observed {
        manifest: None,
        ..about_to_take_over()
    };
    assert_eq!(decide(&seen), Stage::Idle);
    seen.peers.push(Peer {
        server: server(2, 2),
        cluster: None,
        restores: true,
        knows_of_backup: true,
    });
    assert_eq!(decide(&seen), Stage::Blocked(Cause::EmptyStore));
}

#[test]
fn standby_does_not_get_ahead_of_the_group_that_has_declared_the_loss() {
    let lost = written(&about_to_take_over());
    let stage = |own| decide(&observed(own, lost.clone(), lost.backup));
    assert!(matches!(stage(server(1, 1)), Stage::Restore { .. }));
    assert_eq!(stage(server(2, 2)), Stage::AskCloud(vec![server(1, 1)]));
}

#[test]
fn old_disks_on_new_machines_wait_although_their_index_has_caught_up() {
    let mut seen = Observed {
        own: server(0, 1),
        ..about_to_take_over()
    };
    let role = Role::Leader(leader(1, position(2, 4)));
    seen.member
        .insert(member(role, &seen.own, position(2, 9)))
        .has_moved = true;
    assert!(matches!(decide(&seen), Stage::Blocked(Cause::Behind(_))));
}

#[test]
fn leader_that_is_overwritten_in_its_term_disputes_the_manifest_until_an_operator_confirms() {
    let mut own = leader(0, position(1, 5));
    own.note(&first_manifest(), FIRST);
    let leading = |manifest| Observed {
        member: Some(member(Role::Leader(own), &server(0, 0), own.elected)),
        ..observed(server(0, 0), manifest, None)
    };
    let mut manifest = written(&leading(Manifest {
        number: 2,
        leader: Some(7),
        ..first_manifest()
    }));
    assert_eq!(manifest.fork, Some(Fork::Copied));
    manifest.leader = Some(7);
    assert_eq!(decide(&leading(manifest.clone())), Stage::Idle);
    manifest.confirm(FIRST);
    assert_eq!(written(&leading(manifest)).fork, Some(Fork::Confirmed));
}

#[test]
fn cluster_that_was_recovered_by_hand_on_a_new_machine_needs_no_second_command() {
    let mut seen = about_to_take_over();
    let role = Role::Leader(leader(1, position(2, 5)));
    let recovered = seen.member.insert(member(role, &seen.own, position(2, 5)));
    recovered.cluster = ClusterId::new(2);
    recovered.has_moved = true;
    assert!(matches!(decide(&seen), Stage::Blocked(_)));
    seen.released.insert(FIRST);
    let stopped = Some(CloudReport::Exists(String::new()));
    let beside_stopped_machines = after(&seen, |seen| seen.cloud = stopped);
    assert_eq!(
        decide(&beside_stopped_machines),
        Stage::Blocked(Cause::Doubt(String::new()))
    );
    seen.manifest = Some(written(&seen));
    assert!(matches!(decide(&seen), Stage::Succeed(_)));
}

#[test]
fn objection_is_named_even_without_a_cloud() {
    let cloud = Some(CloudReport::Unknown(String::new()));
    let seen = Observed {
        answer: Answer::Objection,
        cloud,
        ..about_to_take_over()
    };
    assert_eq!(decide(&seen), Stage::Blocked(Cause::Objection));
}

#[test]
fn store_of_an_earlier_version_restores_although_it_has_no_addresses() {
    let mut seen = about_to_take_over();
    seen.manifest.as_mut().unwrap().addresses = None;
    assert!(written(&seen).is_lost());
}

#[test]
fn survivor_needs_no_entry_of_the_leaders_retry_join() {
    let mut seen = about_to_take_over();
    seen.manifest
        .as_mut()
        .unwrap()
        .servers
        .push(seen.own.clone());
    seen.member = Some(member(Role::Survivor, &seen.own, position(1, 5)));
    seen.addresses.clear();
    assert!(written(&seen).is_lost());
}

#[test]
fn cloud_is_not_asked_about_a_reimaged_machine() {
    let mut seen = about_to_take_over();
    seen.cloud = None;
    let listed = vec![server(0, 0), server(7, 1), server(8, 2)];
    seen.manifest.as_mut().unwrap().servers = listed;
    let others = vec![server(0, 0), server(8, 2)];
    assert_eq!(decide(&seen), Stage::AskCloud(others));

    seen.own = server(0, 0);
    seen.member = Some(member(Role::Survivor, &seen.own, position(1, 5)));
    seen.peers.push(Peer {
        server: server(1, 1),
        cluster: None,
        restores: true,
        knows_of_backup: true,
    });
    assert_eq!(decide(&seen), Stage::AskCloud(vec![server(8, 2)]));
}

/// The manifest after the blank server has restored the first cluster's backup with the index 5.
fn manifest_of_successor() -> Manifest {
    let lost = written(&about_to_take_over());
    let claim = SuccessorRecord {
        successor: ClusterId::new(2),
        servers: vec![server(1, 1)],
        restores: lost.backup.map(|backup| backup.name),
        index: lost.next_index(),
    };
    lost.succeeded_by(claim)
}

#[test]
fn backup_of_a_replaced_cluster_is_a_conflict_until_an_operator_ends_it() {
    let with_backup_at = |manifest: &Manifest, index| {
        let mut seen = observed(server(2, 2), manifest.clone(), None);
        seen.cloud = Some(CloudReport::Gone);
        seen.stored.as_mut().unwrap().newest_of_predecessor =
            Some(Name::after(None, FIRST, index, 0));
        seen
    };
    let manifest = manifest_of_successor();
    assert!(written(&with_backup_at(&manifest, 5)).challenge.is_some());
    let mut manifest = written(&with_backup_at(&manifest, 6));
    let both = Cause::SeveralClusters([FIRST, manifest.cluster].into());
    assert_eq!(decide(&with_backup_at(&manifest, 6)), Stage::Blocked(both));
    manifest.rivals.clear();
    assert!(written(&with_backup_at(&manifest, 6)).challenge.is_some());
}

#[test]
fn record_from_another_store_stops_nobody() {
    for mut manifest in [written(&about_to_take_over()), manifest_of_successor()] {
        assert!(manifest.has_replaced(FIRST, &server(0, 0)));
        manifest.forget_verdicts();
        assert!(!manifest.has_replaced(FIRST, &server(0, 0)));
    }
}

#[test]
fn server_that_runs_again_takes_back_its_stop() {
    let own = server(0, 0);
    let stop = Stop {
        server: own.raft_id,
        term: 1,
        index: 5,
        voters: [own.raft_id].into(),
        backup: None,
    };
    let mut manifest = first_manifest();
    manifest.note_stop(FIRST, &stop, &[]);
    let seen = Observed {
        member: Some(member(Role::Follower, &own, position(1, 5))),
        ..observed(own, manifest, None)
    };
    assert_eq!(written(&seen), first_manifest());
}
