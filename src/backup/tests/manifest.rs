//! What a manifest concludes, and how each note changes it.

use quorate_base::types::INDEX_GAP;

use super::*;

fn claim(restores: Option<Name>) -> SuccessorRecord {
    SuccessorRecord {
        successor: OTHER,
        servers: Vec::new(),
        restores,
        index: 60 + INDEX_GAP,
    }
}

fn declared_lost() -> Manifest {
    Manifest {
        phase: lost(),
        backup: Some(backup(OWN, 50)),
        index: 50,
        ..serving()
    }
}

#[test]
fn store_is_outdated_only_by_a_later_cluster_that_it_does_not_know() {
    let [second, third] = [OWN.successor(0), OWN.successor(0).successor(0)];
    let mut manifest = serving();
    assert!(manifest.is_outdated_by(second) && !manifest.is_outdated_by(OTHER));
    manifest.predecessors = vec![predecessor(second, false, None)];
    assert_eq!(manifest.last_of_lineage(&[OTHER].into()), Some(second));
    assert_eq!(manifest.last_of_lineage(&[third].into()), Some(third));
    manifest.rivals.insert(third);
    assert!(!manifest.is_outdated_by(second) && !manifest.is_outdated_by(third));
}

#[test]
fn predecessor_is_replaced_after_a_challenge_or_on_a_machine_that_its_disk_has_left() {
    let (left, stayed) = (servers("c", &[1]).remove(0), servers("a", &[1]).remove(0));
    let mut manifest = Manifest {
        predecessors: vec![
            predecessor(OLD, true, None),
            predecessor(OTHER, false, None),
        ],
        moved_from: vec![left.clone(), stayed.clone()],
        ..serving()
    };
    let replaced = |manifest: &Manifest, server: &Server| {
        [OLD, OWN, OTHER, ClusterId::new(4)].map(|cluster| manifest.has_replaced(cluster, server))
    };
    assert_eq!(replaced(&manifest, &left), [true, true, true, false]);
    assert_eq!(replaced(&manifest, &stayed), [true, false, false, false]);
    manifest.forget_verdicts();
    assert_eq!(replaced(&manifest, &left), [false; 4]);
}

#[test]
fn copy_of_a_lost_cluster_has_neither_its_survivors_nor_its_challenge() {
    let survivor = servers("a", &[1]).remove(0);
    let mut manifest = declared_lost().challenged(None);
    assert_eq!(manifest.challenge.as_ref().unwrap().number, 6);
    assert!(manifest.awaits_survivor(OWN, &survivor));
    assert!(!manifest.awaits_survivor(OTHER, &survivor));
    assert!(!manifest.awaits_survivor(OWN, &servers("b", &[1])[0]));
    assert!(!serving().awaits_survivor(OWN, &survivor));
    manifest.forget_verdicts();
    assert!(!manifest.is_lost() && manifest.servers.is_empty() && manifest.challenge.is_none());
}

#[test]
fn only_a_later_name_with_a_log_that_is_no_worse_displaces_the_recorded_backup() {
    let manifest = declared_lost();
    for (name, position, displaces) in [
        (51, 50, true),
        (50, 60, false),
        (49, 60, false),
        (51, 49, false),
    ] {
        let newest = Some(Backup::at(backup(OWN, name).name, Position::at(position)));
        let expected = if displaces { newest } else { manifest.backup };
        assert_eq!(manifest.source(newest), expected, "{name}, {position}");
    }
    assert_eq!(manifest.source(None), manifest.backup);
    assert_eq!(manifest.next_index(), 50 + INDEX_GAP);
}

#[test]
fn forks_are_noted_and_confirmed_only_by_the_own_cluster() {
    let undone = backup(OWN, 50).name;
    let reverted = Some(Fork::Reverted(undone));
    let (copied, confirmed) = (Some(Fork::Copied), Some(Fork::Confirmed));
    for (fork, after_revert, after_confirmation) in [
        (None, reverted, None),
        (reverted, reverted, None),
        (copied, copied, confirmed),
        (confirmed, confirmed, confirmed),
    ] {
        let before = Manifest { fork, ..serving() };
        let mut manifest = before.clone();
        manifest.note_revert(OTHER, undone);
        manifest.confirm(OTHER);
        assert_eq!(manifest, before);
        manifest.note_revert(OWN, undone);
        assert_eq!(manifest.fork, after_revert);
        manifest.confirm(OWN);
        assert_eq!(manifest.fork, after_confirmation);
        assert_eq!(manifest.leader.is_none(), fork == copied);
    }
}

#[test]
fn each_server_has_one_stop_which_adds_servers_only_with_a_backup_of_a_serving_cluster() {
    let more = servers("a", &[4]);
    let without_backup = Stop {
        backup: None,
        ..stop(1)
    };
    let mut manifest = serving();
    manifest.note_stop(OTHER, &stop(3), &more);
    manifest.note_stop(OWN, &stop(1), &[]);
    manifest.note_stop(OWN, &stop(2), &[]);
    manifest.note_stop(OWN, &without_backup, &more);
    // A repeated note changes nothing, or its writer would never see it stored.
    manifest.note_stop(OWN, &stop(2), &more);
    assert_eq!(manifest.stops, [stop(2), without_backup]);
    assert_eq!(manifest.servers, serving().servers);
    let mut manifest = declared_lost();
    manifest.note_stop(OWN, &stop(1), &more);
    assert_eq!(manifest.servers, serving().servers);
}

#[test]
fn known_server_gets_its_machine_and_a_new_one_is_too_young_for_the_cloud() {
    let mut manifest = serving();
    (manifest.has_old_machines, manifest.servers[0].machine) = (true, None);
    manifest.add_servers(servers("a", &[1]));
    assert!(manifest.has_old_machines && manifest.servers == serving().servers);
    manifest.add_servers(servers("a", &[4]));
    assert!(!manifest.has_old_machines);
}

#[test]
fn backup_of_another_cluster_makes_no_predecessor_a_rival() {
    let mut manifest = serving();
    manifest.predecessors = vec![predecessor(OLD, true, Some(50))];
    manifest.note_backup_of_predecessor(Some(backup(OTHER, 51).name));
    assert!(manifest.rivals.is_empty());
}

#[test]
fn successor_inherits_no_backup_of_a_fork_and_only_the_latest_thousand() {
    let folder: Vec<_> = (0..=1_001).map(|index| backup(OWN, index).name).collect();
    let earlier = backup(OLD, 7).name;
    let mut manifest = Manifest {
        inherited: vec![earlier, folder[1]],
        ..declared_lost()
    };
    manifest.inherit(&folder[50..]);
    assert_eq!(manifest.inherited, [earlier, folder[50]]);
    manifest.fork = Some(Fork::Copied);
    manifest.inherit(&folder);
    assert_eq!(manifest.inherited, [earlier]);
    (manifest.fork, manifest.backup) = (None, Some(backup(OWN, 1_001)));
    manifest.inherit(&folder);
    assert_eq!(manifest.inherited, folder[2..]);
}

#[test]
fn signed_manifest_follows_an_unsigned_claim_only_to_the_backup_of_a_lost_cluster() {
    let signatures = [Signature::Valid, Signature::Missing, Signature::Foreign];
    let follows = |manifest: &Manifest, index| {
        let claim = claim(Some(backup(OWN, index).name));
        signatures.map(|signature| manifest.follows(&claim, signature))
    };
    let mut manifest = declared_lost();
    assert_eq!(follows(&manifest, 50), [true, true, false]);
    assert_eq!(follows(&manifest, 40), [true, false, false]);
    manifest.phase = Phase::Serving;
    assert_eq!(follows(&manifest, 50), [true, false, false]);
    manifest.is_signed = false;
    assert_eq!(follows(&manifest, 40), [true; 3]);
}

#[test]
fn claim_without_a_challenge_admits_nobody_and_leaves_a_led_cluster_as_a_rival() {
    let unchallenged = serving().succeeded_by(claim(None));
    assert_eq!(unchallenged.rivals, [OWN].into());
    assert_eq!(
        unchallenged.predecessors,
        [predecessor(OWN, false, Some(60))]
    );
    assert!(!unchallenged.admits(OTHER) && unchallenged.phase == Phase::Serving);
    let never_led = Manifest::new(OWN).succeeded_by(claim(None));
    assert!(never_led.rivals.is_empty());
    let challenged = declared_lost().succeeded_by(claim(None));
    assert!(challenged.admits(OTHER) && !challenged.admits(OWN));
}

#[test]
fn successor_is_neither_its_own_rival_nor_complete_after_a_fork() {
    let before = Manifest {
        rivals: [OTHER].into(),
        predecessors: vec![predecessor(OTHER, true, None)],
        moved_from: servers("a", &[1]),
        stops: [1, 2, 3].map(stop).into(),
        fork: Some(Fork::Copied),
        is_copy: true,
        ..declared_lost()
    };
    let after = before.succeeded_by(claim(None));
    assert_eq!(after.predecessors, [predecessor(OWN, true, Some(60))]);
    assert!(after.rivals.is_empty() && after.moved_from.is_empty() && after.is_copy);
    assert_eq!(after.complete_backup, None);
}

#[test]
fn leader_remembers_the_last_manifest_that_shows_it_or_its_cluster_as_a_rival() {
    let mut leader = Leader { id: 8, ..LEADER };
    let mut manifest = serving();
    leader.note(&manifest, OTHER);
    assert_eq!(leader.recorded_in, None);
    manifest.rivals.insert(OTHER);
    leader.note(&manifest, OTHER);
    assert_eq!(leader.recorded_in, Some(5));
    (manifest.number, manifest.leader) = (6, Some(8));
    leader.note(&manifest, OWN);
    assert_eq!(leader.recorded_in, Some(6));
}

#[test]
fn successor_keeps_the_history_and_begins_above_every_index() {
    let last = backup(OWN, 50);
    let before = Manifest {
        phase: lost(),
        backup: Some(last),
        index: 50,
        rivals: [OLD].into(),
        moved_from: servers("c", &[1]),
        inherited: vec![last.name],
        stops: [1, 2, 3].map(stop).into(),
        ..serving()
    };
    let index = 50 + INDEX_GAP;
    let claim = SuccessorRecord {
        successor: OTHER,
        servers: servers("b", &[4, 5, 6]),
        restores: Some(last.name),
        index,
    };
    let after = Manifest {
        cluster: OTHER,
        phase: Phase::Proposed,
        servers: claim.servers.clone(),
        leader: None,
        day: 0,
        backup: Some(Backup::at(last.name, Position::at(index))),
        index,
        predecessors: vec![predecessor(OWN, true, Some(50))],
        stops: Vec::new(),
        complete_backup: Some(last.name),
        ..before.clone()
    };
    assert_eq!(before.succeeded_by(claim), after);
}

#[test]
fn only_a_serving_cluster_with_a_recorded_leader_is_led() {
    assert!(serving().is_led_by(OWN));
    assert!(!serving().is_led_by(OTHER));
    assert!(!Manifest::new(OWN).is_led_by(OWN));
    assert!(
        !Manifest {
            phase: lost(),
            ..serving()
        }
        .is_led_by(OWN)
    );
}

#[test]
fn predecessor_becomes_a_rival_by_a_backup_after_its_replacement() {
    for (index, is_rival) in [(49, false), (50, false), (51, true)] {
        let mut manifest = serving();
        manifest.predecessors = vec![predecessor(OLD, true, Some(50))];
        manifest.note_backup_of_predecessor(Some(backup(OLD, index).name));
        assert_eq!(manifest.rivals.contains(&OLD), is_rival, "{index}");
    }
}

#[test]
fn last_backup_lists_the_servers_that_the_leader_could_not() {
    let mut manifest = Manifest::new(OLD);
    manifest.servers = servers("old", &[1, 2]);
    let stop = Stop {
        server: RaftId::new(1),
        term: 1,
        index: 50,
        voters: [RaftId::new(1)].into(),
        backup: Some(Position::at(50)),
    };
    manifest.note_stop(OLD, &stop, &servers("old", &[1, 3]));
    assert_eq!(manifest.servers, servers("old", &[1, 2, 3]));
}

#[test]
fn overruled_cluster_counts_for_the_lineage_also_if_the_manifest_names_it() {
    let later = OWN.successor(0);
    let mut manifest = serving();
    manifest.predecessors = vec![predecessor(later, true, None)];
    assert_eq!(manifest.last_of_lineage(&[later].into()), Some(later));
}

/// The folder of a cluster whose last backup has this index, and which `claim` has replaced.
fn replaced(cluster: ClusterId, index: u64, claim: Option<SuccessorRecord>) -> (ClusterId, Folder) {
    let folder = Folder {
        newest: Some((backup(cluster, index).name, 1)),
        replaced_ms: Some(2),
        claim,
    };
    (cluster, folder)
}

#[test]
fn import_gives_a_successor_without_backups_the_one_that_it_began_with() {
    let claim = SuccessorRecord {
        servers: servers("b", &[4]),
        ..claim(Some(backup(OWN, 60).name))
    };
    for (last_index, rivals) in [(60, &[][..]), (61, &[OWN])] {
        let history = History([replaced(OWN, last_index, Some(claim.clone()))].into());
        assert_eq!(history.source(OTHER), claim.restores);
        let expected = Manifest {
            backup: Some(Backup::at(backup(OWN, 60).name, Position::at(claim.index))),
            index: claim.index,
            servers: claim.servers.clone(),
            predecessors: vec![predecessor(OWN, false, None)],
            rivals: rivals.iter().copied().collect(),
            ..Manifest::new(OTHER)
        };
        assert_eq!(history.manifest(), Some(expected));
    }
}

#[test]
fn import_falls_back_on_the_last_replaced_cluster_if_no_successor_has_data() {
    let folders = [
        replaced(OLD, 70, None),
        replaced(OWN, 60, Some(claim(None))),
    ];
    let history = History(folders.into());
    assert_eq!(history.recently_replaced(), [OLD, OWN]);
    assert_eq!(history.latest(), [OLD].into());
    assert_eq!(History::default().manifest(), None);
}

#[test]
fn import_names_the_unreplaced_cluster_that_has_stored_last() {
    let folder = |cluster, stored_ms| Folder {
        newest: Some((backup(cluster, 50).name, stored_ms)),
        ..Folder::default()
    };
    let claim = SuccessorRecord {
        successor: OWN,
        servers: Vec::new(),
        restores: None,
        index: 0,
    };
    let replaced = Folder {
        replaced_ms: Some(1),
        claim: Some(claim),
        ..folder(OLD, 4)
    };
    let history = History(
        [
            (OLD, replaced),
            (OWN, folder(OWN, 3)),
            (OTHER, folder(OTHER, 2)),
        ]
        .into(),
    );
    let expected = Manifest {
        rivals: [OTHER].into(),
        predecessors: vec![predecessor(OLD, false, None)],
        ..Manifest::new(OWN)
    };
    assert_eq!(history.manifest(), Some(expected));
}
