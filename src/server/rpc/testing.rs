//! Helpers for the tests of several crates.

use std::sync::Arc;

use quorate_base::host::Real;

use super::{Identity, Limits, Pool};

/// A pool on the real network, with the default limits.
pub fn pool(identity: Identity) -> Pool {
    Pool::new(None, Arc::new(Real), identity, Limits::default())
}
