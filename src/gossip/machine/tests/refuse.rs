//! Agents of other clusters: in a datagram, in a request, and in an answer.

use super::*;
use crate::error::GossipError;
use crate::testing::record;
use crate::wire::{MemberList, Record};

fn of_cluster(name: &str, number: u16, n: u128) -> Announcement {
    Announcement {
        cluster: Some(ClusterId::random(n << 80)),
        ..announcement_of(name, number)
    }
}

fn heard_of(world: &mut World, number: u16) -> BTreeSet<ClusterId> {
    world.step(number, Machine::heard_of)
}

fn list(info: Announcement) -> MemberList {
    let from = Record {
        info: Arc::new(info),
        ..record("x", 1)
    };
    let others = Vec::new();
    MemberList { from, others }
}

/// A member of cluster 1 alone in its world.
fn alone() -> World {
    let mut world = World::new();
    world.start(of_cluster("s1", 1, 1));
    world
}

#[test]
fn foreign_member_list_is_rejected_in_both_directions() {
    let mut world = alone();
    let foreign = || list(of_cluster("f", 9, 2));
    let answer = world.step(1, |machine, now| machine.answer(now, foreign()));
    let Message::Refused(conflict) = answer else {
        panic!("{answer:?}");
    };
    assert_eq!(conflict.kind, ConflictKind::Cluster);
    let taken = world.step(1, |machine, now| {
        machine.push_pull(now, |it| {
            it.handle_response(addr(9), Message::List(Box::new(foreign())))
        })
    });
    assert!(
        matches!(taken, Err(GossipError::Refused { .. })),
        "{taken:?}"
    );
    assert_eq!(world.members(1).len(), 1);
    assert_eq!(world.machines[&addr(1)].counters().turned_cluster, 2);
}

#[test]
fn member_of_another_cluster_that_a_peer_only_lists_is_left_out_without_a_conflict() {
    let mut world = alone();
    let mut listed = list(of_cluster("c", 2, 1));
    listed.others.push(list(of_cluster("lost", 9, 2)).from);
    world.step(1, |machine, now| machine.answer(now, listed));
    assert_eq!(world.status(1, "c"), Some(MemberStatus::Alive));
    assert_eq!(world.status(1, "lost"), None);
    assert_eq!(world.conflicts(1), []);
}

#[test]
fn received_rejection_is_counted() {
    let mut world = alone();
    let refusal = world.step(1, |machine, now| {
        machine.answer(now, list(of_cluster("f", 9, 2)))
    });
    let taken = world.step(1, |machine, now| {
        machine.push_pull(now, |it| it.handle_response(addr(9), refusal))
    });
    assert!(
        matches!(taken, Err(GossipError::Refused { .. })),
        "{taken:?}"
    );
    assert_eq!(world.machines[&addr(1)].counters().turned_cluster, 2);
}

#[test]
fn foreign_datagram_is_rejected_and_sender_identified() {
    let mut world = alone();
    world.start(of_cluster("f", 9, 2));
    let foreign = ClusterId::random(2 << 80);
    let datagram = Encryption::new(None).wrap(Some(foreign), b"x").unwrap();
    world.step(1, |machine, now| machine.receive(now, addr(9), &datagram));
    assert_eq!(world.machines[&addr(1)].counters().turned_cluster, 1);
    let named =
        |world: &World, number: u16| world.machines[&addr(number)].counters().turned_cluster;
    let both = |world: &World| named(world, 1) == 2 && named(world, 9) == 1;
    world.until(Duration::from_secs(5), both).unwrap();
    assert_eq!((world.members(1).len(), world.members(9).len()), (1, 1));
}

#[test]
fn datagram_for_previous_address_owner_causes_no_ambiguity() {
    let mut world = alone();
    world.start(of_cluster("f", 9, 2));
    world.start(announcement_of("z", 5));
    world.exchange(addr(5), addr(1)).unwrap();
    let foreign = ClusterId::random(2 << 80);
    let datagram = Encryption::new(None).wrap(Some(foreign), b"x").unwrap();
    world.step(5, |machine, now| machine.receive(now, addr(9), &datagram));
    assert_eq!(world.machines[&addr(5)].counters().turned_cluster, 1);
    world.pass(Duration::from_secs(30));
    assert!(!world.machines[&addr(5)].counters().is_torn);
    assert_eq!(world.status(1, "z"), Some(MemberStatus::Alive));
    assert_eq!(world.status(9, "z"), None);
}

/// `z` is blank and still waits for its join sources; `s1` is in cluster 1, `f` in cluster 2.
fn reserved() -> World {
    let mut world = alone();
    world.start(of_cluster("f", 9, 2));
    world.start(announcement_of("z", 5));
    world.step(5, |machine, _| machine.admission.start_deferring());
    world
}

#[test]
fn blank_agent_queries_its_sources_before_callers() {
    let mut world = reserved();
    world.start(announcement_of("new", 6));
    world.exchange(addr(6), addr(9)).unwrap();
    // Neither a member of cluster 2 nor a blank agent that joined one can add it to that cluster.
    for caller in [6, 9] {
        let refused = world.exchange(addr(caller), addr(5)).unwrap_err();
        assert!(refused.contains("its own join addresses"), "{refused}");
    }
    let foreign = ClusterId::random(2 << 80);
    let datagram = Encryption::new(None).wrap(Some(foreign), b"x").unwrap();
    world.step(5, |machine, now| machine.receive(now, addr(9), &datagram));
    assert_eq!(world.members(5).len(), 1);
    let foreign = BTreeSet::from([foreign]);
    assert_eq!(heard_of(&mut world, 5), foreign);
    // Its own source leads to cluster 1; a caller from cluster 2 does not make that ambiguous.
    world.exchange(addr(5), addr(1)).unwrap();
    assert!(world.exchange(addr(9), addr(5)).is_err());
    let own = BTreeSet::from([ClusterId::random(1 << 80)]);
    assert_eq!(heard_of(&mut world, 5), own);
    world.step(5, Machine::open);
    assert!(!world.machines[&addr(5)].counters().is_torn);
    world.pass(Duration::from_secs(30));
    assert_eq!(world.status(1, "z"), Some(MemberStatus::Alive));
    assert_eq!(world.status(9, "z"), None);
}

#[test]
fn deferred_caller_is_admitted_after_sources_finish() {
    let mut world = reserved();
    world.exchange(addr(9), addr(5)).unwrap_err();
    world.kill(9);
    assert_eq!(world.status(5, "f"), None);
    world.step(5, Machine::open);
    assert_eq!(world.status(5, "f"), Some(MemberStatus::Alive));
}

#[test]
fn deferred_callers_are_limited_per_cluster_and_in_total() {
    let mut world = reserved();
    for n in 2..9 {
        for name in ["a", "b"] {
            let info = of_cluster(name, u16::try_from(n).unwrap() + 20, n);
            let answer = world.step(5, |machine, now| machine.answer(now, list(info)));
            assert_eq!(answer, Message::Deferred);
        }
    }
    let expected: BTreeSet<_> = (2..6_u128).map(|n| ClusterId::random(n << 80)).collect();
    assert_eq!(heard_of(&mut world, 5), expected);
}

#[test]
fn blank_agent_accepts_caller_after_sources_finish() {
    let mut world = reserved();
    world.step(5, Machine::open);
    world.exchange(addr(9), addr(5)).unwrap();
    assert_eq!(world.status(5, "f"), Some(MemberStatus::Alive));
}

#[test]
fn blank_agent_rejected_by_second_cluster_is_ambiguous() {
    let mut world = alone();
    world.start(of_cluster("f", 9, 2));
    world.start(announcement_of("new", 6));
    world.start(announcement_of("z", 5));
    world.exchange(addr(6), addr(9)).unwrap();
    world.exchange(addr(6), addr(5)).unwrap();
    assert_eq!(world.status(5, "f"), Some(MemberStatus::Alive));
    assert!(world.exchange(addr(5), addr(1)).is_err());
    assert!(world.machines[&addr(5)].counters().is_torn);
}

#[test]
fn ambiguous_agent_is_rejected_by_both_clusters() {
    for first in [1, 9] {
        let mut world = alone();
        world.start(of_cluster("f", 9, 2));
        world.start(announcement_of("z", 5));
        world.exchange(addr(5), addr(first)).unwrap();
        let second = if first == 1 { 9 } else { 1 };
        assert!(world.exchange(addr(5), addr(second)).is_err());
        assert!(world.machines[&addr(5)].counters().is_torn);
        // The first cluster sees it fail, and neither admits it again.
        world.pass(Duration::from_secs(30));
        assert_eq!(world.status(first, "z"), Some(MemberStatus::Failed));
        for number in [1, 9] {
            assert!(world.exchange(addr(5), addr(number)).is_err());
            assert_ne!(world.status(number, "z"), Some(MemberStatus::Alive));
        }
        // A newcomer is not drawn into it.
        world.start(announcement_of("new", 6));
        world.exchange(addr(6), addr(1)).unwrap();
        assert!(world.exchange(addr(6), addr(5)).is_err());
        world.pass(Duration::from_secs(30));
        assert!(!world.machines[&addr(6)].counters().is_torn);
        assert_eq!(world.status(9, "new"), None);
    }
}

#[test]
fn restarted_agent_checks_original_address_before_copy() {
    for is_original_there in [true, false] {
        let mut world = World::new();
        if is_original_there {
            world.start(announcement_of("n1", 1));
        }
        let copy = Announcement {
            generation: announcement_of("n1", 1).generation + 1,
            gossip_addr: addr(9),
            ..announcement_of("n1", 1)
        };
        world.start(copy);
        world.start(announcement_of("n2", 2));
        let homes = [(announcement_of("n1", 1).node_id, addr(1))];
        world.step(2, |machine, _| {
            machine.table.claims.remember_old_addresses(&homes);
        });
        drop(world.exchange(addr(9), addr(2)));
        world.deliver();
        let table = &world.machines[&addr(2)].table;
        let known = table.list.get(announcement_of("n1", 1).node_id).unwrap();
        let expected = if is_original_there { 1 } else { 9 };
        assert_eq!(known.info.gossip_addr, addr(expected));
    }
}

#[test]
fn agents_joining_different_clusters_drop_each_other() {
    let mut world = alone();
    world.start(of_cluster("f", 9, 2));
    world.start(announcement_of("a", 5));
    world.start(announcement_of("b", 6));
    world.exchange(addr(5), addr(6)).unwrap();
    // Drop messages until both have joined their clusters, or each would learn of the other
    // cluster.
    world.cut(1, 6);
    world.cut(5, 6);
    world.exchange(addr(5), addr(1)).unwrap();
    world.exchange(addr(6), addr(9)).unwrap();
    assert!(world.members(1).contains_key("b") && world.members(9).contains_key("a"));
    for (number, n) in [(5, 1_u128), (6, 2)] {
        let cluster = Some(ClusterId::random(n << 80));
        let entered = world.step(number, |machine, now| {
            machine.announce(now, |info| info.cluster = cluster)
        });
        entered.unwrap();
    }
    world.cut.clear();
    world.pass(Duration::from_secs(5));
    let names = |number| world.members(number).into_keys().collect::<Vec<_>>();
    for number in [1, 5] {
        assert_eq!(names(number), ["a", "s1"], "{number}");
    }
    for number in [9, 6] {
        assert_eq!(names(number), ["b", "f"], "{number}");
    }
}

#[test]
fn blank_caller_does_not_pull_agent_into_its_cluster() {
    let mut world = reserved();
    world.start(announcement_of("new", 6));
    world.exchange(addr(6), addr(5)).unwrap();
    world.exchange(addr(6), addr(9)).unwrap();
    world.pass(Duration::from_mins(1));
    assert_eq!(world.status(6, "f"), Some(MemberStatus::Alive));
    assert_eq!(world.status(5, "f"), None);
    let told = BTreeSet::from([ClusterId::random(2 << 80)]);
    assert_eq!(heard_of(&mut world, 5), told);
    world.exchange(addr(5), addr(1)).unwrap();
    assert_eq!(world.status(5, "s1"), Some(MemberStatus::Alive));
    assert!(!world.machines[&addr(5)].counters().is_torn);
}

#[test]
fn name_conflict_proves_to_a_blank_agent_that_the_cluster_exists() {
    let told = BTreeSet::from([ClusterId::random(1 << 80)]);
    for is_caller in [true, false] {
        let mut world = alone();
        let same_name = Announcement {
            name: announcement_of("s1", 1).name,
            ..announcement_of("z", 5)
        };
        world.start(same_name);
        let (from, to) = if is_caller { (5, 1) } else { (1, 5) };
        let refused = world.exchange(addr(from), addr(to)).unwrap_err();
        assert!(refused.contains("Conflicting address for s1"), "{refused}");
        assert_eq!(heard_of(&mut world, 5), told, "{is_caller}");
    }
}

#[test]
fn other_datacenter_is_not_counted_as_cluster() {
    let mut world = alone();
    let far = Announcement {
        datacenter: "dc2".parse().unwrap(),
        ..of_cluster("f", 9, 2)
    };
    world.start(far);
    world.start(announcement_of("z", 5));
    world.exchange(addr(9), addr(5)).unwrap_err();
    assert!(heard_of(&mut world, 5).is_empty());
    world.exchange(addr(5), addr(1)).unwrap();
}

#[test]
fn joining_cluster_drops_members_of_other_cluster() {
    let mut world = alone();
    world.start(announcement_of("z", 5));
    world.exchange(addr(5), addr(1)).unwrap();
    let other = Some(ClusterId::random(2 << 80));
    let entered = world.step(5, |machine, now| {
        machine.announce(now, |info| info.cluster = other)
    });
    entered.unwrap();
    assert_eq!(world.members(5).into_keys().collect::<Vec<_>>(), ["z"]);
    world.pass(Duration::from_secs(30));
    assert_eq!(world.members(5).into_keys().collect::<Vec<_>>(), ["z"]);
    assert_eq!(world.members(1).into_keys().collect::<Vec<_>>(), ["s1"]);
}

#[test]
fn deferred_member_still_reveals_its_cluster() {
    let mut world = World::new();
    world.start(announcement_of("z", 5));
    let homes = [(announcement_of("s1", 1).node_id, addr(7))];
    let told = world.step(5, |machine, now| {
        machine.table.claims.remember_old_addresses(&homes);
        machine.answer(now, list(of_cluster("s1", 1, 1)));
        machine.heard_of(now)
    });
    assert_eq!(told, BTreeSet::from([ClusterId::random(1 << 80)]));
}
