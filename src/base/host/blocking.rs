//! Runs work on tokio's threads for blocking calls.

use std::sync::{Arc, Mutex};

use super::{Location, lock, propagate_panic};

/// Returns the result of `work`, or `None` if the runtime is shutting down. A panic is passed on.
///
/// Tokio's code for a task is compiled again for every type of closure and of result. So the task
/// gets a boxed closure, and returns nothing itself.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let result = Arc::new(Mutex::new(None));
    let slot = Arc::clone(&result);
    let task: Box<dyn FnOnce() + Send> = Box::new(move || *lock(&slot) = Some(work()));
    propagate_panic(tokio::task::spawn_blocking(task).await)?;
    lock(&result).take()
}

/// Runs `work`, which may block on the disk of `dir`, without stalling the runtime.
///
/// A simulated disk takes its time first, and `work` then runs on the current task.
pub async fn work_on<T: Send + 'static>(
    dir: Option<&Location>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    if let Some(files) = dir.and_then(Location::simulated) {
        files.delay().await;
        return work();
    }
    match run_blocking(work).await {
        Some(value) => value,
        // The runtime is shutting down, and is about to drop this task too.
        None => std::future::pending().await,
    }
}
