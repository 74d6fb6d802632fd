//! The `raft-log` crate wrote the files of earlier releases. It and this module read each other's.

use std::io::{Read, Write};

use raft_log::api::raft_log_writer::RaftLogWriter as _;
use raft_log::codeq::{Decode, Encode};
use raft_log::{RaftLog, Types};

use super::super::type_config::Payload;
use super::codec::{Stored, Unreadable};
use super::damage_tests::close;
use super::tests::{LOCAL, append, blanks, entry};
use super::*;

/// One of our values inside a record of the crate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Ours<T>(T);

impl<T: Stored> Encode for Ours<T> {
    fn encode<W: Write>(&self, mut w: W) -> io::Result<usize> {
        let mut bytes = Vec::new();
        self.0.encode(&mut bytes)?;
        w.write_all(&bytes).map(|()| bytes.len())
    }
}

impl<T: Stored> Decode for Ours<T> {
    /// Takes single bytes, because the rest belongs to the crate.
    fn decode<R: Read>(mut r: R) -> io::Result<Self> {
        let (mut bytes, mut next) = (Vec::new(), [0]);
        loop {
            r.read_exact(&mut next)?;
            bytes.extend(next);
            match T::decode(&mut bytes.as_slice()) {
                Err(Unreadable::Truncated) => {}
                read => return Ok(Self(read.unwrap())),
            }
        }
    }
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
struct Format;

impl Types for Format {
    type LogId = Ours<LogId>;
    type LogPayload = Ours<Payload>;
    type Vote = Ours<Vote>;
    type Callback = std::sync::mpsc::SyncSender<io::Result<()>>;
    type UserData = Ours<RaftId>;

    fn log_index(log_id: &Ours<LogId>) -> u64 {
        log_id.0.index()
    }

    fn payload_size(_payload: &Ours<Payload>) -> u64 {
        0
    }
}

#[tokio::test]
async fn format_is_that_of_the_raft_log_crate() {
    let dir = tempfile::tempdir().unwrap();
    let open_theirs = || {
        let mut config = raft_log::Config::default();
        config.wal.dir = dir.path().to_str().unwrap().to_owned();
        config.wal.read_buffer_size = Some(4096);
        config.wal.chunk_max_records = Some(8);
        RaftLog::<Format>::open(Arc::new(config)).unwrap()
    };
    let entries: Vec<Entry> = (0..20).map(|index| entry(2, index, 10)).collect();
    let vote = Vote::new_committed(2, LOCAL);
    let mut theirs = open_theirs();
    theirs.save_user_data(Some(Ours(LOCAL))).unwrap();
    theirs.save_vote(Ours(vote)).unwrap();
    let stored = |it: &Entry| (Ours(it.log_id), Ours(it.payload.clone()));
    theirs.append(entries.iter().map(stored)).unwrap();
    theirs.truncate(20).unwrap();
    theirs.commit(Ours(entries[15].log_id)).unwrap();
    theirs.purge(Ours(entries[9].log_id)).unwrap();
    theirs.flush(true, None).unwrap();
    drop(theirs);

    let (mut log, closed) = LogStore::open(Some(dir.path()), LOCAL).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(vote));
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries[10..]);
    log.save_vote(&Vote::new(3, LOCAL)).await.unwrap();
    append(&mut log, blanks(2, 20..4201)).await;
    let [purged, committed, last] = [10, 30, 4199].map(|index| LogId::new_term_index(2, index));
    log.truncate_after(Some(last)).await.unwrap();
    log.save_committed(Some(committed)).await.unwrap();
    log.purge(purged).await.unwrap();
    close(log, closed).await;

    let theirs = open_theirs();
    let state = theirs.log_state();
    assert_eq!(state.vote(), Some(&Ours(Vote::new(3, LOCAL))));
    assert_eq!(state.user_data, Some(Ours(LOCAL)));
    let ids = [state.purged(), state.committed(), state.last()];
    assert_eq!(ids.map(|id| id.unwrap().0), [purged, committed, last]);
    assert_eq!(theirs.read(0, u64::MAX).map(Result::unwrap).count(), 4189);
}
