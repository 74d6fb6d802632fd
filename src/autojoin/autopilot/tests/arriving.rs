//! Which servers are added, promoted, updated to a new address, or kept out.

use super::*;

#[test]
fn new_server_is_added_as_a_learner() {
    let mut view = calm();
    view.servers.push(server(4));
    assert_eq!(view.duty(), Some(Duty::Add(server(4))));
    view.servers[3].cluster = Some(view.cluster);
    assert!(matches!(view.duty(), Some(Duty::Add(_))));
}

#[test]
fn server_of_other_cluster_is_ignored() {
    let mut view = calm();
    let mut stranger = server(4);
    stranger.cluster = Some(ClusterId::new(8));
    view.servers.push(stranger.clone());
    assert_eq!(view.duty(), None);
    view.peers.push(peer(4, false));
    view.stable.push(stranger.raft_id);
    assert_eq!(view.duty(), None);
}

#[test]
fn failed_server_is_neither_added_nor_removed() {
    let mut view = calm();
    view.servers[2].status = MemberStatus::Failed;
    assert_eq!(view.duty(), None);
    view.peers.remove(2);
    assert_eq!(view.duty(), None);
}

#[test]
fn learner_is_promoted_once_it_is_stable_and_keeps_up() {
    let mut view = calm();
    view.servers.push(server(4));
    view.peers.push(peer(4, false));
    assert_eq!(view.duty(), None);
    view.stable.push(RaftId::new(4));
    assert_eq!(view.duty(), Some(Duty::Promote(RaftId::new(4))));
    view.peers[3].matched = 1000 - view.config.max_trailing_logs - 1;
    assert_eq!(view.duty(), None);
    view.last_index = 10;
    view.peers[3].matched = 0;
    assert_eq!(view.duty(), None, "it has never answered");
}

#[test]
fn wiped_server_replaces_old_raft_id() {
    let mut view = calm();
    let mut successor = server(9);
    successor.name = "S3".parse().unwrap();
    view.servers[2] = successor.clone();
    let raft_id = RaftId::new(3);
    assert_eq!(
        view.duty(),
        Some(Duty::Remove {
            raft_id,
            cause: Cause::Replaced
        })
    );
    view.peers.remove(2);
    assert_eq!(view.duty(), Some(Duty::Add(successor)));
}

#[test]
fn duplicate_name_removes_no_peer() {
    let mut view = calm();
    let mut thief = server(9);
    thief.name = "s3".parse().unwrap();
    thief.cluster = Some(ClusterId::new(8));
    view.servers.push(thief);
    assert_eq!(view.duty(), None);
}

#[test]
fn removed_raft_id_is_not_added_again() {
    let mut view = calm();
    view.servers.push(server(4));
    view.removed.insert(RaftId::new(4));
    assert_eq!(view.duty(), None);
    let mut renewed = server(4);
    renewed.raft_id = RaftId::new(5);
    view.servers.push(renewed.clone());
    assert_eq!(view.duty(), Some(Duty::Add(renewed)));
}

#[test]
fn dead_server_is_added_again_when_alive() {
    let (_, mut view) = carried_out(mourning(5, 1, 1));
    let is_in = |peer: &Peer| peer.raft_id == RaftId::new(5);
    assert!(!view.peers.iter().any(is_in));
    view.servers[4].status = MemberStatus::Alive;
    assert_eq!(view.duty(), Some(Duty::Add(server(5))));
}

#[test]
fn changed_address_is_updated() {
    let mut view = calm();
    view.servers[1].addr = SocketAddr::from(([127, 0, 0, 99], 8300));
    assert_eq!(view.duty(), Some(Duty::Update(view.servers[1].clone())));
}

/// The third server once more, with another node id, name and address.
fn double(n: u8) -> Server {
    let raft_id = RaftId::new(3);
    Server {
        raft_id,
        ..server(n)
    }
}

#[test]
fn server_with_new_node_id_is_not_removed_for_its_former_one() {
    for place in [0, 3] {
        let mut view = calm();
        let status = MemberStatus::Left;
        view.servers.insert(
            place,
            Server {
                status,
                ..double(9)
            },
        );
        assert_eq!(view.duty(), None);
        view.peers[2].is_voter = false;
        view.stable.push(RaftId::new(3));
        assert_eq!(view.duty(), Some(Duty::Promote(RaftId::new(3))));
    }
}

#[test]
fn live_copy_does_not_move_its_original() {
    for place in [0, 3] {
        let mut view = calm();
        view.servers.insert(place, double(9));
        assert_eq!(view.duty(), None);
    }
}

#[test]
fn one_of_two_new_servers_with_one_raft_id_is_added_and_stays() {
    let mut view = calm();
    view.servers.push(double(9));
    let mut added = view.peers.remove(2);
    let Some(Duty::Add(server)) = view.duty() else {
        panic!("{:?}", view.duty());
    };
    (added.name, added.addr) = (server.name.to_string(), server.addr);
    view.peers.push(added);
    view.servers.reverse();
    assert_eq!(view.duty(), None);
}

#[test]
fn changed_name_is_updated() {
    let mut view = calm();
    view.servers[1].name = "other".parse().unwrap();
    assert_eq!(view.duty(), Some(Duty::Update(view.servers[1].clone())));
}
