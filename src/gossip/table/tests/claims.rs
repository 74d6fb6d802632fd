//! How long a claim waits, and when a member's previous address is checked.

use super::*;

/// The announcement of member 2 after a restart at another address.
fn elsewhere() -> Announcement {
    Announcement {
        generation: 101,
        gossip_addr: announcement_of("a", 7).gossip_addr,
        ..announcement_of("a", 2)
    }
}

/// Claims member 2 at each of these times, finds it down at the last, and says whether the claim was
/// granted.
fn is_granted(claimed_ms: &[u64], down_ms: u64) -> bool {
    let start = Instant::now();
    let mut table = table_of(announcement_of("own", 1), start);
    table.apply(announcement_of("a", 2), 0).unwrap();
    for ms in claimed_ms {
        table.set_now(start + Duration::from_millis(*ms));
        assert_eq!(table.apply(elsewhere(), 0), Ok(Update::Old), "it waits");
    }
    table.set_now(start + Duration::from_millis(down_ms));
    down(&mut table, 2);
    let granted = table.take_pending().spread;
    let now = table.list.get(NodeId::new(2)).unwrap();
    let is_there = now.info.gossip_addr == elsewhere().gossip_addr;
    assert_eq!(granted, vec![NodeId::new(2); usize::from(is_there)]);
    let expected = if is_there {
        MemberStatus::Alive
    } else {
        MemberStatus::Failed
    };
    assert_eq!(now.status(), expected);
    is_there
}

#[test]
fn claim_expires_after_ten_seconds() {
    let check = |claimed: &[u64], down: u64, expected: bool| {
        assert_eq!(is_granted(claimed, down), expected, "{claimed:?} {down}");
    };
    check(&[0], 0, true);
    check(&[0], 10_000, true);
    check(&[0], 10_001, false);
    check(&[0, 8_000], 18_000, true);
    check(&[0, 8_000], 18_001, false);
}

#[test]
fn repeated_claim_succeeds_after_member_fails() {
    let start = Instant::now();
    let mut table = table_of(announcement_of("own", 1), start);
    table.apply(announcement_of("a", 2), 0).unwrap();
    table.apply(elsewhere(), 0).unwrap();
    table.set_now(start + Duration::from_secs(11));
    down(&mut table, 2);
    assert_eq!(status(&table, 2), Some(MemberStatus::Failed));
    assert_eq!(table.apply(elsewhere(), 0), Ok(Update::New));
    assert_eq!(status(&table, 2), Some(MemberStatus::Alive));
}

/// A table of an agent that was just started and knew member 2 at its address.
fn with_a_home(start: Instant) -> Table {
    let mut table = table_of(announcement_of("own", 1), start);
    table
        .claims
        .remember_old_addresses(&[(NodeId::new(2), announcement_of("a", 2).gossip_addr)]);
    table
}

#[test]
fn moved_agent_waits_for_check_of_old_address() {
    let mut table = with_a_home(Instant::now());
    for _ in 0..2 {
        assert_eq!(table.apply(elsewhere(), 0), Ok(Update::Old), "it waits");
    }
    let home = Call::CheckOldAddress(announcement_of("a", 2).gossip_addr, NodeId::new(2));
    assert_eq!(table.take_pending().calls, vec![home]);
    assert_eq!(status(&table, 2), None);
    table.forget_old_address(NodeId::new(2));
    assert_eq!(table.take_pending().spread, vec![NodeId::new(2)]);
    assert_eq!(status(&table, 2), Some(MemberStatus::Alive));
}

#[test]
fn agent_at_stored_address_keeps_its_node_id() {
    let mut table = with_a_home(Instant::now());
    assert_eq!(table.apply(elsewhere(), 0), Ok(Update::Old));
    assert_eq!(table.apply(announcement_of("a", 2), 0), Ok(Update::New));
    table.forget_old_address(NodeId::new(2));
    let known = table.list.get(NodeId::new(2)).unwrap();
    assert_eq!(known.info.gossip_addr, announcement_of("a", 2).gossip_addr);
    assert_eq!(table.apply(elsewhere(), 0), Ok(Update::Old), "a claim");
}

#[test]
fn check_of_old_address_times_out() {
    let start = Instant::now();
    let mut table = with_a_home(start);
    assert_eq!(table.apply(elsewhere(), 0), Ok(Update::Old));
    table.set_now(start + Duration::from_secs(3));
    assert_eq!(table.apply(elsewhere(), 0), Ok(Update::New));
}

#[test]
fn old_address_of_a_server_is_probed_once_when_its_claim_has_waited() {
    let start = Instant::now();
    let server = |info: Announcement| Announcement {
        role: Role::Server(ServerRole {
            raft_id: RaftId::new(2),
            rpc_addr: info.gossip_addr,
            expect: None,
            bootstrap: false,
        }),
        ..info
    };
    let mut table = table_of(announcement_of("own", 1), start);
    table.apply(server(announcement_of("a", 2)), 0).unwrap();
    let probed = [0, 2, 3, 4, 9].map(|second| {
        let now = start + Duration::from_secs(second);
        table.set_now(now);
        table.apply(server(elsewhere()), 0).unwrap();
        table.claims.take_due_probe(now) == Some(NodeId::new(2))
    });
    assert_eq!(probed, [false, false, true, false, false]);
}
