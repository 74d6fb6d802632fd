//! A survivor's part in a recovery: it describes its data, is held, and then continues or rejoins.

use std::sync::Arc;

use quorate_api::NodeError;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::recovery::{Continuation, Survivor};
use quorate_base::datadir::DataDirError;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, RaftId, Warning, WarningCode};
use quorate_cluster::End;
use quorate_cluster::membership::cluster_id::store_predecessors;
use quorate_formation::server::identity::HandedOver;
use quorate_server::protocol::{SurvivorStep, cluster_version};
use quorate_state::losses::LossCause;
use quorate_state::{Command, RestoreStep};

use super::{failed, invalid};
use crate::backups::upload::position;
use crate::disk::{CONTINUATION, Intent};
use crate::restore::role::last_state;
use crate::server::ServerRecovery;
use crate::succession::remember_first;

/// Name of the record of the cluster that a held server must not take for its survivors' successor.
pub(super) const HELD_AGAINST: &str = "held-against";

impl ServerRecovery {
    /// `None` unless this server has a cluster.
    pub(crate) async fn describe_data(&self) -> Option<Survivor> {
        let raft = &self.raft;
        let cluster_id = self.cluster.membership.cluster()?;
        let is_held = self.bootstrap.is_held();
        // Raft takes a moment to notice that a hold has cut it off from its leader.
        let has_leader = raft.status().leader.is_some() && !is_held;
        let state = if has_leader {
            raft.shared_state()
        } else {
            Arc::new(last_state(&self.dir, raft).await)
        };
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
            has_leader,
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
            SurvivorStep::Hold | SurvivorStep::HoldAgainst(_) => {
                if let SurvivorStep::HoldAgainst(other) = step {
                    let stored = self.dir.work(move |dir| dir.store(HELD_AGAINST, &other));
                    stored.await.map_err(failed)?;
                }
                ledger_store.set_held(true).await.map_err(failed)?;
                self.warnings.set(WarningCode::RestoreWaiting, Some(held()));
            }
            SurvivorStep::Release => {
                ledger_store.set_held(false).await.map_err(failed)?;
                self.warnings.set(WarningCode::RestoreWaiting, None);
            }
            SurvivorStep::Continue(later) => self.continue_alone(cluster_id, later).await?,
            SurvivorStep::RecordGivenUp(cluster) => {
                let recorded = self.record_loss(LossCause::GivenUp { cluster });
                recorded.await.map_err(failed)?;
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

    /// Restarts as the only voter of a successor, which also replaces the `later` cluster.
    async fn continue_alone(
        &self,
        cluster_id: ClusterId,
        later: Option<ClusterId>,
    ) -> Result<(), NodeError> {
        let status = self.raft.status();
        let may_continue = self.dir.location().is_some() && self.bootstrap.is_held();
        let own = match status.peer(status.id) {
            Some(own) if may_continue => own,
            _ => return invalid("this server is not held, or has no data directory"),
        };
        let last = status.last_log.or(status.snapshot);
        let mut intent = Intent::alone(cluster_id, status.id, own.peer.clone(), last);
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
        Ok(())
    }

    /// Restarts as a new server. The start keeps the raft data in a folder.
    pub(crate) async fn give_up_data(&self, cluster_id: ClusterId) -> Result<(), DataDirError> {
        let raft_id = self.raft.status().id;
        let handed_over = HandedOver {
            cluster: cluster_id,
            raft_id,
        };
        // The successor's servers may be in no join list, as after a `join` by hand.
        let homes = self.servers_of_successor(cluster_id).await;
        let stored = self.dir.work(move |dir| {
            remember_first(dir, homes)?;
            handed_over.store(dir)
        });
        stored.await?;
        warn!(target: "agent", cluster_id = %cluster_id, "setting this server's data aside; restarting to join the successor");
        self.cluster.tasks.end_agent(End::Restart);
        Ok(())
    }
}

pub(super) fn held() -> Warning {
    Warning::new(
        "a recovery keeps this server out of its cluster, until a survivor has continued",
        "With a bucket, that takes about half a minute. If this lasts, the recovery was interrupted. Run \
         `quorate operator raft recover` here.",
    )
}
