//! What a server does before it stops: it hands leadership over, and gives up its vote if enough others
//! vote.

use std::time::Duration;

use quorate_autojoin::autopilot::{Outlook, voters_to_keep};
use quorate_base::log::warn;
use quorate_gossip::members::alive_servers;
use quorate_raft::{Raft, TransferError};
use quorate_server::protocol::call;
use tokio::time::{Instant, sleep, timeout};

use super::Departure;

/// How long the leader may take to move the votes.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a server goes on asking. The leader may be stopping too, and hand its role over.
const ASKING_TIME: Duration = Duration::from_secs(2);
const ASKING_PAUSE: Duration = Duration::from_millis(100);

impl Departure {
    /// Hands leadership over, if this server leads and another voter outlasts its outlook `own`.
    /// Returns `false` if that has failed.
    pub(crate) async fn step_down(&self, own: Outlook) -> bool {
        if let Some(raft) = self.cluster.raft()
            && raft.status().is_leader()
            && let Err(error) = self.pass_leadership(raft, own).await
            && !matches!(error, TransferError::NoTarget)
        {
            warn!(target: "agent.server", error = %error, "cannot hand leadership over");
            return false;
        }
        true
    }

    /// Steps down, and tells the leader of the stop, so that it can move the vote.
    pub(crate) async fn announce_stop(&self) {
        let Some(raft) = self.cluster.raft() else {
            return;
        };
        let own = raft.status().id;
        let expected = self
            .bootstrap_expect
            .and_then(|count| count.try_into().ok());
        let members = self.cluster.gossip.servers();
        let running: Vec<_> = alive_servers(&members)
            .map(|(_, role)| role.raft_id)
            .collect();
        // A server that has left is not among them, and has no vote to give up.
        let may_be_spared = running.contains(&own) && running.len() > voters_to_keep(expected);
        let mut deadline = None;
        loop {
            if may_be_spared
                && raft.status().is_leader()
                && let Some(local) = self.cluster.local()
            {
                // New servers get their votes first, so that one of them can lead.
                let announced = local
                    .stopping_servers
                    .announce(own, self.cluster.gossip.own().generation);
                drop(timeout(CONFIRM_TIMEOUT, announced).await);
            }
            self.step_down(Outlook::Stops).await;
            if !may_be_spared {
                return;
            }
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + ASKING_TIME);
            self.tell_leader(raft).await;
            let votes = raft.status().voters().any(|voter| voter.id == own);
            if !votes || Instant::now() >= deadline {
                return;
            }
            sleep(ASKING_PAUSE).await;
        }
    }

    async fn tell_leader(&self, raft: &Raft) {
        let status = raft.status();
        if let Some((_, leader)) = status.leader.filter(|(id, _)| *id != status.id) {
            let pool = self.cluster.router.pool();
            let told = call::stopping(status.id).send(pool, leader.rpc_addr, CONFIRM_TIMEOUT);
            let _the_caller_looks_at_the_votes = told.await;
        }
    }
}
