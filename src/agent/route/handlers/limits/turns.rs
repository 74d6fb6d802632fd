//! Keeps a greedy caller's writes from queueing up in front of everybody else's.
//!
//! Raft serves writes in the order of their arrival. So while several callers use a server, each may
//! have only a bounded amount of work in raft's queue, and the rest waits here.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use super::Sender;
use crate::api::{NodeError, overloaded};
use crate::host::lock;

/// Callers are hashed to this many queues, so nothing grows with their number or needs removing.
const QUEUES: usize = 1_024;
/// How much work a caller may have in progress, in units of one small write.
pub(super) const WORK_MAX: usize = 16;
/// A caller that has had the server to itself for this long does not wait. Smaller work needs only its
/// share of this time. It delays others little, and agents send a request every few seconds, each of
/// which would otherwise halve a bulk writer's rate for a second.
const ALONE_AFTER: Duration = Duration::from_secs(1);
/// Less than `rpc_hold_timeout`, so that a client agent gets the refusal before it gives up.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// The queues of one server.
#[derive(Debug)]
pub(in crate::agent::route) struct Turns {
    queues: Vec<Semaphore>,
    /// The queue of the latest request, and since when all requests have been for that queue.
    latest: Mutex<(usize, Instant)>,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            queues: (0..QUEUES).map(|_| Semaphore::new(WORK_MAX)).collect(),
            latest: (QUEUES, Instant::now()).into(),
        }
    }
}

impl Turns {
    /// The sender's queue, or `None` if nobody else uses the server.
    pub(super) fn queue_of(&self, sender: Sender<'_>) -> Option<Queue<'_>> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(sender);
        let (own, now) = (usize::try_from(hash >> 32).ok()? % QUEUES, Instant::now());
        let mut latest = lock(&self.latest);
        if latest.0 != own {
            *latest = (own, now);
        }
        let alone_for = now.saturating_duration_since(latest.1);
        let room = self.queues.get(own).filter(|_| alone_for < ALONE_AFTER)?;
        Some(Queue { room, alone_for })
    }
}

/// Where one caller's writes wait.
pub(super) struct Queue<'a> {
    room: &'a Semaphore,
    /// How long ago another caller's last request came.
    alone_for: Duration,
}

impl<'a> Queue<'a> {
    /// Waits until the caller may begin this much work, which counts until the result is dropped.
    pub(super) async fn turn(self, work: usize) -> Result<Option<SemaphorePermit<'a>>, NodeError> {
        let [work, most] =
            [work.clamp(1, WORK_MAX), WORK_MAX].map(|it| u32::try_from(it).unwrap_or(1));
        if self.alone_for >= ALONE_AFTER * work / most {
            return Ok(None);
        }
        match timeout(WAIT_MAX, self.room.acquire_many(work)).await {
            Ok(Ok(turn)) => Ok(Some(turn)),
            _ => Err(overloaded("too many writes of this caller are waiting")),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::api::ErrorKind;

    #[tokio::test(start_paused = true)]
    async fn greedy_caller_waits_for_its_own_work_unless_it_is_alone() {
        let (turns, greedy, modest) = (Turns::default(), ["a", "web1"], ["b", "web1"]);
        let turn = |sender, work| turns.queue_of(sender).unwrap().turn(work);
        let large = turn(greedy, usize::MAX).await.unwrap();
        assert!(turn(greedy, 1).now_or_never().is_none());
        drop(turn(modest, 1).now_or_never().unwrap().unwrap());
        let refusal = turn(greedy, 1).await.unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::Overloaded);
        assert!(turns.queue_of(greedy).is_none());

        drop((large, turn(modest, 1).await.unwrap()));
        drop(turn(greedy, 1).now_or_never().unwrap().unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn small_writes_stop_waiting_sooner_than_large_ones() {
        let turns = Turns::default();
        let turn = |work| turns.queue_of(["a", "web1"]).unwrap().turn(work);
        let _large = turn(WORK_MAX).await.unwrap();
        assert!(turn(1).now_or_never().is_none());
        tokio::time::advance(ALONE_AFTER / 10).await;
        assert!(matches!(turn(1).now_or_never(), Some(Ok(None))));
        assert!(turn(WORK_MAX).now_or_never().is_none());
    }
}
