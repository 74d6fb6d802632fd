//! Which servers are about to stop: those that have told this leader so, and those that drain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::types::{CLOUD_NOTICE, ENDING, Member, RaftId};
use quorate_gossip::members::has_raft_id;
use quorate_raft::{Peer, Raft};
use quorate_state::{CheckEntry, State};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// How long a server counts as stopping, unless it restarts. By then it is unhealthy.
const STOP_TIME: Duration = Duration::from_secs(5);

/// After a restore, the catalog may list an earlier machine under the server's name, with its notice.
fn cloud_notice(state: &State, server: &Peer) -> Option<CheckEntry> {
    let notice = state.node_check(&server.name, CLOUD_NOTICE);
    notice.filter(|_| state.node_id(&server.name) == Some(server.node_id))
}

/// The servers that drain because of a notice of their cloud, according to the catalog.
pub fn draining_servers(raft: &Raft) -> BTreeSet<RaftId> {
    let state = raft.shared_state();
    let servers = raft.status().peers.into_iter();
    let draining = servers.filter(|server| cloud_notice(&state, &server.peer).is_some());
    draining.map(|server| server.id).collect()
}

/// Whether the catalog says that this server's machine is in its last seconds.
pub fn is_ending(raft: &Raft) -> bool {
    let status = raft.status();
    let own = status.peer(status.id);
    let notice = own.and_then(|own| cloud_notice(&raft.shared_state(), &own.peer));
    notice.is_some_and(|entry| entry.check.kind == ENDING)
}

/// Passes announcements from the server port to autopilot.
#[derive(Debug, Default)]
pub struct StoppingServers {
    announced: Mutex<BTreeMap<RaftId, Stop>>,
    waiting: Mutex<Vec<oneshot::Sender<()>>>,
    wake: Notify,
}

#[derive(Debug)]
struct Stop {
    at: Instant,
    /// The generation of the process that stops.
    generation: u64,
}

impl StoppingServers {
    /// Returns once autopilot has had the chance to move the server's vote.
    pub async fn announce(&self, server: RaftId, generation: u64) {
        let (waiter, round) = oneshot::channel();
        let at = Instant::now();
        lock(&self.announced).insert(server, Stop { at, generation });
        lock(&self.waiting).push(waiter);
        self.wake.notify_one();
        let _ended_or_late = tokio::time::timeout(STOP_TIME, round).await;
    }

    /// Waits for the next announcement.
    pub async fn announced(&self) {
        self.wake.notified().await;
    }

    /// Begins a round of autopilot. The servers that wait now go on when the result is dropped.
    pub fn begin_round(&self) -> Vec<oneshot::Sender<()>> {
        std::mem::take(&mut lock(&self.waiting))
    }

    /// The servers that have announced a stop, and have no later process among the `members`.
    pub fn ids(&self, members: &[Member]) -> BTreeSet<RaftId> {
        let mut announced = lock(&self.announced);
        announced.retain(|id, stop| {
            let is_later = |member: &Member| {
                has_raft_id(member, *id) && member.info.generation > stop.generation
            };
            stop.at.elapsed() < STOP_TIME && !members.iter().any(is_later)
        });
        announced.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt as _;
    use quorate_base::types::MemberStatus;
    use quorate_base::types::testing::server;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn restart_ends_a_stop() {
        let mut members = [server(1, "s1", MemberStatus::Alive)];
        let id = members[0].info.server().unwrap().raft_id;
        let stopping = StoppingServers::default();
        stopping
            .announce(id, members[0].info.generation)
            .now_or_never();
        assert_eq!(stopping.ids(&members), [id].into());
        Arc::make_mut(&mut members[0].info).generation += 1;
        assert_eq!(stopping.ids(&members), BTreeSet::new());
    }
}
