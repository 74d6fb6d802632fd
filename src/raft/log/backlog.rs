//! Bounds the memory of the entries that wait for a slow or hanging disk.
//!
//! A leader commits through its followers, so its own disk may fall behind without limit. At half
//! the limit, new writes wait, while raft keeps running. The limit itself stops openraft's core
//! task, heartbeats included, and is reached only by what does not wait before.

use tokio::sync::watch;

/// The limit, in bytes of memory. Half of it holds 50,000 small entries, or 64 of the largest
/// values.
const BYTES_MAX: usize = 128 << 20;
/// The memory that an entry needs besides its record and its decoded copy, in bytes. An estimate
/// that covers the cache, the jobs of the writer and the commit record.
const ENTRY_BYTES: usize = 1024;

/// The size of the entries that are not synced yet. Clones share it, and do not keep the log open.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog(watch::Sender<usize>);

/// A part of the backlog, until it is dropped.
#[derive(Debug)]
pub(super) struct Share(Backlog, usize);

impl Backlog {
    /// Waits until the leader may accept another write.
    pub(crate) async fn admit_write(&self) {
        self.fall_below(BYTES_MAX / 2).await;
    }

    /// Waits until more entries may be appended.
    pub(super) async fn admit_append(&self) {
        self.fall_below(BYTES_MAX).await;
    }

    async fn fall_below(&self, limit: usize) {
        if *self.0.borrow() >= limit {
            let mut size = self.0.subscribe();
            // Boxed, because every write keeps room for this rare wait.
            let _never_closed = Box::pin(size.wait_for(|size| *size < limit)).await;
        }
    }

    /// Adds `count` entries whose records have `bytes` bytes in all.
    pub(super) fn add(&self, count: usize, bytes: usize) -> Share {
        let share = count * ENTRY_BYTES + 2 * bytes;
        self.0.send_modify(|size| *size += share);
        Share(self.clone(), share)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let Self(Backlog(size), share) = self;
        size.send_modify(|size| *size -= *share);
    }
}
