//! The servers that may get the data and a vote, where no certificate decides that. The agent
//! adds those that its operator has named, and servers tell each other theirs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::types::NodeId;
use tokio::time::Instant;

/// How long a server counts after it was last added. So one that has left can return.
const ADMITTED_FOR: Duration = Duration::from_hours(1);

/// The servers that one server admits. They count by id, because another machine may get the address.
#[derive(Debug, Default)]
pub struct AdmittedServers {
    added_at: Mutex<BTreeMap<NodeId, Instant>>,
    is_enforced: AtomicBool,
}

impl AdmittedServers {
    pub fn add(&self, servers: impl IntoIterator<Item = NodeId>) {
        let now = Instant::now();
        lock(&self.added_at).extend(servers.into_iter().map(|id| (id, now)));
    }

    pub fn enforce(&self, is_enforced: bool) {
        self.is_enforced.store(is_enforced, Ordering::Relaxed);
    }

    /// Returns `None` if every server is admitted.
    pub fn all(&self) -> Option<BTreeSet<NodeId>> {
        if !self.is_enforced.load(Ordering::Relaxed) {
            return None;
        }
        let mut all = lock(&self.added_at);
        all.retain(|_, at| at.elapsed() < ADMITTED_FOR);
        Some(all.keys().copied().collect())
    }
}
