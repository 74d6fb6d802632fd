//! Members and keys for tests.

use std::net::SocketAddr;

use quorate_base::types::{Announcement, NodeId, Role};

use super::wire::Record;
use super::{Key, Keys};

/// Builds a test announcement for a client agent in `dc1`, without a cluster id. `number` serves as
/// both the node id and the port.
pub(crate) fn says(name: &str, number: u16) -> Announcement {
    Announcement {
        node_id: NodeId::new(u128::from(number)),
        name: name.parse().unwrap(),
        datacenter: "dc1".parse().unwrap(),
        generation: 100,
        version: 1,
        gossip_addr: SocketAddr::from(([127, 0, 0, 1], number)),
        build: String::from("0.1.0"),
        cluster: None,
        role: Role::Client,
    }
}

/// The record of that client, alive.
pub(crate) fn record(name: &str, number: u16) -> Record {
    Record::alive(says(name, number), 0)
}

/// A key that repeats this byte.
pub(crate) fn key(byte: u8) -> Key {
    Key::new(&[byte; 32]).unwrap()
}

/// A primary key and accepted keys.
pub(crate) fn keys(own: u8, accepted: &[u8]) -> Keys {
    Keys::new(key(own), accepted.iter().copied().map(key).collect())
}
