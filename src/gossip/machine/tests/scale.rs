//! What a change costs as the cluster grows.

use quorate_base::types::{RaftId, Role, ServerRole};

use super::*;
use crate::testing::record;
use crate::wire::Record;
use crate::wire::swim::State;

/// A list from agent 1 with the agents from 2 to `count`.
fn list(count: u16) -> MemberList {
    MemberList {
        from: record("s1", 1),
        others: (2..=count).map(|n| record(&format!("s{n}"), n)).collect(),
    }
}

/// Agents 2 to `running`, which have joined a cluster of `count` and have nothing left to gossip.
/// Agent 1 runs only if `running` is `count`.
fn calm(running: u16, count: u16) -> World {
    let mut world = World::new();
    let (now, all) = (world.now, list(count));
    for n in if running == count {
        1..=count
    } else {
        2..=running
    } {
        let random = (StdRng::seed_from_u64(n.into()), now);
        let own = announcement_of(&format!("s{n}"), n);
        let mut machine =
            Machine::new(own, Encryption::new(None), Tuning::default(), random).unwrap();
        machine.with_table(now, |table| {
            for record in all.others.iter().chain([&all.from]) {
                table.apply_record(record.clone()).unwrap();
            }
        });
        world.machines.insert(addr(n), machine);
    }
    world
}

#[test]
fn new_agent_does_not_gossip_what_its_join_taught_it() {
    for count in [30, 3_000] {
        let mut world = World::new();
        world.start(announcement_of("new", 9_999));
        let machine = world.machines.get_mut(&addr(9_999)).unwrap();
        let answer = Message::List(Box::new(list(count)));
        machine
            .push_pull(world.now, |it| it.handle_response(addr(1), answer))
            .unwrap();
        assert_eq!(machine.counters().members, usize::from(count) + 1);
        assert_eq!(machine.counters().queued, 2, "itself and its partner");
    }
}

#[test]
fn bytes_per_agent_for_one_join_grow_at_most_with_the_logarithm() {
    let [small, large] = [32, 256].map(|count| {
        let mut world = calm(count, count);
        world.start(announcement_of("new", 9_999));
        world.exchange(addr(9_999), addr(1)).unwrap();
        // Until the first probes, every datagram is about the join.
        world.pass(Duration::from_millis(900));
        assert!(world.machines.values().all(|it| it.counters().queued == 0));
        assert!(world.all_see_all());
        world.bytes.values().sum::<usize>() / usize::from(count)
    });
    println!("bytes per agent: {small} among 32, {large} among 256");
    assert!(large < small * 2, "{small} {large}");
}

#[test]
fn burst_of_joins_is_relayed_in_few_datagrams_and_completed_by_lists() {
    let (before, after) = (70, 140);
    let mut world = calm(before, before);
    for n in before + 1..=after {
        world.start(announcement_of(&format!("s{n}"), n));
        world.exchange(addr(n), addr(1)).unwrap();
        world.pass(Duration::from_millis(30));
    }
    world.pass(Duration::from_secs(8));
    let each = world.datagrams / u64::from(after);
    let lacks = |machine: &Machine| usize::from(after) - machine.counters().members;
    let missing: usize = world.machines.values().map(lacks).sum();
    println!("datagrams per agent: {each}; missing in all lists together: {missing}");
    assert!(each < 140 && missing < 20, "{each}, {missing}");
    // No periodic exchange is due before 15 s. Those that would follow are no longer needed.
    world.pass(Duration::from_millis(4_800));
    assert!(world.all_see_all());
    let exchanges = |world: &World| -> u64 {
        let counters = world.machines.values().map(Machine::counters);
        counters.map(|it| it.exchanges).sum()
    };
    let until_complete = exchanges(&world);
    world.pass(Duration::from_secs(20));
    let later = exchanges(&world) - until_complete;
    assert!(later < u64::from(after) / 4, "{later}");
}

#[test]
fn work_for_one_change_does_not_grow_with_the_cluster() {
    let [small, large] = [100, 10_000].map(|count| {
        let mut world = calm(2, count);
        let (now, machine) = (world.now, world.machines.get_mut(&addr(2)).unwrap());
        let mut seen = machine.take_effects().roster.unwrap();
        // The fastest of many, because other programs can only add time.
        let times = (20_000..20_030_u16).map(|n| {
            let began = std::time::Instant::now();
            let now = now + Duration::from_secs((n - 20_000).into());
            let new = announcement_of(&format!("s{n}"), n);
            let identity = Identity::of(&new, 0);
            machine.with_table(now, |it| it.apply(new, 0)).unwrap();
            machine.with_table(now, |it| it.mark_down(&identity));
            machine.detector.swim.gossip(&machine.table);
            machine.step(now, |it| it.tick(now));
            let roster = machine.take_effects().roster.unwrap();
            assert_eq!(roster.changes_since(&seen).count(), 1);
            assert!(Arc::ptr_eq(roster.servers(), seen.servers()));
            assert_eq!(machine.counters().members, roster.len());
            seen = roster;
            began.elapsed()
        });
        times.min().unwrap()
    });
    println!("a join, a failure and a tick: {small:?} among 100, {large:?} among 10,000");
    assert!(large < small * 5, "{small:?} {large:?}");
}

#[test]
fn failed_member_gets_a_few_datagrams_a_second_at_any_size() {
    let mut world = calm(60, 60);
    world.kill(60);
    world.pass(Duration::from_secs(10));
    assert_eq!(world.status(1, "s60"), Some(MemberStatus::Failed));
    let before = world.bytes[&addr(60)];
    world.pass(Duration::from_secs(20));
    // A reconnection has 32 bytes here.
    let attempts = (world.bytes[&addr(60)] - before) / 32;
    assert!((20..120).contains(&attempts), "{attempts} in 20 s");
}

#[test]
fn clients_that_are_long_dead_travel_only_to_servers() {
    let role = Role::Server(ServerRole {
        raft_id: RaftId::new(1),
        rpc_addr: addr(1),
        expect: None,
        bootstrap: false,
    });
    let server = |name, n| Announcement {
        role: role.clone(),
        ..announcement_of(name, n)
    };
    let mut world = World::of(1);
    for (info, down_for_s) in [
        (announcement_of("old", 2), 7_200),
        (announcement_of("recent", 3), 60),
        (server("voter", 4), 7_200),
    ] {
        let dead = Record {
            state: State::Down,
            down_for_s,
            ..Record::alive(info, 0)
        };
        world
            .step(1, |it, now| {
                it.with_table(now, |table| table.apply_record(dead))
            })
            .unwrap();
    }
    for (joiner, knows_old) in [
        (announcement_of("client", 5), false),
        (server("server", 6), true),
    ] {
        let number = joiner.gossip_addr.port();
        world.start(joiner);
        world.exchange(addr(number), addr(1)).unwrap();
        let known = ["old", "recent", "voter"].map(|name| world.status(number, name).is_some());
        assert_eq!(known, [knows_old, true, true]);
    }
}

#[test]
fn list_that_is_sent_holds_every_live_member_and_fits_released_versions() {
    let mut world = calm(2, 10_100);
    let machine = world.machines.get_mut(&addr(2)).unwrap();
    machine.with_table(world.now, |table| {
        for n in 20_000..30_000 {
            let mut dead = record(&format!("s{n}"), n);
            dead.state = State::Down;
            table.apply_record(dead).unwrap();
        }
    });
    let sent = machine.list().unwrap();
    let others = &sent.list().unwrap().others;
    let live = others.iter().filter(|it| it.state == State::Alive);
    assert_eq!((live.count(), others.len()), (10_099, 20_000));
}
