//! The formats of datagrams and TCP messages, and their encryption.
//!
//! Size limits are checked before parsing. Buffers grow only as bytes arrive, so a peer cannot
//! force a large allocation by sending a large length field.

mod datagram;
mod message;
#[cfg(test)]
mod pinned_tests;
mod position;
mod record;
mod stream;
pub(crate) mod swim;

pub(crate) use datagram::{
    DATAGRAM_BYTES_MAX, Dropped, Encryption, PAYLOAD_BYTES_MAX, has_cluster_tag,
};
pub(crate) use message::{
    KeyringRequest, KeyringResponse, Lineage, MemberList, Message, RECORDS_MAX,
};
pub(crate) use position::Position;
pub(crate) use record::{
    Broadcast, Intent, IntentKind, Record, check_size, encode_news, is_reachable, parse_news,
};
pub(crate) use stream::{
    Header, Mismatch, Side, StreamError, malformed, read_body, read_header, write_message,
    write_mismatch,
};

/// The first bytes of every datagram and TCP message.
const MAGIC: [u8; 2] = *b"QG";

/// The protocol version. Messages of another version are refused.
const VERSION: u8 = 1;

/// Bytes that cannot be parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed {what}")]
pub(crate) struct Malformed {
    /// What was being read.
    pub(crate) what: &'static str,
}
