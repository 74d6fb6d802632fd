//! Stops a server that an operator has removed from its cluster.
//!
//! A removed server is not told, because raft no longer talks to it. It hears no leader and
//! therefore probes the other servers, which know of the removal from the replicated state.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use tracing::{error, info};

use super::Parts;
use crate::agent::common::{End, chain};
use crate::agent::server::removed::{RECORD, Verdict, as_said};

/// How long a removed server still answers requests, so that probes see the reason. Chosen: probes
/// usually come every second.
const SHOWN_FOR: Duration = Duration::from_secs(1);

/// Runs until this server finds out that it was removed.
pub(crate) async fn run(parts: Arc<Parts>) {
    if let Some(said) = parts.peers.removed().await
        && let Some(cluster) = parts.membership.cluster()
    {
        stop(&parts, Verdict { cluster, said }).await;
    }
}

/// Shows the reason first, while the API still answers. Then writes the record, and leaves gossip,
/// so that the others do not see a failed server.
async fn stop(parts: &Parts, verdict: Verdict) {
    let why = verdict.prose(&parts.dir);
    parts.why.remove(as_said(&why)).await;
    let stored = parts.dir.work(move |dir| dir.store(RECORD, &verdict)).await;
    if let Err(error) = stored {
        error!(target: "agent.server", error = %chain(&error),
            "cannot record the removal; the next start asks again");
    }
    info!(target: "agent.server", reason = RECORD, "leaving the cluster");
    tokio::join!(parts.gossip.leave(), sleep(SHOWN_FOR));
    let _already_ending = parts.end.try_send(End::Failed(why));
}
