//! Keeps the log in the journal of a [`Store`] instead of a directory. The bytes of the journal are
//! those of one log file, and its end is judged by the same rule.
//!
//! The journal is never compacted, and all entries stay in memory. This serves only programs that
//! supply their own `Store`: the agent and its simulation write files.

use std::io;
use std::path::Path;

use quorate_base::host::Store;
use quorate_base::types::RaftId;
use serde::Deserialize;

use super::super::type_config::{Entry, LogId, Vote};
use super::codec::{Action, Record};
use super::contents::Contents;
use super::{LogError, SyncTimes, Waiter, files, offset};

/// A journal entry as earlier releases wrote it, with postcard.
#[derive(Deserialize)]
enum OldEntry {
    Vote(Vote),
    Committed(Option<LogId>),
    Entries(Vec<Entry>),
    Truncated(Option<LogId>),
    Purged(LogId),
}

/// Replays the journal, and cuts off a torn end.
pub(super) fn open(store: &dyn Store, own: RaftId) -> Result<Contents, LogError> {
    let path = Path::new("journal");
    let fail = LogError::io(path);
    let (mut contents, mut bytes) = (Contents::default(), Vec::new());
    let mut old_len = 0;
    for piece in store.journal().map_err(fail)? {
        // A record begins with three zeros, and an old entry never does.
        if bytes.is_empty() && piece.iter().take(3).any(|byte| *byte != 0) {
            old_len += piece.len();
            for action in read_old(&piece).map_err(fail)? {
                contents.apply(Record::Action(action), piece.len());
            }
        } else {
            bytes.extend(piece);
        }
    }
    if let Some(torn) = files::replay(&mut contents, &bytes, path, Some(own))? {
        let kept = offset(old_len + torn.at);
        store.truncate_journal(kept).map_err(fail)?;
    }
    contents.claim(own).map_err(fail)?;
    Ok(contents)
}

/// Appends the pending records and, if someone waits, starts a sync.
pub(super) fn submit(
    store: &dyn Store,
    contents: &mut Contents,
    waiter: Option<Waiter>,
    sync_times: &SyncTimes,
) -> io::Result<()> {
    let bytes = contents.take_pending();
    if !bytes.is_empty() {
        store.append(bytes)?;
    }
    if let Some(waiter) = waiter {
        let (timer, synced) = (sync_times.start(), store.sync());
        tokio::spawn(async move {
            let result = synced.await;
            drop(timer);
            waiter(result);
        });
    }
    Ok(())
}

fn read_old(bytes: &[u8]) -> io::Result<Vec<Action>> {
    let entry = postcard::from_bytes(bytes).map_err(io::Error::other)?;
    Ok(match entry {
        OldEntry::Vote(vote) => vec![Action::SaveVote(vote)],
        OldEntry::Committed(id) => Vec::from_iter(id.map(Action::Commit)),
        OldEntry::Entries(entries) => entries.into_iter().map(Action::Append).collect(),
        OldEntry::Truncated(keep) => vec![Action::TruncateAfter(keep)],
        OldEntry::Purged(upto) => vec![Action::PurgeUpto(upto)],
    })
}
