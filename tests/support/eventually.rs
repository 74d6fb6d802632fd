//! Waits for conditions that no event reports. The tests of two packages include this file by its
//! path.

use std::future::Future;
use std::time::{Duration, Instant};

/// How long a test waits. It is far above every time limit of the product, so that only a hang
/// fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(40);
/// The pause between attempts grows, so that a long wait leaves the CPU to the agents.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Polls until `ask` returns a value. On timeout, panics with the description `what`.
///
/// Use it only for the state of other processes.
pub(crate) async fn eventually<T, F>(what: &str, ask: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    within(PATIENCE, what, ask).await
}

/// Like [`eventually`], for something that the product may take longer for.
pub(crate) async fn within<T, F>(limit: Duration, what: &str, mut ask: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    // Benchmarks, which are optimised builds, and `just ci timings` measure their waits.
    let is_measured = !cfg!(debug_assertions) || std::env::var_os("QUORATE_TIMINGS").is_some();
    let pause_max = if is_measured { PAUSE_MIN } else { PAUSE_MAX };
    let found = tokio::time::timeout(limit, async {
        let began = Instant::now();
        loop {
            if let Some(found) = ask().await {
                return found;
            }
            tokio::time::sleep((began.elapsed() / 10).clamp(PAUSE_MIN, pause_max)).await;
        }
    });
    found
        .await
        .unwrap_or_else(|_| panic!("did not happen within {limit:?}: {what}"))
}
