//! Members for the tests of any crate.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::net::SocketAddr;

use super::{Announcement, ClusterId, Member, MemberStatus, NodeId, RaftId, Role, ServerRole};

/// A simulated member.
pub fn member(number: u8, name: &str, status: MemberStatus, role: Role) -> Member {
    Member {
        info: Announcement {
            node_id: NodeId::new(number.into()),
            name: name.parse().unwrap(),
            datacenter: "dc1".parse().unwrap(),
            generation: 1,
            version: 1,
            gossip_addr: SocketAddr::from(([192, 0, 2, number], 8301)),
            build: "0.1.0".to_owned(),
            cluster: Some(ClusterId::new(0xc)),
            role,
        }
        .into(),
        status,
    }
}

/// A simulated server.
pub fn server(number: u8, name: &str, status: MemberStatus) -> Member {
    let role = ServerRole {
        raft_id: RaftId::new(u128::from(number) << 64),
        rpc_addr: SocketAddr::from(([192, 0, 2, number], 8300)),
        expect: Some(3),
        bootstrap: false,
    };
    member(number, name, status, Role::Server(role))
}

// openraft's test suite constructs its own ids.
impl From<u64> for RaftId {
    fn from(number: u64) -> Self {
        Self::new(u128::from(number))
    }
}
