//! Lets concurrent consistent reads share one confirmation of leadership.
//!
//! Before serving a consistent read, the leader asks a quorum to confirm that it still leads. This
//! check must start after the read arrives. A new read therefore cannot use a check that is already
//! running. It waits for the next check, together with any other new reads.

use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::{Mutex, OnceCell};

use super::error::ReadError;

type Confirmed = Result<(), ReadError>;

/// Groups consistent reads into batches that share one leadership check. One check runs at a time.
#[derive(Debug, Default)]
pub(super) struct ReadBatches {
    /// Newly arrived reads wait on this cell. It will hold the result of this node's next
    /// leadership check.
    open: ArcSwap<OnceCell<Confirmed>>,
    in_flight: Mutex<()>,
}

impl ReadBatches {
    /// Confirms that this node is still the leader, using a check that starts after this call.
    /// `confirm` performs such a check.
    ///
    /// Concurrent callers share a check, so only one caller's `confirm` runs. If that caller is
    /// cancelled, another caller's `confirm` runs instead.
    pub(super) async fn join<F: Future<Output = Confirmed>>(
        &self,
        confirm: impl FnOnce() -> F,
    ) -> Confirmed {
        let batch = self.open.load_full();
        let run = || async {
            let _in_flight = self.in_flight.lock().await;
            self.open.compare_and_swap(&batch, Arc::default());
            confirm().await
        };
        batch.get_or_init(run).await.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn reads_that_arrive_during_a_confirmation_share_the_next_one() {
        let batches = ReadBatches::default();
        let (confirm, confirmed) = oneshot::channel();
        let mut first = pin!(batches.join(|| confirmed.map(Result::unwrap)));
        let mut second = pin!(batches.join(|| ready(Err(ReadError::NoQuorum))));
        let mut third = pin!(batches.join(pending));
        assert_eq!(first.as_mut().now_or_never(), None);
        assert_eq!(second.as_mut().now_or_never(), None);
        assert_eq!(third.as_mut().now_or_never(), None);
        confirm.send(Ok(())).unwrap();
        assert_eq!(first.now_or_never(), Some(Ok(())));
        assert_eq!(second.now_or_never(), Some(Err(ReadError::NoQuorum)));
        assert_eq!(third.now_or_never(), Some(Err(ReadError::NoQuorum)));
    }

    #[test]
    fn cancelled_read_does_not_block_its_batch() {
        let batches = ReadBatches::default();
        let [mut first, mut second] = [(); 2].map(|()| Box::pin(batches.join(pending)));
        let mut third = pin!(batches.join(|| ready(Ok(()))));
        assert_eq!(first.as_mut().now_or_never(), None);
        assert_eq!(second.as_mut().now_or_never(), None);
        assert_eq!(third.as_mut().now_or_never(), None);
        drop(first);
        assert_eq!(second.as_mut().now_or_never(), None);
        drop(second);
        assert_eq!(third.now_or_never(), Some(Ok(())));
    }
}
