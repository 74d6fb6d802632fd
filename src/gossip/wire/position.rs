//! The wire format of a network coordinate, which is piggybacked on probe acks.
//!
//! A coordinate is framed like a [`News`](super::News) broadcast, but its first byte is never used
//! by `News`. Quorate 0.1 agents therefore skip it.

use serde::{Deserialize, Serialize};

const KIND: u8 = 0x40;

/// Maximum magnitude of any coordinate component. Real round-trip times are below a second.
const NUMBER_MAX: f64 = 10.0;

/// A [`Coordinate`](crate::types::Coordinate) with Consul's eight dimensions, in seconds.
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

    /// Parses an item piggybacked on a datagram. Returns `None` unless it is a valid position.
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
