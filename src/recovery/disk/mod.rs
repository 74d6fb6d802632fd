//! Continues a cluster from a server's own disk, after its quorum is lost (ADR 12).
//!
//! The command on a running server, the command with `-data-dir`, and Consul's `raft/peers.json` all
//! just store an [`Intent`]. The server's next start carries it out, before raft is opened.

mod backup;
mod error;
pub mod former;
mod intent;
mod peers_json;
mod stopped;

pub use error::RecoverError;
pub use intent::Intent;
pub use stopped::{Stopped, apply, describe, plan};

use quorate_base::datadir::DataDir;
use quorate_base::log::{info, warn};

/// Name of the record of a succession that this server has to finish after a restart.
pub(crate) const SUCCESSION: &str = "succession";
/// Name of the record of the last recovery that has given this server's cluster a new id.
pub(crate) const CONTINUATION: &str = "continuation";

/// Deletes a `peers.json` that was created before the server's first start, so that it is not
/// mistaken for raft data. Call this at startup before loading the raft id. Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]; the agent must not start then.
pub fn before_ids(dir: &DataDir) -> Result<(), RecoverError> {
    let Some(path) = dir.path() else {
        return Ok(());
    };
    peers_json::remove_before_first_start(path)
}

/// Carries out the stored recovery, or else the one that `peers.json` asks for. Does blocking I/O.
///
/// # Errors
/// See [`RecoverError`]; the agent must not start then.
pub fn at_start(dir: &DataDir, now_ms: u64) -> Result<(), RecoverError> {
    let Some(path) = dir.path() else {
        return Ok(());
    };
    if Intent::load(dir)?.is_none() {
        peers_json::store_intent(dir, path)?;
    }
    let Some(intent) = Intent::load(dir)? else {
        return Ok(());
    };
    warn!(target: "agent.server", former = %intent.from, cluster_id = %intent.to, backup = intent.backup,
        "continuing the cluster from this server's data");
    let done = intent.carry_out(dir, path, now_ms);
    done.map_err(|error| RecoverError::Unfinished(Box::new(error)))?;
    if intent.is_from_file {
        info!(target: "agent.server", "deleted peers.json file after successful recovery");
    }
    Ok(())
}
