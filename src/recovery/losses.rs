//! Brings the losses that this server knows of into the replicated state, and warns of all losses.
//!
//! A loss is often noticed when nothing can be written: there is no leader, the state is about to be
//! replaced, or a server is too old for the command. So every loss first waits in the data directory.

use std::sync::Arc;

use quorate_api::NodeError;
use quorate_api::warnings::TICK;
use quorate_base::datadir::DataDirError;
use quorate_base::host::sleep_to_tick;
use quorate_base::log::{debug, warn};
use quorate_base::types::{ClusterId, chain};
use quorate_formation::server::identity::HandedOver;
use quorate_server::protocol::{call, cluster_version};
use quorate_state::Command;
use quorate_state::losses::{Change, Loss, LossCause, Losses};
use quorate_state::releases::V0_10;

use crate::disk::Intent;
use crate::disk::pending_losses::{change, pending, remember};
use crate::loss_warnings;
use crate::server::ServerRecovery;
use crate::succession::{SHARE_INTERVAL, TIMEOUT};

/// Runs until the agent stops.
pub(crate) async fn run(server: Arc<ServerRecovery>) {
    let mut waiting = server.load_pending().await;
    loop {
        server.warn_of_losses(&waiting);
        if let Err(error) = Box::pin(server.hand_in(&mut waiting)).await {
            debug!(target: "agent.server", error, "cannot write a loss to the log, will retry");
            sleep_to_tick(SHARE_INTERVAL).await;
        }
        tokio::select! {
            biased;
            () = server.loss_recorded.notified() => waiting = server.load_pending().await,
            () = sleep_to_tick(TICK) => {}
        }
    }
}

impl ServerRecovery {
    /// Stores a loss that has just happened, and wakes the task that writes it to the log.
    pub(crate) async fn record_loss(&self, cause: LossCause) -> Result<(), DataDirError> {
        let now_ms = self.clock.now_ms();
        let stored = self.dir.work(move |dir| remember(dir, cause, now_ms));
        stored.await?;
        self.loss_recorded.notify_one();
        Ok(())
    }

    /// This server's cluster, if what is written to it now will last. That excludes a cluster whose
    /// state a restore is about to replace, and one that this server is leaving.
    pub(crate) async fn lasting_cluster(&self) -> Option<ClusterId> {
        let membership = &self.cluster.membership;
        let own = membership.cluster()?;
        let status = self.raft.status();
        let has_its_data = self
            .backups
            .may_back_up(&self.raft.shared_state(), &membership.predecessors());
        if status.leader.is_none() || !has_its_data || self.bootstrap.is_held() {
            return None;
        }
        let raft_id = status.id;
        let is_leaving = self.dir.work(move |dir| {
            let handed_over = HandedOver::load(dir)?.is_some_and(|data| data.raft_id == raft_id);
            Ok::<_, DataDirError>(handed_over || Intent::load(dir)?.is_some())
        });
        matches!(is_leaving.await, Ok(false)).then_some(own)
    }

    /// Writes a loss to the log. Fails unless this server leads.
    pub(crate) async fn write_loss(&self, loss: Loss) -> Result<(), NodeError> {
        let command = Command::from(Change::Record(loss));
        cluster_version::check(&command, &self.raft, &self.cluster.gossip)?;
        let written = self.raft.write(command).await;
        written
            .map(drop)
            .map_err(|error| NodeError::Failed(chain(&error)))
    }

    async fn load_pending(&self) -> Losses {
        self.dir.work(pending).await.unwrap_or_else(|error| {
            warn!(target: "agent.server", error = %chain(&error), "cannot read the record of lost writes");
            Losses::default()
        })
    }

    fn warn_of_losses(&self, waiting: &Losses) {
        // The leader stores the loss before it restores the backup, which may still fail.
        let losses = if self.backups.awaits_restore(&self.raft) {
            let mut earlier = waiting.clone();
            let is_restore = |loss: &&Loss| matches!(loss.cause, LossCause::BackupRestored { .. });
            for loss in waiting.iter().filter(is_restore) {
                earlier.remove(loss);
            }
            earlier
        } else {
            let mut all = self.raft.shared_state().losses().clone();
            all.merge(waiting);
            all
        };
        loss_warnings::show(&self.warnings, &losses, self.clock.now_ms());
    }

    /// Sends the waiting losses to the leader, if the cluster can take them, and then forgets them.
    pub(crate) async fn hand_in(&self, waiting: &mut Losses) -> Result<(), String> {
        if waiting.is_empty() || cluster_version::cluster_version(&self.raft.shared_state()) < V0_10
        {
            return Ok(());
        }
        let Some(own) = self.lasting_cluster().await else {
            return Ok(());
        };
        if waiting.given_up().contains(&own) {
            return Ok(());
        }
        let due: Vec<Loss> = waiting.iter().cloned().collect();
        for loss in due {
            self.send_to_leader(loss.clone()).await?;
            let removed = self
                .dir
                .work(move |dir| change(dir, |losses| losses.remove(&loss)));
            *waiting = removed.await.map_err(|error| chain(&error))?;
        }
        Ok(())
    }

    async fn send_to_leader(&self, loss: Loss) -> Result<(), String> {
        let status = self.raft.status();
        let (leader, peer) = status.leader.ok_or("there is no leader")?;
        if leader == status.id {
            return self.write_loss(loss).await.map_err(|error| chain(&error));
        }
        let pool = self.cluster.router.pool();
        // The leader answers only after a majority has stored the entry.
        let sent = call::record_loss(loss).send(pool, peer.rpc_addr, TIMEOUT * 5);
        sent.await.map_err(|error| chain(&error))
    }
}
