//! Hands leadership over before a stop, a leave or a drain. [`next_leader`] chooses to whom.

use tracing::{info, warn};

use crate::agent::running::Parts;
use crate::agent::server::leader::peers;
use crate::autopilot::{Candidate, Outlook, Peer, next_leader};
use crate::gossip::members::alive_servers;
use crate::raft::{Raft, TransferError};
use crate::serve::stopping::draining_servers;

impl Parts {
    /// The other voters, and how long each is expected to run.
    pub(crate) fn other_voters(&self, raft: &Raft) -> Vec<Candidate> {
        let status = raft.status();
        let members = self.gossip.servers();
        let draining = draining_servers(raft);
        let local = self.router.local();
        let stopping = local
            .map(|local| local.stopping_servers.ids(&members))
            .unwrap_or_default();
        let candidate = |peer: Peer| {
            let is_alive = alive_servers(&members).any(|(_, role)| role.raft_id == peer.raft_id);
            let outlook = if !is_alive {
                Outlook::Gone
            } else if stopping.contains(&peer.raft_id) {
                Outlook::Stops
            } else if draining.contains(&peer.raft_id) {
                Outlook::Drains
            } else {
                Outlook::Stays
            };
            Candidate { peer, outlook }
        };
        let mut voters = peers(&status);
        voters.retain(|peer| peer.is_voter && peer.raft_id != status.id);
        voters.into_iter().map(candidate).collect()
    }

    /// Transfers leadership, and waits briefly for the outcome of the last writes.
    ///
    /// # Errors
    /// `NoTarget` if no voter that answers outlasts this server, whose outlook is `own`.
    pub(crate) async fn pass_leadership(
        &self,
        raft: &Raft,
        own: Outlook,
    ) -> Result<(), TransferError> {
        let mut voters = self.other_voters(raft);
        let is_settled = loop {
            let chosen = next_leader(own, &voters);
            let voter = voters
                .iter_mut()
                .find(|voter| Some(voter.peer.raft_id) == chosen);
            let Candidate { peer, outlook } = voter.ok_or(TransferError::NoTarget)?;
            if *outlook > Outlook::Stops && !self.peers.stays(peer.raft_id, peer.addr).await {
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
