//! Key rotation while datagrams are exchanged. Push/pulls are not encrypted in these tests.

use quorate_base::types::{RaftId, Role, ServerRole};

use super::*;
use crate::key::Fingerprint;
use crate::keys::{KeyUse, Keys};
use crate::testing::{key, keys};

/// Long enough for all agents to exchange datagrams.
const WHILE: Duration = Duration::from_secs(10);

/// Three agents with the key 1.
fn three() -> World {
    let mut world = World::new();
    for number in 1..=3 {
        let info = announcement_of(&format!("s{number}"), number);
        world.start_behind(Encryption::new(Some(keys(1, &[]))), info);
        if number > 1 {
            world.exchange(addr(number), addr(1)).unwrap();
        }
    }
    world.pass(WHILE);
    world
}

/// Replaces the keys of one agent after the other, and checks that no member fails.
fn renew(world: &mut World, numbers: impl IntoIterator<Item = u16>, keys: &Keys) {
    for number in numbers {
        world.step(number, |machine, _| machine.renew_keys(keys.clone()));
        assert_eq!(world.until(WHILE, |world| !world.all_see_all()), None);
    }
}

fn turned(world: &World) -> u64 {
    let machines = world.machines.values();
    machines.map(|machine| machine.counters().turned_key).sum()
}

/// The use of an agent's keys that only decrypt.
fn uses(world: &World, number: u16) -> Vec<(Fingerprint, Option<KeyUse>)> {
    let shown = world.machines[&addr(number)].shown_keys().unwrap();
    shown.accepted
}

#[test]
fn key_rotation_in_three_rounds_loses_no_datagram() {
    let mut world = three();
    for (own, accepted) in [(1, &[2][..]), (2, &[1]), (2, &[])] {
        renew(&mut world, 1..=3, &keys(own, accepted));
    }
    assert_eq!(turned(&world), 0);
    let shown = world.machines[&addr(1)].shown_keys().unwrap();
    assert_eq!((shown.own, shown.accepted), (key(2).fingerprint(), vec![]));
}

#[test]
fn removed_server_with_a_retired_key_meets_the_new_one() {
    let mut world = World::new();
    for number in 1..=2 {
        let mut info = announcement_of(&format!("s{number}"), number);
        info.role = Role::Server(ServerRole {
            raft_id: RaftId::new(number.into()),
            rpc_addr: addr(number),
            expect: None,
            bootstrap: false,
        });
        world.start_behind(Encryption::new(Some(keys(1, &[]))), info);
    }
    world.exchange(addr(2), addr(1)).unwrap();
    world.cut(1, 2);
    world.pass(WHILE * 3);
    world.step(1, |machine, now| {
        machine.with_table(now, |table| table.force_leave("s2", false));
        machine.renew_keys(keys(2, &[]));
    });
    world.pass(WHILE);
    assert_eq!(world.status(1, "s2"), Some(MemberStatus::Left));
    world.cut.clear();
    world.pass(WHILE);
    assert_ne!(world.machines[&addr(2)].counters().turned_key, 0);
}

#[test]
fn abrupt_key_change_loses_datagrams() {
    let mut world = three();
    world.step(1, |machine, _| machine.renew_keys(keys(2, &[])));
    world.pass(WHILE);
    assert_ne!(turned(&world), 0);
}

#[test]
fn member_is_reported_for_as_long_as_it_uses_the_old_key() {
    let mut world = three();
    renew(&mut world, 1..=3, &keys(1, &[2]));
    let (old, new) = (key(1).fingerprint(), key(2).fingerprint());
    assert_eq!(uses(&world, 1), [(new, None)]);
    renew(&mut world, 1..=2, &keys(2, &[1]));
    let [(shown, Some(seen))] = uses(&world, 1)[..] else {
        panic!("{:?}", uses(&world, 1));
    };
    assert_eq!((shown, seen.from), (old, addr(3)));
    assert!(world.now - seen.last < Duration::from_secs(3));
    let counted = world.machines[&addr(1)].counters();
    assert!(counted.opened_by_accepted_key >= seen.count);

    world.step(3, |machine, _| machine.renew_keys(keys(2, &[1])));
    let before = uses(&world, 1);
    world.pass(WHILE);
    assert_eq!(uses(&world, 1), before);
    // The record of a key's use is removed with the key.
    renew(&mut world, 1..=1, &keys(2, &[]));
    renew(&mut world, 1..=1, &keys(2, &[1]));
    assert_eq!(uses(&world, 1), [(old, None)]);
}
