//! The rules of `docs/backups.md`, one step at a time. `tests/model/restore` tries their orders.

mod manifest;
mod records;
mod waits;

use quorate_base::types::{ClusterId, RaftId};

use super::decide::{Cause, Stage, decide};
use super::import::Folder;
use super::manifest::Predecessor;
use super::observed::{Answer, CloudReport, Leader, Member, Observed, Peer, Role, Stored};
use super::stop::{Stop, is_complete};
use super::*;

const OLD: ClusterId = ClusterId::new(1);
const OWN: ClusterId = ClusterId::new(2);
const OTHER: ClusterId = ClusterId::new(3);

const LEADER: Leader = Leader {
    id: 7,
    elected: Position::at(50),
    recorded_in: None,
    has_old_machines: false,
    day: 100,
};

/// Servers on machines whose ids begin with `fleet`.
fn servers(fleet: &str, numbers: &[u128]) -> Vec<Server> {
    let server = |number: &u128| Server {
        raft_id: RaftId::new(*number),
        name: format!("s{number}"),
        machine: Some(Machine {
            cloud: "aws".to_owned(),
            scope: "eu-west-1".to_owned(),
            id: format!("{fleet}{number}"),
        }),
    };
    numbers.iter().map(server).collect()
}

fn backup(cluster: ClusterId, index: u64) -> Backup {
    Backup::named(Name {
        cluster,
        index,
        random: 0,
    })
}

/// The stop of one of four voters, whose log a backup at index 50 covers.
fn stop(server: u128) -> Stop {
    Stop {
        server: RaftId::new(server),
        term: 1,
        index: 50,
        voters: (1..=4).map(RaftId::new).collect(),
        backup: Some(Position::at(50)),
    }
}

fn predecessor(cluster: ClusterId, was_challenged: bool, last_index: Option<u64>) -> Predecessor {
    Predecessor {
        cluster,
        was_challenged,
        last_index,
    }
}

fn lost() -> Phase {
    Phase::Lost {
        ends_lineage: false,
        declared_by: servers("b", &[4]).remove(0),
        committed: Position::at(50),
    }
}

/// What [`LEADER`] has recorded of three servers.
fn serving() -> Manifest {
    Manifest {
        number: 5,
        is_signed: true,
        servers: servers("a", &[1, 2, 3]),
        sources: vec!["provider=aws".to_owned()],
        addresses: Some(vec!["10.0.0.1".to_owned()]),
        leader: Some(LEADER.id),
        day: LEADER.day,
        ..Manifest::new(OWN)
    }
}

fn member(role: Role) -> Member {
    Member {
        cluster: OWN,
        role,
        servers: servers("a", &[1, 2, 3]),
        position: Position::at(50),
        has_moved: false,
        is_fenced: false,
        restores: true,
    }
}

/// What the first of the `present` servers sees. All are in the cluster of `member`, or all are blank.
fn observed(mut present: Vec<Server>, member: Option<Member>, manifest: Manifest) -> Observed {
    let cluster = member.as_ref().map(|member| member.cluster);
    let peer = |server| Peer {
        server,
        cluster,
        restores: true,
        knows_of_backup: true,
    };
    Observed {
        own: present.remove(0),
        member,
        peers: present.into_iter().map(peer).collect(),
        sources: serving().sources,
        addresses: serving().addresses.unwrap(),
        held: [].into(),
        released: [].into(),
        heard: [].into(),
        proven: [].into(),
        knew_of_backup: true,
        bootstrap_obstacle: None,
        manifest: Some(manifest),
        needs_signature: true,
        answer: Answer::Pending,
        stored: Some(Stored {
            backups: [40, 50].map(|index| backup(OWN, index).name).into(),
            newest: Some(backup(OWN, 50)),
            newest_of_predecessor: None,
            has_other_key: false,
            is_exclusive: true,
        }),
        cloud: None,
    }
}

fn leading(leader: Leader, manifest: Manifest) -> Observed {
    observed(
        servers("a", &[1, 2, 3]),
        Some(member(Role::Leader(leader))),
        manifest,
    )
}

fn written(observed: &Observed) -> Manifest {
    match decide(observed) {
        Stage::Write(manifest) => *manifest,
        stage => panic!("nothing written: {stage:?}"),
    }
}

/// Passes rule 2: the cloud denies the old machines, and nobody objects to the challenge.
fn taken_over(mut observed: Observed) -> Manifest {
    observed.cloud = Some(CloudReport::Gone);
    observed.manifest = Some(written(&observed));
    assert_eq!(decide(&observed), Stage::Blocked(Cause::Confirming));
    observed.answer = Answer::Silence;
    written(&observed)
}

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
fn unsigned_manifest_stops_only_a_cluster_that_may_have_servers_of_0_8() {
    let forged = Manifest {
        is_signed: false,
        phase: lost(),
        ..serving()
    };
    let mut observed = leading(LEADER, forged.clone());
    assert_eq!(written(&observed), serving());
    observed.needs_signature = false;
    assert_eq!(decide(&observed), Stage::Fence(true));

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

#[test]
fn half_added_server_is_no_survivor_while_a_majority_answers() {
    let added = Member {
        servers: Vec::new(),
        ..member(Role::Survivor)
    };
    let stage = |present| {
        decide(&observed(
            servers("a", present),
            Some(added.clone()),
            serving(),
        ))
    };
    assert_eq!(stage(&[1, 2]), Stage::Idle);
    assert_eq!(stage(&[1]), Stage::AskCloud(servers("a", &[2, 3])));
}

#[test]
fn new_servers_declare_the_loss_with_the_newest_backup() {
    let before = Manifest {
        predecessors: vec![predecessor(OLD, false, None)],
        ..serving()
    };
    let after = Manifest {
        phase: lost(),
        servers: Vec::new(),
        backup: Some(backup(OWN, 50)),
        index: 50,
        inherited: [40, 50].map(|index| backup(OWN, index).name).into(),
        // It would have listed itself as a rival if it still served.
        predecessors: vec![predecessor(OLD, true, None)],
        ..serving()
    };
    assert_eq!(
        taken_over(observed(servers("b", &[4, 5, 6]), None, before)),
        after
    );
}

#[test]
fn only_a_proven_later_cluster_holds_up_blank_servers() {
    let later = OWN.successor(0);
    let mut observed = observed(servers("b", &[4]), None, serving());
    observed.heard = [OWN, OTHER, later].into();
    assert_eq!(decide(&observed), Stage::Ignore([OTHER, later].into()));
    observed.proven = [OTHER, later].into();
    assert_eq!(decide(&observed), Stage::Blocked(Cause::Outdated(later)));
    observed.released.insert(later);
    assert_eq!(decide(&observed), Stage::Ignore([OTHER].into()));
}

#[test]
fn copied_store_waits_until_an_operator_calls_it_a_drill_or_a_move() {
    let mut copy = serving();
    copy.stops.push(stop(2));
    copy.forget_verdicts();
    assert_eq!(written(&leading(LEADER, copy.clone())), serving());
    let mut observed = observed(servers("b", &[4]), None, copy.clone());
    (observed.cloud, observed.answer) = (Some(CloudReport::Gone), Answer::Silence);
    assert_eq!(decide(&observed), Stage::Blocked(Cause::CopiedStore));

    for (purpose, sources, last_of_lineage) in [
        (Some(Purpose::Drill), "provider=aws", None),
        (Some(Purpose::Move), "provider=gce", Some(OWN)),
        (None, "provider=aws", Some(OWN)),
        (None, "provider=gce", None),
    ] {
        observed.sources = vec![sources.to_owned()];
        observed.manifest = Some(copy.challenged(Some(Order {
            given_to: observed.own.clone(),
            cluster: OWN,
            backup: None,
            purpose,
        })));
        let lost = written(&observed);
        assert!(lost.is_lost() && !lost.is_copy);
        // The original's servers may have run again since the copy was made.
        assert_eq!(lost.stops, []);
        assert_eq!(lost.last_of_lineage(&[].into()), last_of_lineage);
    }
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
    let index = 50 + quorate_base::types::INDEX_GAP;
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
fn backup_is_complete_if_a_majority_has_stopped_and_it_covers_their_logs() {
    for (stopped, index, expected) in [(3, 50, true), (3, 51, true), (3, 49, false), (2, 50, false)]
    {
        let stops: Vec<_> = (1..=stopped).map(stop).collect();
        assert_eq!(
            is_complete(Position::at(index), &stops),
            expected,
            "{stopped} stopped, backup at {index}"
        );
    }
    let of_five = |server| Stop {
        voters: (1..=5).map(RaftId::new).collect(),
        ..stop(server)
    };
    assert!(is_complete(Position::at(50), &[1, 2, 3].map(of_five)));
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

/// The first of two survivors of three servers, at `position`, beside one blank replacement.
fn surviving(position: Position, manifest: Manifest) -> Observed {
    let survivor = Member {
        position,
        ..member(Role::Survivor)
    };
    let mut observed = observed(servers("a", &[1, 2]), Some(survivor), manifest);
    observed.peers.push(Peer {
        server: servers("b", &[4]).remove(0),
        cluster: None,
        restores: true,
        knows_of_backup: true,
    });
    observed
}

#[test]
fn survivors_ask_about_every_server_that_they_or_the_store_know_and_list_only_themselves() {
    let mut observed = surviving(Position::at(50), serving());
    let configured = &mut observed.member.as_mut().unwrap().servers;
    *configured = servers("a", &[1, 2, 5, 6]);
    assert_eq!(decide(&observed), Stage::AskCloud(servers("a", &[3, 5, 6])));
    let manifest = taken_over(observed);
    assert!(manifest.is_lost());
    assert_eq!(manifest.servers, servers("a", &[2, 1]));
}

#[test]
fn only_a_half_added_server_relies_on_more_than_half_of_the_listed_servers() {
    for (listed, configured, waits) in [
        (&[1, 2, 3][..], &[][..], true),
        (&[1, 2, 3, 5], &[], false),
        (&[1, 2, 3], &[1, 2, 3], false),
    ] {
        let mut observed = surviving(Position::at(50), serving());
        observed.manifest.as_mut().unwrap().servers = servers("a", listed);
        observed.member.as_mut().unwrap().servers = servers("a", configured);
        assert_eq!(decide(&observed) == Stage::Idle, waits, "{listed:?}");
    }
    let five = Manifest {
        servers: servers("a", &[1, 2, 3, 5, 6]),
        ..serving()
    };
    let added = Member {
        servers: Vec::new(),
        ..member(Role::Survivor)
    };
    let majority = observed(servers("a", &[1, 2, 3]), Some(added), five);
    assert_eq!(decide(&majority), Stage::Idle);
}

#[test]
fn survivor_uploads_only_a_log_that_is_better_than_the_backup_and_lacks_no_committed_write() {
    let at = |term, index| Position {
        term: Some(term),
        ..Position::at(index)
    };
    let newest = Backup::at(backup(OWN, 60).name, at(2, 60));
    let declared = Manifest {
        phase: lost(),
        ..serving()
    };
    for (own, has_other_key, expected) in [
        (at(2, 61), false, Stage::Upload),
        (at(3, 55), false, Stage::Upload),
        (at(2, 60), false, Stage::HandOver),
        (at(3, 49), false, Stage::HandOver),
        (at(2, 61), true, Stage::Blocked(Cause::OtherKey)),
    ] {
        let mut observed = surviving(own, declared.clone());
        observed.member.as_mut().unwrap().is_fenced = true;
        let stored = observed.stored.as_mut().unwrap();
        (stored.newest, stored.has_other_key) = (Some(newest), has_other_key);
        // It first records the newest backup, so that a late upload cannot hide it.
        let recorded = written(&observed);
        assert_eq!(
            (recorded.backup, recorded.inherited.len()),
            (Some(newest), 2)
        );
        observed.manifest = Some(recorded);
        assert_eq!(decide(&observed), expected, "{own:?}");
    }
}

/// What a blank server writes once nobody has objected to the order to restore this backup.
fn ordered(before: &Manifest, chosen: Backup) -> Manifest {
    let blank = servers("b", &[4]);
    let order = Order {
        given_to: blank[0].clone(),
        cluster: chosen.name.cluster,
        backup: Some(chosen),
        purpose: None,
    };
    let mut observed = observed(blank, None, before.challenged(Some(order)));
    observed.answer = Answer::Silence;
    written(&observed)
}

#[test]
fn older_backup_is_restored_above_every_index_and_the_newer_one_is_not_pruned() {
    let older = backup(OWN, 40);
    let manifest = ordered(&serving(), older);
    assert_eq!(
        (manifest.cluster, manifest.backup, manifest.index),
        (OWN, Some(older), 50)
    );
    assert_eq!(manifest.inherited, [older.name]);
    assert!(manifest.rivals.is_empty() && manifest.challenge.is_none());
}

#[test]
fn chosen_rival_swaps_places_with_the_cluster_of_the_manifest() {
    let serving_too = ClusterId::new(4);
    let before = Manifest {
        rivals: [OTHER, serving_too].into(),
        predecessors: [OTHER, serving_too, OLD]
            .map(|old| predecessor(old, false, None))
            .into(),
        inherited: vec![backup(OLD, 30).name],
        ..serving()
    };
    let manifest = ordered(&before, backup(OTHER, 70));
    assert_eq!((manifest.cluster, manifest.index), (OTHER, 70));
    assert_eq!(manifest.rivals, [OWN, serving_too].into());
    assert_eq!(
        manifest.predecessors,
        [
            predecessor(serving_too, false, None),
            predecessor(OLD, true, None)
        ]
    );
    assert!(manifest.inherited.is_empty());
}

#[test]
fn drill_whose_servers_are_lost_before_the_restore_still_starts_a_lineage() {
    let of_drill = Manifest {
        phase: Phase::Lost {
            declared_by: servers("b", &[4]).remove(0),
            committed: Position::at(50),
            ends_lineage: true,
        },
        ..serving()
    };
    let manifest = taken_over(observed(servers("c", &[7]), None, of_drill));
    assert_eq!(manifest.last_of_lineage(&[].into()), None);
}

#[test]
fn blank_server_first_stores_an_imported_manifest() {
    let imported = Manifest {
        number: 0,
        ..serving()
    };
    let observed = observed(servers("b", &[4]), None, imported.clone());
    assert_eq!(written(&observed), imported);
}

#[test]
fn cloud_is_not_asked_about_a_machine_that_takes_part_with_a_new_disk() {
    let reimaged = Server {
        raft_id: RaftId::new(9),
        ..servers("a", &[1]).remove(0)
    };
    let observed = observed(vec![reimaged], None, serving());
    assert_eq!(decide(&observed), Stage::AskCloud(servers("a", &[2, 3])));
}

#[test]
fn overruled_cluster_counts_for_the_lineage_also_if_the_manifest_names_it() {
    let later = OWN.successor(0);
    let mut manifest = serving();
    manifest.predecessors = vec![predecessor(later, true, None)];
    assert_eq!(manifest.last_of_lineage(&[later].into()), Some(later));
}
