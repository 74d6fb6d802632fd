//! SWIM's messages and member states as they travel, in postcard. The order of fields and variants
//! is the format of every release, and must not change.

use serde::{Deserialize, Serialize};

use crate::identity::Identity;

/// The start of every datagram's payload.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) src: Identity,
    pub(crate) src_incarnation: u16,
    pub(crate) dst: Identity,
    pub(crate) message: Message,
}

/// What a datagram asks or answers. An answer repeats the number of its probe.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    Ping(u8),
    Ack(u8),
    /// Asks a third member to ping `target`, which has not answered.
    PingReq {
        target: Identity,
        probe_number: u8,
    },
    /// That member's ping.
    IndirectPing {
        origin: Identity,
        probe_number: u8,
    },
    /// The answer to it, for the prober `target`.
    IndirectAck {
        target: Identity,
        probe_number: u8,
    },
    /// Tells the prober that `origin` has answered.
    ForwardedAck {
        origin: Identity,
        probe_number: u8,
    },
    /// Contacts a member that is listed as failed.
    Announce,
    /// Answers `Announce` with the states of some members.
    Feed,
    /// Only carries states and news.
    Gossip,
    /// Carries news without states. This version reads it, but never sends it.
    Broadcast,
    /// Tells the receiver that it was declared down, so that it rejoins.
    TurnUndead,
}

/// What the failure detector believes of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum State {
    Alive,
    Suspect,
    Down,
}

/// A statement about a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) id: Identity,
    /// Rises each time the member refutes a suspicion.
    pub(crate) incarnation: u16,
    pub(crate) state: State,
}

impl Member {
    pub(crate) const fn new(id: Identity, incarnation: u16, state: State) -> Self {
        Self {
            id,
            incarnation,
            state,
        }
    }
}
