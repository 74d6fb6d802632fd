//! The indexes and the roster agree with the entries, and members that are down are limited.

use std::collections::BTreeMap;

use quorate_base::types::Member;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

fn change_at_random(table: &mut Table, rng: &mut StdRng) {
    let number = rng.random_range(2..400_u16);
    let mut new = announcement_of(&format!("n{}", rng.random_range(0..300)), number);
    new.generation += rng.random_range(0..4_u64);
    if number % 50 == 0 {
        new.role = Role::Server(ServerRole {
            raft_id: RaftId::new(number.into()),
            rpc_addr: new.gossip_addr,
            expect: None,
            bootstrap: false,
        });
    }
    let known = table.list.get(new.node_id).map(Entry::identity);
    match (rng.random_range(0..8), known) {
        (0, Some(it)) => table.mark_down(&it),
        (1, Some(it)) => table.prune(it),
        (2, Some(it)) => table.observe(&it.renewed().unwrap(), 0, State::Alive),
        (3, Some(it)) => {
            table.apply_intent(Intent::about(it, IntentKind::Leave));
        }
        _ => drop(table.apply(new, 0)),
    }
}

#[test]
fn roster_and_its_changes_follow_the_entries() {
    let (mut table, mut rng) = (table(), StdRng::seed_from_u64(1));
    let (mut seen, mut copy) = (Roster::default(), BTreeMap::new());
    let start = Instant::now();
    for hour in 0..200 {
        table.set_now(start + Duration::from_hours(hour));
        for _ in 0..rng.random_range(1..30) {
            change_at_random(&mut table, &mut rng);
        }
        table.reap();
        table.list.take_changed();
        let (roster, members) = (table.list.roster(), table.list.members());
        assert_eq!(*roster.sorted(), *members);
        let servers = members
            .iter()
            .filter(|member| member.info.server().is_some());
        assert!(roster.servers().iter().eq(servers));
        let failed = members
            .iter()
            .filter(|it| it.status == MemberStatus::Failed);
        assert_eq!(roster.count(MemberStatus::Failed), failed.count());
        let up = table.list.iter().filter(|it| !it.is_down());
        assert_eq!(table.list.size(), up.count());
        for (old, new) in roster.changes_since(&seen) {
            assert_eq!(
                old.and_then(|member| copy.remove(&member.info.node_id))
                    .as_ref(),
                old
            );
            copy.extend(new.map(|member: &Member| (member.info.node_id, member.clone())));
        }
        assert!(copy.values().eq(roster.iter()));
        seen = roster.clone();
    }
}

#[test]
fn oldest_failed_clients_are_forgotten_beyond_the_limit() {
    let (mut table, start) = (table(), Instant::now());
    let last = u16::try_from(DOWN_MAX).unwrap() + 6;
    for number in 2..=last {
        table.set_now(start + Duration::from_secs(number.into()));
        table
            .apply(announcement_of(&format!("n{number}"), number), 0)
            .unwrap();
        down(&mut table, number.into());
    }
    table.reap();
    assert_eq!(
        [6, 7].map(|n| status(&table, n)),
        [None, Some(MemberStatus::Failed)]
    );
    let mut forgotten = record("n6", 6);
    forgotten.state = State::Down;
    assert_eq!(table.apply_record(forgotten), Ok(Update::Old));
}
