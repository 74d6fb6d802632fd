//! The wire format of messages between raft nodes. Add new variants at the end.

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use quorate_base::types::RaftId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::super::disks::DiskTimes;
use super::super::type_config::{LogId, TypeConfig, Vote};
use super::MESSAGE_BYTES_MAX;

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
    Vote(Candidacy),
    /// Checks whether the receiver would grant a vote. The receiver's state does not change.
    PreVote(Candidacy),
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

/// A vote request as it is sent. openraft's own type names the leader that is handing over, where
/// the released format has only a flag.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Candidacy {
    vote: Vote,
    pub(super) last_log_id: Option<LogId>,
    /// Whether the leader has asked for this election, so that voters need not wait out its lease.
    pub(super) leadership_transfer: bool,
}

impl Candidacy {
    /// Converts to openraft's request, at a voter whose current vote is `own`.
    ///
    /// The target of a transfer campaigns in the term after that of the leader who asked it, and a
    /// term has one leader. So the flag counts only if the voter follows the leader of that term. A
    /// delayed request cannot end the lease of another leader.
    pub(super) fn into_request(self, own: Option<Vote>) -> VoteRequest<TypeConfig> {
        let previous_term = self.vote.leader_id.term.checked_sub(1);
        let is_handing_over = |leader: &Vote| {
            self.leadership_transfer
                && leader.committed
                && Some(leader.leader_id.term) == previous_term
        };
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: own.filter(is_handing_over),
        }
    }
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote,
            last_log_id: request.last_log_id,
            leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

/// A follower's response to entries or to a heartbeat. openraft leaves its encoding to us.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum AppendReply {
    /// The follower has all entries of the request.
    Success,
    /// The follower has the entries up to this one.
    PartialSuccess(Option<LogId>),
    /// The follower lacks the entry that precedes those of the request.
    Conflict,
    /// The follower has seen a later leader or candidate.
    HigherVote(Vote),
}

impl AppendReply {
    /// The reply to a request whose entries end at `last`.
    pub(super) fn new(result: &AppendResult<TypeConfig>, last: Option<LogId>) -> Self {
        match *result {
            Ok(accepted) if accepted < last => Self::PartialSuccess(accepted),
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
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
    Append(AppendReply),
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
    let bytes = quorate_base::types::encode_exact(message).map_err(|error| error.to_string())?;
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
            request: Request::Vote(VoteRequest::new(Vote::new(3, RaftId::new(9)), None).into()),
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
    fn transfer_ends_only_the_lease_of_the_leader_who_asked_for_it() {
        let leader_of = |term| Some(Vote::new_committed(term, RaftId::new(1)));
        let ended_lease = |leadership_transfer, own| {
            let candidacy = Candidacy {
                vote: Vote::new(5, RaftId::new(2)),
                last_log_id: None,
                leadership_transfer,
            };
            candidacy.into_request(own).leadership_transfer_from
        };
        assert_eq!(ended_lease(true, leader_of(4)), leader_of(4));
        assert_eq!(ended_lease(false, leader_of(4)), None);
        assert_eq!(ended_lease(true, leader_of(3)), None);
        assert_eq!(ended_lease(true, leader_of(5)), None);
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
        quorate_formats::pin_as("raft-request", |it: Envelope| encode(&it).unwrap().to_vec());
        quorate_formats::pin_as("raft-reply", |it: Reply| encode(&it).unwrap().to_vec());
    }
}
