//! The interface through which the DNS server reads the agent's catalogue and clock.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::state::{Answer, Query};

/// The result of a catalogue query, with its staleness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The query result.
    pub answer: Arc<Answer>,
    /// How stale the result may be: the time since the responding server's last contact with the
    /// leader.
    pub age: Duration,
}

/// Read access to the catalogue.
pub trait Catalog: Send + Sync + 'static {
    /// Queries the catalogue. If `is_stale` is set, any server may answer. Otherwise the leader
    /// must answer.
    fn find(&self, query: Query, is_stale: bool) -> BoxFuture<'_, Result<Found, String>>;

    /// The wall clock, in milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;
}
