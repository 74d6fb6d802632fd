//! `quorate operator bootstrap abandon`: an operator ends a bootstrap that cannot finish, for
//! example because servers with promises are lost.

use tracing::warn;

use super::Founding;
use crate::agent::common::chain;
use crate::bootstrap::{self, Decision, Ledger, Raft, Seat, Waiting};
use crate::http::{Abandoned, NodeError};
use crate::types::Reason;

impl Founding {
    /// Ends the bootstrap proposal that this server has promised to, if the bootstrap rules found
    /// no way to end it.
    ///
    /// # Errors
    /// `Failed`, with the reason, if there is no promise or the bootstrap rules may still decide.
    /// Nothing has changed then.
    pub(crate) async fn abandon(&self) -> Result<Abandoned, NodeError> {
        let mut book = self.book.lock().await;
        let ledger = book.ledger().clone();
        self.check_blocked(&ledger, &bootstrap::decide(&self.view(&book)))?;
        let (Some(proposal), Some(next)) = (ledger.bound(), ledger.abandoned()) else {
            return Err(refusal("this server takes part in no unfinished bootstrap"));
        };
        let own = self.terms.server.raft_id;
        let others = proposal
            .others(own)
            .map(|member| member.name.to_string())
            .collect();
        warn!(target: "agent.server", cluster_id = %proposal.cluster, reason = "operator",
            "bootstrap abandoned");
        let wipes_raft = matches!(next.seat(), Seat::Wiping(_));
        let written = self.write(&mut book, next).await;
        written.map_err(|error| NodeError::Failed(chain(&error)))?;
        Ok(Abandoned {
            cluster: proposal.cluster,
            others,
            wipes_raft,
        })
    }

    /// An operator may only end a proposal that is stuck: one that still makes progress could
    /// succeed on other servers.
    ///
    /// While the bootstrap rules are asking other servers, the last decision other than "ask"
    /// counts.
    fn check_blocked(&self, ledger: &Ledger, decision: &Decision) -> Result<(), NodeError> {
        match ledger.seat() {
            Seat::Member(cluster) => {
                return Err(refusal(&format!(
                    "cluster {cluster} exists, and this server is a member of it"
                )));
            }
            Seat::Blank => {
                return Err(refusal("this server takes part in no unfinished bootstrap"));
            }
            Seat::Wiping(_) => return Err(refusal("the bootstrap is over already")),
            Seat::Preparing(_) | Seat::Promised { .. } | Seat::Founding(_) => {}
        }
        if self.raft_state() == Raft::Committed {
            return Err(refusal("the new cluster exists already"));
        }
        let said = self.said();
        let was_blocked = said.reason == Reason::FoundingBlocked;
        match decision {
            Decision::Wait(Waiting::Blocked { .. }) => Ok(()),
            Decision::Ask(_) if was_blocked => Ok(()),
            _ => Err(refusal(&format!(
                "the bootstrap is not blocked; {}: {}",
                said.reason, said.line
            ))),
        }
    }
}

fn refusal(why: &str) -> NodeError {
    NodeError::Failed(format!("there is nothing to abandon: {why}"))
}
