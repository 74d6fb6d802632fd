//! Runs work on tokio's threads for blocking calls.

use std::sync::{Arc, Mutex};

use super::{lock, propagate_panic};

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
