//! The requests and responses of TCP exchanges.

use std::net::{IpAddr, SocketAddr};

use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::types::{ClusterId, NodeId};

use super::Malformed;
use super::record::{Record, encode_record, take_record};
use super::swim::State;
use crate::conflict::Conflict;
use crate::error::GossipError;
use crate::keys::{KeyChange, Keys};

/// Maximum number of records in a member list, beside that of its sender.
pub(crate) const RECORDS_MAX: usize = 20_000;

/// Maximum size in bytes of a response that lists a member's gossip encryption keys. This is enough
/// for nine keys, or for an error message with a file name.
const KEYS_BYTES_MAX: usize = 8 * 1_024;

/// Maximum size in bytes of a [`Lineage`]. A full record and five servers take less than half of it.
const LINEAGE_BYTES_MAX: usize = 4 * 1_024;

const KIND_LIST: u8 = 1;
const KIND_OWN: u8 = 2;
const KIND_REFUSED: u8 = 3;
const KIND_LEAVING: u8 = 4;
const KIND_LIST_FOR: u8 = 5;
const KIND_WRONG_NODE: u8 = 6;
const KIND_DEFERRED: u8 = 7;
const KIND_KEYRING: u8 = 8;
const KIND_KEYS: u8 = 9;
const KIND_ASK_PREDECESSORS: u8 = 10;
const KIND_PREDECESSORS: u8 = 11;
const KIND_NOT_ALLOWED: u8 = 12;

/// Identifies a version of a member's keyring, as (process start time, number of key changes since
/// the start). A request to change the keyring must include the current version. This stops an
/// attacker from replaying a captured request.
pub(crate) type KeyringVersion = (u64, u64);

/// A change to the keyring, or `None` to read the keyring.
pub(crate) type KeyringRequest = Option<(KeyChange, KeyringVersion)>;

/// A member's response to a keyring request: its resulting keys and their version, or an error
/// message.
pub(crate) type KeyringResponse = Result<(Keys, KeyringVersion), String>;

/// The clusters that an agent's cluster replaces, and the node id, gossip address and server address
/// of some of its servers. Only such a server can confirm the claim.
pub(crate) type Lineage = (Predecessors, Vec<(NodeId, SocketAddr, SocketAddr)>);

/// An agent's complete member list. Two agents synchronise by exchanging these lists over TCP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberList {
    /// The sender.
    pub(crate) from: Record,
    /// All other members that the sender knows.
    pub(crate) others: Vec<Record>,
}

impl MemberList {
    /// Returns the sender's cluster id. If the sender has no cluster id, returns the first id found
    /// among the live members.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        let mut alive = self.others.iter().filter(|it| it.state != State::Down);
        let own = self.from.info.cluster;
        own.or_else(|| alive.find_map(|record| record.info.cluster))
    }
}

/// A request or response sent over TCP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Message {
    /// A push/pull request or response.
    List(Box<MemberList>),
    /// A request to exchange member lists, addressed to one node id. A receiver with a different
    /// node id must not merge the list.
    ListFor(NodeId, Box<MemberList>),
    /// Response: the request was addressed to another node id.
    WrongNode,
    /// Response: the requesting agent has connected to itself.
    Own,
    /// Response: the request was refused because of a conflict, such as a duplicate node name.
    Refused(Box<Conflict>),
    /// Response: the agent is leaving and admits no more members.
    Leaving,
    /// Response: the responder has not merged the received member list yet. It will handle the list
    /// after it has tried its own join addresses.
    Deferred,
    /// A request to read or change the keyring of the member with this node id.
    Keyring(NodeId, KeyringRequest),
    /// The response to `Keyring`.
    Keys(KeyringResponse),
    /// Asks which clusters the receiver's cluster replaces.
    AskPredecessors,
    /// The response to `AskPredecessors`.
    Predecessors(Lineage),
    /// Response: the caller's address, which is this one, is not admitted.
    NotAllowed(IpAddr),
}

impl Message {
    /// Makes `member` the recipient of a `List` request, so that no other agent will merge the
    /// list. Returns the message unchanged if it is not a `List` or if `member` is `None`.
    pub(crate) fn to(self, member: Option<NodeId>) -> Self {
        match (self, member) {
            (Self::List(list), Some(node_id)) => Self::ListFor(node_id, list),
            (message, _) => message,
        }
    }

    /// Whether the message must be encrypted regardless of the `encrypt_verify_*` settings.
    pub(crate) const fn is_secret(&self) -> bool {
        matches!(self, Self::Keyring(..) | Self::Keys(_))
    }

    /// The member list, if the message has one.
    pub(crate) fn list(&self) -> Option<&MemberList> {
        match self {
            Self::List(list) | Self::ListFor(_, list) => Some(list),
            _ => None,
        }
    }

    /// Converts a negative or unexpected response from `addr` into an error.
    pub(crate) fn into_error(self, addr: SocketAddr) -> GossipError {
        let what = "answer";
        match self {
            Self::Leaving => GossipError::LeavingThere { addr },
            Self::Deferred => GossipError::Early { addr },
            Self::WrongNode => GossipError::Elsewhere { addr },
            Self::NotAllowed(own) => GossipError::NotAllowedThere { addr, own },
            _ => GossipError::Malformed { addr, what },
        }
    }

    /// Encodes the message as a kind byte followed by its body.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::List(list) => {
                out.push(KIND_LIST);
                encode_list(list, &mut out);
            }
            Self::ListFor(node_id, list) => {
                out.push(KIND_LIST_FOR);
                out.extend(node_id.bits().to_be_bytes());
                encode_list(list, &mut out);
            }
            Self::WrongNode => out.push(KIND_WRONG_NODE),
            Self::Own => out.push(KIND_OWN),
            Self::Refused(conflict) => put(&mut out, KIND_REFUSED, conflict),
            Self::Keyring(node_id, request) => put(&mut out, KIND_KEYRING, &(node_id, request)),
            Self::Keys(answer) => put(&mut out, KIND_KEYS, answer),
            Self::AskPredecessors => out.push(KIND_ASK_PREDECESSORS),
            Self::Predecessors(lineage) => put(&mut out, KIND_PREDECESSORS, lineage),
            Self::NotAllowed(caller) => put(&mut out, KIND_NOT_ALLOWED, caller),
            Self::Leaving => out.push(KIND_LEAVING),
            Self::Deferred => out.push(KIND_DEFERRED),
        }
        out
    }

    /// Parses a message; trailing bytes are an error.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Malformed> {
        let malformed = Malformed { what: "message" };
        let (kind, body) = bytes.split_first().ok_or(malformed)?;
        match (*kind, body.is_empty()) {
            (KIND_LIST, _) => Ok(Self::List(Box::new(parse_list(body)?))),
            (KIND_LIST_FOR, _) => {
                let (node_id, list) = body.split_first_chunk().ok_or(malformed)?;
                let node_id = NodeId::new(u128::from_be_bytes(*node_id));
                Ok(Self::ListFor(node_id, Box::new(parse_list(list)?)))
            }
            (KIND_WRONG_NODE, true) => Ok(Self::WrongNode),
            (KIND_OWN, true) => Ok(Self::Own),
            (KIND_LEAVING, true) => Ok(Self::Leaving),
            (KIND_DEFERRED, true) => Ok(Self::Deferred),
            (KIND_NOT_ALLOWED, _) => whole(body).map(Self::NotAllowed),
            (KIND_REFUSED, _) => whole(body).map(Self::Refused),
            (KIND_KEYRING, _) => whole(body).map(|(id, request)| Self::Keyring(id, request)),
            (KIND_KEYS, _) if body.len() <= KEYS_BYTES_MAX => whole(body).map(Self::Keys),
            (KIND_ASK_PREDECESSORS, true) => Ok(Self::AskPredecessors),
            (KIND_PREDECESSORS, _) if body.len() <= LINEAGE_BYTES_MAX => {
                whole(body).map(Self::Predecessors)
            }
            (_, _) => Err(malformed),
        }
    }
}

fn put(out: &mut Vec<u8>, kind: u8, body: &impl serde::Serialize) {
    out.push(kind);
    out.extend(postcard::to_stdvec(body).unwrap_or_default());
}

fn whole<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, Malformed> {
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        Ok(_) | Err(_) => Err(Malformed { what: "message" }),
    }
}

fn encode_list(list: &MemberList, out: &mut Vec<u8>) {
    encode_record(&list.from, out);
    for record in &list.others {
        encode_record(record, out);
    }
}

fn parse_list(bytes: &[u8]) -> Result<MemberList, Malformed> {
    let mut rest = bytes;
    let from = take_record(&mut rest)?;
    let mut others = Vec::new();
    while !rest.is_empty() {
        if others.len() >= RECORDS_MAX {
            return Err(Malformed {
                what: "member list (too many members)",
            });
        }
        others.push(take_record(&mut rest)?);
    }
    Ok(MemberList { from, others })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::conflict::{ConflictKind, PeerIdentity};
    use crate::testing::record;

    fn list(others: u16) -> Message {
        Message::List(Box::new(MemberList {
            from: record("s0", 1),
            others: (0..others)
                .map(|n| record(&format!("s{n}"), n + 2))
                .collect(),
        }))
    }

    #[test]
    fn messages_round_trip() {
        let conflict = Conflict {
            kind: ConflictKind::NodeName,
            ours: PeerIdentity::unknown("10.0.0.1:1".parse().unwrap()),
            theirs: PeerIdentity::from(&*record("s1", 1).info),
            own: true,
            refused_by: None,
        };
        for message in [
            list(0),
            list(3),
            list(2).to(Some(NodeId::new(7))),
            Message::WrongNode,
            Message::Own,
            Message::Leaving,
            Message::Deferred,
            Message::AskPredecessors,
            Message::Predecessors((Predecessors::of(ClusterId::new(1), true), Vec::new())),
            Message::Refused(Box::new(conflict)),
        ] {
            assert_eq!(Message::parse(&message.encode()), Ok(message));
        }
    }

    #[test]
    fn message_with_a_byte_too_many_or_too_few_is_malformed() {
        for message in [list(2), Message::Own, Message::Leaving] {
            let bytes = message.encode();
            let (_, short) = bytes.split_last().unwrap();
            assert!(Message::parse(short).is_err());
            assert!(Message::parse(&[&bytes[..], &[0]].concat()).is_err());
        }
    }

    #[test]
    fn list_of_too_many_records_is_malformed() {
        let one = record("s1", 1);
        let mut bytes = list(0).encode();
        for _ in 0..RECORDS_MAX {
            encode_record(&one, &mut bytes);
        }
        assert!(Message::parse(&bytes).is_ok());
        encode_record(&one, &mut bytes);
        assert!(Message::parse(&bytes).is_err());
    }

    proptest! {
        #[test]
        fn random_bytes_never_panic(
            kind in 0..10_u8,
            body in proptest::collection::vec(any::<u8>(), 0..600),
        ) {
            let bytes = [&[kind][..], &body[..]].concat();
            if let Ok(message) = Message::parse(&bytes) {
                prop_assert_eq!(Message::parse(&message.encode()), Ok(message));
            }
        }

        #[test]
        fn corrupted_list_never_panics(at in any::<proptest::sample::Index>(), byte in any::<u8>()) {
            let mut bytes = list(3).encode();
            let at = at.index(bytes.len());
            bytes[at] = byte;
            if let Ok(message) = Message::parse(&bytes) {
                prop_assert_eq!(Message::parse(&message.encode()), Ok(message));
            }
        }
    }
}
