//! The on-disk encoding of votes, log ids, entries and checkpoints.
//!
//! A record is framed as in the `raft-log` crate: its type in four bytes, its content, and the
//! CRC-32 of both in eight bytes. All numbers are big endian.
//!
//! A record that extends past the end of the file counts as a torn write, and is dropped. A corrupt
//! length field looks the same, and would silently lose entries. This encoding therefore stores
//! each length twice, the second time inverted. If the copies disagree, opening the log reports
//! corruption.

use std::io;

use openraft::impls::leader_id_std::LeaderId;
use quorate_base::types::RaftId;

use super::super::type_config::{Entry, LogId, Payload, Vote};
use super::next_index;

/// Maximum payload size, in bytes. It is far above the limit for a command, so a larger length
/// indicates corruption.
const PAYLOAD_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// The version of a checkpoint.
const STATE_VERSION: u8 = 1;

/// A change or a checkpoint.
#[derive(Debug)]
pub(super) enum Record {
    Action(Action),
    Checkpoint(State),
}

/// A change of the log.
#[derive(Debug)]
pub(super) enum Action {
    SaveVote(Vote),
    Append(Entry),
    Commit(LogId),
    TruncateAfter(Option<LogId>),
    PurgeUpto(LogId),
}

/// Why bytes are no record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unreadable {
    Truncated,
    Checksum,
    Malformed,
    /// The record is intact, but this version does not know its command.
    Newer,
}

impl Unreadable {
    pub(super) const fn describe(self) -> &'static str {
        match self {
            Self::Truncated => "the record is truncated",
            Self::Checksum => "the checksum of the record does not match",
            Self::Malformed => "the data is not a raft log record",
            Self::Newer => "a newer version wrote the record",
        }
    }
}

/// All that the log holds besides its entries. A checkpoint stores it.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) vote: Option<Vote>,
    /// The last entry or, if there is none, the last purged entry.
    pub(crate) last: Option<LogId>,
    /// The last entry that the log marks as committed. The commit index is saved without an fsync
    /// and may be out of date, so later entries may be committed too.
    pub(crate) committed: Option<LogId>,
    /// The last entry that was purged.
    pub(crate) purged: Option<LogId>,
    /// The raft node that owns the log.
    pub(crate) owner: Option<RaftId>,
}

impl State {
    /// Whether the log's owner has won the last election that it knows of.
    pub(super) fn is_of_leader(&self) -> bool {
        let has_won = |vote: Vote| vote.committed && Some(vote.leader_id.voted_for) == self.owner;
        self.vote.is_some_and(has_won)
    }

    /// Whether raft may make this change. Storing any other would make a bug permanent.
    pub(super) fn allows(&self, action: &Action) -> bool {
        match action {
            Action::SaveVote(vote) => Some(vote) >= self.vote.as_ref(),
            Action::Append(Entry { log_id: id, .. }) => self
                .last
                .is_none_or(|last| *id > last && id.index() == next_index(self.last)),
            Action::TruncateAfter(keep) => *keep >= self.committed,
            Action::Commit(_) | Action::PurgeUpto(_) => true,
        }
    }
}

/// A value with a form on disk.
pub(super) trait Stored: Sized {
    /// Appends the value. Fails only for an entry that cannot be stored.
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()>;

    /// Consumes a value. After an error, `from` begins behind the bytes that were judged.
    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable>;
}

fn put(to: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    io::Write::write_all(to, bytes)
}

fn take<const N: usize>(from: &mut &[u8]) -> Result<[u8; N], Unreadable> {
    let (head, rest) = from.split_first_chunk().ok_or(Unreadable::Truncated)?;
    *from = rest;
    Ok(*head)
}

fn take_bool(from: &mut &[u8]) -> Result<bool, Unreadable> {
    match take(from)? {
        [0] => Ok(false),
        [1] => Ok(true),
        _ => Err(Unreadable::Malformed),
    }
}

fn checksum(bytes: Option<&[u8]>) -> [u8; 8] {
    let mut crc = flate2::Crc::new();
    crc.update(bytes.unwrap_or_default());
    u64::from(crc.sum()).to_be_bytes()
}

impl Stored for Record {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        fn typed(kind: u32, content: &impl Stored, to: &mut Vec<u8>) -> io::Result<()> {
            put(to, &kind.to_be_bytes())?;
            content.encode(to)
        }
        let start = to.len();
        let encoded = match self {
            Self::Action(Action::SaveVote(vote)) => typed(0, vote, to),
            Self::Action(Action::Append(entry)) => {
                typed(1, &entry.log_id, to).and_then(|()| entry.payload.encode(to))
            }
            Self::Action(Action::Commit(id)) => typed(2, id, to),
            Self::Action(Action::TruncateAfter(keep)) => typed(3, keep, to),
            Self::Action(Action::PurgeUpto(id)) => typed(4, id, to),
            Self::Checkpoint(state) => typed(5, state, to),
        };
        encoded.inspect_err(|_| to.truncate(start))?;
        let sum = checksum(to.get(start..));
        put(to, &sum)
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        let whole = *from;
        let checksum_before = |rest: &[u8]| checksum(whole.get(..whole.len() - rest.len()));
        let record = match u32::from_be_bytes(take(from)?) {
            0 => Self::Action(Action::SaveVote(Stored::decode(from)?)),
            1 => {
                let log_id = Stored::decode(from)?;
                let payload = Stored::decode(from).map_err(|error| {
                    let is_intact = from.starts_with(&checksum_before(from));
                    if is_intact { Unreadable::Newer } else { error }
                })?;
                Self::Action(Action::Append(Entry { log_id, payload }))
            }
            2 => Self::Action(Action::Commit(Stored::decode(from)?)),
            3 => Self::Action(Action::TruncateAfter(Stored::decode(from)?)),
            4 => Self::Action(Action::PurgeUpto(Stored::decode(from)?)),
            5 => Self::Checkpoint(Stored::decode(from)?),
            _ => return Err(Unreadable::Malformed),
        };
        let sum = checksum_before(from);
        if take::<8>(from)? != sum {
            return Err(Unreadable::Checksum);
        }
        Ok(record)
    }
}

/// A zero, or a one and the value.
impl<T: Stored> Stored for Option<T> {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        to.push(self.is_some().into());
        self.as_ref().map_or(Ok(()), |value| value.encode(to))
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        take_bool(from)?.then(|| T::decode(from)).transpose()
    }
}

impl Stored for State {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        to.push(STATE_VERSION);
        self.vote.encode(to)?;
        for id in [self.last, self.committed, self.purged] {
            id.encode(to)?;
        }
        self.owner.encode(to)
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        if take::<1>(from)? != [STATE_VERSION] {
            return Err(Unreadable::Malformed);
        }
        Ok(Self {
            vote: Stored::decode(from)?,
            last: Stored::decode(from)?,
            committed: Stored::decode(from)?,
            purged: Stored::decode(from)?,
            owner: Stored::decode(from)?,
        })
    }
}

/// Term and index, eight bytes each.
impl Stored for LogId {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        put(to, &self.committed_leader_id().term.to_be_bytes())?;
        put(to, &self.index().to_be_bytes())
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        let term = u64::from_be_bytes(take(from)?);
        Ok(Self::new_term_index(term, u64::from_be_bytes(take(from)?)))
    }
}

/// Sixteen bytes.
impl Stored for RaftId {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        put(to, &self.bits().to_be_bytes())
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        Ok(Self::new(u128::from_be_bytes(take(from)?)))
    }
}

/// The term in eight bytes, the candidate, and one byte that is 1 once a quorum has granted the
/// vote.
impl Stored for Vote {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        put(to, &self.leader_id.term.to_be_bytes())?;
        self.leader_id.voted_for.encode(to)?;
        put(to, &[self.committed.into()])
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        let (term, voted_for) = (u64::from_be_bytes(take(from)?), RaftId::decode(from)?);
        Ok(Self {
            leader_id: LeaderId { term, voted_for },
            committed: take_bool(from)?,
        })
    }
}

/// The length in four bytes, its bitwise complement, and the payload in postcard.
impl Stored for Payload {
    fn encode(&self, to: &mut Vec<u8>) -> io::Result<()> {
        let bytes = quorate_base::types::encode_exact(self).map_err(io::Error::other)?;
        let len = u32::try_from(bytes.len()).ok();
        let Some(len) = len.filter(|len| *len <= PAYLOAD_BYTES_MAX) else {
            let text = format!("an entry of {} bytes is too large", bytes.len());
            return Err(io::Error::other(text));
        };
        put(to, &len.to_be_bytes())?;
        put(to, &(!len).to_be_bytes())?;
        put(to, &bytes)
    }

    fn decode(from: &mut &[u8]) -> Result<Self, Unreadable> {
        let [len, inverted] = [take(from)?, take(from)?].map(u32::from_be_bytes);
        if len != !inverted || len > PAYLOAD_BYTES_MAX {
            return Err(Unreadable::Malformed);
        }
        let bytes = from.split_off(..usize::try_from(len).unwrap_or(usize::MAX));
        let payload = postcard::from_bytes(bytes.ok_or(Unreadable::Truncated)?);
        payload.map_err(|_cause| Unreadable::Malformed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_command_is_of_a_newer_version_only_if_its_checksum_matches() {
        let mut record = 1_u32.to_be_bytes().to_vec();
        super::super::tests::entry(1, 1, 0)
            .log_id
            .encode(&mut record)
            .unwrap();
        record.extend([1, !1_u32].map(u32::to_be_bytes).concat());
        record.push(0x7f);
        let sum = checksum(Some(&record));
        for (sum, expected) in [(sum, Unreadable::Newer), ([0; 8], Unreadable::Malformed)] {
            let bytes = [&record[..], &sum].concat();
            assert_eq!(Record::decode(&mut &bytes[..]).unwrap_err(), expected);
        }
    }

    #[test]
    fn bytes_of_the_log_are_pinned() {
        fn bytes(value: &impl Stored) -> Vec<u8> {
            let mut bytes = Vec::new();
            value.encode(&mut bytes).unwrap();
            bytes
        }
        quorate_formats::pin_as("log-id", |it: LogId| bytes(&it));
        quorate_formats::pin_as("log-owner", |it: RaftId| bytes(&it));
        quorate_formats::pin_as("log-vote", |it: Vote| bytes(&it));
        quorate_formats::pin_as("log-entry", |it: Payload| bytes(&it));
    }
}
