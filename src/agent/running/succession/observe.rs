//! Collects what [`decide`] needs, and carries out the stages that blank servers and survivors share.

use std::collections::BTreeMap;

use tracing::warn;

use super::advice::Wait;
use super::lost::Witness;
use super::partners::views;
use crate::backup::decide::{Cause, Observed, Own, Stage, decide};
use crate::bucket::{Bucket, BucketError};
use crate::types::short_list;

impl Witness<'_> {
    /// Returns a stage that is left to the caller: `Idle`, `HandOver` or `Ready`.
    pub(super) async fn advance(
        &mut self,
        bucket: &Bucket,
        own: Own,
    ) -> Result<(Stage, Observed), Wait> {
        let mut observed = self.observe(bucket, own).await?;
        loop {
            match decide(&observed) {
                Stage::Blocked(cause) => {
                    if let Cause::OtherSources { old, .. } | Cause::NoConditionalWrites(old) = cause
                    {
                        self.look_for_machines(&observed.servers(old).unwrap_or_default())
                            .await;
                    }
                    return Err(Wait::Blocked(cause));
                }
                Stage::AskCloud { old, servers } => {
                    let listed = observed.servers(old).unwrap_or_default();
                    let left = self.time_left(old, &servers, &listed).await;
                    let left = left.map_err(|why| Wait::Doubt { old, why })?;
                    if !left.is_zero() {
                        return Err(Wait::Confirming { old, left });
                    }
                    observed.confirmed = servers;
                }
                Stage::RecordLoss { old, servers } => {
                    for server in &servers {
                        bucket.set_gone(old, server).await?;
                    }
                    let servers = short_list(servers.iter().map(|server| &server.name));
                    warn!(target: "agent.backup", cluster_id = %old, servers, "the cloud has confirmed that servers are gone");
                    observed = self.observe(bucket, observed.own).await?;
                }
                stage @ (Stage::Idle | Stage::HandOver | Stage::Ready { .. }) => {
                    return Ok((stage, observed));
                }
            }
        }
    }

    async fn observe(&self, bucket: &Bucket, own: Own) -> Result<Observed, BucketError> {
        let parts = self.parts;
        let history = bucket.history().await?;
        let mut clusters = history.latest();
        if !clusters.is_empty() {
            parts.backups.note_backup();
        }
        clusters.extend(parts.membership.cluster());
        let mut records = BTreeMap::new();
        for cluster in clusters {
            let read = bucket.records(cluster).await;
            records.insert(cluster, read.map_err(|error| error.to_string()));
        }
        let running = u32::try_from(views(parts).await.len() + 1).ok();
        Ok(Observed {
            own,
            history,
            records,
            is_exclusive: bucket.refuses_second_create().await?,
            replaced: parts
                .membership
                .predecessors()
                .clusters()
                .into_iter()
                .collect(),
            sources: self.stores.sources(),
            has_enough_servers: running >= parts.config.bootstrap_expect,
            confirmed: Vec::new(),
        })
    }
}
