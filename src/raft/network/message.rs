//! The wire format of messages between raft nodes. Add new variants at the end.

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::super::disks::DiskTimes;
use super::super::type_config::{LogId, TypeConfig, Vote};
use super::MESSAGE_BYTES_MAX;
use crate::types::RaftId;

/// A request and the id of the raft node that it is addressed to.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Envelope {
    pub(super) target: RaftId,
    pub(super) request: Request,
}

/// A request from one raft node to another.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Replicates entries. A request without entries is a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// Requests a vote.
    Vote(VoteRequest<TypeConfig>),
    /// Checks whether the receiver would grant a vote. The receiver's state does not change.
    PreVote(VoteRequest<TypeConfig>),
    /// Transfers leadership: the target starts an election at once.
    Transfer(TransferLeaderRequest<TypeConfig>),
    /// A piece of a snapshot.
    Piece(Piece),
    /// Like `Append`, but sent by a leader that cannot reach a quorum. The receiver's status shows
    /// no leader until a normal `Append` arrives.
    Alone(AppendEntriesRequest<TypeConfig>),
    /// Asks for the times of the receiver's disk, and tells those that the sender knows.
    Disks(Vec<(RaftId, DiskTimes)>),
}

/// A piece of a snapshot's bytes.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Piece {
    /// The snapshot transfer that this piece belongs to.
    pub(super) transfer: Transfer,
    /// Byte offset of this piece in the snapshot.
    pub(super) offset: u64,
    /// The piece itself.
    pub(super) bytes: Bytes,
}

/// Identifies one transfer of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Transfer {
    /// The vote that made the sender leader.
    pub(super) vote: Vote,
    /// Last entry that the snapshot covers.
    pub(super) last_log_id: Option<LogId>,
    /// Total size of the snapshot, in bytes.
    pub(super) total: u64,
}

/// The response to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    /// The response to `Append` and `Alone`.
    Append(AppendEntriesResponse<TypeConfig>),
    /// The response to `Vote` and `PreVote`.
    Vote(VoteResponse<TypeConfig>),
    /// The response to `Transfer`.
    Transfer(TransferLeaderResponse<TypeConfig>),
    /// The response to `Piece`: the number of bytes received so far. Continue from that offset.
    Have(u64),
    /// The response to the last `Piece` of a snapshot.
    Installed(SnapshotResponse<TypeConfig>),
    /// The response to `Disks`.
    Disk(DiskTimes),
}

/// Encodes a message.
///
/// # Errors
/// A description of the failure, if the message cannot be serialized or is too large.
pub(super) fn encode(message: &impl Serialize) -> Result<Bytes, String> {
    let bytes = crate::types::encode_exact(message).map_err(|error| error.to_string())?;
    check_size(bytes.len())?;
    Ok(bytes.into())
}

/// Decodes a message. A forged length field cannot cause a large allocation, because postcard reads
/// only from the given slice.
///
/// # Errors
/// A description of the failure, if the message is malformed or too large.
pub(super) fn decode<M: DeserializeOwned>(bytes: &[u8]) -> Result<M, String> {
    check_size(bytes.len())?;
    match postcard::take_from_bytes(bytes) {
        Ok((message, [])) => Ok(message),
        Ok((_, rest)) => Err(format!("{} unexpected trailing bytes", rest.len())),
        Err(error) => Err(error.to_string()),
    }
}

fn check_size(bytes: usize) -> Result<(), String> {
    if bytes > MESSAGE_BYTES_MAX {
        return Err(format!(
            "a message of {bytes} bytes exceeds the limit of {MESSAGE_BYTES_MAX}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_round_trips_and_rejects_wrong_length() {
        let envelope = Envelope {
            target: RaftId::new(7),
            request: Request::Vote(VoteRequest::new(Vote::new(3, RaftId::new(9)), None)),
        };
        let bytes = encode(&envelope).unwrap();
        let back: Envelope = decode(&bytes).unwrap();
        assert_eq!(back.target, envelope.target);
        assert!(matches!(back.request, Request::Vote(request) if request.vote.leader_id.term == 3));

        let mut longer = bytes.to_vec();
        longer.push(0);
        assert!(decode::<Envelope>(&longer).is_err());
        assert!(decode::<Envelope>(&bytes[..bytes.len() - 1]).is_err());
    }

    #[test]
    fn oversized_message_is_rejected() {
        let large = vec![0_u8; MESSAGE_BYTES_MAX + 1];
        assert!(decode::<Envelope>(&large).is_err());
        assert!(encode(&Bytes::from(large)).is_err());
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            drop(decode::<Envelope>(&bytes));
            drop(decode::<Reply>(&bytes));
        }
    }

    #[test]
    fn bytes_of_raft_messages_are_pinned() {
        crate::formats::pin_as("raft-request", |it: Envelope| encode(&it).unwrap().to_vec());
        crate::formats::pin_as("raft-reply", |it: Reply| encode(&it).unwrap().to_vec());
    }
}
