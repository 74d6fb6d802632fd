//! What a server does before it stops: it hands leadership over, gives up its vote if enough others
//! vote, and takes a last backup unless another server goes on leading.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;

use crate::agent::running::Parts;
use crate::autopilot::{Outlook, voters_to_keep};
use crate::bucket::BucketError;
use crate::gossip::members::alive_servers;
use crate::protocol::{call, upgrade};
use crate::raft::{Raft, TransferError};
use crate::serve::backups::upload::Upload;

/// How long the leader may take to move the votes.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server goes on asking. The leader may be stopping too, and hand its role over.
const ASKING_TIME: Duration = Duration::from_secs(2);
const ASKING_PAUSE: Duration = Duration::from_millis(100);
const BACKUP_PAUSE: Duration = Duration::from_secs(1);
/// The time for the last backup. Kubernetes grants 30 s for the whole stop.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(20);

impl Parts {
    /// Hands leadership over, if this server leads and another voter stays.
    pub(crate) async fn step_down(&self) {
        let Some(raft) = &self.raft else { return };
        if raft.status().is_leader()
            && let Err(error) = self.pass_leadership(raft, Outlook::Stops).await
            && !matches!(error, TransferError::NoTarget)
        {
            warn!(target: "agent.server", error = %error, "cannot hand leadership over");
        }
    }

    /// Steps down, and tells the leader of the stop, so that it can move the vote. Returns the term of
    /// the leader that has confirmed the stop.
    pub(crate) async fn announce_stop(&self) -> Option<u64> {
        let raft = self.raft.as_ref()?;
        let own = raft.status().id;
        let expected = self
            .config
            .bootstrap_expect
            .and_then(|count| count.try_into().ok());
        let members = self.gossip.servers();
        let running: Vec<_> = alive_servers(&members)
            .map(|(_, role)| role.raft_id)
            .collect();
        // A server that has left is not among them, and has no vote to give up.
        let may_be_spared = running.contains(&own) && running.len() > voters_to_keep(expected);
        let mut deadline = None;
        loop {
            if may_be_spared && raft.status().is_leader() {
                // New servers get their votes first, so that one of them can lead.
                let stopping = &self.router.local()?.stopping_servers;
                let announced = stopping.announce(own, self.gossip.own().generation);
                drop(timeout(CONFIRM_TIMEOUT, announced).await);
            }
            self.step_down().await;
            if !may_be_spared && self.stores.is_none() {
                return None;
            }
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + ASKING_TIME);
            let confirmed_term = self.tell_leader(raft).await;
            let votes = raft.status().voters().any(|voter| voter.id == own);
            if !may_be_spared || !votes || Instant::now() >= deadline {
                return confirmed_term;
            }
            sleep(ASKING_PAUSE).await;
        }
    }

    async fn tell_leader(&self, raft: &Raft) -> Option<u64> {
        let status = raft.status();
        let (_, leader) = status.leader.filter(|(id, _)| *id != status.id)?;
        if upgrade::server_lacks(upgrade::V0_6, leader.rpc_addr, &self.gossip.servers()) {
            return None;
        }
        let told =
            call::stopping(status.id).send(self.router.pool(), leader.rpc_addr, CONFIRM_TIMEOUT);
        told.await.ok().map(|()| status.term)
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
        let store = || async {
            let upload = Upload::new(raft.state(), raft, self.clock.now_ms(), &stores.keys).await?;
            let each = stores.config.locations().map(async |location| {
                let bucket = stores.open(location).await?;
                upload.store_if_newer(&bucket, cluster).await
            });
            let results = join_all(each.collect::<Vec<_>>()).await;
            results.into_iter().collect::<Result<(), _>>()
        };
        let deadline = Instant::now() + BACKUP_TIMEOUT;
        let error = loop {
            match timeout_at(deadline, store()).await {
                Ok(Ok(())) => return,
                Ok(Err(BucketError::Store(error)))
                    if Instant::now() + BACKUP_PAUSE * 2 < deadline =>
                {
                    warn!(target: "agent.backup", %error, "cannot take a last backup, will retry");
                    sleep(BACKUP_PAUSE).await;
                }
                Ok(Err(error)) => break error.to_string(),
                Err(_) => break format!("it takes more than {} s", BACKUP_TIMEOUT.as_secs()),
            }
        };
        warn!(target: "agent.backup", error, "cannot take a last backup before the stop");
    }
}
