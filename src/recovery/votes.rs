//! Keeps a server out of elections while it knows that its cluster was recovered elsewhere (ADR 89).
//!
//! Raft lets a server vote by itself for some seconds after it has heard from a quorum. This task
//! decides about all other votes, and asks the former peers and the store first.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, Named, Warning, WarningCode, chain};
use quorate_cluster::membership::conflicts;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::restore::hold;
use crate::server::ServerRecovery;

/// How long a vote waits for servers and for a store that do not answer.
const ASKING_TIME: Duration = Duration::from_secs(1);
/// How often a server without a leader asks although no vote waits, so that it can name the cause.
const ASKING_INTERVAL: Duration = Duration::from_secs(5);
/// How often it looks whether it has a leader again.
const PAUSE: Duration = Duration::from_secs(1);

const RECORD: &str = "successor";

/// The successor that a server has met. It is stored, because that successor may be restarting when
/// this server asks again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct KnownSuccessor {
    of: ClusterId,
    successor: ClusterId,
}

/// The successor of `own` that this server has met since it last had a leader. Does blocking I/O.
pub(crate) fn known_successor(dir: &DataDir, own: ClusterId) -> Option<ClusterId> {
    let Named(known): Named<KnownSuccessor> = dir.load(RECORD).ok()??;
    (known.of == own).then_some(known.successor)
}

/// Runs until the agent stops.
pub(crate) async fn guard(server: &ServerRecovery) {
    let mut ids = server.cluster.membership.watch();
    let Ok(Some(own)) = ids.wait_for(Option::is_some).await.map(|id| *id) else {
        return;
    };
    let successor = server.dir.work(move |dir| known_successor(dir, own)).await;
    let guard = Guard {
        server,
        own,
        successor,
    };
    guard.run().await;
}

struct Guard<'a> {
    server: &'a ServerRecovery,
    own: ClusterId,
    successor: Option<ClusterId>,
}

impl Guard<'_> {
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    async fn run(mut self) {
        let raft = &self.server.raft;
        let gate = raft.vote_gate();
        let mut is_vote_waiting = true;
        loop {
            let pause = if raft.votes_unchecked() {
                // Servers that did not know of the successor have elected a leader, so the operator decides.
                self.set_successor(None).await;
                gate.allow();
                raft.lost_quorum().await;
                PAUSE
            } else if self.is_replaced().await {
                gate.withhold();
                is_vote_waiting = true;
                sleep(PAUSE).await;
                continue;
            } else {
                if is_vote_waiting {
                    gate.allow();
                }
                ASKING_INTERVAL
            };
            is_vote_waiting = timeout(pause, gate.wanted()).await.is_ok();
        }
    }

    async fn is_replaced(&mut self) -> bool {
        let backups = &self.server.backups;
        if self.successor.is_none() && !backups.state().is_fenced {
            let asking = async { tokio::join!(self.ask_servers(), self.ask_store()).0 };
            let found = Box::pin(asking).await;
            self.set_successor(found).await;
        }
        let warning = self.successor.map(|next| abstains(self.own, next));
        let warnings = &self.server.warnings;
        warnings.set_from(RECORD, WarningCode::ClusterReplaced, warning);
        self.successor.is_some() || backups.state().is_fenced
    }

    /// Returns the first successor that answers. A server that is silent delays no other answer.
    async fn ask_servers(&self) -> Option<ClusterId> {
        let server = self.server;
        let asked: FuturesUnordered<BoxFuture<'_, Option<ClusterId>>> = FuturesUnordered::new();
        for addr in server.known_servers() {
            asked.push(self.successor_at(addr).boxed());
        }
        // A successor on other machines is found through `retry_join`.
        let through_gossip = async {
            conflicts::sources_tried(server.cluster.evidence.clone()).await;
            let met = server
                .met()
                .into_keys()
                .map(|agent| server.servers_of(agent));
            let servers = join_all(met.collect::<Vec<_>>()).await.concat();
            let asked = servers.into_iter().map(|addr| self.successor_at(addr));
            let answers = join_all(asked.collect::<Vec<_>>()).await;
            answers.into_iter().flatten().next()
        };
        asked.push(through_gossip.boxed());
        let mut found = asked.filter_map(std::future::ready);
        timeout(ASKING_TIME, found.next()).await.ok()?
    }

    async fn successor_at(&self, addr: SocketAddr) -> Option<ClusterId> {
        let successor = self.server.contact(addr).await?.successor_of(self.own)?;
        // If each of the two names the other as replaced, neither yields until an operator chooses.
        let predecessors = self.server.cluster.membership.predecessors();
        (!predecessors.contains(successor)).then_some(successor)
    }

    /// Stops this server if the store has a signed record of its replacement.
    async fn ask_store(&self) {
        let server = self.server;
        let Some(stores) = &server.stores else {
            return;
        };
        let reading = async { stores.first().await?.manifest().await };
        if let Ok(Ok(Some(manifest))) = timeout(ASKING_TIME, Box::pin(reading)).await
            && manifest.proves_replaced(self.own, &server.as_server())
        {
            hold::set_fenced(server, self.own, true).await;
        }
    }

    async fn set_successor(&mut self, successor: Option<ClusterId>) {
        if self.successor == successor {
            return;
        }
        self.successor = successor;
        let ServerRecovery { dir, warnings, .. } = self.server;
        warnings.set_from(RECORD, WarningCode::ClusterReplaced, None);
        let of = self.own;
        let stored = dir.work(move |dir| store(dir, of, successor)).await;
        if let Err(error) = stored {
            warn!(target: "agent", error = %chain(&error), "cannot record the successor of this cluster");
        }
    }
}

fn store(dir: &DataDir, of: ClusterId, successor: Option<ClusterId>) -> Result<(), DataDirError> {
    match successor {
        Some(successor) => dir.store(RECORD, &Named(KnownSuccessor { of, successor })),
        None => dir.remove(RECORD),
    }
}

fn abstains(own: ClusterId, successor: ClusterId) -> Warning {
    Warning::new(
        format!(
            "cluster {own} was recovered elsewhere as {successor}, so this server does not vote"
        ),
        "Run `quorate operator raft recover` here. It compares the two, and shows how to keep either.",
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_record_of_a_successor_are_pinned() {
        quorate_formats::pin::<super::Named<super::KnownSuccessor>>("record-successor");
    }
}
