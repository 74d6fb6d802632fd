//! Keeps a greedy caller's writes from queueing up in front of everybody else's.
//!
//! Raft serves writes in the order of their arrival. So while several callers write, each may
//! have only a bounded amount of work in raft's queue, and the rest waits here. Very large writes
//! always wait for each other, because a queue of those would take seconds to drain.
//!
//! Writes that have waited begin in rounds. If each began as soon as another had ended, they would
//! reach raft one by one, and their many small syncs would use up the disks and CPUs instead.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout};

use super::queues::{Arrivals, QUEUES, WAIT_MAX, queue_of_sender};
use crate::api::{NodeError, overloaded};
use crate::host::lock;
use crate::serve::limits::Sender;

/// How much work a caller may have in progress, in units of one small write.
const WORK_MAX: usize = 32;
/// The time between two rounds: longer than a write takes on a fast disk, so the servers get a pause.
const ROUND: Duration = Duration::from_millis(4);
/// How long the limit lasts after another caller's last write, for a write of [`WORK_MAX`]. For a
/// smaller write it ends proportionally sooner, because such writes delay others little, and the
/// limit can halve their rate.
const ALONE_AFTER: Duration = Duration::from_secs(1);

/// Counts a write as in progress until it is dropped.
pub(crate) type Turn<'a> = Result<Option<SemaphorePermit<'a>>, NodeError>;

fn permits(work: usize) -> u32 {
    u32::try_from(work.clamp(1, WORK_MAX)).unwrap_or(1)
}

/// The queues of one server.
#[derive(Debug)]
pub(crate) struct Turns {
    queues: Vec<Semaphore>,
    writers: Arrivals,
    /// When the latest round began, or the next one will.
    round: Mutex<Instant>,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            queues: (0..QUEUES).map(|_| Semaphore::new(WORK_MAX)).collect(),
            writers: Arrivals::default(),
            round: Instant::now().into(),
        }
    }
}

impl Turns {
    /// Waits until the sender may begin a write, whose work counts until the result is dropped.
    /// `work` is called only if another caller has written lately.
    pub(crate) async fn turn(&self, sender: Sender<'_>, work: impl FnOnce() -> usize) -> Turn<'_> {
        let own = queue_of_sender(sender);
        let alone_for = self.writers.note(own, Instant::now());
        if alone_for >= ALONE_AFTER {
            return Ok(None);
        }
        let work = work();
        if alone_for >= ALONE_AFTER * permits(work) / permits(WORK_MAX) {
            return Ok(None);
        }
        self.wait(own, work).await
    }

    /// Waits until the sender has no other counted write in progress, even if it is alone.
    pub(crate) async fn whole_turn(&self, sender: Sender<'_>) -> Turn<'_> {
        let own = queue_of_sender(sender);
        self.writers.note(own, Instant::now());
        self.wait(own, WORK_MAX).await
    }

    async fn wait(&self, queue: usize, work: usize) -> Turn<'_> {
        let Some(queue) = self.queues.get(queue) else {
            return Ok(None);
        };
        if let Ok(turn) = queue.try_acquire_many(permits(work)) {
            return Ok(Some(turn));
        }
        let Ok(Ok(turn)) = timeout(WAIT_MAX, queue.acquire_many(permits(work))).await else {
            return Err(overloaded("too many writes of this caller are waiting"));
        };
        sleep_until(self.next_round()).await;
        Ok(Some(turn))
    }

    fn next_round(&self) -> Instant {
        let now = Instant::now();
        let mut round = lock(&self.round);
        if *round <= now {
            *round = now.max(*round + ROUND);
        }
        *round
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use futures_util::future::join_all;
    use tokio::time::{advance, sleep};

    use super::*;
    use crate::api::ErrorKind;

    const GREEDY: Sender<'_> = Sender::new("a", "web1");
    const MODEST: Sender<'_> = Sender::new("b", "web1");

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
    async fn writes_that_have_waited_begin_together() {
        let turns = Turns::default();
        let start = Instant::now();
        assert!(may_begin(&turns, MODEST, 1));
        let write = async |n| {
            let _turn = turns.turn(GREEDY, || 1).await.unwrap();
            let began = start.elapsed();
            sleep(Duration::from_millis(1) * (1 + n % 3)).await;
            began
        };
        let began = join_all((0..3 * permits(WORK_MAX)).map(write)).await;
        let rounds = [0, 1, 2].map(|n| [ROUND * n; WORK_MAX]);
        assert_eq!(began, rounds.concat());
    }

    #[tokio::test(start_paused = true)]
    async fn very_large_writes_of_a_caller_that_is_alone_wait_for_each_other() {
        let turns = Turns::default();
        let first = turns.whole_turn(GREEDY).await.unwrap();
        turns.whole_turn(GREEDY).await.unwrap_err();
        assert!(may_begin(&turns, MODEST, 1));
        drop(first);
        assert!(turns.whole_turn(GREEDY).await.unwrap().is_some());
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
