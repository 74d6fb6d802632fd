//! Hands leadership over before a stop, a leave or a drain, or because only others reach the store for
//! backups. [`next_leader`] chooses to whom.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::autopilot::{Candidate, Outlook, Peer, next_leader};
use quorate_base::log::{info, warn};
use quorate_gossip::members::alive_servers;
use quorate_raft::{Raft, TransferError};
use quorate_server::protocol::call;
use quorate_server::serve::stopping::draining_servers;

use crate::components::Components;
use crate::server::autopilot::peers;

/// How long another server may take to try the store. One that needs longer is no better as the leader.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

impl Components {
    /// Whether the server at `addr` could store a backup now.
    pub(super) async fn reaches_store(&self, addr: SocketAddr, limit: Duration) -> bool {
        let pool = self.router.pool();
        call::check_store().send(pool, addr, limit).await.is_ok()
    }

    /// Lets a voter lead that reaches the store, if this leader does not. A store that is down for all,
    /// or that fails now and then, thus causes no election.
    pub(crate) async fn hand_over_for_store(&self, raft: &Raft) -> Option<()> {
        let mut voters = self.other_voters(raft);
        voters.retain(|voter| voter.outlook == Outlook::Stays);
        let (_, stores) = self.raft_and_stores().filter(|_| !voters.is_empty())?;
        for _ in 0..2 {
            stores.check().await.err()?;
        }
        let asked = voters
            .iter()
            .map(|voter| self.reaches_store(voter.peer.addr, STORE_TIMEOUT));
        let answers = join_all(asked.collect::<Vec<_>>()).await;
        let (to, _) = voters.iter().zip(answers).find(|(_, reaches)| *reaches)?;
        // The store may just have returned for all.
        let error = stores.check().await.err()?;
        warn!(target: "agent.backup", to = %to.peer.name, %error, "handing leadership over: only other servers reach the store");
        raft.transfer_leader(Some(to.peer.raft_id)).await.ok()
    }

    /// The other voters, and how long each is expected to run.
    pub(crate) fn other_voters(&self, raft: &Raft) -> Vec<Candidate> {
        let status = raft.status();
        let members = self.gossip.servers();
        let draining = draining_servers(raft);
        let local = self.local();
        let stopping = local.map_or_default(|local| local.stopping_servers.ids(&members));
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
    pub(super) async fn pass_leadership(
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
