//! A survivor's part in a recovery: it describes its data, is held, and then continues or rejoins.

use std::sync::Arc;

use quorate_backup::recovery::Survivor;
use quorate_base::datadir::DataDirError;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, RaftId, Warning, WarningCode};
use quorate_http::NodeError;
use quorate_raft::Raft;
use quorate_server::protocol::SurvivorStep;
use quorate_server::serve::backups::upload::position;

use super::super::role::last_state;
use super::survey::successor;
use super::{failed, invalid};
use crate::components::Components;
use crate::error::End;
use crate::server::bootstrap::BootstrapDriver;
use crate::server::identity::HandedOver;
use crate::server::recover::Intent;

impl Components {
    /// `None` unless this is a server with a cluster.
    pub(crate) async fn describe_data(&self) -> Option<Survivor> {
        let (raft, cluster) = self.raft().zip(self.membership.cluster())?;
        let state = match raft.status().leader {
            Some(_) => raft.shared_state(),
            None => Arc::new(last_state(self, raft).await),
        };
        let is_held = self.bootstrap()?.is_held();
        let status = raft.status();
        let voters = status.voters();
        Some(Survivor {
            cluster,
            raft_id: status.id,
            name: self.config.node_name.to_string(),
            position: position(&state, raft),
            voters: voters
                .map(|voter| (voter.id, voter.peer.name.clone()))
                .collect(),
            is_listed: status.peer(status.id).is_some(),
            has_leader: status.leader.is_some(),
            is_held,
        })
    }

    /// Takes a step that is meant for the raft node `to`. Each is on disk when this returns.
    pub(crate) async fn take_survivor_step(
        &self,
        to: RaftId,
        step: SurvivorStep,
    ) -> Result<(), NodeError> {
        let server = self.server.as_ref();
        let server = server.filter(|server| server.raft.status().id == to);
        let Some((server, cluster)) = server.zip(self.membership.cluster()) else {
            return invalid("another server has taken this one's place");
        };
        // The lock keeps a second command from releasing a server that is about to continue.
        let mut ledger_store = server.bootstrap.lock_ledger().await;
        if self.dir.work(Intent::load).await.map_err(failed)?.is_some() {
            return invalid("this server is already continuing its cluster");
        }
        match step {
            SurvivorStep::Hold => {
                ledger_store.set_held(true).await.map_err(failed)?;
                self.warn(WarningCode::RestoreWaiting, Some(held()));
            }
            SurvivorStep::Release => {
                ledger_store.set_held(false).await.map_err(failed)?;
                self.warn(WarningCode::RestoreWaiting, None);
            }
            SurvivorStep::Continue => {
                let status = server.raft.status();
                let may_continue = self.dir.path().is_some() && server.bootstrap.is_held();
                let Some(own) = status.peer(to).filter(|_| may_continue) else {
                    return invalid("this server is not held, or has no data directory");
                };
                let last = status.last_log.or(status.snapshot);
                let mut intent = Intent::alone(cluster, to, own.peer.clone(), last);
                if let Some(stores) = &server.stores {
                    intent.to = stores.keys().sign_id(intent.to);
                }
                let stored = self.dir.work(move |dir| intent.store(dir)).await;
                stored.map_err(failed)?;
                warn!(target: "agent", cluster_id = %cluster, "restarting to continue the cluster from this server's data");
                let _already_ending = self.end.try_send(End::Restart);
            }
            SurvivorStep::GiveUp => self
                .give_up_data(cluster, &server.raft)
                .await
                .map_err(failed)?,
        }
        Ok(())
    }

    /// Lets a held survivor join the cluster that has continued from another.
    pub(in crate::restore) async fn rejoin_if_held(&self, raft: &Raft) -> Result<(), DataDirError> {
        let is_held = self.bootstrap().is_some_and(BootstrapDriver::is_held);
        let Some(cluster) = self.membership.cluster().filter(|_| is_held) else {
            return Ok(());
        };
        self.warn(WarningCode::RestoreWaiting, Some(held()));
        if successor(cluster, &self.contacts(raft).await).is_some() {
            self.give_up_data(cluster, raft).await?;
        }
        Ok(())
    }

    /// Restarts as a new server. The start keeps the raft data in a folder.
    pub(in crate::restore) async fn give_up_data(
        &self,
        cluster: ClusterId,
        raft: &Raft,
    ) -> Result<(), DataDirError> {
        let raft_id = raft.status().id;
        let handed_over = HandedOver { cluster, raft_id };
        self.dir.work(move |dir| handed_over.store(dir)).await?;
        warn!(target: "agent", cluster_id = %cluster, "setting this server's data aside; restarting to join the successor");
        let _already_ending = self.end.try_send(End::Restart);
        Ok(())
    }
}

fn held() -> Warning {
    Warning::new(
        "a recovery keeps this server out of its cluster, until another survivor has continued",
        "If this lasts, the recovery was interrupted. Run `quorate operator raft recover` here.",
    )
}
