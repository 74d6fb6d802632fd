//! Keeps one caller from filling the link to another datacenter.
//!
//! Probes and the requests of all callers share that link. So each caller may have only a bounded
//! number of bytes on it, and the rest waits at this server.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::queues::{QUEUES, WAIT_MAX, queue_of};
use crate::acl::Secret;
use crate::api::{ApiCaller, NodeError, overloaded};
use crate::protocol::Request;
use crate::protocol::wan::{Part, WanRequest};
use crate::state::Command;

/// A link of 4 Mbit/s carries this many bytes in half a second.
const BYTES_MAX: usize = 256 << 10;
/// The assumed size of a response until the caller has received one.
const FIRST_RESPONSE_BYTES: usize = 4 << 10;

/// The queues of one server.
#[derive(Debug)]
pub(crate) struct LinkQueues(Vec<LinkQueue>);

#[derive(Debug)]
struct LinkQueue {
    room: Semaphore,
    /// The size of the latest response, used as the estimate for the next one.
    response_bytes: AtomicUsize,
    /// The size of the latest chunk of a large result, used as the estimate for the next one.
    chunk_bytes: AtomicUsize,
}

/// Counts a request as being on the link until it is dropped.
pub(crate) struct InFlight<'a> {
    latest_bytes: &'a AtomicUsize,
    _room: SemaphorePermit<'a>,
}

impl InFlight<'_> {
    pub(crate) fn answered(self, bytes: usize) {
        self.latest_bytes.store(bytes, Ordering::Relaxed);
    }
}

impl Default for LinkQueues {
    fn default() -> Self {
        let queue = |_| LinkQueue {
            room: Semaphore::new(BYTES_MAX),
            response_bytes: FIRST_RESPONSE_BYTES.into(),
            chunk_bytes: BYTES_MAX.into(),
        };
        Self((0..QUEUES).map(queue).collect())
    }
}

impl LinkQueues {
    /// Waits until the caller has room for a request of this many bytes. Blocking queries, renewals,
    /// backups and restores do not count.
    pub(crate) async fn enter(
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
        let at = queue_of((token, &caller.origin, &caller.datacenter));
        let Some(queue) = self.0.get(at).filter(|_| counts) else {
            return Ok(None);
        };
        let latest_bytes = if request.is_relay() {
            &queue.chunk_bytes
        } else {
            &queue.response_bytes
        };
        let bytes = bytes + latest_bytes.load(Ordering::Relaxed);
        let bytes = u32::try_from(bytes.min(BYTES_MAX)).unwrap_or(0);
        match timeout(WAIT_MAX, queue.room.acquire_many(bytes)).await {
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
        let queues = LinkQueues::default();
        let write = Request::Write(set("a", "", None));
        let [greedy, modest] = ["web1", "web2"].map(|node| {
            let mut caller = ApiCaller::default().in_datacenter("dc2");
            caller.origin = Some(node.into());
            caller
        });
        let enter = |caller, bytes| queues.enter(caller, &write, bytes);
        let large = enter(&greedy, BYTES_MAX * 2).await.unwrap().unwrap();
        let refusal = enter(&greedy, 1).await.err().unwrap();
        assert!(refusal.to_string().contains("the link to dc2"), "{refusal}");
        assert!(enter(&modest, 1).await.is_ok());

        large.answered(BYTES_MAX / 2);
        let _first = enter(&greedy, 1).await.unwrap();
        assert!(enter(&greedy, 1).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn chunks_of_large_results_count_too() {
        let at = ([127, 0, 0, 1], 8300).into();
        let part = Part::Result { id: 1, offset: 0 };
        let chunk = Request::Wan(WanRequest::Relay(Box::new((at, part))));
        let queues = LinkQueues::default();
        let caller = ApiCaller::default();
        let first = queues.enter(&caller, &chunk, 1).await.unwrap().unwrap();
        assert!(queues.enter(&caller, &chunk, 1).await.is_err());
        first.answered(BYTES_MAX / 4);
        let _second = queues.enter(&caller, &chunk, 1).await.unwrap();
        assert!(queues.enter(&caller, &chunk, 1).await.is_ok());
    }
}
