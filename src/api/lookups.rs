//! Keeps the results of recent lookups of services, although no read waits for them.
//!
//! The same services are asked for again and again, and rarely change. So a server computes such a
//! result only once, and a client only asks whether its copy is still current. A DNS answer with three
//! addresses then costs the same for a service of any size.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::host::lock;

use super::{ROW_BYTES, Slot};

/// How long a result is kept at most. Fetching it again that often costs little, and an idle agent
/// holds nothing.
const LIFETIME: Duration = Duration::from_secs(10);
/// The results may take the agent's memory divided by this.
const MEMORY_DIVISOR: usize = 32;

/// The slots of recent lookups. Clones share them.
#[derive(Debug, Clone)]
pub struct RecentLookups {
    kept: Arc<Mutex<Kept>>,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Kept {
    slots: Vec<Arc<Slot>>,
    bytes: usize,
}

impl RecentLookups {
    /// For an agent with this many bytes of memory.
    pub fn new(memory: usize) -> Self {
        Self {
            kept: Arc::default(),
            bytes_max: memory / MEMORY_DIVISOR,
        }
    }

    /// Keeps a slot that has just got its first result, if there is room.
    pub fn keep(&self, slot: &Arc<Slot>) {
        // Made-up names would otherwise take the room of services that exist.
        let Some((_, data)) = slot.latest().filter(|(_, data)| !data.is_empty()) else {
            return;
        };
        let bytes = data.held_bytes() + ROW_BYTES;
        let mut kept = lock(&self.kept);
        if kept.bytes + bytes > self.bytes_max {
            return;
        }
        if kept.slots.is_empty() {
            let kept = Arc::downgrade(&self.kept);
            tokio::spawn(async move {
                tokio::time::sleep(LIFETIME).await;
                drop(kept.upgrade().map(|kept| std::mem::take(&mut *lock(&kept))));
            });
        }
        kept.bytes += bytes;
        kept.slots.push(Arc::clone(slot));
    }
}
