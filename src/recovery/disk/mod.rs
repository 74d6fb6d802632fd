//! Continues a cluster from a server's own disk, after its quorum is lost (ADR 12).
//!
//! The command with `-data-dir` and Consul's `raft/peers.json` leave a [`StoredPlan`], which the running
//! server checks like an operator's command. A recovery that has passed the check stores an [`Intent`].
//! The server's next start carries that out, before raft is opened.

mod backup;
mod error;
pub mod former;
mod intent;
mod peers_json;
pub(crate) mod pending_losses;
mod stopped;
mod stored_plan;

pub use error::RecoverError;
pub use intent::Intent;
pub use stopped::{Flags, Stopped, apply, cancel, describe, plan};
pub use stored_plan::StoredPlan;

use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::Location;
use quorate_base::log::{info, warn};
use quorate_cluster::membership::cluster_id::PREDECESSORS;
use quorate_formation::server::identity::HandedOver;

/// Name of the record of a succession that this server has to finish after a restart.
pub(crate) const SUCCESSION: &str = "succession";
/// Name of the record of the last recovery that has given this server's cluster a new id.
pub(crate) const CONTINUATION: &str = "continuation";

/// What a start has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Ordinary,
    /// A stored plan waits for its check, so the server has to start with the data that it has.
    WithStoredPlan,
}

/// A recovery that an operator has ordered, and the server that it is for.
struct Ordered {
    plan: StoredPlan,
    server: Stopped,
}

/// Makes the copy for a drill unrelated to its original, so that it calls none of that cluster's agents, and
/// none of them follows it. Call this before the start reads the stored addresses. Does blocking I/O.
pub fn detach_drill(dir: &DataDir) -> Result<(), DataDirError> {
    if !StoredPlan::is_drill(dir)? {
        return Ok(());
    }
    dir.store_peers(&[])?;
    dir.remove(PREDECESSORS)?;
    dir.remove(SUCCESSION)
}

/// Deletes a `peers.json` that was created before the server's first start, so that it is not
/// mistaken for raft data. Call this at startup before loading the raft id. Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]; the agent must not start then.
pub fn before_ids(dir: &DataDir) -> Result<(), RecoverError> {
    let Some(path) = dir.path() else {
        return Ok(());
    };
    peers_json::remove_before_first_start(dir, path)
}

/// Carries out a recovery that has passed its check, or needs none. Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]; the agent must not start then.
pub fn at_start(dir: &DataDir, now_ms: u64) -> Result<Start, RecoverError> {
    let Some(location) = dir.location() else {
        return Ok(Start::Ordinary);
    };
    if Intent::load(dir)?.is_none()
        && let Some(Ordered { plan, server }) = current_plan(dir, location)?
    {
        let Some(intent) = server.without_check(&plan)? else {
            plan.store(dir)?;
            return Ok(Start::WithStoredPlan);
        };
        intent.store(dir)?;
    }
    let Some(intent) = Intent::load(dir)? else {
        return Ok(Start::Ordinary);
    };
    warn!(target: "agent.server", former = %intent.from, cluster_id = %intent.to, backup = intent.backup,
        "continuing the cluster from this server's data");
    let done = intent.carry_out(dir, location, now_ms);
    done.map_err(|error| RecoverError::Unfinished(Box::new(error)))?;
    if intent.is_from_file {
        info!(target: "agent.server", "deleted peers.json file after successful recovery");
    }
    Ok(Start::Ordinary)
}

/// The plan that the command has stored for this data, or else the plan of today's `peers.json`.
fn current_plan(dir: &DataDir, location: &Location) -> Result<Option<Ordered>, RecoverError> {
    if let Some(plan) = StoredPlan::load(dir)? {
        let is_for_this_server = dir.known_raft_id()? == Some(plan.raft_id);
        if is_for_this_server && plan.from_file.is_none() && !is_handed_over(dir)? {
            let server = Stopped::read(dir, location)?;
            if server.cluster == plan.cluster {
                return Ok(Some(Ordered { plan, server }));
            }
        }
        dir.remove(stored_plan::RECORD)?;
    }
    if is_handed_over(dir)? {
        return Ok(None);
    }
    peers_json::plan(dir, location)
}

/// Whether this server is about to set its data aside, because another survivor has gone on.
fn is_handed_over(dir: &DataDir) -> Result<bool, RecoverError> {
    let handed_over = HandedOver::load(dir)?.map(|record| record.raft_id);
    Ok(handed_over.is_some() && handed_over == dir.known_raft_id()?)
}
