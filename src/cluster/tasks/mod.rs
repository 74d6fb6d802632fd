//! The tasks of an agent. Each has a name and stops with the agent.
//!
//! If a task panics, the agent exits with an error that names the task: an agent must not run half
//! broken.

pub(crate) mod runtime;

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Spawns the agent's tasks and tells them when to stop. All clones manage the same tasks.
#[derive(Debug, Clone)]
pub(crate) struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    panics: mpsc::Sender<String>,
}

impl Tasks {
    /// Creates an empty task set. The returned receiver gets the name of a task that panics.
    pub(crate) fn new() -> (Self, mpsc::Receiver<String>) {
        let (panics, died) = mpsc::channel(1);
        let tasks = Self {
            tracker: TaskTracker::new(),
            stop: CancellationToken::new(),
            panics,
        };
        (tasks, died)
    }

    /// Runs a future until it completes or the agent stops, whichever comes first.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        self.spawn_boxed(name, Box::pin(work), self.stop.clone());
    }

    /// Runs a future that is not cancelled on shutdown. The future must watch [`Self::stopping`]
    /// and return on its own, because [`Self::stop`] waits for it.
    pub(crate) fn spawn_to_end(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        self.spawn_boxed(name, Box::pin(work), CancellationToken::new());
    }

    /// Not generic, because tokio's code for a task is compiled again for every type of future.
    fn spawn_boxed(
        &self,
        name: &'static str,
        work: BoxFuture<'static, ()>,
        stop: CancellationToken,
    ) {
        let panics = self.panics.clone();
        self.tracker.spawn(async move {
            let work = stop.run_until_cancelled(work);
            if AssertUnwindSafe(work).catch_unwind().await.is_err() {
                // A full channel means that another panic is already shutting down the agent.
                let _first_panic_wins = panics.try_send(name.to_owned());
            }
        });
    }

    /// A token that is cancelled when the agent stops.
    pub(crate) fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Signals every task to stop and waits for all of them to finish.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// Stores a value, and wakes the receivers only if it differs from the last one.
pub(crate) fn publish<T: PartialEq>(sender: &tokio::sync::watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let has_changed = *current != value;
        *current = value;
        has_changed
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_is_reported_with_task_name() {
        let (tasks, mut died) = Tasks::new();
        tasks.spawn("doomed", async { panic!("on purpose") });
        assert_eq!(died.recv().await.as_deref(), Some("doomed"));
        tasks.stop().await;
    }

    #[tokio::test]
    async fn stop_cancels_pending_task() {
        let (tasks, _died) = Tasks::new();
        tasks.spawn("patient", std::future::pending());
        tasks.stop().await;
        assert!(tasks.stopping().is_cancelled());
    }
}
