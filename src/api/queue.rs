//! Lets tasks wait in a [`Queue`].

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::host::lock;
use quorate_state::limits::CallerId;
use quorate_state::limits::queue::{Claim, FirstRequest, Queue, Waiter};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// A handle to a queue. Clones share it.
#[derive(Debug, Clone)]
pub struct FairQueue(Arc<Mutex<Queue<oneshot::Sender<Turn>>>>);

/// Counts a request as in progress until it is dropped.
#[derive(Debug)]
pub struct Turn {
    queue: FairQueue,
    claim: Option<Claim>,
}

impl FairQueue {
    pub fn new(capacity: usize, first_request: FirstRequest) -> Self {
        Self(Arc::new(Queue::new(capacity, first_request).into()))
    }

    /// Waits until the request may start. Returns `None` if that takes longer than `wait`.
    pub async fn enter(&self, caller: CallerId, cost: usize, wait: Duration) -> Option<Turn> {
        let claim = Claim {
            caller,
            cost: cost.max(1),
        };
        let started = {
            let mut queue = lock(&self.0);
            if queue.try_start(claim) {
                return Some(self.turn(claim));
            }
            let (wake, started) = oneshot::channel();
            queue.wait(Waiter { claim, wake });
            started
        };
        // Boxed, so that requests which do not wait do not pay for the size of the timer.
        Box::pin(timeout(wait, started)).await.ok()?.ok()
    }

    fn turn(&self, claim: Claim) -> Turn {
        Turn {
            queue: self.clone(),
            claim: Some(claim),
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        // Turns of requests that have given up end in this loop. Dropping them would recurse.
        let mut abandoned = Vec::new();
        while let Some(claim) = self.claim.take().or_else(|| abandoned.pop()) {
            let started = lock(&self.queue.0).end(claim);
            for Waiter { claim, wake } in started {
                if let Err(mut turn) = wake.send(self.queue.turn(claim)) {
                    abandoned.extend(turn.claim.take());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use quorate_state::limits::WAIT_MAX;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_that_give_up_pass_their_turn_on() {
        let queue = FairQueue::new(1, FirstRequest::Waits);
        let enter = || queue.enter(CallerId::default(), 1, WAIT_MAX);
        let running = enter().await.unwrap();
        assert!(enter().await.is_none());
        for _ in 0..50_000 {
            assert!(enter().now_or_never().is_none());
        }
        let (last, ()) = tokio::join!(enter(), async { drop(running) });
        assert!(last.is_some());
    }
}
