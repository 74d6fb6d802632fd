//! The wire formats of member data. [`Broadcast`] is gossiped in UDP datagrams. [`Record`] is one entry
//! in the member lists that agents exchange over TCP.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_base::types::{Announcement, NodeId};
use serde::{Deserialize, Serialize};

use super::Malformed;
use super::swim::State;
use crate::error::GossipError;
use crate::identity::{Identity, Life};

/// Maximum encoded size of one member's record, in bytes. A record must fit in an encrypted
/// datagram alongside the header of its SWIM message. That header takes up to 220 bytes.
const RECORD_BYTES_MAX: usize = 1_100;

/// Maximum length in bytes of the program version in an announcement. This is several times the
/// length of a version such as `0.2.0-rc.1`.
const BUILD_BYTES_MAX: usize = 64;

/// Why a member leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum IntentKind {
    /// An operator marked a failed member as left.
    Forced,
    /// The member announced that it is leaving.
    Leave,
    /// Every agent should remove the member from its member list.
    Prune,
}

/// A leave intent: marks a member's departure as deliberate rather than a failure. It no longer
/// applies once the member restarts or rejoins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Intent {
    /// The member that the intent is about.
    pub(crate) node_id: NodeId,
    /// The member's start time and rejoin count at the time of its departure. If the member
    /// restarts or rejoins, one of these values increases, and this `Intent` no longer applies.
    pub(crate) life: Life,
    /// Why the member leaves.
    pub(crate) kind: IntentKind,
}

impl Intent {
    pub(crate) const fn about(member: Identity, kind: IntentKind) -> Self {
        let Identity { node_id, life, .. } = member;
        Self {
            node_id,
            life,
            kind,
        }
    }

    /// Returns whether this leave notice supersedes `other`. Both must be about the same member.
    pub(crate) fn is_newer(&self, other: &Self) -> bool {
        (self.life, self.kind) > (other.life, other.kind)
    }
}

/// A broadcast about one member, piggybacked on datagrams.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Broadcast {
    /// The announcement of a member.
    Announced {
        /// The announcement.
        info: Announcement,
        /// How many times the member's process has rejoined after being declared down.
        renewal: u32,
    },
    /// A leave intent.
    Intent(Intent),
}

/// One entry in a member list, as exchanged between agents over TCP. The entry holds everything
/// that the sender knows about one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The member's latest announcement.
    pub(crate) info: Arc<Announcement>,
    /// How many times the member's process has rejoined after being declared down.
    pub(crate) renewal: u32,
    /// The SWIM incarnation number, which the member increments to refute a suspicion.
    pub(crate) incarnation: u16,
    /// The member's state in the failure detector.
    pub(crate) state: State,
    /// The newest leave intent for the member.
    pub(crate) intent: Option<Intent>,
    /// Seconds since the member was found down; zero while it is up.
    pub(crate) down_for_s: u32,
}

impl Record {
    /// The record of a live member.
    pub(crate) fn alive(info: Announcement, renewal: u32) -> Self {
        Self {
            info: Arc::new(info),
            renewal,
            incarnation: 0,
            state: State::Alive,
            intent: None,
            down_for_s: 0,
        }
    }

    /// The member's identity.
    pub(crate) fn identity(&self) -> Identity {
        Identity::of(&self.info, self.renewal)
    }
}

/// Checks that an announcement fits a datagram.
pub(crate) fn check_size(info: &Announcement) -> Result<(), GossipError> {
    let (bytes, max) = (record_bytes(info), RECORD_BYTES_MAX);
    if bytes > max {
        return Err(GossipError::Large { bytes, max });
    }
    Ok(())
}

/// Returns the worst-case size of `info`, in bytes, when it is encoded as a [`Broadcast`] broadcast.
fn record_bytes(info: &Announcement) -> usize {
    let news = Broadcast::Announced {
        info: info.clone(),
        renewal: u32::MAX,
    };
    encode_news(&news).map_or(usize::MAX, |bytes| bytes.len())
}

/// Encodes a broadcast. Serialising these types never fails in practice.
pub(crate) fn encode_news(news: &Broadcast) -> Option<Vec<u8>> {
    postcard::to_stdvec(news).ok()
}

/// Parses a broadcast. Trailing bytes are an error.
pub(crate) fn parse_news(bytes: &[u8]) -> Result<Broadcast, Malformed> {
    let malformed = Malformed { what: "news" };
    if bytes.len() > RECORD_BYTES_MAX {
        return Err(malformed);
    }
    match postcard::take_from_bytes(bytes) {
        Ok((Broadcast::Announced { info, .. }, _)) if !is_valid(&info) => Err(malformed),
        Ok((news, [])) => Ok(news),
        Ok(_) | Err(_) => Err(malformed),
    }
}

/// Appends a record.
pub(super) fn encode_record(record: &Record, out: &mut Vec<u8>) {
    // Writing to a vector cannot fail.
    drop(postcard::to_io(record, out));
}

/// Parses the first record and advances `bytes` past it.
pub(super) fn take_record(bytes: &mut &[u8]) -> Result<Record, Malformed> {
    let malformed = Malformed { what: "record" };
    let (record, rest): (Record, _) =
        postcard::take_from_bytes(bytes).map_err(|_postcard| malformed)?;
    // A broadcast is at most one byte longer than the record, so only a long one is measured.
    let is_short = bytes.len() - rest.len() < RECORD_BYTES_MAX;
    *bytes = rest;
    if is_valid(&record.info) && (is_short || record_bytes(&record.info) <= RECORD_BYTES_MAX) {
        Ok(record)
    } else {
        Err(malformed)
    }
}

/// Returns whether a member's announced addresses and version string are acceptable. An address
/// such as `0.0.0.0` is invalid, because agents that dialled it would connect to themselves. The
/// version must be short and printable, because it appears in tables and logs.
fn is_valid(info: &Announcement) -> bool {
    let build = info.build.as_bytes();
    let is_version = build.len() <= BUILD_BYTES_MAX && build.iter().all(u8::is_ascii_graphic);
    is_reachable(info.gossip_addr) && is_version
}

/// Whether an address has a port and is neither unspecified nor multicast.
pub(crate) const fn is_reachable(addr: SocketAddr) -> bool {
    let ip = addr.ip();
    addr.port() != 0 && !ip.is_unspecified() && !ip.is_multicast()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::announcement_of;

    #[test]
    fn broadcasts_round_trip() {
        let intent = Intent {
            node_id: NodeId::new(3),
            life: Life::default(),
            kind: IntentKind::Leave,
        };
        let announcement = Broadcast::Announced {
            info: announcement_of("s1", 1),
            renewal: 3,
        };
        for news in [announcement, Broadcast::Intent(intent)] {
            let bytes = encode_news(&news).unwrap();
            assert_eq!(parse_news(&bytes), Ok(news));
            assert!(parse_news(&bytes[1..]).is_err(), "cut in front");
            assert!(
                parse_news(&[&bytes[..], &[0]].concat()).is_err(),
                "one byte more"
            );
        }
    }

    #[test]
    fn invalid_build_string_is_malformed() {
        let (long, longest) = ("1".repeat(BUILD_BYTES_MAX + 1), "1".repeat(BUILD_BYTES_MAX));
        for (build, is_good) in [
            ("0.1.0-dev+a1", true),
            ("", true),
            (&longest, true),
            (&long, false),
            ("1\nweb2  alive", false),
            ("\u{1b}[2J", false),
            ("1 0", false),
            ("\u{202e}1", false),
        ] {
            let mut announcement = announcement_of("s1", 1);
            announcement.build = build.to_owned();
            let news = Broadcast::Announced {
                info: announcement,
                renewal: 0,
            };
            let bytes = encode_news(&news).unwrap();
            assert_eq!(parse_news(&bytes).is_ok(), is_good, "{build:?}");
        }
    }

    #[test]
    fn unusable_address_is_malformed() {
        for addr in ["0.0.0.0:1", "127.0.0.1:0", "224.0.0.1:5", "[::]:7"] {
            let mut announcement = announcement_of("s1", 1);
            announcement.gossip_addr = addr.parse().unwrap();
            let news = Broadcast::Announced {
                info: announcement,
                renewal: 0,
            };
            let bytes = encode_news(&news).unwrap();
            assert!(parse_news(&bytes).is_err(), "{addr}");
        }
    }

    #[test]
    fn oversized_announcement_is_malformed() {
        let mut announcement = announcement_of("s1", 1);
        announcement.build = "x".repeat(RECORD_BYTES_MAX);
        assert!(record_bytes(&announcement) > RECORD_BYTES_MAX);
        let news = Broadcast::Announced {
            info: announcement,
            renewal: 0,
        };
        assert!(parse_news(&encode_news(&news).unwrap()).is_err());
    }

    #[test]
    fn intent_order_is_generation_then_kind() {
        let make = |generation, kind| Intent {
            node_id: NodeId::new(1),
            life: Life {
                generation,
                renewal: 0,
            },
            kind,
        };
        let old = make(1, IntentKind::Forced);
        assert!(make(1, IntentKind::Prune).is_newer(&old));
        assert!(make(2, IntentKind::Forced).is_newer(&make(1, IntentKind::Prune)));
        assert!(!old.is_newer(&old));
    }

    proptest! {
        #[test]
        fn random_bytes_do_not_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..2000),
        ) {
            if let Ok(news) = parse_news(&bytes) {
                let again = encode_news(&news).unwrap();
                prop_assert_eq!(parse_news(&again), Ok(news));
            }
            let mut rest = &bytes[..];
            if let Ok(record) = take_record(&mut rest) {
                prop_assert!(rest.len() < bytes.len());
                prop_assert!(record_bytes(&record.info) <= RECORD_BYTES_MAX);
            }
        }
    }
}
