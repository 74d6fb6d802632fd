//! Polls several queries, and reports the changes as a stream.
//!
//! ```no_run
//! # extern crate quorate_discovery as quorate_providers;
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use quorate_providers::watch::Watch;
//! use quorate_providers::{Io, Query};
//!
//! let mut watch = Watch::new(Io::real())
//!     .with_query(Query::parse("provider=dns name=peers.example")?)
//!     .with_query(Query::parse("provider=static addrs=10.0.0.1")?)
//!     .with_cache("/var/lib/example/peers")
//!     .start();
//! while let Some(update) = watch.next().await {
//!     for contact in &update.added {
//!         println!("{} has {contact}", update.query);
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Each query has its own task, time limit and interval, so a slow or failing query does not delay
//! the others. An address is reported as removed only when a fully successful lookup no longer
//! finds it. Failed and partial lookups remove nothing. Each [`Update`] says how old its addresses
//! are.
//!
//! After a complete answer, the query is repeated at the refresh interval, or sooner if the
//! answer's TTL is shorter. After an error or a partial answer, [`Retry`] selects either the delay
//! that the API requested or exponential backoff. Every delay has jitter, so that many agents do
//! not ask at the same moment.

mod cache;
mod pace;
mod source;
#[cfg(test)]
mod tests;
mod update;

pub use cache::CacheError;
pub use update::Update;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::{Io, Limits, Query, Registry};

#[cfg(doc)]
use crate::Retry;

use self::cache::Cache;

/// How many updates may wait for a slow reader. When the queue is full, the lookups wait.
const UPDATES_MAX: usize = 16;

/// The default refresh interval.
const REFRESH: Duration = Duration::from_mins(5);

/// A watch that is being configured.
#[derive(Debug)]
pub struct Watch {
    shared: Shared,
    queries: Vec<Query>,
}

/// What all queries of a watch share.
#[derive(Debug, Clone)]
struct Shared {
    registry: Registry,
    io: Io,
    limits: Limits,
    refresh: Duration,
    cache: Option<Arc<Cache>>,
}

impl Watch {
    /// A watch with the providers of this build, the default [`Limits`], a refresh every five
    /// minutes, and no cache.
    pub fn new(io: Io) -> Self {
        Self {
            shared: Shared {
                registry: Registry::builtin(),
                io,
                limits: Limits::default(),
                refresh: REFRESH,
                cache: None,
            },
            queries: Vec::new(),
        }
    }

    /// Adds a query to poll. Queries are numbered from zero in the order added, and
    /// [`Update::source`] holds that number.
    #[must_use]
    pub fn with_query(mut self, query: Query) -> Self {
        self.queries.push(query);
        self
    }

    /// Uses these providers.
    #[must_use]
    pub fn with_registry(mut self, registry: Registry) -> Self {
        self.shared.registry = registry;
        self
    }

    /// Sets the limits of each lookup.
    #[must_use]
    pub const fn with_limits(mut self, limits: Limits) -> Self {
        self.shared.limits = limits;
        self
    }

    /// Sets the time between two successful lookups; at least a second.
    #[must_use]
    pub fn with_refresh(mut self, refresh: Duration) -> Self {
        self.shared.refresh = refresh.max(pace::REFRESH_MIN);
        self
    }

    /// Caches each query's last complete answer in `folder`. After a restart, the watch reports the
    /// cached answer at once, marked as old.
    ///
    /// Each query has one file of at most 4 MiB, with mode 0600. The file holds the redacted query
    /// and each host's address, port, id, zone and name, but no tags. A file is ignored if it is
    /// damaged or belongs to another query.
    #[must_use]
    pub fn with_cache(mut self, folder: impl Into<PathBuf>) -> Self {
        self.shared.cache = Some(Arc::new(Cache::new(folder.into())));
        self
    }

    /// Starts a task for each query.
    ///
    /// # Panics
    /// If called outside of a Tokio runtime.
    pub fn start(self) -> Changes {
        let (sender, receiver) = mpsc::channel(UPDATES_MAX);
        let mut tasks = JoinSet::new();
        for (index, query) in self.queries.into_iter().enumerate() {
            let state = Update::new(index, query);
            tasks.spawn(source::run(state, self.shared.clone(), sender.clone()));
        }
        Changes {
            receiver,
            _tasks: tasks,
        }
    }
}

/// The stream of changes. Dropping it ends all lookups.
#[derive(Debug)]
pub struct Changes {
    receiver: mpsc::Receiver<Update>,
    _tasks: JoinSet<()>,
}

impl Changes {
    /// Waits for the next update. Returns `None` if the watch has no queries, or once all of them
    /// have failed permanently.
    ///
    /// # Cancel safety
    /// No update is lost.
    pub async fn next(&mut self) -> Option<Update> {
        self.receiver.recv().await
    }
}
