//! Slow tests, which check that a condition holds for minutes. Only `just long` runs them, all in
//! parallel.

use tokio::sync::{Semaphore, SemaphorePermit};

mod churn;
mod clusters;
mod moved;
mod refresh;
mod replacement;
mod rounds;
mod runaway;
mod secured;
mod services;

/// Limits how many tests start or move agents at once, which is their only CPU-heavy phase.
static BUSY: Semaphore = Semaphore::const_new(3);

/// Waits for a permit to do CPU-heavy work.
async fn turn() -> SemaphorePermit<'static> {
    BUSY.acquire().await.unwrap()
}
