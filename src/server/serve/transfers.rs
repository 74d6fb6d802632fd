//! Holds large results of reads until the agents that asked have fetched them.
//!
//! An agent fetches such a result in chunks over a second connection. So the result may be larger
//! than a frame, and no small response waits behind it.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_api::INLINE_BYTES_MAX;
use quorate_base::host::lock;
use tokio_util::task::AbortOnDropHandle;

use crate::protocol::Payload;

/// The size of a chunk. At 3 Mbit/s it still arrives within `rpc_hold_timeout`.
const CHUNK_BYTES: usize = 1 << 20;

/// A result is dropped if no chunk of it is requested for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

type Stored = HashMap<u64, Transfer>;

#[derive(Debug)]
struct Transfer {
    bytes: Bytes,
    _timer: AbortOnDropHandle<()>,
}

/// The large results that agents are fetching from this server, each with the timer that drops it.
#[derive(Debug, Clone, Default)]
pub(super) struct Transfers(Arc<Mutex<Stored>>);

impl Transfers {
    /// Wraps an encoded result. `own` is this server's address.
    pub(super) fn offer(&self, bytes: Bytes, own: impl FnOnce() -> Option<SocketAddr>) -> Payload {
        let Some(at) = (bytes.len() > INLINE_BYTES_MAX).then(own).flatten() else {
            return Payload::Inline(bytes);
        };
        let id = rand::random();
        let len = bytes.len();
        self.store(id, bytes);
        Payload::Stored { at, id, len }
    }

    /// The bytes from `offset` on; `None` if there is no such result. The last chunk drops it.
    pub(super) fn chunk(&self, id: u64, offset: usize) -> Option<Bytes> {
        let Transfer { bytes, _timer } = lock(&self.0).remove(&id)?;
        let end = offset.saturating_add(CHUNK_BYTES).min(bytes.len());
        let chunk = (offset < end).then(|| bytes.slice(offset..end));
        if end < bytes.len() {
            self.store(id, bytes);
        }
        chunk
    }

    fn store(&self, id: u64, bytes: Bytes) {
        let stored = Arc::downgrade(&self.0);
        let timer = tokio::spawn(async move {
            tokio::time::sleep(IDLE_TIMEOUT).await;
            if let Some(stored) = stored.upgrade() {
                lock(&stored).remove(&id);
            }
        });
        let transfer = Transfer {
            bytes,
            _timer: AbortOnDropHandle::new(timer),
        };
        lock(&self.0).insert(id, transfer);
    }
}
