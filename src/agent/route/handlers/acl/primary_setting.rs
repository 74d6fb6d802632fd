//! Records in the state which datacenter is the primary, and how long its tokens outlast it (ADR 53).
//!
//! Every server follows that record, whatever its own settings say. Otherwise one server
//! with a wrong setting would end the replication whenever it leads, and revocations with it. Only the
//! setting of a majority of the voters changes the record.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tracing::info;

use super::AclAdmin;
use crate::acl::ApiCaller;
use crate::agent::protocol::call;
use crate::agent::protocol::upgrade;
use crate::agent::route::handlers::reads::Rejection;
use crate::api::Replication;
use crate::raft::PeerStatus;
use crate::state::acl::{Batch, Change, Primary};

/// How long the leader waits for a voter. It allows one lost packet.
const TIMEOUT: Duration = Duration::from_secs(2);

impl AclAdmin {
    /// Lets the voters decide, if this leader's setting is not the recorded one.
    pub(super) async fn settle_primary(&self) -> Result<(), Rejection> {
        let (state, own) = (self.raft.shared_state(), self.guard.primary_setting());
        let (acls, recorded) = (state.acls(), state.acls().primary());
        if recorded == Some(&own) {
            return Ok(());
        }
        if !self.writes.all_run(upgrade::V0_5) {
            // Version 0.4 has no record, so all that a majority can do is to take the copy over.
            if self.replica.lacks_primary() && self.setting_of_majority().await == Some(own) {
                self.write(Change::Replicate(Batch::default())).await?;
            }
            return Ok(());
        }
        // A datacenter that is alone needs no record. Before it creates its first token it still asks,
        // because the other voters may know that it is a secondary.
        let is_alone = recorded.is_none()
            && own == Primary::Own
            && acls.source().is_none()
            && self.replica.linked().is_empty();
        let is_new = acls.is_copy() && self.guard.config.initial_management.is_some();
        if is_alone && !is_new {
            return Ok(());
        }
        let is_change = |it: &Primary| recorded != Some(it) && !(is_alone && *it == own);
        if let Some(agreed) = self.setting_of_majority().await.filter(is_change) {
            self.write(Change::SetPrimary(agreed.clone())).await?;
            let datacenter = agreed.describe(&self.guard.datacenter);
            info!(target: "agent.acl", datacenter, "recorded the primary datacenter");
            self.replica.catch_up_soon();
        }
        Ok(())
    }

    /// The setting that more than half of the voters have, if that many answer and agree.
    async fn setting_of_majority(&self) -> Option<Primary> {
        let status = self.raft.status();
        // The leader's other duties wait for this, so it asks only those that answer.
        let answers = |it: &&PeerStatus| it.last_answer.is_some_and(|ago| ago < TIMEOUT);
        let others = status.voters().filter(|it| it.id != status.id);
        let asking = others.filter(answers).map(|it| self.setting_of(it));
        let mut asking: FuturesUnordered<_> = asking.collect();
        let mut settings = vec![self.guard.primary_setting()];
        loop {
            let same = settings.iter().filter(|it| Some(*it) == settings.last());
            if same.count() * 2 > status.voters().count() {
                return settings.pop();
            }
            settings.extend(asking.next().await?);
        }
    }

    /// Asks a voter for its setting; `None` without an answer.
    async fn setting_of(&self, voter: &PeerStatus) -> Option<Primary> {
        let caller = ApiCaller {
            is_server: true,
            ..ApiCaller::default()
        };
        let to = voter.peer.rpc_addr;
        if self.writes.all_run(upgrade::V0_5) {
            let asked = call::primary_setting();
            return asked.send_for(&caller, &self.pool, to, TIMEOUT).await.ok();
        }
        // A follower answers this only if it names no primary.
        let asked = call::replication(Replication::Status);
        let status = asked.send_for(&caller, &self.pool, to, TIMEOUT).await;
        status.ok()?.primary.is_none().then_some(Primary::Own)
    }
}
