//! Sends and receives raft messages, and defines the [`Transport`] trait that carries them.
//!
//! A message is a postcard-encoded value that includes its target's raft id. Both sender and
//! receiver enforce a size limit. openraft handles retries, pacing and batching, and the transport
//! manages connections.

mod address_book;
mod assembly;
mod client;
mod commit_notice;
mod inbox;
mod link;
mod message;
mod quorum;
mod transfer;

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::types::RaftId;

use super::type_config::Peer;

pub(super) use address_book::AddressBook;
pub(super) use client::Connector;
pub(super) use inbox::{Inbox, Newest};

/// Maximum encoded size of a command, in bytes. This is eight times Consul's default limit for a KV
/// value (512 KiB).
pub(super) const COMMAND_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum message size, in bytes. It comfortably fits a full batch of entries or one entry of
/// maximum size. The transport may reject a larger message without reading it.
pub(super) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Why a request to a peer failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// No response before the deadline.
    #[error("peer did not answer in time")]
    TimedOut,
    /// The connection could not be established or was lost, or the peer rejected the message. After
    /// a lost connection, the peer may have processed it.
    #[error("{0}")]
    Failed(String),
}

/// Carries messages to peers.
pub trait Transport: Send + Sync + 'static {
    /// Sends a message and returns the result of [`Raft::handle`](super::Raft::handle) on the peer.
    ///
    /// `to` is the peer's configuration entry with its latest known address. `target` is the peer's
    /// raft id, which is also encoded in the payload. Messages to one peer may be reordered, and
    /// heartbeats must not be queued behind large messages.
    ///
    /// # Errors
    /// See [`TransportError`]. An error from [`Raft::handle`](super::Raft::handle) on the peer is
    /// reported as `Failed`.
    ///
    /// # Cancel safety
    /// The future must be safe to drop at any time. The peer may still process the message.
    fn call<'a>(
        &'a self,
        to: &'a Peer,
        target: RaftId,
        payload: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Bytes, TransportError>>;
}

/// Encodes a vote request in the wire format.
#[cfg(test)]
pub(super) fn vote_request(
    target: RaftId,
    rpc: openraft::raft::VoteRequest<super::type_config::TypeConfig>,
) -> Bytes {
    let request = message::Request::Vote(rpc.into());
    message::encode(&message::Envelope { target, request }).unwrap()
}

/// Whether a message carries a piece of a snapshot.
pub(super) fn is_piece(payload: &[u8]) -> bool {
    let envelope: Result<message::Envelope, _> = message::decode(payload);
    envelope.is_ok_and(|envelope| matches!(envelope.request, message::Request::Piece(_)))
}
