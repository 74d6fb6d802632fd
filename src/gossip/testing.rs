//! Settings, members and keys for tests.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::host::Real;
use quorate_base::types::Announcement;
#[cfg(test)]
use quorate_base::types::{NodeId, Role};

use super::wire::Record;
use super::wire::swim::State;
use super::{Gossip, GossipConfig, Keyring, Spread, Tuning};
#[cfg(test)]
use super::{Key, Keys};

/// The default settings, without encryption, on the real network.
pub fn config(bind: SocketAddr, announcement: Announcement) -> GossipConfig {
    GossipConfig {
        host: Arc::new(Real),
        bind,
        announcement,
        keys: None,
        homes: Vec::new(),
        is_reserved: false,
        tuning: Tuning::default(),
        accepts_unencrypted: false,
        sends_unencrypted: false,
        disable_coordinates: false,
        awaits_keys: false,
        keyring: Keyring::default(),
        predecessors: Predecessors::default(),
        strays: [].into(),
        spread: Spread::default(),
        allowed: Vec::new(),
        prefix: None,
    }
}

impl Gossip {
    /// Adds a failed member, as a peer's stale list would, and returns whether it was taken.
    #[must_use]
    pub fn add_failed(&self, info: Announcement) -> bool {
        let mut record = Record::alive(info, 0);
        record.state = State::Down;
        self.driver
            .with_table(|table| table.apply_record(record))
            .is_ok()
    }
}

/// Builds a test announcement for a client agent in `dc1`, without a cluster id. `number` serves as
/// both the node id and the port.
#[cfg(test)]
pub(crate) fn announcement_of(name: &str, number: u16) -> Announcement {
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
#[cfg(test)]
pub(crate) fn record(name: &str, number: u16) -> Record {
    Record::alive(announcement_of(name, number), 0)
}

/// A key that repeats this byte.
#[cfg(test)]
pub(crate) fn key(byte: u8) -> Key {
    Key::new(&[byte; 32]).unwrap()
}

/// A primary key and accepted keys.
#[cfg(test)]
pub(crate) fn keys(own: u8, accepted: &[u8]) -> Keys {
    Keys::new(key(own), accepted.iter().copied().map(key).collect())
}
