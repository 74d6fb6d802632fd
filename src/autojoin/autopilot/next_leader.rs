//! Chooses the voter that takes over from a leader that stops, leaves or drains.

use std::cmp::Reverse;

use quorate_base::types::RaftId;

use super::Peer;

/// How long a server is expected to run. A later variant means longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outlook {
    /// The server is not alive in gossip. A leader that has left gossip does not learn who leaves
    /// after it, so if all servers leave, one of those has to remove the others.
    Gone,
    /// The server stops or leaves.
    Stops,
    /// The server's machine has a notice of its cloud.
    Drains,
    Stays,
}

/// A voter other than this server.
#[derive(Debug, Clone)]
pub struct Candidate {
    pub peer: Peer,
    pub outlook: Outlook,
}

/// The voter that takes over from a leader with the outlook `own`: of those that answer and outlast
/// it, the one that runs longest, and then has the longest log. Without one the leader keeps its role,
/// because servers that end together would only pass it around.
pub fn next_leader(own: Outlook, voters: &[Candidate]) -> Option<RaftId> {
    let fit = voters
        .iter()
        .filter(|voter| voter.peer.is_answering && voter.outlook > own);
    let best = fit.max_by_key(|voter| {
        (
            voter.outlook,
            voter.peer.matched,
            Reverse(voter.peer.last_answer),
        )
    });
    best.map(|voter| voter.peer.raft_id)
}
