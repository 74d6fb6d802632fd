//! Keeps one caller from filling the link to another datacenter.
//!
//! Probes and the requests of all callers share that link. So each caller may have only a bounded
//! number of bytes on it, and the rest waits at this server.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::turns::WAIT_MAX;
use crate::acl::Secret;
use crate::agent::protocol::Request;
use crate::agent::protocol::wan::{Part, WanRequest};
use crate::api::{ApiCaller, NodeError, overloaded};
use crate::state::Command;

/// Callers are hashed to this many windows, so nothing grows with their number.
const WINDOWS: usize = 1_024;
/// A link of 4 Mbit/s carries this many bytes in half a second.
const WINDOW_BYTES: usize = 256 << 10;
/// What a caller's first responses count as.
const FIRST_RESPONSE_BYTES: usize = 4 << 10;

/// The windows of one server.
#[derive(Debug)]
pub(in crate::agent::route) struct Windows(Vec<Window>);

#[derive(Debug)]
struct Window {
    room: Semaphore,
    /// The size of a response is not known in advance, so each counts like the latest.
    response_bytes: AtomicUsize,
    /// The same for the chunks in which large results follow.
    chunk_bytes: AtomicUsize,
}

/// Counts a request as being on the link until it is dropped.
pub(in crate::agent::route) struct InFlight<'a> {
    latest_bytes: &'a AtomicUsize,
    _room: SemaphorePermit<'a>,
}

impl InFlight<'_> {
    pub(in crate::agent::route) fn answered(self, bytes: usize) {
        self.latest_bytes.store(bytes, Ordering::Relaxed);
    }
}

impl Default for Windows {
    fn default() -> Self {
        let window = |_| Window {
            room: Semaphore::new(WINDOW_BYTES),
            response_bytes: FIRST_RESPONSE_BYTES.into(),
            chunk_bytes: WINDOW_BYTES.into(),
        };
        Self((0..WINDOWS).map(window).collect())
    }
}

impl Windows {
    /// Waits until the caller has room for a request of this many bytes. Blocking queries, renewals,
    /// backups and restores do not count.
    pub(in crate::agent::route) async fn enter(
        &self,
        caller: &ApiCaller,
        request: &Request,
        bytes: usize,
    ) -> Result<Option<InFlight<'_>>, NodeError> {
        let counts = match request {
            Request::Write(command) => !matches!(command, Command::Restore { .. }),
            Request::Select(select) => select.min_index.is_none(),
            Request::Wan(WanRequest::Relay(relay)) => matches!(relay.1, Part::Result { .. }),
            _ => false,
        };
        let token = caller.token.as_ref().map(Secret::expose);
        let name = (token, &caller.origin, &caller.datacenter);
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(name);
        let at = usize::try_from(hash >> 32).unwrap_or_default() % WINDOWS;
        let Some(window) = self.0.get(at).filter(|_| counts) else {
            return Ok(None);
        };
        let latest_bytes = if request.is_relay() {
            &window.chunk_bytes
        } else {
            &window.response_bytes
        };
        let bytes = bytes + latest_bytes.load(Ordering::Relaxed);
        let bytes = u32::try_from(bytes.min(WINDOW_BYTES)).unwrap_or(0);
        match timeout(WAIT_MAX, window.room.acquire_many(bytes)).await {
            Ok(Ok(room)) => Ok(Some(InFlight {
                latest_bytes,
                _room: room,
            })),
            _ => Err(overloaded(&format!(
                "too many requests of this caller are waiting for the link to {}",
                caller.datacenter.as_deref().unwrap_or_default()
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::tests::set;

    #[tokio::test(start_paused = true)]
    async fn caller_waits_for_its_own_requests_and_their_likely_responses() {
        let (windows, write) = (Windows::default(), Request::Write(set("a", "", None)));
        let [greedy, modest] = ["web1", "web2"].map(|node| {
            let mut caller = ApiCaller::default().in_datacenter("dc2");
            caller.origin = Some(node.into());
            caller
        });
        let enter = |caller, bytes| windows.enter(caller, &write, bytes);
        let large = enter(&greedy, WINDOW_BYTES * 2).await.unwrap().unwrap();
        let refusal = enter(&greedy, 1).await.err().unwrap();
        assert!(refusal.to_string().contains("the link to dc2"), "{refusal}");
        assert!(enter(&modest, 1).await.is_ok());

        large.answered(WINDOW_BYTES / 2);
        let _first = enter(&greedy, 1).await.unwrap();
        assert!(enter(&greedy, 1).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn chunks_of_large_results_count_too() {
        let (at, part) = (
            ([127, 0, 0, 1], 8300).into(),
            Part::Result { id: 1, offset: 0 },
        );
        let chunk = Request::Wan(WanRequest::Relay(Box::new((at, part))));
        let (windows, caller) = (Windows::default(), ApiCaller::default());
        let first = windows.enter(&caller, &chunk, 1).await.unwrap().unwrap();
        assert!(windows.enter(&caller, &chunk, 1).await.is_err());
        first.answered(WINDOW_BYTES / 4);
        let _second = windows.enter(&caller, &chunk, 1).await.unwrap();
        assert!(windows.enter(&caller, &chunk, 1).await.is_ok());
    }
}
