//! Records in the state which datacenter is the primary, and how long its tokens outlast it (ADR 53).
//!
//! Every server follows that record, whatever its own settings say. Otherwise one server
//! with a wrong setting would end the replication whenever it leads, and revocations with it. Only the
//! setting of a majority of the voters changes the record.

use quorate_base::log::info;
use quorate_state::acl::{Change, Primary};

use super::AclAdmin;
use crate::protocol::call;
use crate::serve::majority;
use crate::serve::reads::Rejection;

impl AclAdmin {
    /// Lets the voters decide, if this leader's setting is not the recorded one.
    pub(super) async fn settle_primary(&self) -> Result<(), Rejection> {
        let state = self.raft.shared_state();
        let own = self.guard.primary_setting();
        let acls = state.acls();
        let recorded = state.acls().primary();
        if recorded == Some(&own) {
            return Ok(());
        }
        // A datacenter that is alone needs no record. Before it creates its first token it still asks,
        // because the other voters may know that it is a secondary.
        let is_alone = recorded.is_none()
            && own == Primary::Own
            && acls.source().is_none()
            && self.replica.linked().is_empty();
        let is_new = acls.is_copy() && self.guard.initial_management().is_some();
        if is_alone && !is_new {
            return Ok(());
        }
        let is_change =
            |setting: &Primary| recorded != Some(setting) && !(is_alone && *setting == own);
        if let Some(agreed) = self.setting_of_majority().await.filter(is_change) {
            self.write(Change::SetPrimary(agreed.clone())).await?;
            let datacenter = agreed.describe(&self.guard.datacenter);
            info!(target: "agent.acl", datacenter, "recorded the primary datacenter");
            self.replica.catch_up_soon();
        }
        Ok(())
    }

    async fn setting_of_majority(&self) -> Option<Primary> {
        let status = self.raft.status();
        let own = self.guard.primary_setting();
        let ask = |voter| majority::ask(call::primary_setting(), &self.pool, voter);
        let found = majority::setting(&status, own, ask).await;
        found.map(|(setting, _voter)| setting)
    }
}
