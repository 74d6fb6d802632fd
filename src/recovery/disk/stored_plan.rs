//! The record of a recovery that was ordered while its server was stopped, and that has not been checked
//! yet. The methods do blocking I/O.

use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::types::{ClusterId, Named, RaftId};
use serde::{Deserialize, Serialize};

use super::{Intent, peers_json};

/// Name of the record.
pub(super) const RECORD: &str = "stored-plan";

/// What an operator has asked of a server's next start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPlan {
    /// The plan counts only for the data that it was made for.
    pub(super) cluster: ClusterId,
    pub(super) raft_id: RaftId,
    #[serde(default)]
    pub is_forced: bool,
    /// Whether the disk is a copy, from which an unrelated cluster starts without any check.
    #[serde(default)]
    pub is_drill: bool,
    /// What `peers.json` asks for, if the plan comes from that file.
    #[serde(default)]
    pub(crate) from_file: Option<Intent>,
}

impl StoredPlan {
    pub(crate) fn load(dir: &DataDir) -> Result<Option<Self>, DataDirError> {
        Ok(dir.load(RECORD)?.map(|Named(plan)| plan))
    }

    pub(super) fn is_drill(dir: &DataDir) -> Result<bool, DataDirError> {
        Ok(Self::load(dir)?.is_some_and(|plan| plan.is_drill))
    }

    pub(super) fn store(&self, dir: &DataDir) -> Result<(), DataDirError> {
        dir.store(RECORD, &Named(self))
    }

    /// Removes the plan and `peers.json`, and returns whether there was either.
    pub(crate) fn cancel(dir: &DataDir) -> Result<bool, DataDirError> {
        let had_file = peers_json::remove(dir)?;
        let had_plan = Self::load(dir)?.is_some();
        if had_plan {
            dir.remove(RECORD)?;
        }
        Ok(had_file || had_plan)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_record_of_a_stored_plan_are_pinned() {
        quorate_formats::pin::<super::Named<super::StoredPlan>>("record-stored-plan");
    }
}
