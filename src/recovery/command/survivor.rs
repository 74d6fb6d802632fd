//! A survivor's part in a recovery: it describes its data, is held, and then continues or rejoins.

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::recovery::{Continuation, Survivor};
use quorate_base::datadir::DataDirError;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, RaftId, Warning, WarningCode};
use quorate_cluster::End;
use quorate_cluster::membership::cluster_id::store_predecessors;
use quorate_formation::server::identity::HandedOver;
use quorate_raft::Raft;
use quorate_server::protocol::{SurvivorStep, call, cluster_version};
use quorate_state::{Command, RestoreStep};

use super::survey::{Contact, contacts, met, successor};
use super::{failed, invalid};
use crate::backups::upload::position;
use crate::disk::{CONTINUATION, Intent};
use crate::restore::role::last_state;
use crate::server::ServerRecovery;
use crate::succession::TIMEOUT;

impl ServerRecovery {
    /// `None` unless this server has a cluster.
    pub(crate) async fn describe_data(&self) -> Option<Survivor> {
        let raft = &self.raft;
        let cluster_id = self.cluster.membership.cluster()?;
        let state = match raft.status().leader {
            Some(_) => raft.shared_state(),
            None => Arc::new(last_state(&self.dir, raft).await),
        };
        let is_held = self.bootstrap.is_held();
        let continued = self.continuation().await;
        let status = raft.status();
        let voters = status.voters();
        Some(Survivor {
            cluster: cluster_id,
            raft_id: status.id,
            name: self.config.node_name.to_string(),
            position: position(&state, raft),
            voters: voters
                .map(|voter| (voter.id, voter.peer.name.clone()))
                .collect(),
            is_listed: status.peer(status.id).is_some(),
            has_leader: status.leader.is_some(),
            is_held,
            continued,
        })
    }

    /// The recovery with which this server's cluster has begun, if that used this server's disk.
    async fn continuation(&self) -> Option<Continuation> {
        let stored = self.dir.work(|dir| dir.load::<Continuation>(CONTINUATION));
        let continued = stored.await.ok()??;
        (self.cluster.membership.cluster() == Some(continued.to)).then_some(continued)
    }

    /// Takes a step that is meant for the raft node `to`. Each is on disk when this returns.
    pub(crate) async fn take_survivor_step(
        &self,
        to: RaftId,
        step: SurvivorStep,
    ) -> Result<(), NodeError> {
        let raft = &self.raft;
        let cluster_id = match self.cluster.membership.cluster() {
            Some(cluster_id) if raft.status().id == to => cluster_id,
            _ => return invalid("another server has taken this one's place"),
        };
        // The lock keeps a second command from releasing a server that is about to continue.
        let mut ledger_store = self.bootstrap.lock_ledger().await;
        if self.dir.work(Intent::load).await.map_err(failed)?.is_some() {
            return invalid("this server is already continuing its cluster");
        }
        match step {
            SurvivorStep::Hold => {
                ledger_store.set_held(true).await.map_err(failed)?;
                self.warnings.set(WarningCode::RestoreWaiting, Some(held()));
            }
            SurvivorStep::Release => {
                ledger_store.set_held(false).await.map_err(failed)?;
                self.warnings.set(WarningCode::RestoreWaiting, None);
            }
            SurvivorStep::Continue(later) => {
                let status = raft.status();
                let may_continue = self.dir.path().is_some() && self.bootstrap.is_held();
                let own = match status.peer(to) {
                    Some(own) if may_continue => own,
                    _ => return invalid("this server is not held, or has no data directory"),
                };
                let last = status.last_log.or(status.snapshot);
                let mut intent = Intent::alone(cluster_id, to, own.peer.clone(), last);
                if let Some(later) = later {
                    intent.to = later.successor(rand::random());
                }
                if let Some(stores) = &self.stores {
                    intent.to = stores.keys().sign_id(intent.to);
                }
                // In this order, the old cluster can never count as having replaced the later one.
                let stored = self.dir.work(move |dir| {
                    intent.store(dir)?;
                    store_predecessors(dir, &Predecessors::of_all(later, true))
                });
                stored.await.map_err(failed)?;
                warn!(target: "agent", cluster_id = %cluster_id, "restarting to continue the cluster from this server's data");
                self.cluster.tasks.end_agent(End::Restart);
            }
            SurvivorStep::GiveUp => self.give_up_data(cluster_id).await.map_err(failed)?,
            SurvivorStep::SkipIndexes(clusters) => {
                drop(ledger_store);
                let step = RestoreStep::Skip(clusters);
                let command = Command::Restore { id: 0, step };
                cluster_version::check(&command, raft, &self.cluster.gossip)?;
                raft.write(command).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Lets a survivor join the cluster that has continued from another, if the operator has compared
    /// the two, or if it has no write to lose.
    pub(crate) async fn follow_successor(&self) -> Result<(), DataDirError> {
        let raft = &self.raft;
        let is_held = self.bootstrap.is_held();
        let may_follow =
            is_held || raft.status().leader.is_none() && !met(&self.cluster).is_empty();
        if !may_follow {
            return Ok(());
        }
        let Some(cluster_id) = self.cluster.membership.cluster() else {
            return Ok(());
        };
        if is_held {
            self.warnings.set(WarningCode::RestoreWaiting, Some(held()));
        }
        let contacts = contacts(&self.cluster, raft).await;
        if let Some(next) = successor(cluster_id, &contacts)
            && (is_held || self.is_covered(raft, cluster_id, next, &contacts).await)
        {
            self.give_up_data(cluster_id).await?;
        }
        Ok(())
    }

    /// Whether `next` has all that this server has committed, and too few servers answer to commit more.
    async fn is_covered(
        &self,
        raft: &Raft,
        own: ClusterId,
        next: ClusterId,
        contacts: &[Contact],
    ) -> bool {
        let of = |cluster_id| {
            contacts
                .iter()
                .filter(move |server| server.offer.cluster == Some(cluster_id))
        };
        let pool = self.cluster.router.pool().without_cluster();
        let asked = of(next).map(|server| call::survivor().send(&pool, server.addr, TIMEOUT));
        let answers = join_all(asked.collect::<Vec<_>>()).await;
        let mut continued = answers
            .iter()
            .flatten()
            .filter_map(|server| server.continued);
        let status = raft.status();
        (of(own).count() + 1) * 2 <= status.voters().count()
            && continued.any(|continued| continued.covers(own, status.last_log.or(status.snapshot)))
    }

    /// Restarts as a new server. The start keeps the raft data in a folder.
    pub(crate) async fn give_up_data(&self, cluster_id: ClusterId) -> Result<(), DataDirError> {
        let raft_id = self.raft.status().id;
        let handed_over = HandedOver {
            cluster: cluster_id,
            raft_id,
        };
        self.dir.work(move |dir| handed_over.store(dir)).await?;
        warn!(target: "agent", cluster_id = %cluster_id, "setting this server's data aside; restarting to join the successor");
        self.cluster.tasks.end_agent(End::Restart);
        Ok(())
    }
}

fn held() -> Warning {
    Warning::new(
        "a recovery keeps this server out of its cluster, until another survivor has continued",
        "If this lasts, the recovery was interrupted. Run `quorate operator raft recover` here.",
    )
}
