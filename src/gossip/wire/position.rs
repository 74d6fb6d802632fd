//! The wire format of a network coordinate. Coordinates are piggybacked on probe acks.
//!
//! A coordinate is framed like a [`Broadcast`](super::Broadcast), but starts with a byte that no
//! `Broadcast` starts with.

use serde::{Deserialize, Serialize};

const KIND: u8 = 0x40;

/// Maximum absolute value of each component of a network coordinate. Coordinates estimate
/// round-trip times in seconds, and real round trips take under a second.
const NUMBER_MAX: f64 = 10.0;

/// The wire format of a network [`Coordinate`](quorate_base::types::Coordinate). As in Consul, it has
/// eight dimensions, and distances are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) vec: [f64; 8],
    pub(crate) error: f64,
    pub(crate) adjustment: f64,
    pub(crate) height: f64,
}

impl Position {
    pub(crate) fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(&(KIND, self)).unwrap_or_default()
    }

    /// Parses a network coordinate that was piggybacked on a datagram. Returns `None` if `item` is
    /// not a valid coordinate.
    pub(crate) fn parse(item: &[u8]) -> Option<Self> {
        let position = postcard::from_bytes(item.strip_prefix(&[KIND])?).ok();
        position.filter(Self::is_valid)
    }

    /// Whether all components are finite and in range. Without this check, one `NaN` would spread
    /// to the coordinates of all members.
    pub(crate) fn is_valid(&self) -> bool {
        let mut numbers = self
            .vec
            .iter()
            .chain([&self.error, &self.adjustment, &self.height]);
        self.error >= 0.0 && self.height >= 0.0 && numbers.all(|it| it.abs() <= NUMBER_MAX)
    }
}
