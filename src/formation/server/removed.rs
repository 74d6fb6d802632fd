//! Remembers on disk that an operator removed this server from its cluster. The server then refuses
//! to start again with the same data directory.

use quorate_autojoin::why::Readiness;
use quorate_base::datadir::DataDir;
use quorate_base::telemetry::rfc3339;
use quorate_base::types::{ClusterId, RaftId, Reason};
use quorate_state::RemovalEntry;
use serde::{Deserialize, Serialize};

use super::ServerError;

/// Name of a file in the data directory. The file records that an operator removed this server.
pub const RECORD: &str = "removed";

/// The stored record of a removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    pub cluster: ClusterId,
    pub entry: RemovalEntry,
}

impl Verdict {
    /// One line for the operator: who removed the server, when, and what to do.
    pub fn message(&self, dir: &DataDir) -> String {
        let RemovalEntry { removal, index } = &self.entry;
        let through = removal.through.as_ref();
        let through = through.map_or_else(String::new, |name| format!(", through {name}"));
        format!(
            "removed: an operator removed this server (raft id {}) from cluster {} at {}{through} \
             (raft index {index}); it cannot rejoin with this data; to join as a new server, {}",
            removal.raft_id,
            self.cluster,
            rfc3339(removal.at_ms),
            dir.reset_advice()
        )
    }
}

/// Fails if an operator has removed this server from its cluster. Does blocking I/O.
///
/// # Errors
/// `Refused`, or the record cannot be read.
pub fn check(dir: &DataDir, raft_id: RaftId) -> Result<(), ServerError> {
    let verdict: Option<Verdict> = dir.load(RECORD)?;
    match verdict.filter(|verdict| verdict.entry.removal.raft_id == raft_id) {
        Some(verdict) => Err(ServerError::Refused(verdict.message(dir))),
        None => Ok(()),
    }
}

/// Converts the removal message to a readiness status. Drops the `removed: ` prefix, because it
/// would repeat the reason code.
pub fn readiness_of(message: &str) -> Readiness {
    let line = message.strip_prefix("removed: ").unwrap_or(message);
    Readiness::new(Reason::Removed, line)
}

#[cfg(test)]
mod tests {
    use quorate_state::Removal;

    use super::*;

    fn verdict() -> Verdict {
        let removal = Removal {
            raft_id: RaftId::new(1),
            through: Some("n2".parse().unwrap()),
            at_ms: 1_735_787_045_678,
        };
        let entry = RemovalEntry { removal, index: 57 };
        let cluster = ClusterId::new(7);
        Verdict { cluster, entry }
    }

    #[test]
    fn removed_server_refuses_to_start_with_details() {
        let dir = DataDir::memory();
        assert!(check(&dir, RaftId::new(1)).is_ok());
        dir.store(RECORD, &verdict()).unwrap();
        let entry = check(&dir, RaftId::new(1)).unwrap_err().to_string();
        for part in [
            "removed: ",
            "2025-01-02T03:04:05.678Z",
            "through n2",
            "index 57",
            "move",
        ] {
            assert!(entry.contains(part), "{part}: {entry}");
        }
        assert_eq!(entry.lines().count(), 1);
    }

    #[test]
    fn removal_reason_matches_start_error() {
        let message = verdict().message(&DataDir::memory());
        let entry = readiness_of(&message);
        assert_eq!(entry.reason, Reason::Removed);
        assert_eq!(format!("{}: {}", entry.reason, entry.line), message);
    }

    #[test]
    fn removal_of_other_raft_id_is_ignored() {
        let dir = DataDir::memory();
        dir.store(RECORD, &verdict()).unwrap();
        assert!(check(&dir, RaftId::new(2)).is_ok());
    }

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<Verdict>("record-removed");
    }
}
