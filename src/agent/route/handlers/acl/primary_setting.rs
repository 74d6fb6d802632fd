//! Lets the majority of the voters decide which datacenter is the primary.
//!
//! Only the leader's `primary_datacenter` takes effect. One server with a wrong or missing setting would
//! end the replication whenever it leads, and revocations with it, so it hands the leadership over.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tracing::warn;

use super::AclAdmin;
use crate::acl::ApiCaller;
use crate::agent::protocol::call::{self, CallError};
use crate::agent::protocol::{Response, upgrade};
use crate::agent::route::handlers::reads::Rejection;
use crate::api::{NodeError, Replication};
use crate::raft::PeerStatus;
use crate::state::acl::{Batch, Change};

/// How long the leader waits for a voter. It allows one lost packet.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The other datacenter that a server's settings name as the primary.
type Primary = Option<String>;

impl AclAdmin {
    /// Compares this leader's setting with those of the other voters, unless a majority has confirmed
    /// it in this term. The result is `NotLeader` if this server must not act on its own.
    pub(super) async fn confirm_primary(&self) -> Result<(), Rejection> {
        let (is_orphaned, term) = (self.replica.is_orphaned(), self.raft.status().term);
        // Before version 0.4 there is no primary, and the question is unknown.
        let is_settled =
            self.confirmed_term.load(Relaxed) == term || !self.writes.all_run(upgrade::V0_4);
        if is_settled && !is_orphaned {
            return Ok(());
        }
        let (status, own) = (
            self.raft.status(),
            self.replica.primary().map(str::to_owned),
        );
        let is_majority = |count: usize| count * 2 > status.voters().count();
        // The leader's other duties wait for this, so it asks only those that answer.
        let answers = |it: &&PeerStatus| it.last_answer.is_some_and(|ago| ago < TIMEOUT);
        let others = status
            .voters()
            .filter(|it| it.id != status.id)
            .filter(answers);
        let mut asking: FuturesUnordered<_> = others.map(|it| self.ask_primary(it)).collect();
        let (mut agreeing, mut differing) = (1, Vec::new());
        while !is_majority(agreeing)
            && let Some(answer) = asking.next().await
        {
            match answer {
                Some((_, primary)) if primary == own => agreeing += 1,
                answer => differing.extend(answer),
            }
        }
        if is_majority(agreeing) {
            self.confirmed_term.store(term, Relaxed);
            return self.take_over().await;
        }
        let is_common =
            |primary: &Primary| is_majority(differing.iter().filter(|it| it.1 == *primary).count());
        // Without any majority, a secondary goes on copying.
        let next = differing.iter().find(|it| is_orphaned || is_common(&it.1));
        if let Some((to, theirs)) = next {
            warn!(target: "agent.acl", to = to.peer.name, ?own, ?theirs,
                "primary_datacenter differs between the servers, handing the leadership over");
            let _tried_again_later = self.raft.transfer_leader(Some(to.id)).await;
        } else if !is_orphaned {
            return Ok(());
        }
        Err(Response::NotLeader)
    }

    /// If the objects are a copy and there is no primary any more, makes them this datacenter's own.
    /// Only consent replaces them afterwards.
    async fn take_over(&self) -> Result<(), Rejection> {
        if !self.replica.is_orphaned() {
            return Ok(());
        }
        let change = if self.writes.all_run(upgrade::V0_5) {
            Change::TakeOver
        } else {
            Change::Replicate(Batch::default())
        };
        self.write(change).await.map(drop)
    }

    /// Asks a voter for its setting; `None` without an answer.
    async fn ask_primary<'a>(&self, voter: &'a PeerStatus) -> Option<(&'a PeerStatus, Primary)> {
        let caller = ApiCaller {
            is_server: true,
            ..ApiCaller::default()
        };
        let (asked, to) = (call::replication(Replication::Status), voter.peer.rpc_addr);
        match asked.send_for(&caller, &self.pool, to, TIMEOUT).await {
            Ok(status) => Some((voter, status.primary)),
            // A follower of version 0.4 refers to its leader if it has a primary, and names none.
            Err(CallError::Failed(NodeError::NoLeader)) => {
                let presumed = self.replica.primary().unwrap_or("unknown");
                Some((voter, Some(presumed.to_owned())))
            }
            Err(_no_answer) => None,
        }
    }
}
