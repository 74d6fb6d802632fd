//! How fast news spreads, and which agents it must not reach.

use quorate_base::types::ClusterId;

use super::*;
use crate::testing::record;
use crate::wire::Record;
use crate::wire::swim::State;

#[test]
fn three_agents_converge_in_one_round() {
    let mut world = World::of(3);
    let met = world.until(Duration::from_mins(1), World::all_see_all);
    assert!(met.unwrap() <= Duration::from_millis(20), "{met:?}");
}

#[test]
fn fifty_agents_converge_within_250_ms() {
    let mut world = World::new();
    for number in 1..=50 {
        world.start(announcement_of(&format!("s{number}"), number));
    }
    for number in 2..=50 {
        world.exchange(addr(number), addr(1)).unwrap();
    }
    let met = world.until(Duration::from_mins(1), World::all_see_all);
    assert!(met.unwrap() <= Duration::from_millis(250), "{met:?}");
}

#[test]
fn changed_announcement_reaches_fifty_within_half_a_second() {
    let mut world = World::of(50);
    world
        .until(Duration::from_mins(1), World::all_see_all)
        .unwrap();
    world.pass(Duration::from_secs(10));
    world
        .step(50, |machine, now| {
            machine.announce(now, |info| info.build = String::from("0.2.0"))
        })
        .unwrap();
    let heard = |world: &World| {
        world.machines.values().all(|machine| {
            let table = &machine.table;
            table
                .list
                .get(NodeId::new(50))
                .is_some_and(|entry| entry.info.build == "0.2.0")
        })
    };
    let spread = world.until(Duration::from_mins(1), heard);
    assert!(spread.unwrap() <= Duration::from_millis(500), "{spread:?}");
}

#[test]
fn unchanged_announcement_is_not_broadcast() {
    let mut world = World::of(2);
    world.pass(Duration::from_secs(5));
    let version = world.machines[&addr(1)].own().version;
    world
        .step(1, |machine, now| {
            machine.announce(now, |info| info.generation = 5)
        })
        .unwrap();
    let machine = &world.machines[&addr(1)];
    assert_eq!(
        (machine.own().version, machine.own().generation),
        (version, 100)
    );
    assert_eq!(machine.detector.swim.backlog(), 0);
}

#[test]
fn push_pull_repairs_lost_datagrams() {
    let mut world = World::of(3);
    world.pass(Duration::from_secs(5));
    world.loss_percent = 100;
    world
        .step(3, |machine, now| {
            machine.announce(now, |info| info.build = String::from("0.2.0"))
        })
        .unwrap();
    let heard = |world: &World| {
        [1, 2].iter().all(|n| {
            let table = &world.machines[&addr(*n)].table;
            let entry = table.list.get(NodeId::new(3));
            entry.is_some_and(|entry| entry.info.build == "0.2.0")
        })
    };
    assert!(world.until(Duration::from_mins(2), heard).is_some());
}

#[test]
fn missed_announcement_is_requested() {
    let mut world = World::new();
    for number in 1..=3 {
        world.start(announcement_of(&format!("s{number}"), number));
    }
    world.exchange(addr(2), addr(1)).unwrap();
    // The third agent joins while all datagrams to the second are lost.
    world.loss_percent = 100;
    world.exchange(addr(3), addr(1)).unwrap();
    world
        .machines
        .get_mut(&addr(1))
        .unwrap()
        .report
        .counters
        .exchanges = 0;
    world.pass(Duration::from_millis(900));
    assert_eq!(world.status(2, "s3"), None);
    world.loss_percent = 0;
    let met = world.until(Duration::from_secs(20), World::all_see_all);
    assert!(met.unwrap() < Duration::from_secs(5), "{met:?}");
}

#[test]
fn blank_agents_do_not_bridge_clusters() {
    let mut world = World::new();
    for (number, name, cluster) in [
        (1, "x1", Some(1)),
        (2, "x2", Some(1)),
        (3, "blank-x", None),
        (4, "blank-y", None),
        (5, "y1", Some(2)),
        (6, "y2", Some(2)),
    ] {
        world.start(Announcement {
            cluster: cluster.map(|n: u128| ClusterId::random(n << 80)),
            ..announcement_of(name, number)
        });
    }
    for (from, to) in [(2, 1), (3, 1), (4, 5), (6, 5)] {
        world.exchange(addr(from), addr(to)).unwrap();
    }
    // The two blank agents refuse each other, because their lists contain different clusters.
    assert!(world.exchange(addr(3), addr(4)).is_err());
    for (number, name, n, to) in [(7, "x3", 1, 1), (8, "y3", 2, 5)] {
        world.start(Announcement {
            cluster: Some(ClusterId::random(n << 80)),
            ..announcement_of(name, number)
        });
        world.exchange(addr(number), addr(to)).unwrap();
    }
    world.pass(Duration::from_mins(3));
    let names = |world: &World, number| world.members(number).into_keys().collect::<Vec<_>>();
    for (number, wanted) in [
        (1, ["blank-x", "x1", "x2", "x3"]),
        (3, ["blank-x", "x1", "x2", "x3"]),
        (4, ["blank-y", "y1", "y2", "y3"]),
        (5, ["blank-y", "y1", "y2", "y3"]),
    ] {
        assert_eq!(names(&world, number), wanted, "{number}");
        let members = world.members(number);
        let all_alive = members.values().all(|s| *s == MemberStatus::Alive);
        assert!(all_alive, "{number} sees {members:?}");
    }
    assert!(world.conflicts(3).contains(&ConflictKind::AmbiguousCluster));
    assert!(world.conflicts(4).contains(&ConflictKind::AmbiguousCluster));
}

#[test]
fn ambiguous_agent_shares_no_members() {
    let mut world = World::new();
    for (number, name, cluster) in [
        (1, "x1", Some(1)),
        (2, "between", None),
        (3, "y1", Some(2)),
        (4, "blank", None),
    ] {
        world.start(Announcement {
            cluster: cluster.map(|n: u128| ClusterId::random(n << 80)),
            ..announcement_of(name, number)
        });
    }
    world.exchange(addr(2), addr(1)).unwrap();
    assert!(world.exchange(addr(2), addr(3)).is_err());
    // One cluster refused agent 2, which knows that cluster only from the refusal.
    for (from, to) in [(2, 4), (4, 2), (2, 1), (2, 3)] {
        assert!(world.exchange(addr(from), addr(to)).is_err(), "{from} {to}");
    }
    let names: Vec<String> = world.members(4).into_keys().collect();
    assert_eq!(names, ["blank"]);
    assert_eq!(world.machines[&addr(4)].table.list.cluster(), None);
    assert!(!world.conflicts(4).is_empty());
}

#[test]
fn members_adopt_new_cluster_id_without_conflict() {
    let mut world = World::of(3);
    let cluster = Some(ClusterId::random(9 << 80));
    for number in 1..=3 {
        world
            .step(number, |machine, now| {
                machine.announce(now, |info| info.cluster = cluster)
            })
            .unwrap();
        world.pass(Duration::from_secs(1));
    }
    world.pass(Duration::from_secs(40));
    assert!(world.all_see_all());
    for number in 1..=3 {
        assert_eq!(world.conflicts(number), []);
        assert_eq!(world.machines[&addr(number)].table.list.cluster(), cluster);
    }
}

#[test]
fn lists_are_exchanged_about_every_half_minute() {
    let mut world = World::of(3);
    let before = world.exchanges;
    world.pass(Duration::from_mins(10));
    let count = world.exchanges - before;
    assert!(
        (50..=70).contains(&count),
        "{count} by three agents in ten minutes"
    );
}

/// How much news one agent has for others after a partner's list told it of a member in this state.
fn backlog_after(state: State) -> usize {
    let mut world = World::new();
    for number in [1, 2] {
        world.start(announcement_of(&format!("s{number}"), number));
    }
    let question = world.machines.get_mut(&addr(2)).unwrap().list();
    let Message::List(mut list) = Message::parse(&question.unwrap().encode()).unwrap() else {
        panic!("no list");
    };
    list.others.push(Record {
        state,
        ..record("s3", 3)
    });
    let machine = world.machines.get_mut(&addr(1)).unwrap();
    machine.answer(world.now, *list);
    assert_eq!(world.members(1).len(), 3);
    world.machines[&addr(1)].detector.swim.backlog()
}

#[test]
fn announcement_of_a_member_that_is_down_is_not_broadcast() {
    let lives = backlog_after(State::Alive);
    assert_eq!(backlog_after(State::Down), lives - 1);
}
