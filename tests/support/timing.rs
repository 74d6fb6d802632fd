//! Bounds on wall time. The tests of two packages include this file by its path.

use std::time::Duration;

/// Prints how long something took beside its bound.
///
/// A busy machine can exceed any bound, so only the benchmark `just timings` enforces it.
#[track_caller]
pub(crate) fn record_time(took: Duration, bound: Duration) {
    let place = std::panic::Location::caller();
    println!("{place}: {took:.1?}, of at most {bound:?}");
    if std::env::var_os("QUORATE_TIMINGS").is_some() {
        assert!(took < bound, "took {took:?}, more than {bound:?}");
    }
}
