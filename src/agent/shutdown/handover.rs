//! Hands leadership over before a stop, a leave or a drain.
//! [`next_leader`] chooses to whom.

use quorate_autojoin::autopilot::{Candidate, Outlook, next_leader};
use quorate_base::log::{info, warn};
use quorate_cluster::voters::other_voters;
use quorate_raft::{Raft, TransferError};

use super::Departure;

impl Departure {
    /// The other voters, and how long each is expected to run.
    pub(crate) fn other_voters(&self) -> Vec<Candidate> {
        self.cluster
            .local()
            .map_or_default(|local| other_voters(local, &self.cluster.gossip))
    }

    /// Transfers leadership, and waits briefly for the outcome of the last writes.
    ///
    /// # Errors
    /// `NoTarget` if no voter that answers outlasts this server, whose outlook is `own`.
    pub(super) async fn pass_leadership(
        &self,
        raft: &Raft,
        own: Outlook,
    ) -> Result<(), TransferError> {
        let mut voters = self.other_voters();
        let is_settled = loop {
            let chosen = next_leader(own, &voters);
            let voter = voters
                .iter_mut()
                .find(|voter| Some(voter.peer.raft_id) == chosen);
            let Candidate { peer, outlook } = voter.ok_or(TransferError::NoTarget)?;
            if *outlook > Outlook::Stops && !self.cluster.peers.stays(peer.raft_id, peer.addr).await
            {
                *outlook = Outlook::Stops;
                continue;
            }
            match raft.transfer_leader(chosen).await {
                Ok(()) | Err(TransferError::TookOver { .. }) => break raft.settle_writes().await,
                // Raft notices a silent voter or a hanging disk sooner than autopilot does.
                Err(TransferError::NoTarget) => peer.is_answering = false,
                Err(error) => return Err(error),
            }
        };
        info!(target: "agent.server", "leadership handed over");
        if !is_settled {
            warn!(target: "agent.server", "the next leader did not report whether it has the last writes");
        }
        Ok(())
    }
}
