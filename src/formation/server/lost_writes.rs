//! Keeps the data of a server whose leader lacks writes that the server knows to be committed
//! (ADR 63). The server restarts, and joins its cluster again as a new one.

use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::error;
use quorate_base::types::{RaftId, chain};
use quorate_cluster::End;
use serde::{Deserialize, Serialize};

const RECORD: &str = "lost-writes";

/// The last such loss. The methods that take a data directory do blocking I/O.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostWrites {
    /// The raft id whose data has the writes.
    pub raft_id: RaftId,
    pub at_ms: u64,
}

impl LostWrites {
    pub fn load(dir: &DataDir) -> Result<Option<Self>, DataDirError> {
        dir.load(RECORD)
    }

    /// Records the loss, so that the next start sets the data aside. Returns how the agent has to end.
    pub async fn record(self, dir: &DataDir) -> End {
        error!(target: "agent.server", "the leader lacks writes that this server has committed");
        match dir.work(move |dir| dir.store(RECORD, &self)).await {
            Ok(()) => End::Restart,
            Err(error) => End::Failed(format!("record a loss of writes: {}", chain(&error))),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_record_of_lost_writes_are_pinned() {
        quorate_formats::pin::<super::LostWrites>("record-lost-writes");
    }
}
