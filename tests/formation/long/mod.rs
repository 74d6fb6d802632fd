//! Tests that mostly wait for minutes, because a condition has to hold for so long. `just long`
//! runs all of them side by side; they are not part of other test runs.

use tokio::sync::{Semaphore, SemaphorePermit};

mod clusters;
mod moved;
mod refresh;
mod replacement;
mod rounds;
mod services;

/// How many tests may start or move their agents at the same time. Only that takes much processor
/// time.
static BUSY: Semaphore = Semaphore::const_new(3);

/// Waits until this test may use the processor. Dropping the permit ends its turn.
async fn turn() -> SemaphorePermit<'static> {
    BUSY.acquire().await.unwrap()
}
