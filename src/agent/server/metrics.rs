//! Records elections, and the leader's contact with its followers, in the metrics.

use std::time::Duration;

use crate::raft::{Raft, ServerState, Status};
use crate::telemetry::series;

/// How often raft's status is sampled. Watching every change would add overhead to each write. An
/// election between two samples still shows as a new term.
const EVERY: Duration = Duration::from_millis(500);

/// Runs until raft has stopped.
pub(crate) async fn run(raft: Raft) {
    let (mut stood_in, mut won_in) = (None, None);
    loop {
        let status = raft.status();
        if status.state == ServerState::Shutdown {
            return;
        }
        let has_stood = matches!(status.state, ServerState::Candidate | ServerState::Leader);
        if has_stood && stood_in.replace(status.term) != Some(status.term) {
            series::RAFT_CANDIDATE.count();
        }
        if status.is_leader() {
            if won_in.replace(status.term) != Some(status.term) {
                series::RAFT_LEADER.count();
            }
            record_contacts(&status);
        }
        tokio::time::sleep(EVERY).await;
    }
}

fn record_contacts(status: &Status) {
    let followers = status.voters().filter(|voter| voter.id != status.id);
    for ago in followers.filter_map(|voter| voter.last_answer) {
        series::RAFT_LAST_CONTACT.record(ago);
    }
}
