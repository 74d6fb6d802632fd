use super::*;
use crate::manifest::Phase;
use crate::records::{Backup, Server};

const OLD: ClusterId = ClusterId::new(1);
const OTHER: ClusterId = ClusterId::new(2);

fn at(term: u64, index: u64) -> Position {
    Position {
        term: Some(term),
        ..Position::at(index)
    }
}

fn survivor(n: u128, voters: u128, position: Position) -> Survivor {
    Survivor {
        cluster: OLD,
        raft_id: RaftId::new(n),
        name: format!("s{n}"),
        position,
        voters: (1..=voters)
            .map(|voter| (RaftId::new(voter), format!("s{voter}")))
            .collect(),
        is_listed: true,
        has_leader: false,
        is_held: false,
        continued: None,
    }
}

fn blank() -> Facts {
    Facts {
        own: Server {
            raft_id: RaftId::new(1),
            name: "s1".to_owned(),
            machine: None,
        },
        member: None,
        manifest: None,
        newest: None,
        store_error: None,
        backup_elsewhere: None,
        set_aside: None,
        existing_machines: Vec::new(),
        strangers: BTreeSet::new(),
        running: Vec::new(),
        held: BTreeSet::new(),
        released: BTreeSet::new(),
    }
}

fn with_servers(servers: Vec<Survivor>) -> Facts {
    let member = Member {
        cluster: OLD,
        servers,
        unasked: Vec::new(),
        successor: None,
        others: BTreeSet::new(),
        has_moved: false,
        is_fenced: false,
        obeys_store: true,
        awaits_restore: false,
        has_data: true,
    };
    Facts {
        member: Some(member),
        ..blank()
    }
}

fn serving() -> Facts {
    with_servers(vec![Survivor {
        has_leader: true,
        ..survivor(1, 1, at(1, 10))
    }])
}

fn name(cluster: ClusterId, index: u64) -> Name {
    Name::after(None, cluster, index, 0)
}

fn with_backup(facts: Facts, index: u64) -> Facts {
    Facts {
        manifest: Some(Manifest::new(OLD)),
        newest: Some(Backup::at(name(OLD, index), at(1, index))),
        ..facts
    }
}

fn member(facts: &mut Facts) -> &mut Member {
    facts.member.as_mut().unwrap()
}

fn from(source: Source) -> Choice {
    Choice {
        source,
        ..Choice::default()
    }
}

const FORCED: Choice = Choice {
    source: Source::Newest,
    cluster: None,
    is_forced: true,
    purpose: None,
};

fn succession(facts: &Facts, choice: Choice) -> Succession {
    match plan(facts, choice) {
        Ok(Plan::Succeed { succession, .. }) => succession,
        other => panic!("{other:?}"),
    }
}

fn obstacle(facts: &Facts, source: Source) -> Obstacle {
    plan(facts, from(source)).unwrap_err()
}

#[test]
fn best_survivor_has_the_highest_term_and_then_the_highest_index() {
    for (first, second, best) in [
        (at(1, 9), at(2, 5), "s2"),
        (at(2, 5), at(2, 6), "s2"),
        (at(2, 5), at(2, 5), "s1"),
    ] {
        let mut facts = with_servers(vec![survivor(2, 5, second), survivor(1, 5, first)]);
        assert_eq!(member(&mut facts).best().unwrap().name, best);
        assert_eq!(member(&mut facts).missing(), ["s3", "s4", "s5"]);
        assert_eq!(succession(&facts, Choice::default()).data, Data::Disk);
    }
}

#[test]
fn majority_that_answers_is_not_recovered_and_gets_its_held_servers_back() {
    let two_of = |voters| with_servers([1, 2].map(|n| survivor(n, voters, at(1, 5))).into());
    assert_eq!(succession(&two_of(4), Choice::default()).old, OLD);
    let mut facts = two_of(3);
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::MajorityAnswers);
    assert_eq!(succession(&facts, FORCED).data, Data::Disk);
    member(&mut facts).servers[0].is_held = true;
    assert_eq!(plan(&facts, Choice::default()), Ok(Plan::Release));
    member(&mut facts).servers[1].has_leader = true;
    assert_eq!(plan(&facts, FORCED), Ok(Plan::Release));
}

#[test]
fn lost_quorum_is_not_recovered_beside_a_fork_whose_servers_answer() {
    let [own, fork] = [OLD.successor(0), OLD.successor(1 << 64)];
    let mut facts = with_servers(vec![survivor(1, 3, at(1, 5))]);
    member(&mut facts).cluster = own;
    member(&mut facts).others = [OLD, OTHER].into();
    assert_eq!(succession(&facts, Choice::default()).old, own);
    for other in [fork, fork.successor(0)] {
        member(&mut facts).others = [other].into();
        assert_eq!(plan(&facts, FORCED), Err(Obstacle::ForkRuns(other)));
        facts.released.insert(other);
        assert_eq!(succession(&facts, Choice::default()).old, own);
    }
}

#[test]
fn survivor_replaces_the_latest_cluster_that_it_knows_of_and_only_on_request() {
    let next = OLD.successor(0);
    let [latest, fork] = [next.successor(0), next.successor(1 << 64)];
    let mut facts = with_servers(vec![survivor(1, 3, at(1, 5))]);
    facts.strangers = [OTHER].into();
    assert_eq!(succession(&facts, Choice::default()).others, [].into());

    facts.strangers = [OTHER, next, latest].into();
    for source in [Source::Newest, Source::Empty] {
        assert_eq!(obstacle(&facts, source), Obstacle::Outdated(latest));
    }
    for choice in [from(Source::Own), FORCED] {
        let planned = succession(&facts, choice);
        assert_eq!((planned.old, planned.others), (OLD, [latest].into()));
    }
    let source = Source::Empty;
    let empty = succession(&facts, Choice { source, ..FORCED });
    assert_eq!((empty.old, empty.others), (OLD, [latest].into()));

    facts.strangers = [fork].into();
    facts.manifest = Some(Manifest::new(latest));
    assert_eq!(succession(&facts, FORCED).others, [latest].into());
}

#[test]
fn survivor_that_cannot_be_held_stops_the_plan() {
    let mut facts = with_servers(vec![survivor(1, 5, at(1, 5))]);
    member(&mut facts).unasked = vec!["s2".to_owned()];
    let expected = Obstacle::CannotHold(vec!["s2".to_owned()]);
    assert_eq!(plan(&facts, FORCED), Err(expected));
}

#[test]
fn digest_changes_with_the_survivors_and_their_data_but_not_with_a_hold() {
    let digest = |servers| {
        let planned = plan(&with_servers(servers), Choice::default());
        planned.unwrap().digest()
    };
    let alone = survivor(1, 5, at(1, 5));
    let held = Survivor {
        is_held: true,
        ..alone.clone()
    };
    let first = digest(vec![alone.clone()]);
    assert_eq!(digest(vec![held]), first);
    assert_ne!(digest(vec![survivor(1, 5, at(1, 6))]), first);
    assert_ne!(digest(vec![alone, survivor(2, 5, at(1, 4))]), first);
}

#[test]
fn newer_of_survivor_and_backup_is_continued_unless_a_flag_chooses() {
    let facts = |backup| with_backup(with_servers(vec![survivor(1, 3, at(1, 5))]), backup);
    let older = name(OLD, 3);
    for (backup, source, data) in [
        (5, Source::Newest, Data::Disk),
        (6, Source::Newest, Data::Backup(None)),
        (6, Source::Own, Data::Disk),
        (4, Source::Backup(older), Data::Backup(Some(older))),
    ] {
        assert_eq!(succession(&facts(backup), from(source)).data, data);
    }
}

#[test]
fn survivor_with_a_later_term_does_not_displace_writes_that_it_lacks() {
    let facts = with_backup(with_servers(vec![survivor(1, 3, at(9, 5))]), 6);
    let chosen = succession(&facts, Choice::default());
    assert_eq!(chosen.data, Data::Backup(None));
}

#[test]
fn blank_server_without_a_backup_needs_a_lost_cluster_and_a_choice() {
    let mut facts = blank();
    assert_eq!(obstacle(&facts, Source::Empty), Obstacle::NothingLost);
    facts.strangers = [OLD, OTHER].into();
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::NoData);
    assert_eq!(succession(&facts, from(Source::File)).data, Data::File);
    let empty = succession(&facts, from(Source::Empty));
    assert_eq!((empty.old, empty.others), (OLD, [OTHER].into()));

    facts.backup_elsewhere = Some("found".to_owned());
    let found = obstacle(&facts, Source::Empty);
    assert!(matches!(found, Obstacle::BackupElsewhere(_)));
    facts.store_error = Some("down".to_owned());
    let found = obstacle(&facts, Source::Empty);
    assert!(matches!(found, Obstacle::StoreUnreadable(_)));
    facts.running = vec!["s2".to_owned()];
    let found = obstacle(&facts, Source::Empty);
    assert!(matches!(found, Obstacle::ServersRun(_)));
}

#[test]
fn blank_server_restores_its_store_and_lets_no_stray_client_in() {
    let mut facts = with_backup(blank(), 5);
    facts.strangers = [OTHER].into();
    let expected = Succession::new(OLD, Data::Backup(None));
    assert_eq!(succession(&facts, Choice::default()), expected);
    assert_eq!(obstacle(&facts, Source::Empty), Obstacle::BesideBackup);
    let foreign = Source::Backup(name(OTHER, 1));
    assert_eq!(obstacle(&facts, foreign), Obstacle::UnfitSource);

    facts.manifest.as_mut().unwrap().rivals = [OTHER].into();
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::SeveralHistories);
    assert_eq!(succession(&facts, from(foreign)).old, OTHER);
    facts.released = [OTHER].into();
    assert_eq!(obstacle(&facts, foreign), Obstacle::Released(OTHER));
}

#[test]
fn data_that_was_set_aside_comes_back_only_on_request() {
    let mut facts = blank();
    facts.strangers = [OLD].into();
    facts.set_aside = Some("former-1".to_owned());
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::NoData);
    let expected = Plan::TakeBack("former-1".to_owned());
    assert_eq!(plan(&facts, from(Source::Own)), Ok(expected));

    let facts = with_backup(facts, 5);
    assert_eq!(plan(&facts, FORCED), Err(Obstacle::SetAside));
    let chosen = from(Source::Backup(name(OLD, 5)));
    assert_eq!(succession(&facts, chosen).old, OLD);
}

#[test]
fn keep_takes_the_data_back_on_a_server_whose_new_cluster_is_empty() {
    let mut facts = with_servers(Vec::new());
    facts.set_aside = Some("reset-1".to_owned());
    let takes_back = Ok(Plan::TakeBack("reset-1".to_owned()));
    assert_ne!(plan(&facts, from(Source::Own)), takes_back);
    facts.member.as_mut().unwrap().has_data = false;
    assert_eq!(plan(&facts, from(Source::Own)), takes_back);
}

#[test]
fn copied_store_needs_its_purpose() {
    let mut facts = with_backup(blank(), 5);
    facts.manifest.as_mut().unwrap().is_copy = true;
    assert_eq!(plan(&facts, FORCED), Err(Obstacle::CopiedStore));
    let purpose = Some(Purpose::Drill);
    let drill = Choice { purpose, ..FORCED };
    assert_eq!(succession(&facts, drill).purpose, purpose);
}

#[test]
fn later_cluster_and_existing_machines_need_force() {
    let later = OLD.successor(0);
    let mut facts = with_backup(blank(), 5);
    facts.existing_machines = vec!["i-1".to_owned()];
    let found = obstacle(&facts, Source::Newest);
    assert!(matches!(found, Obstacle::MachinesExist(_)));
    facts.strangers = [later].into();
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::Outdated(later));
    assert_eq!(succession(&facts, FORCED).others, [later].into());

    let mut facts = serving();
    facts.strangers = [later].into();
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::Outdated(later));
    assert_eq!(succession(&facts, FORCED).old, later);

    let mut facts = with_backup(serving(), 10);
    facts.manifest.as_mut().unwrap().rivals = [later].into();
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::Outdated(later));
    assert_eq!(succession(&facts, from(Source::Own)).old, later);
}

#[test]
fn replaced_server_rejoins_and_goes_on_only_if_the_successor_can_object() {
    let mut facts = serving();
    member(&mut facts).successor = Some(OTHER);
    let rejoin = Plan::Rejoin([RaftId::new(1)].into());
    assert_eq!(plan(&facts, Choice::default()), Ok(rejoin));
    let keep = Choice {
        source: Source::Own,
        ..FORCED
    };
    assert_eq!(plan(&facts, keep), Err(Obstacle::SuccessorRuns(OTHER)));

    member(&mut facts).successor = None;
    member(&mut facts).is_fenced = true;
    facts.manifest = Some(Manifest::new(OTHER));
    let expected = Succession::new(OTHER, Data::Disk);
    assert_eq!(succession(&facts, from(Source::Own)), expected);
    member(&mut facts).servers = vec![survivor(1, 3, at(1, 5))];
    assert_eq!(obstacle(&facts, Source::Own), Obstacle::ReplacedMinority);
    assert_eq!(succession(&facts, keep).old, OLD);
}

#[test]
fn continuation_covers_only_logs_of_its_predecessor_that_raft_does_not_prefer() {
    let continued = Continuation {
        from: OLD,
        to: OTHER,
        last: Some((10, 3)),
        at_ms: 0,
    };
    let logs = [(10, 3), (9, 3), (20, 2), (11, 3), (5, 4)];
    let covered = logs.map(|last| continued.covers(OLD, Some(last)));
    assert_eq!(covered, [true, true, true, false, false]);
    assert!(!continued.covers(OTHER, Some((1, 1))));
}

#[test]
fn cluster_does_not_rejoin_a_successor_that_it_has_replaced_in_turn() {
    let mut facts = serving();
    member(&mut facts).successor = Some(OTHER);
    facts.released = [OTHER].into();
    let found = obstacle(&facts, Source::Newest);
    assert_eq!(found, Obstacle::ReplacedEachOther(OTHER));
    member(&mut facts).is_fenced = true;
    let planned = plan(&facts, Choice::default());
    assert!(matches!(planned, Ok(Plan::Rejoin(_))));
}

#[test]
fn store_is_not_taken_from_a_cluster_whose_servers_answer() {
    let mut facts = serving();
    facts.manifest = Some(Manifest::new(OTHER));
    assert_eq!(succession(&facts, Choice::default()).old, OTHER);
    facts.running = vec!["s2".to_owned()];
    let found = obstacle(&facts, Source::Newest);
    assert!(matches!(found, Obstacle::ServersRun(_)));
}

#[test]
fn moved_disk_goes_on_but_hides_no_newer_backup() {
    let mut facts = with_backup(serving(), 10);
    member(&mut facts).has_moved = true;
    let expected = Succession::new(OLD, Data::Disk);
    assert_eq!(succession(&facts, Choice::default()), expected);
    let facts = with_backup(facts, 11);
    let behind = Obstacle::Behind(name(OLD, 11));
    assert_eq!(obstacle(&facts, Source::Newest), behind);
    assert_eq!(succession(&facts, from(Source::Own)), expected);
}

#[test]
fn serving_cluster_ends_a_fork_and_shows_clients_no_empty_state() {
    let mut facts = with_backup(serving(), 10);
    assert_eq!(obstacle(&facts, Source::Empty), Obstacle::NothingLost);
    facts.manifest.as_mut().unwrap().fork = Some(Fork::Copied);
    assert_eq!(succession(&facts, Choice::default()).old, OLD);

    let mut facts = serving();
    facts.strangers = [OTHER].into();
    assert_eq!(succession(&facts, Choice::default()).old, OTHER);
    assert_eq!(obstacle(&facts, Source::File), Obstacle::UnfitSource);
    member(&mut facts).has_data = false;
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::NoData);
    assert_eq!(succession(&facts, from(Source::File)).data, Data::File);
}

#[test]
fn restore_that_has_begun_can_only_get_another_backup() {
    let mut facts = with_backup(serving(), 10);
    member(&mut facts).awaits_restore = true;
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::Restoring);
    let older = name(OLD, 3);
    let planned = plan(&facts, from(Source::Backup(older)));
    assert_eq!(planned, Ok(Plan::ChangeBackup(older)));

    let mut facts = with_backup(with_servers(vec![survivor(1, 3, at(1, 5))]), 4);
    let manifest = facts.manifest.as_mut().unwrap();
    manifest.servers = vec![facts.own.clone()];
    manifest.phase = Phase::Lost {
        declared_by: facts.own.clone(),
        committed: at(1, 4),
        ends_lineage: false,
    };
    assert_eq!(obstacle(&facts, Source::Own), Obstacle::Restoring);
}

#[test]
fn store_without_a_backup_allows_an_empty_start_only_after_one_history() {
    let mut facts = blank();
    (facts.manifest, facts.strangers) = (Some(Manifest::new(OLD)), [OLD, OTHER].into());
    let empty = succession(&facts, from(Source::Empty));
    assert_eq!((empty.old, empty.others), (OLD, [OTHER].into()));
    assert_eq!(obstacle(&facts, Source::File), Obstacle::BesideBackup);
    facts.existing_machines = vec!["i-1".to_owned()];
    let found = obstacle(&facts, Source::Empty);
    assert!(matches!(found, Obstacle::MachinesExist(_)));
    facts.manifest.as_mut().unwrap().rivals = [OTHER].into();
    assert_eq!(obstacle(&facts, Source::Empty), Obstacle::SeveralHistories);
}

#[test]
fn disputed_backups_need_a_choice_unless_the_loss_is_declared() {
    let mut facts = with_backup(blank(), 5);
    facts.manifest.as_mut().unwrap().fork = Some(Fork::Copied);
    assert_eq!(obstacle(&facts, Source::Newest), Obstacle::SeveralHistories);
    facts.manifest.as_mut().unwrap().phase = Phase::Lost {
        declared_by: facts.own.clone(),
        committed: at(1, 5),
        ends_lineage: false,
    };
    let data = succession(&facts, Choice::default()).data;
    assert_eq!(data, Data::Backup(None));
}

#[test]
fn serving_cluster_replaces_the_named_cluster_before_held_clients_and_those_before_strangers() {
    let [named, held] = [OLD.successor(0), OLD.successor(1 << 64)];
    let mut facts = serving();
    (facts.held, facts.strangers) = ([held].into(), [OTHER].into());
    for (cluster, old) in [(Some(named), named), (Some(OLD), held), (None, held)] {
        let choice = Choice {
            cluster,
            ..Choice::default()
        };
        assert_eq!(succession(&facts, choice).old, old);
    }
}

#[test]
fn existing_machines_stop_a_serving_cluster_only_from_taking_their_store() {
    let mut facts = with_backup(serving(), 10);
    (facts.strangers, facts.existing_machines) = ([OTHER].into(), vec!["i-1".to_owned()]);
    assert_eq!(succession(&facts, Choice::default()).old, OTHER);
    facts.manifest = Some(Manifest::new(OTHER));
    let found = obstacle(&facts, Source::Newest);
    assert!(matches!(found, Obstacle::MachinesExist(_)));
}

#[test]
fn member_takes_no_data_that_its_case_cannot_use() {
    let foreign = Source::Backup(name(OTHER, 1));
    let changes: [fn(&mut Member); 3] = [
        |member| member.awaits_restore = true,
        |member| member.is_fenced = true,
        |member| member.has_moved = true,
    ];
    for change in changes {
        let mut facts = with_backup(serving(), 10);
        change(member(&mut facts));
        assert_eq!(obstacle(&facts, foreign), Obstacle::UnfitSource);
    }
}

#[test]
fn held_cluster_whose_clients_call_is_still_lost() {
    let mut facts = blank();
    (facts.strangers, facts.held) = ([OLD].into(), [OLD].into());
    assert_eq!(succession(&facts, from(Source::Empty)).old, OLD);
}

#[test]
fn chosen_backup_of_the_own_history_does_not_overrule_existing_machines() {
    let mut facts = with_backup(blank(), 5);
    facts.existing_machines = vec!["i-1".to_owned()];
    let found = obstacle(&facts, Source::Backup(name(OLD, 3)));
    assert!(matches!(found, Obstacle::MachinesExist(_)));
}

#[test]
fn own_machines_do_not_keep_a_cluster_from_ending_its_fork() {
    let mut facts = with_backup(serving(), 10);
    facts.existing_machines = vec!["i-1".to_owned()];
    facts.manifest.as_mut().unwrap().fork = Some(Fork::Copied);
    assert_eq!(succession(&facts, Choice::default()).old, OLD);
}
