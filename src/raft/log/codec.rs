//! The on-disk encoding of votes, log ids, entries and checkpoints.
//!
//! The `raft-log` crate frames and checksums each record. A record that extends past the end of the
//! file counts as a torn write, and is dropped. A corrupt length field looks the
//! same, and would silently lose entries. This encoding therefore stores each length twice, the
//! second time inverted. If the copies disagree, opening the log reports corruption.

use std::io::{self, Read, Write};

use openraft::impls::leader_id_std::LeaderId;
use raft_log::codeq::{Decode, Encode};
use raft_log::{RaftLogAction, Types, WALRecord, WalTypes};

use super::super::type_config::{Entry, LogId, Payload, Vote};
use super::next_index;
use crate::types::RaftId;

/// Maximum payload size, in bytes. It is far above the limit for a command, so a larger length
/// indicates corruption.
const PAYLOAD_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// The version of a checkpoint.
const STATE_VERSION: u8 = 1;

/// The type parameters for the records of the `raft-log` crate.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Format;

/// The crate's own writer is not used, so nothing is ever sent here.
type Unused = std::sync::mpsc::SyncSender<io::Result<()>>;

impl Types for Format {
    type LogId = StoredLogId;
    type LogPayload = StoredPayload;
    type Vote = StoredVote;
    type Callback = Unused;
    type UserData = Owner;

    fn log_index(log_id: &StoredLogId) -> u64 {
        log_id.0.index()
    }

    fn payload_size(_payload: &StoredPayload) -> u64 {
        0
    }
}

impl WalTypes for Format {
    type Action = Action;
    type Checkpoint = State;
    type Callback = Unused;
}

/// A change or a checkpoint, with its type before it and its checksum after it.
pub(super) type Record = WALRecord<Format>;
/// A change of the log.
pub(super) type Action = RaftLogAction<Format>;

pub(super) fn append(entry: Entry) -> Action {
    Action::Append(StoredLogId(entry.log_id), StoredPayload(entry.payload))
}

/// All that the log holds besides its entries. A checkpoint stores it.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct State {
    pub(super) vote: Option<Vote>,
    /// The last entry or, if there is none, the last purged entry.
    pub(super) last: Option<LogId>,
    pub(super) committed: Option<LogId>,
    pub(super) purged: Option<LogId>,
    /// The raft node that owns the log.
    pub(super) owner: Option<RaftId>,
}

impl State {
    /// Whether raft may make this change. Storing any other would make a bug permanent.
    pub(super) fn allows(&self, action: &Action) -> bool {
        match action {
            Action::SaveVote(StoredVote(vote)) => Some(vote) >= self.vote.as_ref(),
            Action::Append(StoredLogId(id), _) => self
                .last
                .is_none_or(|last| *id > last && id.index() == next_index(self.last)),
            Action::TruncateAfter(keep) => keep.map(|id| id.0) >= self.committed,
            Action::Commit(_) | Action::PurgeUpto(_) => true,
        }
    }
}

/// A log id on disk: term and index, eight bytes each, big endian.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StoredLogId(pub(super) LogId);

/// The id of the raft node that owns the log, stored in sixteen bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Owner(pub(super) RaftId);

/// A vote on disk: term in eight bytes, candidate in sixteen, and one byte that is 1 once a quorum
/// has granted the vote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd)]
pub(super) struct StoredVote(pub(super) Vote);

/// An entry's payload on disk: its length, the bitwise complement of the length (to detect
/// corruption), and the postcard-encoded payload.
#[derive(Debug, Clone)]
pub(super) struct StoredPayload(pub(super) Payload);

fn damaged(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

fn read_array<const N: usize>(mut from: impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

impl Encode for State {
    fn encode<W: Write>(&self, mut w: W) -> io::Result<usize> {
        let mut len = STATE_VERSION.encode(&mut w)? + self.vote.map(StoredVote).encode(&mut w)?;
        for id in [self.last, self.committed, self.purged] {
            len += id.map(StoredLogId).encode(&mut w)?;
        }
        Ok(len + self.owner.map(Owner).encode(&mut w)?)
    }
}

impl Decode for State {
    fn decode<R: Read>(mut r: R) -> io::Result<Self> {
        if u8::decode(&mut r)? != STATE_VERSION {
            return Err(damaged("unknown version of a checkpoint"));
        }
        Ok(Self {
            vote: Option::decode(&mut r)?.map(|StoredVote(vote)| vote),
            last: Option::decode(&mut r)?.map(|StoredLogId(id)| id),
            committed: Option::decode(&mut r)?.map(|StoredLogId(id)| id),
            purged: Option::decode(&mut r)?.map(|StoredLogId(id)| id),
            owner: Option::decode(&mut r)?.map(|Owner(owner)| owner),
        })
    }
}

impl Encode for StoredLogId {
    fn encode<W: Write>(&self, mut w: W) -> io::Result<usize> {
        w.write_all(&self.0.committed_leader_id().term.to_be_bytes())?;
        w.write_all(&self.0.index().to_be_bytes())?;
        Ok(16)
    }
}

impl Decode for StoredLogId {
    fn decode<R: Read>(mut r: R) -> io::Result<Self> {
        let term = u64::from_be_bytes(read_array(&mut r)?);
        let index = u64::from_be_bytes(read_array(&mut r)?);
        Ok(Self(LogId::new_term_index(term, index)))
    }
}

impl Encode for Owner {
    fn encode<W: Write>(&self, mut w: W) -> io::Result<usize> {
        w.write_all(&self.0.bits().to_be_bytes())?;
        Ok(16)
    }
}

impl Decode for Owner {
    fn decode<R: Read>(mut r: R) -> io::Result<Self> {
        Ok(Self(RaftId::new(u128::from_be_bytes(read_array(&mut r)?))))
    }
}

impl Encode for StoredVote {
    fn encode<W: Write>(&self, mut w: W) -> io::Result<usize> {
        let leader = &self.0.leader_id;
        w.write_all(&leader.term.to_be_bytes())?;
        w.write_all(&leader.voted_for.bits().to_be_bytes())?;
        w.write_all(&[u8::from(self.0.committed)])?;
        Ok(25)
    }
}

impl Decode for StoredVote {
    fn decode<R: Read>(mut r: R) -> io::Result<Self> {
        let term = u64::from_be_bytes(read_array(&mut r)?);
        let voted_for = RaftId::new(u128::from_be_bytes(read_array(&mut r)?));
        let committed = match read_array(&mut r)? {
            [0] => false,
            [1] => true,
            [other] => return Err(damaged(format!("{other} in a vote is neither 0 nor 1"))),
        };
        let leader_id = LeaderId { term, voted_for };
        Ok(Self(Vote {
            leader_id,
            committed,
        }))
    }
}

impl Encode for StoredPayload {
    fn encode<W: Write>(&self, mut w: W) -> io::Result<usize> {
        let bytes =
            crate::types::encode_exact(&self.0).map_err(|error| damaged(error.to_string()))?;
        let len = u32::try_from(bytes.len())
            .ok()
            .filter(|len| *len <= PAYLOAD_BYTES_MAX)
            .ok_or_else(|| damaged(format!("an entry of {} bytes is too large", bytes.len())))?;
        w.write_all(&len.to_be_bytes())?;
        w.write_all(&(!len).to_be_bytes())?;
        w.write_all(&bytes)?;
        Ok(bytes.len() + 8)
    }
}

impl Decode for StoredPayload {
    fn decode<R: Read>(mut r: R) -> io::Result<Self> {
        let len = u32::from_be_bytes(read_array(&mut r)?);
        let inverted = u32::from_be_bytes(read_array(&mut r)?);
        if len != !inverted || len > PAYLOAD_BYTES_MAX {
            return Err(damaged(format!(
                "invalid entry length {len:#x} with complement {inverted:#x}"
            )));
        }
        // Grow the buffer as bytes are read, so that a bad length cannot cause a large allocation.
        let mut bytes = Vec::new();
        let read = r.take(u64::from(len)).read_to_end(&mut bytes)?;
        if u32::try_from(read) != Ok(len) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let payload = postcard::from_bytes(&bytes).map_err(|error| damaged(error.to_string()))?;
        Ok(Self(payload))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_the_log_are_pinned() {
        fn bytes(value: &impl Encode) -> Vec<u8> {
            let mut bytes = Vec::new();
            value.encode(&mut bytes).unwrap();
            bytes
        }
        crate::formats::pin_as("log-id", |it| bytes(&StoredLogId(it)));
        crate::formats::pin_as("log-owner", |it| bytes(&Owner(it)));
        crate::formats::pin_as("log-vote", |it| bytes(&StoredVote(it)));
        crate::formats::pin_as("log-entry", |it| bytes(&StoredPayload(it)));
    }
}
