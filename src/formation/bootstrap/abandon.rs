//! `quorate operator bootstrap abandon`: lets an operator abort a bootstrap that cannot finish, for
//! example because servers that accepted the proposal are permanently lost.

use quorate_api::node::{Abandoned, NodeError};
use quorate_autojoin::bootstrap::{self, Decision, Ledger, LedgerState, Raft, Waiting};
use quorate_base::log::warn;
use quorate_base::types::{Reason, chain};

use super::BootstrapDriver;

impl BootstrapDriver {
    /// Aborts a stuck attempt to create a cluster, on an operator's request. This server must have
    /// accepted the proposal for that cluster.
    ///
    /// # Errors
    /// `Failed` if this server has accepted no proposal, or the proposal can still make progress.
    /// Nothing is changed then.
    pub async fn abandon(&self) -> Result<Abandoned, NodeError> {
        let mut ledger_store = self.ledger_store.lock().await;
        let ledger = ledger_store.ledger().clone();
        self.check_blocked(&ledger, &bootstrap::decide(&self.view(&ledger_store)))?;
        let (Some(proposal), Some(next)) = (ledger.bound(), ledger.abandoned()) else {
            return Err(refusal("no bootstrap is in progress on this server"));
        };
        let own = self.settings.server.raft_id;
        let others = proposal
            .others(own)
            .map(|member| member.name.to_string())
            .collect();
        warn!(target: "agent.server", cluster_id = %proposal.cluster, reason = "operator",
            "bootstrap abandoned");
        let wipes_raft = matches!(next.seat(), LedgerState::Wiping(_));
        let written = self.write(&mut ledger_store, next).await;
        written.map_err(|error| NodeError::Failed(chain(&error)))?;
        Ok(Abandoned {
            cluster: proposal.cluster.to_string(),
            others,
            wipes_raft,
        })
    }

    /// Checks that the bootstrap proposal is stuck. A proposal that still makes progress must not
    /// be abandoned, because it could succeed on other servers.
    ///
    /// If `decision` is `Decision::Ask`, this server is about to query the other servers and has no
    /// new verdict yet. The proposal then counts as stuck if the last published status said so.
    fn check_blocked(&self, ledger: &Ledger, decision: &Decision) -> Result<(), NodeError> {
        let status = self.readiness();
        let why: &str = match (ledger.seat(), decision) {
            (LedgerState::Member(cluster), _) => {
                &format!("cluster {cluster} exists, and this server is a member of it")
            }
            (LedgerState::Blank, _) => "no bootstrap is in progress on this server",
            (LedgerState::Wiping(_), _) => "the bootstrap was already aborted",
            _ if self.raft_state() == Raft::Committed => "the new cluster already exists",
            (_, Decision::Wait(Waiting::Blocked { .. })) => return Ok(()),
            (_, Decision::Ask(_)) if status.reason == Reason::FoundingBlocked => return Ok(()),
            _ => &format!(
                "the bootstrap is not blocked; {}: {}",
                status.reason, status.line
            ),
        };
        Err(refusal(why))
    }
}

fn refusal(why: &str) -> NodeError {
    NodeError::Failed(format!("there is nothing to abandon: {why}"))
}
