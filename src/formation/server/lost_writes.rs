//! Keeps the data of a server whose leader lacks writes that the server knows to be committed, and
//! reports the loss (ADR 63). The server restarts, and joins its cluster again as a new one.

use quorate_api::warnings::Warnings;
use quorate_base::datadir::owner::former_folder;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::error;
use quorate_base::telemetry::rfc3339;
use quorate_base::types::duration::millis;
use quorate_base::types::{RaftId, Warning, WarningCode, chain};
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

    /// Raises the warning for a recent loss.
    pub async fn report(dir: &DataDir, warnings: &Warnings, now_ms: u64) {
        let code = WarningCode::WritesLost;
        if let Ok(Some(loss)) = dir.work(Self::load).await
            && now_ms.saturating_sub(loss.at_ms) < millis(code.clear_after())
        {
            warnings.note(code, loss.warning());
        }
    }

    fn warning(self) -> Warning {
        Warning::new(
            format!(
                "at {} this server found that the cluster has lost acknowledged writes, as after a \
                 revert of another server's disk",
                rfc3339(self.at_ms)
            ),
            format!(
                "The folder {} in this server's data directory still has them. To read them, follow \
                 \"Revert a server\" in the manual. Repeat recent revocations of tokens and nodes.",
                former_folder(self.raft_id)
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_record_of_lost_writes_are_pinned() {
        quorate_formats::pin::<super::LostWrites>("record-lost-writes");
    }
}
