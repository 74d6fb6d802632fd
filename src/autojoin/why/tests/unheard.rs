//! Leaders that do not get through, and servers that are gone.

use super::*;

#[test]
fn cut_off_server_precedes_no_leader_and_joining() {
    let cut_off = |facts| Facts {
        cut_off: Some(readiness_of(Reason::PortUnreached, &["s1"])),
        ..facts
    };
    let lost = Facts {
        founding: Some(readiness_of(Reason::QuorumLost, &[])),
        ..member(false, true)
    };
    let turned_away = Facts {
        tls_caller: Some(readiness_of(Reason::TlsMismatch, &["192.0.2.2"])),
        ..member(false, true)
    };
    check([
        (Reason::PortUnreached, cut_off(member(false, true))),
        (Reason::PortUnreached, cut_off(lost)),
        (
            Reason::PortUnreached,
            cut_off(founding(Reason::Joining, false)),
        ),
        (Reason::TlsMismatch, cut_off(turned_away)),
        (Reason::Ready, cut_off(member(true, true))),
        (Reason::Formed, cut_off(member(true, false))),
    ]);
}

#[test]
fn cut_off_server_does_not_say_that_its_cluster_has_no_leader() {
    let mut facts = member(false, true);
    assert!(codes(&facts).contains(&Reason::NoLeader));
    facts.cut_off = Some(readiness_of(Reason::PortUnreached, &["s1"]));
    assert!(!codes(&facts).contains(&Reason::NoLeader));
}

#[test]
fn unreachable_leader_precedes_ready() {
    let unreached = |facts| Facts {
        leader_unreached: Some(readiness_of(Reason::PortUnreached, &["s1"])),
        ..facts
    };
    let turned_away = Facts {
        tls_called: Some(readiness_of(Reason::TlsMismatch, &["192.0.2.2"])),
        ..member(true, true)
    };
    let leaves = Facts {
        leaving: Some(Vec::new()),
        ..member(true, true)
    };
    check([
        (Reason::PortUnreached, unreached(member(true, true))),
        (Reason::PortUnreached, unreached(member(true, false))),
        (Reason::TlsMismatch, unreached(turned_away)),
        (Reason::Leaving, unreached(leaves)),
        (Reason::NoLeader, unreached(member(false, true))),
    ]);
}

#[test]
fn client_without_servers_names_known_ones() {
    let state = |n: usize| (format!("s{n}"), format!("192.0.2.{n}:8300, failed"));
    let facts = Facts {
        is_alone: false,
        gone: (1..=10).map(state).collect(),
        ..client()
    };
    let readiness = decide(&facts);
    assert_eq!(readiness.reason, Reason::NoServers);
    assert_eq!(readiness.missing.len(), 10);
    assert!(
        readiness
            .line
            .contains("known servers: s1 (192.0.2.1:8300, failed), s2")
    );
    assert!(
        readiness
            .line
            .ends_with("s8 (192.0.2.8:8300, failed), 2 more")
    );
}
