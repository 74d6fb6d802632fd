//! The admission rules for names, node ids and clusters.

use super::*;
use crate::table::rules::{admit_list, admit_partner};
use crate::wire::swim::{Member, State};

#[test]
fn name_is_reusable_only_after_failure() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    assert_eq!(
        kind(table.apply(announcement_of("A", 3), 0)),
        Some(ConflictKind::NodeName)
    );
    assert_eq!(
        kind(table.apply(announcement_of("OWN", 3), 0)),
        Some(ConflictKind::NodeName)
    );
    down(&mut table, 2);
    assert_eq!(table.apply(announcement_of("A", 3), 0), Ok(Update::New));
}

#[test]
fn wiped_agent_takes_over_its_name_at_its_own_address_at_once() {
    let mut table = table();
    let old = announcement_of("a", 2);
    table.apply(old.clone(), 0).unwrap();
    table.take_pending();
    let new = Announcement {
        node_id: NodeId::new(3),
        ..old.clone()
    };
    assert_eq!(table.apply(new, 0), Ok(Update::New));
    assert_eq!(status(&table, 2), Some(MemberStatus::Failed));
    assert_eq!(status(&table, 3), Some(MemberStatus::Alive));
    let told = [Member::new(Identity::of(&old, 0), 0, State::Down)];
    assert_eq!(table.take_pending().verdicts, told);
    let usurper = Announcement {
        node_id: NodeId::new(4),
        ..announcement_of("own", 1)
    };
    assert_eq!(kind(table.apply(usurper, 0)), Some(ConflictKind::NodeName));
}

#[test]
fn down_record_does_not_affect_a_live_member_of_the_same_name() {
    for port in [2, 3] {
        let mut table = table();
        table.apply_record(record("a", 3)).unwrap();
        table.take_pending();
        let mut old = record("a", 2);
        old.state = State::Down;
        Arc::make_mut(&mut old.info).gossip_addr = announcement_of("a", port).gossip_addr;
        table.apply_record(old).unwrap();
        assert_eq!(status(&table, 2), Some(MemberStatus::Failed));
        assert_eq!(status(&table, 3), Some(MemberStatus::Alive));
        assert_eq!(table.take_pending().verdicts, []);
    }
}

#[test]
fn returning_to_reused_name_is_conflict() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    down(&mut table, 2);
    table.apply(announcement_of("a", 3), 0).unwrap();
    table.take_pending();
    table.observe(&Identity::of(&announcement_of("a", 2), 1), 0, State::Alive);
    let conflicts = table.take_pending().conflicts;
    assert_eq!(conflicts[0].kind, ConflictKind::NodeName);
}

#[test]
fn live_node_id_keeps_its_name_and_a_dead_one_may_change_it() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    let renamed = Announcement {
        generation: 101,
        ..announcement_of("b", 2)
    };
    let outcome = table.apply(renamed.clone(), 0);
    assert_eq!(kind(outcome), Some(ConflictKind::NodeId));
    down(&mut table, 2);
    assert_eq!(table.apply(renamed, 0), Ok(Update::New));
    assert_eq!(
        table.apply(announcement_of("a", 3), 0),
        Ok(Update::New),
        "the old name is free"
    );
}

#[test]
fn cluster_admission_depends_on_member_list() {
    let rows = [
        (0, 0, 1, None),
        (1, 0, 1, None),
        (1, 0, 2, Some(ConflictKind::Cluster)),
        (0, 1, 1, None),
        (0, 1, 2, Some(ConflictKind::AmbiguousCluster)),
        (0, 1, 0, None),
    ];
    for (own, known, theirs, expected) in rows {
        let announcement = |name, number, n| Announcement {
            cluster: cluster(n),
            ..announcement_of(name, number)
        };
        let mut table = table_of(announcement("own", 1, own), Instant::now());
        table.apply(announcement("a", 2, known), 0).unwrap();
        let outcome = table.apply(announcement("b", 3, theirs), 0);
        assert_eq!(kind(outcome), expected, "{own} {known} {theirs}");
    }
}

#[test]
fn only_member_of_a_cluster_may_change_to_another() {
    let mut table = table();
    let announcement = |version, n| Announcement {
        cluster: cluster(n),
        version,
        ..announcement_of("a", 2)
    };
    table.apply(announcement(1, 1), 0).unwrap();
    assert_eq!(table.list.cluster(), cluster(1));
    assert_eq!(table.apply(announcement(2, 2), 0), Ok(Update::New));
    assert!(table.list.take_changed());
    assert_eq!(table.list.cluster(), cluster(2));
}

#[test]
fn failed_member_holds_its_cluster_and_one_that_left_does_not() {
    let mut table = table();
    let member = Announcement {
        cluster: cluster(1),
        ..announcement_of("a", 2)
    };
    table.apply(member, 0).unwrap();
    down(&mut table, 2);
    table.list.take_changed();
    assert_eq!(table.list.cluster(), cluster(1));
    assert!(table.force_leave("a", false));
    table.list.take_changed();
    assert_eq!(table.list.cluster(), None);
}

#[test]
fn announcement_of_local_id_is_old_or_conflict() {
    let announcement = |generation, port: u16| Announcement {
        generation,
        gossip_addr: announcement_of("own", port).gossip_addr,
        ..announcement_of("own", 1)
    };
    let rows = [
        (announcement(100, 1), None),
        (announcement(99, 1), None),
        (announcement(99, 7), None),
        (announcement(100, 7), Some(ConflictKind::NodeId)),
        (announcement(101, 1), Some(ConflictKind::NodeId)),
    ];
    for (announcement, expected) in rows {
        let label = (announcement.generation, announcement.gossip_addr);
        let mut table = table();
        assert_eq!(kind(table.apply(announcement, 0)), expected, "{label:?}");
        assert_eq!(*table.list.members()[0].info, announcement_of("own", 1));
    }
}

#[test]
fn partner_with_older_generation_or_other_address_is_rejected() {
    let mut table = table();
    table.apply(announcement_of("a", 2), 0).unwrap();
    let announcement = |generation, port: u16| Announcement {
        generation,
        gossip_addr: announcement_of("a", port).gossip_addr,
        ..announcement_of("a", 2)
    };
    let rows = [
        (announcement(100, 2), true),
        (announcement(101, 2), true),
        (announcement(101, 7), false),
        (announcement(100, 7), false),
        (announcement(99, 2), false),
        (announcement(99, 7), false),
    ];
    for (announcement, is_admitted) in rows {
        let label = (announcement.generation, announcement.gossip_addr);
        assert_eq!(
            admit_partner(&table.list, &announcement).is_ok(),
            is_admitted,
            "{label:?}"
        );
    }
    let own = announcement_of("own", 1);
    assert!(admit_partner(&table.list, &own).is_err(), "own node id");
}

#[test]
fn blank_partner_whose_list_holds_another_cluster_is_refused() {
    let member = |number: u16, n: u128| Record {
        info: Arc::new(Announcement {
            cluster: cluster(n),
            ..announcement_of(&format!("m{number}"), number)
        }),
        ..record("x", number)
    };
    let down = |record: Record| Record {
        state: State::Down,
        ..record
    };
    let rows = [
        (1, 0, vec![], None),
        (1, 0, vec![member(3, 1)], None),
        (
            1,
            0,
            vec![member(3, 1), member(4, 2)],
            Some(ConflictKind::AmbiguousCluster),
        ),
        (1, 0, vec![down(member(4, 2))], None),
        // A member of this cluster may have outdated records; each one is checked separately.
        (1, 1, vec![member(4, 2)], None),
        (0, 0, vec![member(3, 1)], None),
        (
            0,
            0,
            vec![member(3, 1), member(4, 2)],
            Some(ConflictKind::AmbiguousCluster),
        ),
        // An outdated record is no evidence of another cluster.
        (1, 0, vec![member(5, 2)], None),
    ];
    for (own, partner, others, expected) in rows {
        let mut table = table_of(
            Announcement {
                cluster: cluster(own),
                ..announcement_of("own", 1)
            },
            Instant::now(),
        );
        let known = Announcement {
            generation: 200,
            cluster: cluster(own),
            ..announcement_of("m5", 5)
        };
        table.apply(known, 0).unwrap();
        let partner = Announcement {
            cluster: cluster(partner),
            ..announcement_of("p", 2)
        };
        let verdict = admit_list(&table.list, &partner, &others);
        let label = format!("{own} {others:?}");
        assert_eq!(
            verdict.err().map(|conflict| conflict.kind),
            expected,
            "{label}"
        );
    }
}

#[test]
fn blank_agent_ignores_a_stray_or_earlier_cluster_unless_one_of_its_servers_is_alive() {
    let [stray, first] = [1, 2].map(ClusterId::random);
    let replaced = first.successor(0);
    let server = Role::Server(ServerRole {
        raft_id: RaftId::new(2),
        rpc_addr: SocketAddr::from(([127, 0, 0, 2], 8300)),
        expect: None,
        bootstrap: false,
    });
    let mut table = table();
    table.list.strays = [stray].into();
    table.list.predecessors = quorate_autojoin::bootstrap::Predecessors::of(replaced, false);
    for (cluster, role, state, is_disregarded) in [
        (stray, Role::Client, State::Alive, true),
        (stray, server.clone(), State::Down, true),
        (stray, server.clone(), State::Alive, false),
        (first, Role::Client, State::Alive, true),
        (first, server.clone(), State::Alive, false),
        (replaced, server, State::Alive, true),
        (replaced.successor(0), Role::Client, State::Alive, false),
    ] {
        let member = Announcement {
            cluster: Some(cluster),
            role,
            ..announcement_of("a", 2)
        };
        let found = table.list.disregards(&member, state);
        assert_eq!(found, is_disregarded, "{member:?} {state:?}");
    }
}
