//! Polls several queries, and reports the changes as a stream.
//!
//! ```no_run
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
//! Each query has its own task, time limit and interval, so one that hangs or fails does not delay
//! the others. A contact stays until a complete answer lacks it: errors and partial answers remove
//! nothing, and an [`Update`] says how old the information is.
//!
//! After a complete answer, the next lookup follows after the refresh interval, or earlier if the
//! answer is valid for less time. After an error or a partial answer, it follows when [`Retry`]
//! says, or after a delay that doubles each time. Jitter is added to each delay, so that many
//! agents do not ask at the same moment.

mod cache;
#[cfg(test)]
mod fleet;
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

    /// Adds a query. [`Update::source`] is its number, counted from zero.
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

    /// Stores the last complete answer of each query in a file in this directory, with mode 0600
    /// and at most 4 MiB. It contains addresses, ports, ids, zones and names, and the query with
    /// its secrets masked, but no tags. At the next start it is reported at once, marked as old. A
    /// damaged file, or one of another query, is ignored.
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
