//! Decides when the record of a commit reaches the disk. No write may wait for it.
//!
//! On a follower, the record only speeds up a restart. On a leader, it may be the only trace that a
//! write was acknowledged. Without it, a loss of that write looks like an ordinary failover, and is
//! not reported (ADR 63).

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::sleep;

use super::Shared;

/// How long a follower's record waits for the next entries, so that the writer's thread is woken once
/// for both. A follower that is killed meanwhile learns of that commit from the leader.
const FLUSH_DELAY: Duration = Duration::from_millis(10);

/// How long a leader's log must rest before its last record gets an fsync of its own. Until then, the
/// next entries take it along. Chosen: so long that a write seldom meets that fsync.
const REST: Duration = Duration::from_millis(200);

impl Shared {
    /// Arranges for the pending record of a commit to reach the disk.
    pub(super) fn store_commit(self: &Arc<Self>, is_leader: bool) {
        if is_leader {
            // The thread writes while the entry is applied, so the record outlasts a killed process.
            self.flush();
            if !self.is_sync_due.swap(true, Ordering::AcqRel) {
                tokio::spawn(sync_at_rest(Arc::downgrade(self)));
            }
        } else if !self.is_flush_due.swap(true, Ordering::AcqRel) {
            let shared = Arc::downgrade(self);
            tokio::spawn(async move {
                sleep(FLUSH_DELAY).await;
                shared.upgrade().inspect(|shared| shared.flush());
            });
        }
    }

    /// Hands the records of commits to the disk, unless entries have taken them along.
    pub(super) fn flush(&self) {
        self.is_flush_due.store(false, Ordering::Release);
        if let (Some(disk), Ok(mut contents)) = (&self.disk, self.contents.lock())
            && contents.pending_len() > 0
        {
            // The next append fails too, and reports it.
            drop(disk.submit(&mut contents, None));
        }
    }
}

/// Syncs the log once it has stopped growing, so that its last commit also outlasts a power loss.
async fn sync_at_rest(shared: Weak<Shared>) -> Option<()> {
    let mut end = None;
    loop {
        {
            let shared = shared.upgrade()?;
            let mut contents = shared.contents.lock().ok()?;
            let now = Some(contents.position());
            if now == end {
                shared.is_sync_due.store(false, Ordering::Release);
                let disk = shared.disk.as_ref()?;
                return disk.submit(&mut contents, Some(Box::new(drop))).ok();
            }
            end = now;
        }
        sleep(REST).await;
    }
}

#[cfg(test)]
mod tests {
    use openraft::entry::RaftEntry as _;
    use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
    use quorate_base::host::testing::Faulty;
    use quorate_base::types::RaftId;

    use super::super::mark::Mark;
    use super::super::tests::LOCAL;
    use super::super::{LogStore, Scan};
    use super::*;
    use crate::type_config::{Entry, LogId, Vote};

    #[tokio::test(start_paused = true)]
    async fn only_a_leader_writes_its_commit_at_once_and_syncs_it_only_at_rest() {
        for leader in [LOCAL, RaftId::new(8)] {
            let folder = tempfile::tempdir().unwrap();
            let dir = Faulty::healthy().at(folder.path());
            let (mut log, _closed) = LogStore::open_at(&dir, LOCAL).unwrap();
            log.save_vote(&Vote::new_committed(1, leader))
                .await
                .unwrap();
            let synced = || Mark::read(&dir).unwrap();
            let mut before = None;
            for index in 0..5 {
                let id = LogId::new_term_index(1, index);
                log.blocking_append([Entry::new_blank(id)]).await.unwrap();
                before = synced();
                log.save_committed(Some(id)).await.unwrap();
                sleep(FLUSH_DELAY / 10).await;
                let written = Scan::read(&dir).unwrap().state.committed;
                assert_eq!(written == Some(id), leader == LOCAL);
                sleep(REST / 2).await;
                assert_eq!(synced(), before);
            }
            sleep(REST * 2).await;
            assert_eq!(synced() != before, leader == LOCAL);
        }
    }
}
