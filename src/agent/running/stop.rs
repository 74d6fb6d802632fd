//! What a server does before it stops: it hands leadership over, and gives up its vote if enough
//! others vote.

use std::time::Duration;

use tracing::warn;

use super::{Parts, handed_over};
use crate::autopilot::voters_to_keep;
use crate::gossip::members::alive_servers;
use crate::protocol::{call, upgrade};

/// How long the leader may take to confirm a stop.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// Servers that stop together may hand leadership to each other this often.
const ATTEMPTS: usize = 3;
/// How long a server waits for the next leader if the last one has not confirmed its stop.
const NEXT_LEADER_TIMEOUT: Duration = Duration::from_millis(500);

impl Parts {
    /// Hands leadership over, if this server leads and another one is alive.
    pub(crate) async fn step_down(&self) {
        let Some(raft) = &self.raft else { return };
        if !raft.status().is_leader() || alive_servers(&self.gossip.servers()).count() < 2 {
            return;
        }
        match raft.step_down(None).await {
            Ok(is_settled) => handed_over(is_settled),
            Err(error) => {
                warn!(target: "agent.server", error = %error, "cannot hand leadership over");
            }
        }
    }

    /// Tells the leader of this server's stop, so that it can move the vote. Returns the term of the
    /// leader that has confirmed it.
    pub(crate) async fn announce_stop(&self) -> Option<u64> {
        let raft = self.raft.as_ref()?;
        let expected = self
            .config
            .bootstrap_expect
            .and_then(|count| count.try_into().ok());
        let may_be_spared = raft.status().peers.len() > voters_to_keep(expected);
        if !may_be_spared && self.stores.is_none() {
            return None;
        }
        for _ in 0..ATTEMPTS {
            let status = raft.status();
            let (_, leader) = status.leader.filter(|(id, _)| *id != status.id)?;
            let addr = leader.rpc_addr;
            if upgrade::server_lacks(upgrade::V0_6, addr, &self.gossip.servers()) {
                return None;
            }
            let asked = call::stopping(status.id).send(self.router.pool(), addr, CONFIRM_TIMEOUT);
            if asked.await.is_ok() && raft.status().term == status.term {
                return Some(status.term);
            }
            let mut watch = raft.watch_status();
            let next = watch.wait_for(|now| now.term > status.term && now.leader.is_some());
            tokio::time::timeout(NEXT_LEADER_TIMEOUT, next)
                .await
                .ok()?
                .ok()?;
            self.step_down().await;
        }
        None
    }
}
