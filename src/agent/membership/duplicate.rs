//! Shuts this agent down if it runs on a copy of a live member's data directory.
//!
//! The agent exits only if it is certainly the copy: another agent responded with the same node id
//! and started earlier. In addition, one of these must hold:
//!
//! - No other member accepts this agent.
//! - The conflict appeared before this agent finished its first round of joins. A member that
//!   accepts this agent may then simply have started at the same time and met the copy first.
//!
//! Otherwise the agent reports `node-id-conflict` and keeps retrying, because the other agent may
//! yet be stopped.

use std::sync::Arc;

use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::evidence::Evidence;
use crate::agent::common::End;
use crate::gossip::{Conflict, ConflictKind, Gossip, RefusedBy, SeenConflict};

/// Shuts the agent down if it turns out to run on a copy of a live member's data directory. Runs
/// until that happens or gossip shuts down.
pub(crate) async fn run(
    gossip: Gossip,
    mut evidence: watch::Receiver<Evidence>,
    is_id_configured: bool,
    end: mpsc::Sender<End>,
) {
    let mut conflicts = gossip.conflicts();
    let mut members = gossip.watch_servers();
    let mut first_round_ended = None;
    loop {
        // Clone the list so that the watch channel's lock is released. Gossip cannot publish while
        // the lock is held, so calling into gossip below could deadlock.
        let seen = Arc::clone(&conflicts.borrow_and_update());
        let is_alone = gossip.is_alone();
        if evidence.borrow_and_update().is_first_round_over {
            first_round_ended.get_or_insert_with(Instant::now);
        }
        let is_certain = |seen: &&SeenConflict| {
            is_copy(&seen.conflict)
                && (is_alone || first_round_ended.is_none_or(|at| seen.first_seen < at))
        };
        if let Some(SeenConflict { conflict, .. }) = seen.iter().find(is_certain) {
            let advice = advice(is_id_configured);
            let why = format!("node-id-conflict: {conflict}; {advice}");
            let _already_ending = end.try_send(End::Failed(why));
            return;
        }
        tokio::select! {
            Ok(()) = conflicts.changed() => {}
            Ok(()) = members.changed() => {}
            Ok(()) = evidence.changed(), if first_round_ended.is_none() => {}
            else => return,
        }
    }
}

/// Advice for the operator about a duplicate node id. If the id is set in the configuration, that
/// setting is to blame. Otherwise the data directory was copied.
const fn advice(is_id_configured: bool) -> &'static str {
    if is_id_configured {
        "a live agent has the node id that is configured here: remove node_id (-node-id) from the \
         configuration, or set a different id"
    } else {
        "this data directory is a copy of a live agent's: move it aside, and the agent starts as a \
         new one"
    }
}

/// Returns whether this agent was refused by an older process with the same node id. That indicates
/// that this agent runs on a copied data directory.
fn is_copy(conflict: &Conflict) -> bool {
    conflict.kind == ConflictKind::NodeId
        && conflict.refused_by == Some(RefusedBy::Other)
        && conflict.theirs.node_id == conflict.ours.node_id
        && conflict.theirs.generation.is_some()
        && conflict.theirs.generation < conflict.ours.generation
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_id_advice_depends_on_id_source() {
        let (configured, stored) = (advice(true), advice(false));
        assert!(configured.contains("node_id (-node-id)") && !configured.contains("directory"));
        assert!(stored.contains("directory") && !stored.contains("node_id"));
    }
}
