//! Restarts this agent with a higher generation if an earlier run of it had a fast clock.
//!
//! A generation comes from the clock and from the data directory. Without the directory, a new
//! process may get a lower one than the member list has for its node id, and is refused as
//! outdated. The restart gives it the rank that it would have had with correct clocks, so the
//! rules for copies (ADR 11) still protect a process that is alive.

use std::sync::Arc;

use quorate_base::datadir::DataDir;
use quorate_base::log::warn;
use quorate_base::types::Announcement;
use quorate_cluster::{Cluster, End};
use quorate_gossip::{Conflict, ConflictKind, Gossip, RefusedBy};

/// Runs until it asks for the restart, or gossip shuts down.
pub(crate) async fn run(cluster: Cluster, dir: DataDir) {
    let gossip = &cluster.gossip;
    let mut conflicts = gossip.conflicts();
    let own = gossip.own();
    conflicts.mark_changed();
    while conflicts.changed().await.is_ok() {
        let seen = Arc::clone(&conflicts.borrow_and_update());
        let found = seen
            .iter()
            .find_map(|it| Some((higher(&own, &it.conflict)?, it.conflict.theirs.addr)));
        if let Some((generation, addr)) = found
            && !was_admitted(gossip, &own)
            && !gossip.is_own_id_used_at(addr).await
        {
            match dir.work(move |dir| dir.store_generation(generation)).await {
                Ok(()) => {
                    warn!(target: "agent", %addr,
                        "a former process with this node id has a later start time; restarting to replace it");
                    cluster.tasks.end_agent(End::Restart);
                    return;
                }
                Err(error) => warn!(target: "agent", %error, "cannot store the generation"),
            }
        }
    }
}

/// The generation of another process with this node id, if it is higher and a third member has
/// refused this agent for it. A process that meets this agent itself is no former one.
fn higher(own: &Announcement, conflict: &Conflict) -> Option<u64> {
    let is_it = conflict.kind == ConflictKind::NodeId
        && conflict.refused_by == Some(RefusedBy::Third)
        && conflict.theirs.node_id == Some(own.node_id);
    let generation = conflict.theirs.generation;
    generation.filter(|theirs| is_it && *theirs > own.generation)
}

/// Whether this process has been a member of a cluster. If so, the other process has replaced it,
/// and this one's data may be outdated.
fn was_admitted(gossip: &Gossip, own: &Announcement) -> bool {
    let members = gossip.members();
    let mut others = members
        .iter()
        .filter(|member| member.info.node_id != own.node_id);
    others.any(|member| member.info.cluster.is_some())
}
