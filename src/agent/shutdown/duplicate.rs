//! Shuts this agent down if it runs on a copy of a live member's data directory.
//!
//! The agent exits only if it is certainly the copy: another agent responded with the same node id
//! and started earlier. In addition, one of these must hold:
//!
//! - No other member accepts this agent.
//! - The conflict appeared before this agent finished its first round of joins. A member that
//!   accepts this agent may then simply have started at the same time and met the copy first.
//! - This agent is a server of a cluster, and has had no contact with a quorum since its start. The
//!   members that accept it may be the other servers of a drill.
//!
//! Otherwise the agent reports `node-id-conflict` and keeps retrying, because the other agent may
//! yet be stopped.
//!
//! A server also records the conflict, and does not start again. Its service manager would otherwise
//! restart it until the original stops for a moment, and it would then take the original's vote. For
//! the same reason, a client whose machine is in a list gives up its key, and asks to enrol as a new machine.
//! The servers then keep the name for the original while the list shows it running.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::datadir::DataDir;
use quorate_base::log::warn;
use quorate_base::types::{NodeId, RaftId, chain};
use quorate_cluster::{Cluster, End};
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_gossip::{Conflict, ConflictKind, RefusedBy, SeenConflict};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::error::AgentError;

const RECORD: &str = "duplicate";

/// Records that another live server had this server's ids. It does not apply to new ids.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Duplicate {
    node_id: NodeId,
    raft_id: RaftId,
    other: SocketAddr,
}

impl Duplicate {
    /// The original gets this advice too if its copy has started first.
    fn advice(self, dir: &DataDir) -> String {
        let reset = dir.reset_advice();
        let dir = dir.path().map_or_default(PathBuf::from);
        format!(
            "this server has met a running server with its node id at {}, so it takes its data \
             directory for a copy, and no longer starts with it. To join as a new server, \
             {reset}. To use this data instead, first stop the other server for good, or cut this one \
             off from that cluster, and then run `rm '{}'`",
            self.other,
            dir.join(format!("{RECORD}.record")).display()
        )
    }
}

/// Fails if this server has ever stopped as a copy under these ids. Does blocking I/O.
pub(crate) fn check(dir: &DataDir, node_id: NodeId, raft_id: RaftId) -> Result<(), AgentError> {
    match dir.load::<Duplicate>(RECORD)? {
        Some(found) if found.node_id == node_id && found.raft_id == raft_id => {
            let why = format!("node-id-conflict: {}", found.advice(dir));
            Err(AgentError::Refused(why))
        }
        _ => Ok(()),
    }
}

/// Shuts the agent down if it turns out to run on a copy of a live member's data directory. Runs
/// until that happens or gossip shuts down.
pub(crate) async fn run(
    cluster: Cluster,
    config: Arc<Config>,
    dir: DataDir,
    joiner: Option<Arc<Joiner>>,
) {
    let Some(conflict) = until_certain(&cluster).await else {
        return;
    };
    let dir = &dir;
    let is_id_configured = config.node_id.is_some();
    if let Some(joiner) = &joiner
        && joiner.stored.context.borrow().machine.is_some()
        && !is_id_configured
        && joiner.stored.give_up_key().await.is_ok()
    {
        warn!(target: "agent", error = %conflict, "this data directory is a copy of a live agent's, so this machine has to enrol by itself");
        cluster.tasks.end_agent(End::Restart);
        return;
    }
    let own = cluster.gossip.own();
    let mut advice = advice(is_id_configured, dir);
    // A blank server with a configured id may be a replacement that has started early.
    if let Some(server) = own.server()
        && (own.cluster.is_some() || !is_id_configured)
    {
        let found = Duplicate {
            node_id: own.node_id,
            raft_id: server.raft_id,
            other: conflict.theirs.addr,
        };
        match dir.work(move |dir| dir.store(RECORD, &found)).await {
            Ok(()) => advice = found.advice(dir),
            Err(error) => {
                warn!(target: "agent", error = %chain(&error), "cannot record that this server is a copy");
            }
        }
    }
    let why = format!("node-id-conflict: {conflict}; {advice}");
    cluster.tasks.end_agent(End::Failed(why));
}

/// Returns the conflict that shows this agent to be the copy, or `None` once gossip has shut down.
async fn until_certain(cluster: &Cluster) -> Option<Conflict> {
    let (gossip, raft) = (&cluster.gossip, cluster.raft());
    let mut evidence = cluster.evidence.clone();
    let mut conflicts = gossip.conflicts();
    let mut members = gossip.watch_servers();
    let mut first_round_ended = None;
    let mut asked = BTreeSet::new();
    loop {
        // Clone the list so that the watch channel's lock is released. Gossip cannot publish while
        // the lock is held, so calling into gossip below could deadlock.
        let seen = Arc::clone(&conflicts.borrow_and_update());
        let is_alone = gossip.is_alone();
        let awaits_quorum =
            raft.is_some_and(|raft| !raft.has_met_quorum()) && gossip.own().cluster.is_some();
        if evidence.borrow_and_update().is_first_round_over {
            first_round_ended.get_or_insert_with(Instant::now);
        }
        for SeenConflict {
            conflict,
            first_seen,
            ..
        } in seen.iter()
        {
            let is_early = first_round_ended.is_none_or(|at| *first_seen < at);
            let addr = conflict.theirs.addr;
            match conflict.refused_by.filter(|_| has_older_process(conflict)) {
                Some(RefusedBy::Other) if is_alone || is_early || awaits_quorum => {
                    return Some(conflict.clone());
                }
                // Gossip asks too, but by then several copies may have elected a leader. The answer
                // arrives as a conflict.
                Some(RefusedBy::Third) if awaits_quorum && asked.insert(addr) => {
                    gossip.is_own_id_used_at(addr).await;
                }
                _ => {}
            }
        }
        tokio::select! {
            Ok(()) = conflicts.changed() => {}
            Ok(()) = members.changed() => {}
            Ok(()) = evidence.changed(), if first_round_ended.is_none() => {}
            else => return None,
        }
    }
}

/// Advice for the operator about a duplicate node id. If the id is set in the configuration, that
/// setting is to blame. Otherwise the data directory was copied.
fn advice(is_id_configured: bool, dir: &DataDir) -> String {
    if is_id_configured {
        "a live agent has the node id that is configured here: remove node_id (-node-id) from the \
         configuration, or set a different id"
            .to_owned()
    } else {
        let reset = dir.reset_advice();
        format!("this data directory is a copy of a live agent's; to join as a new one, {reset}")
    }
}

/// Whether the other party is an older process with the same node id.
fn has_older_process(conflict: &Conflict) -> bool {
    conflict.kind == ConflictKind::NodeId
        && conflict.theirs.node_id == conflict.ours.node_id
        && conflict.theirs.generation.is_some()
        && conflict.theirs.generation < conflict.ours.generation
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<Duplicate>("record-duplicate");
    }

    #[test]
    fn duplicate_id_advice_depends_on_id_source() {
        let dir = DataDir::memory();
        let (configured, stored) = (advice(true, &dir), advice(false, &dir));
        assert!(configured.contains("node_id (-node-id)") && !configured.contains("directory"));
        assert!(stored.contains("directory") && !stored.contains("node_id"));
    }
}
