//! Finishes `raft recover -empty` once the new cluster has a leader: its indexes go on above those of
//! the lost clusters, and the loss is recorded.
//!
//! Programs use indexes as fencing tokens, so none may be issued twice. The server that takes the
//! command stores what is known about them, because it usually restarts before the new cluster forms.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_backup::recovery::{Choice, Facts, Plan, Source};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, INDEX_GAP, Named, chain};
use quorate_server::protocol::SurvivorStep;
use quorate_state::losses::LossCause;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::failed;
use crate::server::ServerRecovery;
use crate::succession::SHARE_INTERVAL;

/// Name of the record, which exists only until the new cluster has skipped the indexes.
const RECORD: &str = "empty-start";
/// How often the server looks for the new cluster's leader. The old clients follow three seconds after
/// they have seen it.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An operator's order to replace a cluster with an empty one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EmptyStart {
    from: ClusterId,
    /// Above every index that the lost clusters may have issued.
    first_index: u64,
}

impl EmptyStart {
    /// `None` unless the plan begins without data.
    pub(super) fn of(plan: &Plan, facts: &Facts, choice: Choice) -> Option<Self> {
        let (Plan::Succeed { succession, .. }, Source::Empty) = (plan, choice.source) else {
            return None;
        };
        // Clients know only their cluster's id. Its number tells how often indexes were skipped.
        let lost = succession.others.iter().chain([&succession.old]);
        let by_ids = lost.map(|cluster| cluster.number().saturating_mul(INDEX_GAP));
        let in_store = facts.manifest.iter().map(|manifest| manifest.index);
        let members = facts.member.iter();
        let survivors = members.filter(|member| {
            member.cluster == succession.old || succession.others.contains(&member.cluster)
        });
        let on_disks = survivors
            .flat_map(|member| &member.servers)
            .map(|server| server.position.index);
        let known = by_ids.chain(in_store).chain(on_disks).max()?;
        Some(Self {
            from: succession.old,
            first_index: known.saturating_add(INDEX_GAP),
        })
    }

    fn load(dir: &DataDir) -> Result<Option<Self>, DataDirError> {
        Ok(dir.load(RECORD)?.map(|Named(start)| start))
    }
}

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(server: Arc<ServerRecovery>) {
    loop {
        match Box::pin(server.finish_empty_start()).await {
            Ok(true) => server.empty_start_ordered.notified().await,
            Ok(false) => sleep(POLL_INTERVAL).await,
            Err(error) => {
                warn!(target: "agent", error = %chain(&error), "cannot finish the recovery, will retry");
                sleep(SHARE_INTERVAL / 5).await;
            }
        }
    }
}

impl ServerRecovery {
    /// Stores `start` while a plan is applied. A plan without one cancels an earlier order.
    pub(super) async fn with_empty_start(
        &self,
        start: Option<EmptyStart>,
        applying: impl Future<Output = Result<(), NodeError>>,
    ) -> Result<(), NodeError> {
        self.store_empty_start(start).await?;
        let Some(start) = start else {
            return applying.await;
        };
        let skipped_and_applied = async {
            // The empty cluster may run already, and the plan lets the clients in.
            let own = self.lasting_cluster().await;
            if own.is_some_and(|own| own != start.from) {
                self.skip_to(start.first_index).await?;
            }
            applying.await
        };
        let applied = skipped_and_applied.await;
        // After any other error, the plan may still take effect.
        if matches!(applied, Err(NodeError::Invalid(_))) {
            self.store_empty_start(None).await?;
        }
        self.empty_start_ordered.notify_one();
        applied
    }

    async fn store_empty_start(&self, start: Option<EmptyStart>) -> Result<(), NodeError> {
        let stored = self.dir.work(move |dir| match start {
            Some(start) => dir.store(RECORD, &Named(start)),
            None => dir.remove(RECORD),
        });
        stored.await.map_err(failed)
    }

    /// Returns whether nothing is left to do.
    async fn finish_empty_start(&self) -> Result<bool, NodeError> {
        let Some(start) = self.dir.work(EmptyStart::load).await.map_err(failed)? else {
            return Ok(true);
        };
        let Some(own) = self.lasting_cluster().await else {
            return Ok(false);
        };
        // Otherwise the old cluster has come back, and has taken this server in.
        if own != start.from {
            self.skip_to(start.first_index).await?;
            let cause = LossCause::Empty { from: start.from };
            self.record_loss(cause).await.map_err(failed)?;
        }
        self.store_empty_start(None).await.map(|()| true)
    }

    /// Lets the cluster go on at `index` or above.
    async fn skip_to(&self, index: u64) -> Result<(), NodeError> {
        let missing = index.saturating_sub(self.raft.shared_state().last_index());
        if missing == 0 {
            return Ok(());
        }
        let (leader, peer) = self.raft.status().leader.ok_or(NodeError::NoLeader)?;
        let step = SurvivorStep::SkipIndexes(missing.div_ceil(INDEX_GAP));
        self.tell((leader, Some(peer.rpc_addr)), step).await
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_record_of_an_empty_start_are_pinned() {
        quorate_formats::pin::<super::Named<super::EmptyStart>>("record-empty-start");
    }
}
