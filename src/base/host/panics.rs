//! Helpers for dealing with a panic in another task or thread.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::task::JoinError;

/// Locks a mutex even if another thread panicked while holding it. Use this function only if a
/// panic cannot leave the data half updated.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a task's result, or `None` if the task was aborted. If the task panicked, the caller
/// panics too, so that the agent exits instead of running with a part missing.
pub fn propagate_panic<T>(ended: Result<T, JoinError>) -> Option<T> {
    match ended.map_err(JoinError::try_into_panic) {
        Ok(result) => Some(result),
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_aborted)) => None,
    }
}
