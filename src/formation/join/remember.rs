//! Chooses the members whose addresses are kept on disk for the next start.
//!
//! This module does no I/O. Failed servers are kept too: an agent that crashes while the servers
//! are down has to find them again, and may have no other source. Members that left are not kept.

use quorate_base::datadir::PeerAddress;
use quorate_base::types::{Member, MemberStatus, NodeId};

/// Maximum number of addresses to store: the servers of a large cluster, as many failed ones, and the
/// clients.
pub(super) const KEPT_MAX: usize = 16;

/// How many clients are stored. They lead back to the cluster if all servers have moved.
const CLIENTS: usize = 3;

/// An odd number with mixed bits: 2^128 divided by the golden ratio.
const MIX: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

/// Returns the member addresses to store on disk. Live servers come first, then failed servers,
/// then a few live clients. After a restart, the agent tries the addresses in this order.
///
/// Within each group the order follows from both node ids. So it differs between machines, but does
/// not change on one, which would cause writes.
pub(super) fn addresses_to_store(members: &[Member], own: NodeId) -> Vec<PeerAddress> {
    let mut servers = Vec::new();
    let mut clients = Vec::new();
    for member in members.iter().filter(|member| member.info.node_id != own) {
        let info = &member.info;
        let Some(rank) = rank(member) else {
            continue;
        };
        let place = (info.node_id.bits() ^ own.bits()).wrapping_mul(MIX);
        let (group, max) = match info.server() {
            Some(_) => (&mut servers, KEPT_MAX - CLIENTS),
            None => (&mut clients, CLIENTS),
        };
        let entry = (rank, place, (info.node_id, info.gossip_addr));
        group.insert(group.partition_point(|other| *other < entry), entry);
        group.truncate(max);
    }
    // Several members may have used the same address. Keep the first entry for each address.
    let mut seen = std::collections::BTreeSet::new();
    let homes = servers.into_iter().chain(clients).map(|(_, _, home)| home);
    homes.filter(|(_, addr)| seen.insert(*addr)).collect()
}

fn rank(member: &Member) -> Option<u8> {
    match (member.info.server().is_some(), member.status) {
        (true, MemberStatus::Alive) => Some(0),
        (true, MemberStatus::Failed) => Some(1),
        (false, MemberStatus::Alive) => Some(2),
        _ => None,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::net::SocketAddr;

    use quorate_base::types::{Role, testing};

    use super::*;

    pub(in crate::join) fn member(n: u8, is_server: bool, status: MemberStatus) -> Member {
        if is_server {
            testing::server(n, &format!("n{n}"), status)
        } else {
            testing::member(n, &format!("n{n}"), status, Role::Client)
        }
    }

    fn home(n: u8) -> (NodeId, SocketAddr) {
        (NodeId::new(u128::from(n)), ([192, 0, 2, n], 8301).into())
    }

    #[test]
    fn stored_addresses_list_servers_first_and_omit_left_members() {
        use MemberStatus::{Alive, Failed, Left};
        let members = [
            member(1, false, Alive),
            member(2, true, Failed),
            member(3, true, Left),
            member(4, true, Alive),
            member(5, false, Failed),
            member(6, true, Alive),
        ];
        assert_eq!(
            addresses_to_store(&members, NodeId::new(6)),
            [4, 2, 1].map(home)
        );
    }

    #[test]
    fn clients_do_not_displace_stored_servers() {
        let mut members: Vec<Member> = (1..=200)
            .map(|n| member(n, false, MemberStatus::Alive))
            .collect();
        members.push(member(201, true, MemberStatus::Failed));
        let kept = addresses_to_store(&members, NodeId::new(1));
        assert_eq!((kept.len(), kept.first()), (4, Some(&home(201))));
    }

    #[test]
    fn machines_store_different_addresses() {
        let members: Vec<Member> = (1..=200)
            .map(|n| member(n, n <= 3, MemberStatus::Alive))
            .collect();
        let mut stored = [0; 201];
        let mut first = [0; 4];
        let number = |home: &PeerAddress| usize::try_from(home.0.bits()).unwrap();
        for own in 4..=200 {
            let kept = addresses_to_store(&members, NodeId::new(own));
            first[number(&kept[0])] += 1;
            for home in &kept[3..] {
                stored[number(home)] += 1;
            }
        }
        assert!(first[1..].iter().all(|count| *count > 20), "{first:?}");
        assert!(stored.iter().all(|count| *count < 20), "{stored:?}");
    }
}
