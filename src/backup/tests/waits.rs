//! Each condition that keeps a server from serving or from taking a store over, one at a time.

use super::*;

type Change = fn(&mut Observed);

fn manifest(observed: &mut Observed) -> &mut Manifest {
    observed.manifest.as_mut().unwrap()
}

fn stored(observed: &mut Observed) -> &mut Stored {
    observed.stored.as_mut().unwrap()
}

fn own(observed: &mut Observed) -> &mut Member {
    observed.member.as_mut().unwrap()
}

/// Servers on new machines, after the cloud's proof and a challenge without an objection.
fn unopposed(member: Option<Member>) -> Observed {
    Observed {
        cloud: Some(CloudReport::Gone),
        answer: Answer::Silence,
        ..observed(servers("b", &[1, 2]), member, serving().challenged(None))
    }
}

fn moved(role: Role) -> Observed {
    unopposed(Some(Member {
        has_moved: true,
        ..member(role)
    }))
}

const NEW_LEADER: Role = Role::Leader(Leader { id: 8, ..LEADER });

fn doubt(why: &str) -> Cause {
    Cause::Doubt(why.to_owned())
}

#[track_caller]
fn assert_blocked(mut observed: Observed, change: Change, cause: Cause) {
    change(&mut observed);
    assert_eq!(decide(&observed), Stage::Blocked(cause));
}

#[test]
fn every_takeover_waits_for_the_cloud_and_for_its_own_origin() {
    let cases: [(Change, Cause); 9] = [
        (
            |seen| seen.cloud = Some(CloudReport::Exists("i-1".to_owned())),
            doubt("i-1"),
        ),
        (
            |seen| seen.cloud = Some(CloudReport::OtherMachines("i-9".to_owned())),
            doubt("i-9"),
        ),
        (
            |seen| seen.cloud = Some(CloudReport::Unconfirmed),
            Cause::Confirming,
        ),
        (|seen| seen.answer = Answer::Objection, Cause::Objection),
        (|seen| seen.sources.clear(), Cause::OtherSources),
        (|seen| manifest(seen).sources.clear(), Cause::OtherSources),
        (
            |seen| manifest(seen).fork = Some(Fork::Copied),
            Cause::Copied,
        ),
        (
            |seen| manifest(seen).servers.clear(),
            doubt("its servers are not recorded"),
        ),
        (
            |seen| manifest(seen).sources = vec![UNKNOWN_SOURCE.to_owned()],
            doubt("the store has lost its record of them"),
        ),
    ];
    for observed in [unopposed(None), moved(NEW_LEADER)] {
        assert!(written(&observed).challenge.is_none());
        for (change, cause) in cases.clone() {
            assert_blocked(observed.clone(), change, cause);
        }
    }
}

#[test]
fn new_servers_declare_no_loss_unless_they_could_restore() {
    let cases: [(Change, Cause); 7] = [
        (|seen| stored(seen).has_other_key = true, Cause::OtherKey),
        (
            |seen| stored(seen).is_exclusive = false,
            Cause::NoConditionalWrites,
        ),
        (|seen| stored(seen).newest = None, Cause::BackupsMissing),
        (|seen| seen.released = [OWN].into(), Cause::Released),
        (
            |seen| seen.peers[0].restores = false,
            Cause::OtherSettings(vec!["s2".to_owned()]),
        ),
        (
            |seen| seen.bootstrap_obstacle = Some("too few".to_owned()),
            Cause::NoBootstrap("too few".to_owned()),
        ),
        (
            |seen| manifest(seen).rivals = [OTHER].into(),
            Cause::SeveralClusters([OWN, OTHER].into()),
        ),
    ];
    for (change, cause) in cases {
        assert_blocked(unopposed(None), change, cause);
    }
}

#[test]
fn servers_without_a_provider_string_need_a_common_address_or_a_listed_machine() {
    let mut observed = unopposed(None);
    observed.sources.clear();
    manifest(&mut observed).sources.clear();
    observed.addresses.push("10.0.0.2".to_owned());
    assert!(written(&observed).is_lost());
    observed.addresses.remove(0);
    assert_eq!(decide(&observed), Stage::Blocked(Cause::OtherSources));

    let mut of_0_7 = observed.clone();
    manifest(&mut of_0_7).addresses = None;
    assert!(written(&of_0_7).is_lost());
    observed.own = servers("a", &[1]).remove(0);
    assert!(written(&observed).is_lost());
}

#[test]
fn empty_store_counts_only_if_no_server_knows_of_a_backup() {
    for (knew, peer_knows) in [(false, false), (true, false), (false, true)] {
        let mut observed = unopposed(None);
        (observed.manifest, observed.knew_of_backup) = (None, knew);
        observed.peers[0].knows_of_backup = peer_knows;
        assert_eq!(decide(&observed) == Stage::Idle, !knew && !peer_knows);
    }
    let forget: Change = |seen| seen.manifest = None;
    assert_blocked(moved(Role::Follower), forget, Cause::EmptyStore);
}

#[test]
fn lost_cluster_is_restored_only_by_the_group_that_has_declared_the_loss() {
    let declared = Manifest {
        phase: lost(),
        servers: Vec::new(),
        ..serving()
    };
    let restore = Stage::Restore {
        backup: backup(OWN, 50).name,
        index: 50 + quorate_base::types::INDEX_GAP,
    };
    let mut observed = observed(servers("b", &[5, 4]), None, declared);
    assert_eq!(decide(&observed), restore);
    observed.peers.clear();
    assert_eq!(decide(&observed), Stage::AskCloud(servers("b", &[4])));
    observed.held.insert(OWN);
    assert_eq!(decide(&observed), restore);
}

#[test]
fn moved_disks_wait_for_their_leader_which_must_not_be_behind_the_backup() {
    assert_blocked(moved(Role::Follower), |_| {}, Cause::AwaitsLeader);
    let revert: Change = |seen| own(seen).position = Position::at(49);
    assert_blocked(
        moved(NEW_LEADER),
        revert,
        Cause::Behind(backup(OWN, 50).name),
    );
    // A minority of the disks leaves a quorum elsewhere, unless all machines are gone.
    let mut alone = moved(NEW_LEADER);
    (alone.peers, alone.cloud) = (Vec::new(), None);
    assert_eq!(decide(&alone), Stage::AskCloud(serving().servers));
}

#[test]
fn fence_ends_only_once_the_manifest_lists_the_server_again() {
    let mut observed = leading(LEADER, serving());
    own(&mut observed).is_fenced = true;
    assert_eq!(decide(&observed), Stage::Fence(false));
    manifest(&mut observed).servers.remove(0);
    assert_eq!(decide(&observed), Stage::Blocked(Cause::Replaced));
    own(&mut observed).role = Role::Follower;
    assert_eq!(decide(&observed), Stage::Blocked(Cause::Replaced));
}

#[test]
fn follower_takes_back_only_its_own_stop() {
    let mut observed = leading(LEADER, serving());
    own(&mut observed).role = Role::Follower;
    manifest(&mut observed).stops = vec![stop(2)];
    assert_eq!(decide(&observed), Stage::Idle);
    manifest(&mut observed).stops.push(stop(1));
    assert_eq!(written(&observed).stops, [stop(2)]);
}

#[test]
fn leader_beside_a_known_copy_writes_only_to_object_or_to_renew_the_manifest() {
    let leader = Leader { id: 8, ..LEADER };
    let copied = Manifest {
        fork: Some(Fork::Copied),
        ..serving()
    };
    assert_eq!(decide(&leading(leader, copied.clone())), Stage::Idle);
    assert!(
        written(&leading(leader, copied.challenged(None)))
            .challenge
            .is_none()
    );
    let tomorrow = Leader { day: 101, ..leader };
    assert_eq!(written(&leading(tomorrow, copied)).day, 101);
}

#[test]
fn rival_takes_the_store_over_only_from_a_cluster_that_it_has_replaced() {
    let recorded = Leader {
        recorded_in: Some(5),
        ..LEADER
    };
    let mut observed = unopposed(Some(member(Role::Leader(recorded))));
    (
        manifest(&mut observed).cluster,
        manifest(&mut observed).rivals,
    ) = (OLD, [OWN].into());
    let both = Cause::SeveralClusters([OLD, OWN].into());
    assert_eq!(decide(&observed), Stage::Blocked(both));
    observed.released.insert(OLD);
    observed.manifest = Some(written(&observed));
    let Stage::Succeed(claim) = decide(&observed) else {
        panic!("{:?}", decide(&observed))
    };
    assert_eq!((claim.successor, claim.restores), (OWN, None));
}

/// A challenge with an operator's order to the server that observes.
fn with_order(observed: &mut Observed, cluster: ClusterId) {
    let order = Order {
        given_to: observed.own.clone(),
        cluster,
        backup: None,
        purpose: None,
    };
    *manifest(observed) = manifest(observed).challenged(Some(order));
}

#[test]
fn neither_clients_nor_an_order_count_while_there_is_nothing_to_restore() {
    let mut observed = unopposed(None);
    with_order(&mut observed, OWN);
    observed.heard = [OTHER].into();
    let lose_backups: Change = |seen| stored(seen).newest = None;
    assert_blocked(observed.clone(), lose_backups, Cause::BackupsMissing);
    let release: Change = |seen| seen.released = [OWN].into();
    assert_blocked(observed, release, Cause::Released);
}

#[test]
fn replaced_server_takes_no_stop_back() {
    let mut observed = leading(LEADER, serving());
    (own(&mut observed).role, own(&mut observed).is_fenced) = (Role::Follower, true);
    manifest(&mut observed).servers.remove(0);
    manifest(&mut observed).stops = vec![stop(1)];
    assert_eq!(decide(&observed), Stage::Blocked(Cause::Replaced));
}

#[test]
fn moved_follower_names_the_cause_that_its_leader_waits_for() {
    let exists: Change = |seen| seen.cloud = Some(CloudReport::Exists("i-1".to_owned()));
    assert_blocked(moved(Role::Follower), exists, doubt("i-1"));
    let both = Cause::SeveralClusters([OWN, OTHER].into());
    let pass_on: Change = |seen| manifest(seen).cluster = OTHER;
    assert_blocked(moved(Role::Follower), pass_on, both);
}

#[test]
fn moved_leader_needs_no_proof_once_the_manifest_shows_it_or_its_claim() {
    let needs_proof = |leader, predecessors: &[Predecessor], fleet| {
        let mut observed = moved(NEW_LEADER);
        observed.cloud = None;
        observed.manifest = Some(Manifest {
            leader,
            predecessors: predecessors.into(),
            servers: servers(fleet, &[1, 2, 3]),
            ..serving()
        });
        matches!(decide(&observed), Stage::AskCloud(_))
    };
    let challenged = [predecessor(OLD, true, None)];
    assert!(!needs_proof(Some(8), &[], "a"));
    assert!(!needs_proof(None, &challenged, "b"));
    assert!(needs_proof(None, &challenged, "a"));
    assert!(needs_proof(None, &[], "b"));
}

#[test]
fn only_more_than_half_of_the_moved_disks_need_no_proof_for_the_others() {
    for (listed, present, asked) in [
        (&[1, 2, 3, 4][..], &[1, 2][..], &[1, 2, 3, 4][..]),
        (&[1, 2, 3, 4, 5], &[1, 2, 3], &[1, 2, 3]),
    ] {
        let before = Manifest {
            servers: servers("a", listed),
            ..serving()
        };
        let observed = observed(servers("b", present), moved(NEW_LEADER).member, before);
        assert_eq!(decide(&observed), Stage::AskCloud(servers("a", asked)));
    }
}

#[test]
fn cluster_that_goes_on_by_order_forgets_only_its_own_recorded_backups() {
    let inherited = backup(OLD, 30);
    for (recorded, kept) in [(inherited, Some(inherited)), (backup(OWN, 50), None)] {
        let mut observed = moved(NEW_LEADER);
        with_order(&mut observed, OWN);
        manifest(&mut observed).backup = Some(recorded);
        manifest(&mut observed).inherited = vec![inherited.name, backup(OWN, 50).name];
        let next = written(&observed);
        assert_eq!((next.backup, next.inherited), (kept, vec![inherited.name]));
    }
}

/// The leader of a cluster that the manifest does not name yet.
fn rival() -> Observed {
    let manifest = Manifest {
        cluster: OTHER,
        ..serving()
    };
    leading(LEADER, manifest)
}

#[test]
fn leader_that_does_not_serve_lists_no_rival() {
    let both = Cause::SeveralClusters([OWN, OTHER].into());
    assert_blocked(rival(), |seen| own(seen).has_moved = true, both.clone());
    assert_blocked(rival(), |seen| seen.held = [OLD].into(), both);
    assert_blocked(rival(), |seen| own(seen).is_fenced = true, Cause::Replaced);
}

#[test]
fn predecessor_that_was_not_challenged_reports_that_it_was_replaced() {
    let name_it: Change = |seen| {
        manifest(seen).rivals = [OWN].into();
        manifest(seen).predecessors = vec![predecessor(OWN, false, None)];
    };
    assert_blocked(rival(), name_it, Cause::Replaced);
}

#[test]
fn rival_objects_only_to_an_order_about_itself() {
    for (cluster, objects) in [(OWN, true), (OTHER, false)] {
        let mut observed = rival();
        with_order(&mut observed, cluster);
        assert_eq!(written(&observed).challenge.is_none(), objects);
    }
}
