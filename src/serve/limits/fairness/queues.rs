//! The queues in which a greedy caller's requests wait.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::host::lock;
use crate::serve::limits::Sender;

/// Callers are hashed to this many queues, so nothing grows with their number or needs removing.
pub(super) const QUEUES: usize = 1_024;
/// Less than `rpc_hold_timeout`, so that a client agent gets the refusal before it gives up.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(4);

pub(super) fn queue_of(caller: impl Hash) -> usize {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(caller);
    usize::try_from(hash >> 32).unwrap_or_default() % QUEUES
}

pub(super) fn queue_of_sender(sender: Sender<'_>) -> usize {
    queue_of([sender.accessor, sender.node])
}

/// Tells whether a caller has the server to itself.
#[derive(Debug, Default)]
pub(super) struct Arrivals(Mutex<Option<Latest>>);

/// The latest request.
#[derive(Debug, Clone, Copy)]
struct Latest {
    queue: usize,
    at: Instant,
    /// When the latest request for any other queue came.
    other_at: Option<Instant>,
}

impl Arrivals {
    /// Notes a request, and returns how long ago the latest one for another queue came.
    pub(super) fn note(&self, queue: usize, at: Instant) -> Duration {
        let mut latest = lock(&self.0);
        let other_at = latest.and_then(|previous| {
            if previous.queue == queue {
                previous.other_at
            } else {
                Some(previous.at)
            }
        });
        *latest = Some(Latest {
            queue,
            at,
            other_at,
        });
        other_at.map_or(Duration::MAX, |other| at.saturating_duration_since(other))
    }
}
