//! Keeps a greedy caller's writes from queueing up in front of everybody else's.
//!
//! Raft serves writes in the order of their arrival. So while several callers write, each may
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
/// How long the limit lasts after another caller's last write, for a write of [`WORK_MAX`]. For a
/// smaller write it ends proportionally sooner, because such writes delay others little, and the
/// limit can halve their rate.
const ALONE_AFTER: Duration = Duration::from_secs(1);
/// Less than `rpc_hold_timeout`, so that a client agent gets the refusal before it gives up.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// The queues of one server.
#[derive(Debug)]
pub(in crate::agent::route) struct Turns {
    queues: Vec<Semaphore>,
    /// The queue of the latest write, and since when all writes have been for that queue.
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
    /// Waits until the sender may begin a write, whose work counts until the result is dropped.
    /// `work` is called only if another caller has written lately.
    pub(super) async fn turn(
        &self,
        sender: Sender<'_>,
        work: impl FnOnce() -> usize,
    ) -> Result<Option<SemaphorePermit<'_>>, NodeError> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(sender);
        let own = usize::try_from(hash >> 32).unwrap_or_default() % QUEUES;
        let alone_for = self.note_write(own);
        let Some(queue) = self.queues.get(own).filter(|_| alone_for < ALONE_AFTER) else {
            return Ok(None);
        };
        let [work, most] =
            [work().clamp(1, WORK_MAX), WORK_MAX].map(|it| u32::try_from(it).unwrap_or(1));
        if alone_for >= ALONE_AFTER * work / most {
            return Ok(None);
        }
        match timeout(WAIT_MAX, queue.acquire_many(work)).await {
            Ok(Ok(turn)) => Ok(Some(turn)),
            _ => Err(overloaded("too many writes of this caller are waiting")),
        }
    }

    /// Returns for how long all writes have been for this queue.
    fn note_write(&self, queue: usize) -> Duration {
        let (now, mut latest) = (Instant::now(), lock(&self.latest));
        if latest.0 != queue {
            *latest = (queue, now);
        }
        now.saturating_duration_since(latest.1)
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
        let turn = |sender, work| turns.turn(sender, move || work);
        let large = turn(greedy, usize::MAX).await.unwrap();
        assert!(turn(greedy, 1).now_or_never().is_none());
        drop(turn(modest, 1).now_or_never().unwrap().unwrap());
        let refusal = turn(greedy, 1).await.unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::Overloaded);
        assert!(matches!(turn(greedy, 1).now_or_never(), Some(Ok(None))));

        drop((large, turn(modest, 1).await.unwrap()));
        drop(turn(greedy, 1).now_or_never().unwrap().unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn small_writes_stop_waiting_sooner_than_large_ones() {
        let turns = Turns::default();
        let turn = |work| turns.turn(["a", "web1"], move || work);
        let _large = turn(WORK_MAX).await.unwrap();
        assert!(turn(1).now_or_never().is_none());
        tokio::time::advance(ALONE_AFTER / 10).await;
        assert!(matches!(turn(1).now_or_never(), Some(Ok(None))));
        assert!(turn(WORK_MAX).now_or_never().is_none());
    }
}
