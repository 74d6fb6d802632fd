//! Chooses the voter that takes over from a leader that stops, leaves or drains.

use std::cmp::Reverse;

use super::Peer;
use crate::types::RaftId;

/// How long a server is expected to run. A later variant means longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outlook {
    /// The server has announced its stop, or is not alive in gossip.
    Stops,
    /// The server's machine has a notice of its cloud.
    Drains,
    Stays,
}

/// A voter other than this server.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) peer: Peer,
    pub(crate) outlook: Outlook,
}

/// Of the voters that answer, the one that runs longest, and then has the longest log. `None` leaves
/// the choice to raft, because all voters stay or none answers.
pub(crate) fn next_leader(voters: &[Candidate]) -> Option<RaftId> {
    if voters.iter().all(|voter| voter.outlook == Outlook::Stays) {
        return None;
    }
    let answering = voters.iter().filter(|voter| voter.peer.is_answering);
    let best = answering.max_by_key(|voter| {
        (
            voter.outlook,
            voter.peer.matched,
            Reverse(voter.peer.last_answer),
        )
    });
    best.map(|voter| voter.peer.raft_id)
}
