//! A member's identity in the failure detector. It is small, because every datagram carries it.
//!
//! All other data about a member is in its announcement, which is sent separately.

use std::net::SocketAddr;

use quorate_base::types::{Announcement, NodeId};
use serde::{Deserialize, Serialize};

/// Identifies one period of uninterrupted membership. A new period begins at each restart, and when
/// a process rejoins after being declared down. Later periods compare as greater.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub(crate) struct Life {
    /// Distinguishes runs of the same agent. The number is based on the process's start time, and
    /// increases with each restart.
    pub(crate) generation: u64,
    /// How many times the process has rejoined after being declared down.
    pub(crate) renewal: u32,
}

/// Identifies a member to the failure detector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The member's node id, which stays the same across restarts and changes of address.
    pub(crate) node_id: NodeId,
    /// The member's gossip address.
    pub(crate) addr: SocketAddr,
    /// The member's current period of uninterrupted membership.
    pub(crate) life: Life,
}

impl Identity {
    /// The identity that belongs to an announcement.
    pub(crate) const fn of(info: &Announcement, renewal: u32) -> Self {
        Self {
            node_id: info.node_id,
            addr: info.gossip_addr,
            life: Life {
                generation: info.generation,
                renewal,
            },
        }
    }

    /// The identity under which the member rejoins after being declared down.
    pub(crate) fn renewed(self) -> Option<Self> {
        let renewal = self.life.renewal.checked_add(1)?;
        let life = Life {
            renewal,
            ..self.life
        };
        Some(Self { life, ..self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(generation: u64, renewal: u32, port: u16) -> Identity {
        Identity {
            node_id: NodeId::new(7),
            addr: SocketAddr::from(([127, 0, 0, 1], port)),
            life: Life {
                generation,
                renewal,
            },
        }
    }

    #[test]
    fn newer_generation_beats_any_renewal() {
        let old = identity(10, 400, 9);
        let new = identity(11, 0, 1);
        assert!(new.life > old.life);
    }

    #[test]
    fn renewed_identity_wins_over_the_one_that_was_declared_down() {
        let old = identity(10, 0, 1);
        let renewed = old.renewed().unwrap();
        assert!(renewed.life > old.life);
        assert_eq!((renewed.node_id, renewed.addr), (old.node_id, old.addr));
    }

    #[test]
    fn renewal_overflow_is_none() {
        assert_eq!(identity(10, u32::MAX, 1).renewed(), None);
    }
}
