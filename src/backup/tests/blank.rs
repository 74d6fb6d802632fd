//! How servers without data take a store over, by themselves or by an order.

use super::*;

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
