//! The tasks of an agent. Each has a name and stops with the agent.
//!
//! If a task panics, the agent exits with an error that names the task: an agent must not run half
//! broken.

pub mod runtime;

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Why an agent exited on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// The agent left the cluster, as an operator asked.
    Left,
    /// The agent must be restarted with the same configuration. Either this server took part in a
    /// failed cluster bootstrap, and deletes the leftover raft state when it starts. Or the cluster
    /// that this agent knew was replaced, and it starts without any memory of that cluster.
    Restart,
    /// A part of the agent failed; the text says which part and why.
    Failed(String),
}

/// Spawns the agent's tasks and tells them when to stop. All clones manage the same tasks.
#[derive(Debug, Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    panics: mpsc::Sender<&'static str>,
    ends: mpsc::Sender<End>,
}

/// Receives the reason for which a task ends the agent.
#[derive(Debug)]
pub struct Endings {
    panics: mpsc::Receiver<&'static str>,
    ends: mpsc::Receiver<End>,
}

impl Endings {
    /// Waits until a task asks the agent to end, or panics.
    pub async fn next(&mut self) -> End {
        tokio::select! {
            Some(end) = self.ends.recv() => end,
            Some(task) = self.panics.recv() => End::Failed(format!("task `{task}` panicked")),
            else => std::future::pending().await,
        }
    }
}

impl Tasks {
    /// Creates an empty task set.
    pub fn new() -> (Self, Endings) {
        let (panic_sender, panics) = mpsc::channel(1);
        let (end_sender, ends) = mpsc::channel(4);
        let tasks = Self {
            tracker: TaskTracker::new(),
            stop: CancellationToken::new(),
            panics: panic_sender,
            ends: end_sender,
        };
        (tasks, Endings { panics, ends })
    }

    /// Asks the agent to end or to restart. This has no effect if it is ending already.
    pub fn end_agent(&self, end: End) {
        let _already_ending = self.ends.try_send(end);
    }

    /// Runs a future until it completes or the agent stops, whichever comes first.
    pub fn spawn(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(name, Box::pin(work), self.stop.clone());
    }

    /// Runs a future that is not cancelled on shutdown. The future must watch [`Self::stopping`]
    /// and return on its own, because [`Self::stop`] waits for it.
    pub fn spawn_to_end(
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
                let _first_panic_wins = panics.try_send(name);
            }
        });
    }

    /// A token that is cancelled when the agent stops.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Signals every task to stop and waits for all of them to finish.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// Stores a value, and wakes the receivers only if it differs from the last one.
pub fn publish<T: PartialEq>(sender: &tokio::sync::watch::Sender<T>, value: T) {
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
        let expected = End::Failed("task `doomed` panicked".to_owned());
        assert_eq!(died.next().await, expected);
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
