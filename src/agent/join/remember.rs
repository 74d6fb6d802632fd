//! Chooses the members whose addresses are kept on disk for the next start.
//!
//! This module does no I/O. Failed servers are kept too: an agent that crashes while the servers
//! are down has to find them again, and may have no other source. Members that left are not kept.

use std::net::SocketAddr;

use crate::datadir::Home;
use crate::types::{Member, MemberStatus, NodeId};

/// Maximum number of member addresses to save for rejoining after a restart. It is high enough to
/// include every server of a cluster.
const KEPT_MAX: usize = 64;

/// Returns the member addresses to store on disk. Live servers come first, then failed servers,
/// then live clients. After a restart, the agent tries the addresses in this order.
pub(super) fn addresses_to_store(members: &[Member], own: NodeId) -> Vec<Home> {
    let others = members.iter().filter(|member| member.says.node_id != own);
    let mut ranked: Vec<(u8, SocketAddr, NodeId)> = others
        .filter_map(|member| Some((rank(member)?, member.says.gossip_addr, member.says.node_id)))
        .collect();
    ranked.sort_unstable();
    // Several members may have used the same address. The list is sorted by priority, so keep the
    // first entry for each address.
    let mut seen = std::collections::BTreeSet::new();
    ranked.retain(|(_, addr, _)| seen.insert(*addr));
    ranked.truncate(KEPT_MAX);
    let homes = ranked.into_iter().map(|(_, addr, node_id)| (node_id, addr));
    homes.collect()
}

fn rank(member: &Member) -> Option<u8> {
    match (member.says.server().is_some(), member.status) {
        (true, MemberStatus::Alive) => Some(0),
        (true, MemberStatus::Failed) => Some(1),
        (false, MemberStatus::Alive) => Some(2),
        _ => None,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::http::fake;
    use crate::types::Role;

    pub(in crate::agent::join) fn member(n: u8, is_server: bool, status: MemberStatus) -> Member {
        if is_server {
            fake::server(n, &format!("n{n}"), status)
        } else {
            fake::member(n, &format!("n{n}"), status, Role::Client)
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
        assert_eq!((kept.len(), kept.first()), (KEPT_MAX, Some(&home(201))));
    }
}
