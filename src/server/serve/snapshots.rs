//! Snapshots, and large lists of keys, that a server produces while an agent downloads them.
//!
//! A snapshot archive may not fit in one RPC frame, so the agent fetches it in chunks from the
//! server that created it. The server produces the archive only as fast as it is fetched, and gives up
//! if the agent stops fetching.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use quorate_api::node::NodeError;
use quorate_base::host::{chunked, lock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

/// Size of one snapshot chunk in bytes. It is half the send buffer limit of an RPC connection, so
/// that a chunk does not hold up other responses for long. A download holds four chunks at most.
const CHUNK_BYTES: usize = 512 << 10;

/// Maximum number of concurrent downloads of each [`Content`]. This lets seven servers each run a
/// backup job while an operator saves a snapshot too.
const DOWNLOADS_MAX: usize = 8;

/// A snapshot download is cancelled if no chunk is requested for this long. With 512 KiB chunks, a
/// download may be as slow as 9 KiB/s.
const IDLE_MAX: Duration = Duration::from_mins(1);

type Chunks = mpsc::Receiver<Result<Bytes, NodeError>>;

/// What is downloaded. Each has its own room, so that no reader of keys can prevent a backup.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Content {
    Archive,
    Keys,
}

/// The downloads in progress.
#[derive(Debug)]
pub(crate) struct Snapshots {
    archives: Arc<Semaphore>,
    keys: Arc<Semaphore>,
    downloads: Mutex<BTreeMap<u64, Chunks>>,
}

impl Default for Snapshots {
    fn default() -> Self {
        Self {
            archives: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            keys: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            downloads: Mutex::default(),
        }
    }
}

impl Snapshots {
    /// Starts producing a download on a blocking thread, and returns its id.
    pub(crate) fn offer(
        self: &Arc<Self>,
        content: Content,
        pack: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
    ) -> Result<u64, NodeError> {
        let (slots, busy) = match content {
            Content::Archive => (&self.archives, "snapshots are being saved"),
            Content::Keys => (&self.keys, "large lists of keys are being read"),
        };
        let slot = Arc::clone(slots).try_acquire_owned().map_err(|_none| {
            NodeError::Failed(format!("{DOWNLOADS_MAX} {busy}; try again later"))
        })?;
        let id = rand::random();
        let (sender, receiver) = mpsc::channel(1);
        lock(&self.downloads).insert(id, receiver);
        let this = Arc::clone(self);
        tokio::spawn(async move {
            send_chunks(chunked(CHUNK_BYTES, pack).fuse(), sender, slot).await;
            lock(&this.downloads).remove(&id);
        });
        Ok(id)
    }

    /// The next chunk of an archive. An empty chunk marks the end.
    pub(crate) async fn next(&self, id: u64) -> Result<Bytes, NodeError> {
        let gone = || NodeError::Failed("the server has dropped the download; start again".into());
        let mut chunks = lock(&self.downloads).remove(&id).ok_or_else(gone)?;
        let chunk = chunks.recv().await.ok_or_else(gone)??;
        if !chunk.is_empty() {
            lock(&self.downloads).insert(id, chunks);
        }
        Ok(chunk)
    }
}

/// Sends a snapshot archive to `sender` chunk by chunk, then sends empty chunks to mark the end.
/// Returns when the receiver is dropped or has not read for `IDLE_MAX`.
async fn send_chunks(
    mut archive: impl Stream<Item = io::Result<Bytes>> + Unpin,
    sender: mpsc::Sender<Result<Bytes, NodeError>>,
    _slot: OwnedSemaphorePermit,
) {
    while let Ok(Ok(place)) = timeout(IDLE_MAX, sender.reserve()).await {
        let chunk = archive.next().await.unwrap_or_else(|| Ok(Bytes::new()));
        place.send(chunk.map_err(|error| NodeError::Failed(error.to_string())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn archive_is_produced_as_it_is_fetched_and_a_failure_is_reported() {
        let snapshots = Arc::new(Snapshots::default());
        let endless = snapshots.offer(Content::Archive, |to| {
            io::copy(&mut io::repeat(7), to).map(drop)
        });
        let chunk = snapshots.next(endless.unwrap()).await.unwrap();
        assert_eq!(chunk.len(), CHUNK_BYTES);
        let failing = snapshots.offer(Content::Archive, |_| Err(io::Error::other("on purpose")));
        let error = snapshots.next(failing.unwrap()).await.unwrap_err();
        assert!(error.to_string().contains("on purpose"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn abandoned_downloads_are_limited_and_expire() {
        let snapshots = Arc::new(Snapshots::default());
        let offer = || {
            snapshots.offer(Content::Archive, |to| {
                to.write_all(&vec![7; CHUNK_BYTES + 1])
            })
        };
        let ids: Vec<u64> = (0..DOWNLOADS_MAX).map(|_| offer().unwrap()).collect();
        offer().unwrap_err();
        tokio::time::sleep(IDLE_MAX * 2).await;
        snapshots.next(ids[0]).await.unwrap_err();
        let id = offer().unwrap();
        for len in [CHUNK_BYTES, 1, 0] {
            assert_eq!(snapshots.next(id).await.unwrap().len(), len);
        }
    }
}
