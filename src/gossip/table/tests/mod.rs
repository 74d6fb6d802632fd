//! Rules of the table, one by one.

mod claims;
mod order;
mod roster;
mod rules;

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{ClusterId, RaftId, Role, ServerRole};

use super::entry::LEFT_KEPT;
use super::*;
use crate::conflict::ConflictKind;
use crate::identity::Life;
use crate::testing::{announcement_of, record};

/// Differs from `LEFT_KEPT`, so that tests can tell the two timeouts apart.
const FAILED_KEPT: Duration = Duration::from_hours(72);

fn table() -> Table {
    table_of(announcement_of("own", 1), Instant::now())
}

fn table_of(info: Announcement, now: Instant) -> Table {
    Table::new(info, now, FAILED_KEPT)
}

fn cluster(n: u128) -> Option<ClusterId> {
    (n > 0).then_some(ClusterId::random(n << 80))
}

fn down(table: &mut Table, node_id: u128) {
    let identity = table.list.get(NodeId::new(node_id)).unwrap().identity();
    table.observe(&identity, 0, State::Down);
}

fn status(table: &Table, node_id: u128) -> Option<MemberStatus> {
    table.list.get(NodeId::new(node_id)).map(Entry::status)
}

fn intent(node_id: u128, life: (u64, u32), kind: IntentKind) -> Intent {
    let (generation, renewal) = life;
    Intent {
        node_id: NodeId::new(node_id),
        life: Life {
            generation,
            renewal,
        },
        kind,
    }
}

fn kind(outcome: Result<Update, Box<Conflict>>) -> Option<ConflictKind> {
    outcome.err().map(|conflict| conflict.kind)
}

#[test]
fn only_newer_announcement_is_applied() {
    let mut table = table();
    let announcement = |generation, version| Announcement {
        generation,
        version,
        ..announcement_of("a", 2)
    };
    let rows = [
        (announcement(100, 1), Update::New),
        (announcement(100, 1), Update::Old),
        (announcement(100, 2), Update::New),
        (announcement(99, 9), Update::Old),
        (announcement(101, 1), Update::New),
        (announcement(100, 9), Update::Old),
    ];
    for (announcement, expected) in rows {
        let label = (announcement.generation, announcement.version);
        assert_eq!(table.apply(announcement, 0), Ok(expected), "{label:?}");
    }
}

#[test]
fn detector_state_and_intent_determine_status() {
    let (alive, down_state) = (State::Alive, State::Down);
    let rows = [
        (alive, None, MemberStatus::Alive),
        (State::Suspect, None, MemberStatus::Alive),
        (alive, Some(IntentKind::Leave), MemberStatus::Leaving),
        (alive, Some(IntentKind::Forced), MemberStatus::Alive),
        (alive, Some(IntentKind::Prune), MemberStatus::Alive),
        (down_state, None, MemberStatus::Failed),
        (down_state, Some(IntentKind::Leave), MemberStatus::Left),
        (down_state, Some(IntentKind::Forced), MemberStatus::Left),
        (down_state, Some(IntentKind::Prune), MemberStatus::Left),
    ];
    for (state, meant, expected) in rows {
        let mut table = table();
        table.apply(announcement_of("a", 2), 0).unwrap();
        if let Some(meant) = meant {
            table.apply_intent(intent(2, (100, 0), meant));
        }
        let identity = table.list.get(NodeId::new(2)).unwrap().identity();
        table.observe(&identity, 0, state);
        assert_eq!(status(&table, 2), Some(expected), "{state:?} {meant:?}");
        let is_listed = table.list.members().len() == 2;
        let is_forgotten = state == down_state && meant == Some(IntentKind::Prune);
        assert_eq!(is_listed, !is_forgotten, "{state:?} {meant:?}");
    }
}

#[test]
fn intent_expires_with_its_generation() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    table.apply_intent(intent(2, (100, 0), IntentKind::Leave));
    down(&mut table, 2);
    assert_eq!(status(&table, 2), Some(MemberStatus::Left));
    let renewed = Identity::of(&announcement_of("a", 2), 1);
    table.observe(&renewed, 0, State::Alive);
    assert_eq!(status(&table, 2), Some(MemberStatus::Alive));
    table.observe(&renewed, 0, State::Down);
    assert_eq!(status(&table, 2), Some(MemberStatus::Failed));
}

#[test]
fn intent_before_its_announcement_is_kept() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    let early = intent(2, (101, 0), IntentKind::Leave);
    assert_eq!(table.apply_intent(early), Update::New);
    let next = Announcement {
        generation: 101,
        ..announcement_of("a", 2)
    };
    table.apply(next, 0).unwrap();
    assert_eq!(status(&table, 2), Some(MemberStatus::Leaving));
}

#[test]
fn detector_knows_only_admitted_identities() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    let other = Announcement {
        datacenter: "dc2".parse().unwrap(),
        ..announcement_of("b", 3)
    };
    assert_eq!(kind(table.apply(other, 0)), Some(ConflictKind::Datacenter));
    assert_eq!(table.list.size(), 2);
    assert!(
        table
            .list
            .contains(&Identity::of(&announcement_of("a", 2), 3)),
        "renewed"
    );
    let strangers = [
        Identity::of(&announcement_of("b", 3), 0),
        Identity::of(
            &Announcement {
                generation: 101,
                ..announcement_of("a", 2)
            },
            0,
        ),
        Identity::of(
            &Announcement {
                gossip_addr: "127.0.0.9:9".parse().unwrap(),
                ..announcement_of("a", 2)
            },
            0,
        ),
    ];
    for stranger in strangers {
        assert!(!table.list.contains(&stranger), "{stranger:?}");
    }
}

#[test]
fn failed_and_left_members_expire() {
    for (leaves, kept) in [(false, FAILED_KEPT), (true, LEFT_KEPT)] {
        let start = Instant::now();
        let mut table = table_of(announcement_of("own", 1), start);
        table.apply(announcement_of("a", 2), 0).unwrap();
        if leaves {
            table.apply_intent(intent(2, (100, 0), IntentKind::Leave));
        }
        down(&mut table, 2);
        let second = Duration::from_secs(1);
        table.set_now(start + kept - second);
        table.reap();
        assert_eq!(table.list.members().len(), 2);
        let told: Vec<Record> = table.records().collect();
        table.set_now(start + kept);
        table.reap();
        assert_eq!(table.list.members().len(), 1);

        // An agent that learns of the member late neither restarts its timeout nor revives it.
        let mut other = table_of(announcement_of("other", 9), start);
        let record = told
            .into_iter()
            .find(|l| l.info.name.as_str() == "a")
            .unwrap();
        other.apply_record(record.clone()).unwrap();
        other.set_now(start + second);
        other.reap();
        assert!(other.list.get(NodeId::new(2)).is_none());
        let late = Record {
            down_for_s: record.down_for_s + 1,
            ..record
        };
        assert_eq!(table.apply_record(late), Ok(Update::Old));
        assert_eq!(table.list.members().len(), 1);
    }
}

#[test]
fn force_leave_shows_once_the_member_is_down() {
    for (prune, becomes) in [(false, Some(MemberStatus::Left)), (true, None)] {
        let mut table = table();
        table.apply(announcement_of("a", 2), 0).unwrap();
        assert!(!table.force_leave("b", prune), "unknown name");
        assert!(table.force_leave("A", prune));
        assert_eq!(table.take_pending().spread, [NodeId::new(2)]);
        assert_eq!(status(&table, 2), Some(MemberStatus::Alive));
        down(&mut table, 2);
        let kind = if prune {
            IntentKind::Prune
        } else {
            IntentKind::Forced
        };
        assert_eq!(
            table.list.get(NodeId::new(2)).unwrap().intent.unwrap().kind,
            kind
        );
        let shown = table.list.members();
        let shown = shown.iter().find(|member| member.info.name.as_str() == "a");
        assert_eq!(shown.map(|member| member.status), becomes);
    }
}

#[test]
fn exchanging_record_does_not_extend_retention() {
    let start = Instant::now();
    let mut table = table_of(announcement_of("own", 1), start);
    table.apply(announcement_of("a", 2), 0).unwrap();
    down(&mut table, 2);
    // Just before the entry expires, other agents no longer add it.
    let now = start + FAILED_KEPT - Duration::from_millis(10);
    table.set_now(now);
    let told = table
        .records()
        .find(|record| record.info.name.as_str() == "a");
    let mut other = table_of(announcement_of("other", 9), now);
    assert_eq!(other.apply_record(told.unwrap()), Ok(Update::Old));
    assert_eq!(other.list.members().len(), 1);
}

#[test]
fn unknown_dead_member_is_added_as_failed() {
    let mut table = table();
    let dead = Record {
        state: State::Down,
        down_for_s: 60,
        ..record("a", 2)
    };
    assert_eq!(table.apply_record(dead), Ok(Update::New));
    assert_eq!(status(&table, 2), Some(MemberStatus::Failed));
    assert_eq!(table.list.size(), 1);
}

#[test]
fn only_records_to_refute_reach_detector() {
    let rows = [
        (State::Alive, 0, false),
        (State::Suspect, 0, true),
        (State::Down, 0, true),
    ];
    for (state, renewal, is_told) in rows {
        let mut table = table();
        table.observe_own(0, State::Alive);
        let record = Record {
            renewal,
            state,
            ..record("own", 1)
        };
        table.apply_record(record).unwrap();
        assert_eq!(!table.take_pending().feed.is_empty(), is_told, "{state:?}");
    }
    let mut table = table();
    table.observe_own(1, State::Alive);
    let past = Record {
        state: State::Down,
        ..record("own", 1)
    };
    table.apply_record(past).unwrap();
    assert!(table.take_pending().feed.is_empty(), "a past renewal");
}

#[test]
fn foreign_intent_about_local_agent_is_refuted() {
    let mut table = table();
    assert_eq!(
        table.apply_intent(intent(1, (100, 0), IntentKind::Forced)),
        Update::Old
    );
    assert!(table.take_pending().refute);
    let own = intent(1, (100, 0), IntentKind::Leave);
    table.update_own(|entry| entry.intent = Some(own));
    table.apply_intent(own);
    assert!(!table.take_pending().refute);
    assert_eq!(status(&table, 1), Some(MemberStatus::Leaving));
}

#[test]
fn list_is_sorted_by_name() {
    let mut table = table();
    for (name, number) in [("z", 2), ("b", 3), ("c", 4)] {
        table.apply(announcement_of(name, number), 0).unwrap();
    }
    let members = table.list.members();
    let names: Vec<&str> = members.iter().map(|m| m.info.name.as_str()).collect();
    assert_eq!(names, ["b", "c", "own", "z"]);
}

#[test]
fn only_latest_diskless_client_is_listed() {
    let mut table = table();
    let life = |node_id: u16| Announcement {
        generation: 100 + u64::from(node_id),
        ..announcement_of("pod", node_id)
    };
    let shown = |table: &Table| -> Vec<(NodeId, MemberStatus)> {
        let all = table.list.members();
        let pods = all
            .iter()
            .filter(|member| member.info.name.as_str() == "pod");
        pods.map(|member| (member.info.node_id, member.status))
            .collect()
    };
    for number in 2..=4 {
        let node_id = NodeId::new(u128::from(number));
        table.apply(life(number), 0).unwrap();
        assert_eq!(shown(&table), [(node_id, MemberStatus::Alive)]);
        down(&mut table, u128::from(number));
        assert_eq!(shown(&table), [(node_id, MemberStatus::Failed)]);
    }
}

#[test]
fn server_that_was_wiped_stays_in_the_list_under_its_old_id() {
    let mut table = table();
    for node_id in [2, 3] {
        let role = ServerRole {
            raft_id: RaftId::new(u128::from(node_id)),
            rpc_addr: SocketAddr::from(([127, 0, 0, 1], 8300)),
            expect: None,
            bootstrap: false,
        };
        let server = Announcement {
            role: Role::Server(role),
            ..announcement_of("s1", node_id)
        };
        table.apply(server, 0).unwrap();
        if node_id == 2 {
            down(&mut table, 2);
        }
    }
    assert_eq!(table.list.members().len(), 3, "its vote may be missed");
}

#[test]
fn reused_name_keeps_only_its_recent_holders_and_takes_no_old_one_back() {
    let (mut table, start) = (table(), Instant::now());
    let mut first = None;
    for n in 2..100 {
        table.set_now(start + REPLACED_KEPT / 2 * n);
        first = table.record(NodeId::new(2)).or(first);
        let holder = Announcement {
            node_id: NodeId::new(n.into()),
            generation: n.into(),
            ..announcement_of("web", 2)
        };
        table.apply(holder, 0).unwrap();
        down(&mut table, n.into());
    }
    assert_eq!(table.apply_record(first.unwrap()).unwrap(), Update::Old);
    assert_eq!(table.list.named("web").count(), 2);
}
