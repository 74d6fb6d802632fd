//! Gossip members on loopback, for tests.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{Announcement, NodeId, Role};
use quorate_gossip::{Gossip, GossipConfig, Tuning};

pub fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

pub fn gossip(n: u8, role: Role) -> Gossip {
    let announcement = Announcement {
        node_id: NodeId::new(n.into()),
        name: format!("s{n}").parse().unwrap(),
        datacenter: "dc1".parse().unwrap(),
        generation: 1,
        version: 0,
        gossip_addr: loopback(),
        build: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: None,
        role,
    };
    // Failures are detected quickly.
    let tuning = Tuning {
        probe_period: Duration::from_millis(150),
        probe_timeout: Duration::from_millis(60),
        suspicion: Duration::from_millis(200),
        ..Tuning::default()
    };
    Gossip::start(GossipConfig {
        tuning,
        ..quorate_gossip::testing::config(loopback(), announcement)
    })
    .unwrap()
}

/// A client that knows no other member.
pub fn client() -> Gossip {
    client_of(100)
}

/// The n-th of several clients.
pub fn client_of(n: u8) -> Gossip {
    gossip(n, Role::Client)
}
