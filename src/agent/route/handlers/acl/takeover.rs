//! Decides whether a secondary datacenter's copy of the ACL objects becomes its own.
//!
//! That takes a majority of the voters without another `primary_datacenter`. One server that has lost
//! the setting would otherwise end the replication whenever it leads, and revocations with it.

use std::time::Duration;

use futures_util::future::join_all;
use tracing::warn;

use super::AclAdmin;
use crate::agent::protocol::call::{self, CallError};
use crate::agent::protocol::{Response, upgrade};
use crate::agent::route::handlers::reads::Rejection;
use crate::api::{NodeError, Replication};
use crate::raft::PeerStatus;
use crate::state::acl::{Batch, Change};

/// How long the leader waits for a voter. It allows one lost packet.
const TIMEOUT: Duration = Duration::from_secs(2);

impl AclAdmin {
    /// Takes the copy over if that is due. If only a minority wants that, this server hands the
    /// leadership to one that goes on copying, and the result is `NotLeader`.
    pub(super) async fn take_over(&self) -> Result<(), Rejection> {
        if !self.replica.is_orphaned() {
            return Ok(());
        }
        let status = self.raft.status();
        let others: Vec<_> = status.voters().filter(|it| it.id != status.id).collect();
        let answers = join_all(others.iter().map(|it| self.has_primary(it))).await;
        let agreeing = 1 + answers.iter().filter(|it| **it == Some(false)).count();
        if agreeing * 2 > status.voters().count() {
            // From now on the objects are this datacenter's own, and only consent replaces them.
            let change = if self.writes.all_run(upgrade::V0_5) {
                Change::TakeOver
            } else {
                Change::Replicate(Batch::default())
            };
            return self.write(change).await.map(drop);
        }
        if let Some((to, _)) = others.iter().zip(answers).find(|it| it.1 == Some(true)) {
            warn!(target: "agent.acl", to = to.peer.name,
                "primary_datacenter differs between the servers, handing the leadership over");
            let _tried_again_later = self.raft.transfer_leader(Some(to.id)).await;
        }
        Err(Response::NotLeader)
    }

    /// Whether a voter's `primary_datacenter` names another datacenter; `None` without an answer.
    async fn has_primary(&self, voter: &PeerStatus) -> Option<bool> {
        let asked = call::replication(Replication::Status);
        match asked.send(&self.pool, voter.peer.rpc_addr, TIMEOUT).await {
            Ok(status) => Some(status.primary.is_some()),
            // Only the follower of a secondary leaves this request to its leader.
            Err(CallError::Failed(NodeError::NoLeader)) => Some(true),
            Err(_no_answer) => None,
        }
    }
}
