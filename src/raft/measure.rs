//! Records metrics about writes and elections.

use std::time::Instant;

use quorate_base::telemetry::series;
use quorate_state::Command;

use super::status::{ServerState, Status};

/// Starts timing a write. Call the returned closure once the write is applied.
pub(super) fn write(command: &Command) -> impl FnOnce() + use<> {
    let of_kind = match command {
        Command::KvSet { .. }
        | Command::KvDelete { .. }
        | Command::KvDeleteTree { .. }
        | Command::KvLock { .. } => Some(&series::KVS_APPLY),
        Command::Acl(_) => Some(&series::ACL_APPLY),
        Command::Txn(_) => Some(&series::TXN_APPLY),
        Command::Register(_) => Some(&series::CATALOG_REGISTER),
        Command::Deregister(_) => Some(&series::CATALOG_DEREGISTER),
        Command::BeginSession(_) | Command::EndSession(_) => Some(&series::SESSION_APPLY),
        _ => None,
    };
    let started = Instant::now();
    move || {
        let took = started.elapsed();
        series::RAFT_APPLY.count();
        series::RAFT_COMMIT_TIME.record(took);
        if let Some(series) = of_kind {
            series.record(took);
        }
    }
}

/// Counts how many elections this node has started, and how many it has won.
///
/// The counts come from samples of the raft status. An election can begin and end between two
/// samples, so elections are detected by a change of term.
#[derive(Debug, Default)]
pub(super) struct Elections {
    last_started: Option<u64>,
    last_won: Option<u64>,
}

impl Elections {
    /// Updates the election metrics from `status`. On the leader, also measures how long ago each
    /// of the other voters responded.
    pub(super) fn record(&mut self, status: &Status) {
        let has_started = matches!(status.state, ServerState::Candidate | ServerState::Leader);
        if has_started && self.last_started.replace(status.term) != Some(status.term) {
            series::RAFT_CANDIDATE.count();
        }
        if !status.is_leader() {
            return;
        }
        if self.last_won.replace(status.term) != Some(status.term) {
            series::RAFT_LEADER.count();
        }
        let followers = status.voters().filter(|voter| voter.id != status.id);
        for ago in followers.filter_map(|voter| voter.last_answer) {
            series::RAFT_LAST_CONTACT.record(ago);
        }
    }
}
