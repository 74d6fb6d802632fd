//! The table of `dc1`, whose cluster has the id 1.

use std::sync::Arc;

use quorate_base::types::{Announcement, NodeId, Role};

use super::*;

const OWN: ClusterId = ClusterId::new(1);
const DROP_AFTER: Duration = Duration::from_hours(72);

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn dc(n: u8) -> Datacenter {
    format!("dc{n}").parse().unwrap()
}

fn id(cluster: u8) -> ClusterId {
    ClusterId::new(cluster.into())
}

fn addr(cluster: u8, server: u8) -> SocketAddr {
    ([192, 0, cluster, server], 8300).into()
}

fn restored(stored: &Stored) -> Table {
    Table::new(dc(1), stored, (at(30), DROP_AFTER), 0)
}

fn claim(name: u8, cluster: u8) -> Claim {
    Claim {
        name: dc(name),
        cluster: id(cluster),
        addr: addr(cluster, 1),
        removal: 0,
        replaces: Vec::new(),
    }
}

fn servers(name: u8, cluster: u8) -> Vec<Member> {
    let member = |n: u8| Member {
        info: Arc::new(Announcement {
            node_id: NodeId::new(n.into()),
            name: format!("s{n}").parse().unwrap(),
            datacenter: dc(name),
            generation: 1,
            version: 1,
            gossip_addr: addr(cluster, n),
            build: "0.4.0".to_owned(),
            cluster: Some(id(cluster)),
            role: Role::Client,
        }),
        status: MemberStatus::Alive,
    };
    (1..=3).map(member).collect()
}

fn admit(table: &mut Table, claim: &Claim, listing: &Listing) -> Result<(), Rejection> {
    table.admit(OWN, claim, Some(listing), at(0), 1_000)
}

fn listing(name: u8, cluster: u8) -> Listing {
    Listing {
        servers: servers(name, cluster),
        ..Listing::default()
    }
}

/// A table in which each of these datacenters has the cluster of the same number.
fn linked(names: &[u8]) -> Table {
    let mut table = restored(&Stored::default());
    for n in names {
        admit(&mut table, &claim(*n, *n), &listing(*n, *n)).unwrap();
    }
    table
}

/// Runs a round in which the addresses for which `answers` holds answer. Returns those it tried.
fn round(table: &mut Table, now: Duration, answers: fn(SocketAddr) -> bool) -> Vec<SocketAddr> {
    let due = table.next_round(now);
    for to in &due {
        let met = to.name.clone().filter(|_| answers(to.addr));
        let met = met.map(|name| Met {
            name,
            digest: 7,
            took: Duration::from_millis(20),
        });
        let trouble = ExchangeFailure {
            kind: ExchangeFailureKind::Unreachable,
            name: to.name.clone(),
            addr: to.addr,
            cause: "connection refused".to_owned(),
        };
        table.record(to, met.ok_or(trouble), now);
    }
    due.iter().map(|to| to.addr).collect()
}

#[test]
fn first_cluster_keeps_its_name_also_while_it_is_silent_and_after_a_restart() {
    let mut table = linked(&[2]);
    round(&mut table, at(1), |_| false);
    for mut table in [restored(&table.stored()), table] {
        let second = admit(&mut table, &claim(2, 9), &listing(2, 9));
        assert_eq!(second, Err(Rejection::Conflict(id(2))));
        assert_eq!(table.cluster_of("dc2"), Some(id(2)));
        assert_eq!(table.cluster_of("DC2"), None);
        assert_eq!(
            table.judge(OWN, &claim(1, 9)),
            Err(Rejection::Conflict(OWN))
        );
    }
}

#[test]
fn successor_takes_the_name_only_from_a_silent_cluster() {
    let (mut table, mut successor) = (linked(&[2]), claim(2, 9));
    successor.replaces.push(id(2));
    assert!(admit(&mut table, &successor, &listing(2, 9)).is_err());
    round(&mut table, at(1), |_| false);
    admit(&mut table, &successor, &listing(2, 9)).unwrap();
    assert_eq!(table.cluster_of("dc2"), Some(id(9)));
    assert_eq!(table.judge(OWN, &claim(2, 2)), Err(Rejection::Removed(1)));
}

#[test]
fn report_of_a_third_datacenter_is_only_tried_with_backoff_and_without_a_warning() {
    let mut table = linked(&[2]);
    let hub = linked(&[3]).listing(servers(2, 2), at(0));
    admit(&mut table, &claim(2, 2), &hub).unwrap();
    let is_hub = |to: SocketAddr| to < addr(3, 0);
    let tried = (1..=300).flat_map(|now| round(&mut table, at(now), is_hub));
    let tried = tried.filter(|to| *to == addr(3, 1)).count();
    assert!((10..20).contains(&tried), "{tried}");
    assert_eq!(table.cluster_of("dc3"), None);
    assert!(table.troubles().is_empty());
}

#[test]
fn own_servers_share_pins_and_the_earlier_one_wins() {
    let (mut table, mut neighbour) = (linked(&[2]), linked(&[3]));
    let earlier = neighbour.admit(OWN, &claim(2, 9), Some(&listing(2, 9)), at(0), 999);
    earlier.unwrap();
    let (ours, theirs) = (
        table.listing(vec![], at(0)),
        neighbour.listing(vec![], at(0)),
    );
    admit(&mut table, &claim(1, 1), &theirs).unwrap();
    admit(&mut neighbour, &claim(1, 1), &ours).unwrap();
    assert_eq!(table.stored(), neighbour.stored());
    assert_eq!(table.cluster_of("dc2"), Some(id(9)));
}

#[test]
fn removal_spreads_and_holds_until_a_higher_number() {
    let (mut table, mut third) = (linked(&[2, 3]), linked(&[2, 4]));
    assert!(table.force_leave(&dc(2), "*"));
    admit(
        &mut third,
        &claim(4, 4),
        &table.listing(servers(4, 4), at(1)),
    )
    .unwrap();
    assert_eq!(third.cluster_of("dc2"), None);
    let mut back = claim(2, 2);
    let mut third = restored(&third.stored());
    assert_eq!(third.judge(OWN, &back), Err(Rejection::Removed(1)));
    let mut theirs = listing(2, 2);
    (back.removal, theirs.removals) = (2, [(id(2), 2)].into());
    admit(&mut third, &back, &theirs).unwrap();
    assert_eq!(third.cluster_of("dc2"), Some(id(2)));
}

#[test]
fn forgetting_the_last_server_concerns_only_own_servers_that_have_lost_it_too() {
    let mut table = linked(&[2]);
    assert!(table.force_leave(&dc(2), "s1") && !table.force_leave(&dc(2), "s9"));
    assert_eq!(table.usable().len(), 3, "a live server stays");
    let mut reaching = table.clone();
    round(&mut table, at(1), |_| false);
    let (mut cut_off, mut third) = (table.clone(), table.clone());
    for node in ["s1", "s2", "s3"] {
        assert!(table.cluster_of("dc2").is_some() && table.force_leave(&dc(2), node));
    }
    admit(&mut table, &claim(1, 1), &cut_off.listing(vec![], at(1))).unwrap();
    let told = table.listing(servers(4, 4), at(1));
    admit(&mut cut_off, &claim(1, 1), &told).unwrap();
    admit(&mut reaching, &claim(1, 1), &told).unwrap();
    admit(&mut third, &claim(4, 4), &told).unwrap();
    let has = [&table, &cut_off, &reaching, &third].map(|it| it.cluster_of("dc2").is_some());
    assert_eq!(has, [false, false, true, true]);
    admit(&mut table, &claim(2, 2), &listing(2, 2)).unwrap();
    assert_eq!(table.usable().len(), 3, "it is back when it answers");
}

#[test]
fn returning_cluster_brings_no_removals_of_linked_datacenters() {
    let (mut table, mut back, mut theirs) = (linked(&[2, 3]), claim(3, 3), listing(3, 3));
    assert!(table.force_leave(&dc(3), "*"));
    (back.removal, theirs.removals) = (2, [(id(2), 1), (id(3), 2)].into());
    admit(&mut table, &back, &theirs).unwrap();
    admit(&mut table, &back, &theirs).unwrap();
    assert_eq!(
        (table.cluster_of("dc2"), table.removal(id(2))),
        (Some(id(2)), 2)
    );
    theirs.removals.insert(id(2), 3);
    admit(&mut table, &back, &theirs).unwrap();
    assert_eq!(table.cluster_of("dc2"), None, "a later removal counts");
}

#[test]
fn renamed_cluster_loses_its_old_name_and_is_not_removed_with_it() {
    let mut table = linked(&[2]);
    round(&mut table, at(1), |_| false);
    admit(&mut table, &claim(9, 2), &listing(9, 2)).unwrap();
    let mut by_hand = table.clone();
    assert!(by_hand.force_leave(&dc(2), "*"));
    table.next_round(at(2));
    for table in [table, by_hand] {
        assert_eq!(
            ["dc2", "dc9"].map(|it| table.cluster_of(it)),
            [None, Some(id(2))]
        );
    }
}

#[test]
fn server_that_lists_only_itself_takes_no_server_away_that_answers() {
    let (mut table, mut alone) = (linked(&[2]), listing(2, 2));
    alone.servers.truncate(1);
    admit(&mut table, &claim(2, 2), &alone).unwrap();
    round(&mut table, at(1), |to| to != addr(2, 3));
    assert_eq!(table.listed()[0].servers.len(), 2);
    let caller = Claim {
        addr: addr(2, 3),
        ..claim(2, 2)
    };
    table.note_caller(&caller, at(1));
    assert!(round(&mut table, at(2), |_| true).contains(&addr(2, 3)));
}

#[test]
fn silent_cluster_is_expected_at_a_new_address() {
    let mut table = linked(&[2]);
    assert!(!table.expects(&claim(2, 2), addr(2, 9)));
    round(&mut table, at(1), |_| false);
    assert!(table.expects(&claim(2, 2), addr(2, 9)) && !table.expects(&claim(2, 9), addr(2, 9)));
}

#[test]
fn idle_round_probes_one_server_of_each_datacenter_in_turn() {
    let mut table = linked(&[2, 3, 4]);
    assert_eq!(round(&mut table, at(1), |_| true).len(), 9, "all are new");
    let mut all = BTreeSet::new();
    for now in 2..5 {
        let tried = round(&mut table, at(now), |_| true);
        assert_eq!(tried.len(), 3);
        all.extend(tried);
    }
    assert_eq!(all.len(), 9);
}

#[test]
fn overdue_answer_has_all_servers_probed() {
    let mut table = linked(&[2]);
    round(&mut table, at(1), |_| true);
    let counts = [2, 3, 4].map(|now| table.next_round(at(now)).len());
    assert_eq!(counts, [1, 2, 0]);
}

#[test]
fn requests_avoid_failed_servers_and_a_silent_datacenter_names_the_cause() {
    let mut table = linked(&[2]);
    round(&mut table, at(1), |to| to != addr(2, 1));
    assert_eq!(table.pick(&dc(2)), Some(Ok(addr(2, 2))));
    table.pass_over(&dc(2), addr(2, 2));
    assert_eq!(table.pick(&dc(2)), Some(Ok(addr(2, 3))));
    assert!(table.troubles().is_empty());
    for now in 2..5 {
        round(&mut table, at(now), |_| false);
    }
    let cause = "datacenter dc2 at 192.0.2.3:8300: connection refused";
    assert_eq!(table.pick(&dc(2)), Some(Err(cause.to_owned())));
    assert_eq!((table.troubles().len(), table.pick(&dc(9))), (1, None));
}

#[test]
fn silent_datacenter_is_dropped_in_time_and_no_neighbour_brings_it_back() {
    let mut table = linked(&[2]);
    round(&mut table, at(1), |_| false);
    let late = DROP_AFTER.saturating_sub(at(1));
    round(&mut table, late, |_| false);
    let neighbour = table.listing(Vec::new(), late);
    assert!(table.cluster_of("dc2").is_some());
    round(&mut table, DROP_AFTER, |_| false);
    admit(&mut table, &claim(1, 1), &neighbour).unwrap();
    assert!(table.is_empty());
}

#[test]
fn caller_that_cannot_be_called_back_is_a_warning_until_it_stops_calling() {
    let mut table = linked(&[]);
    table.note_caller(&claim(2, 2), at(0));
    assert_eq!(round(&mut table, at(1), |_| false), [addr(2, 1)]);
    assert!(table.troubles().len() == 1 && table.cluster_of("dc2").is_none());
    assert!(round(&mut table, at(101), |_| false).is_empty());
    assert!(table.troubles().is_empty());
}

#[test]
fn address_that_is_both_a_server_and_a_hint_is_reported_once() {
    let mut table = linked(&[2]);
    table.set_listed(0, &[addr(2, 3)]);
    for now in 1..4 {
        for to in table.next_round(at(now)) {
            let trouble = ExchangeFailure {
                kind: ExchangeFailureKind::Conflict,
                name: Some(dc(2)),
                addr: to.addr,
                cause: String::new(),
            };
            table.record(&to, Err(trouble), at(now));
        }
    }
    assert_eq!(table.hints.troubles(false).count(), 1);
    assert_eq!(table.troubles().len(), 1);
}

#[test]
fn datacenters_and_hints_are_limited() {
    let mut table = linked(&(2..130).collect::<Vec<_>>());
    assert_eq!(table.judge(OWN, &claim(200, 200)), Err(Rejection::Full));
    assert_eq!(table.judge(OWN, &claim(2, 2)), Ok(()));
    table = linked(&[]);
    let many = (1..1_000).map(|port| SocketAddr::from(([192, 0, 2, 1], port)));
    table.set_listed(0, &many.collect::<Vec<_>>());
    let rounds = (1..100).map(|now| table.next_round(at(now)).len());
    let rounds: Vec<usize> = rounds.collect();
    assert_eq!((rounds[0], rounds.iter().sum::<usize>()), (32, 256));
}

#[test]
fn bytes_of_the_record_are_pinned() {
    quorate_formats::pin::<Stored>("record-datacenters");
}
