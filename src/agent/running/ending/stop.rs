//! What a server does before it stops: it hands leadership over, gives up its vote if enough others
//! vote, and takes a last backup unless another server goes on leading.

use std::time::Duration;

use futures_util::future::join_all;
use tracing::warn;

use crate::agent::running::{Parts, handed_over};
use crate::autopilot::voters_to_keep;
use crate::gossip::members::alive_servers;
use crate::protocol::{call, upgrade};
use crate::serve::backups::upload::Upload;

/// How long the leader may take to confirm a stop.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// Servers that stop together may hand leadership to each other this often.
const ATTEMPTS: usize = 3;
/// How long a server waits for the next leader if the last one has not confirmed its stop.
const NEXT_LEADER_TIMEOUT: Duration = Duration::from_millis(500);
/// The time for the last backup. Kubernetes grants 30 s for the whole stop.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(20);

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

    /// Stores the state of a server that has stopped serving. A leader that has confirmed the stop has
    /// all that this server has, and does the same in its turn. So the last one to stop saves it.
    pub(crate) async fn take_last_backup(&self, confirmed_term: Option<u64>) {
        let (Some(raft), Some(stores), Some(cluster)) =
            (&self.raft, &self.stores, self.membership.cluster())
        else {
            return;
        };
        let term = raft.status().term;
        let is_held = self.membership.predecessors().held().is_some();
        if confirmed_term == Some(term) || is_held || self.backups.may_be_replaced() {
            return;
        }
        let storing = async {
            let upload = Upload::new(raft.state(), term, self.clock.now_ms(), &stores.keys).await?;
            let each = stores.config.locations().map(async |location| {
                let bucket = stores.open(location).await?;
                upload
                    .store_if_newer(&bucket, cluster, upload.index())
                    .await
            });
            let results = join_all(each.collect::<Vec<_>>()).await;
            results.into_iter().collect::<Result<(), _>>()
        };
        let error = match tokio::time::timeout(BACKUP_TIMEOUT, storing).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("it takes more than {} s", BACKUP_TIMEOUT.as_secs()),
        };
        warn!(target: "agent.backup", error, "cannot take a last backup before the stop");
    }
}
