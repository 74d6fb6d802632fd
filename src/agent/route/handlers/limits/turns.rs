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
    latest: Mutex<Option<Latest>>,
}

/// The latest write.
#[derive(Debug, Clone, Copy)]
struct Latest {
    queue: usize,
    at: Instant,
    /// When the latest write for any other queue came.
    other_at: Option<Instant>,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            queues: (0..QUEUES).map(|_| Semaphore::new(WORK_MAX)).collect(),
            latest: Mutex::default(),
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

    /// Returns how long ago the latest write for another queue came.
    fn note_write(&self, queue: usize) -> Duration {
        let (at, mut latest) = (Instant::now(), lock(&self.latest));
        let other_at = latest.and_then(|it| {
            if it.queue == queue {
                it.other_at
            } else {
                Some(it.at)
            }
        });
        *latest = Some(Latest {
            queue,
            at,
            other_at,
        });
        other_at.map_or(Duration::MAX, |it| at.saturating_duration_since(it))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::time::advance;

    use super::*;
    use crate::api::ErrorKind;

    const GREEDY: Sender<'_> = ["a", "web1"];
    const MODEST: Sender<'_> = ["b", "web1"];

    /// Whether a write may begin at once.
    fn may_begin(turns: &Turns, sender: Sender<'_>, work: usize) -> bool {
        let turn = turns.turn(sender, || work).now_or_never();
        turn.transpose().unwrap().is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn greedy_caller_waits_for_its_own_work_while_another_writes() {
        let turns = Turns::default();
        assert!(may_begin(&turns, MODEST, 1));
        let large = turns.turn(GREEDY, || usize::MAX).await.unwrap();
        let refusal = turns.turn(GREEDY, || 1).await.unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::Overloaded);
        assert!(may_begin(&turns, GREEDY, 1));

        assert!(may_begin(&turns, MODEST, 1));
        assert!(!may_begin(&turns, GREEDY, 1));
        drop(large);
        assert!(may_begin(&turns, GREEDY, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn write_that_came_long_ago_holds_nobody_back() {
        let turns = Turns::default();
        for sender in [MODEST, GREEDY] {
            let _large = turns.turn(sender, || WORK_MAX).await.unwrap();
            assert!(may_begin(&turns, sender, WORK_MAX));
            advance(ALONE_AFTER).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn small_writes_stop_waiting_sooner_than_large_ones() {
        let turns = Turns::default();
        assert!(may_begin(&turns, MODEST, 1));
        let _large = turns.turn(GREEDY, || WORK_MAX).await.unwrap();
        assert!(!may_begin(&turns, GREEDY, 1));
        advance(ALONE_AFTER / 10).await;
        assert!(may_begin(&turns, GREEDY, 1));
        assert!(!may_begin(&turns, GREEDY, WORK_MAX));
    }
}
