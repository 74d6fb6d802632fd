//! Holds the bootstrap while a backup may be due, and makes a proposed cluster the only successor
//! before it exists (ADR 62).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::{self, Expectation, Ledger, LedgerState, Peer, Proposal, Tally};
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::{Machine, Name, Server, SuccessorRecord};
use quorate_base::types::{ClusterId, RaftId};
use quorate_server::protocol::call;

use super::{ASK_DEADLINE, BootstrapDriver, messages};

/// Whether this server may propose a cluster, or agree to one. It may always join one.
#[derive(Debug, Clone)]
pub enum Gate {
    Open,
    Closed,
    /// It may, and the cluster will begin from a backup.
    Restores(Arc<Plan>),
    /// It cannot read the backup, but may agree to a cluster of these servers, whose proposer can.
    Agrees(Partners),
}

/// The servers that are known to restore from the same place.
#[derive(Debug, Clone)]
pub struct Partners {
    /// Includes this server.
    pub all: BTreeSet<RaftId>,
    /// Those that cannot read the backup, and so propose nothing.
    pub stuck: BTreeSet<RaftId>,
}

/// How a new cluster succeeds a lost one.
#[derive(Debug)]
pub struct Plan {
    pub bucket: Bucket,
    pub old: ClusterId,
    /// `None` if the new cluster starts a lineage.
    pub last_of_lineage: Option<ClusterId>,
    pub backup: Name,
    pub index: u64,
    pub own_machine: Option<Machine>,
    pub partners: Partners,
    /// Whether the store lets only one claim succeed.
    pub is_exclusive: bool,
}

impl Gate {
    /// Whether this server may take part in this proposal. A member or a proposer that does not
    /// restore would make it an empty cluster.
    pub(super) fn admits(&self, proposal: &Proposal) -> bool {
        let proposer = proposal.ballot.proposer;
        let is_stuck = self
            .partners()
            .is_some_and(|partners| partners.stuck.contains(&proposer));
        !is_stuck && self.accepts(proposal.members.iter().map(|member| member.raft_id))
    }

    pub(super) fn may_propose(&self, members: &[bootstrap::Server]) -> bool {
        !matches!(self, Self::Agrees(_))
            && self.accepts(members.iter().map(|member| member.raft_id))
    }

    /// Whether all these servers may be members.
    pub fn accepts(&self, mut servers: impl Iterator<Item = RaftId>) -> bool {
        match self.partners() {
            Some(partners) => servers.all(|server| partners.all.contains(&server)),
            None => matches!(self, Self::Open),
        }
    }

    fn partners(&self) -> Option<&Partners> {
        match self {
            Self::Open | Self::Closed => None,
            Self::Restores(plan) => Some(&plan.partners),
            Self::Agrees(partners) => Some(partners),
        }
    }

    /// Nobody waits for the proposal of a server that is stuck. It counts like one without
    /// `bootstrap_expect`, which can still be a voter.
    pub(super) fn adjusted(&self, mut peer: Peer) -> Peer {
        if matches!(self, Self::Restores(plan) if plan.partners.stuck.contains(&peer.server.raft_id))
        {
            peer.expectation = Expectation::Nothing;
        }
        peer
    }

    /// Whether the cluster will be a successor, and the store lets only one claim succeed.
    pub(super) fn is_exclusive(&self) -> bool {
        matches!(self, Self::Restores(plan) if plan.is_exclusive)
    }
}

impl BootstrapDriver {
    pub(super) fn gate(&self) -> Gate {
        self.deps.gate.borrow().clone()
    }

    /// This server and the others that say they are blank; `None` while it takes part in a proposal.
    pub async fn blank_servers(&self) -> Option<BTreeSet<RaftId>> {
        let view = self.view(&*self.ledger_store.lock().await);
        let others = view.blank().map(|peer| peer.server.raft_id);
        let all = others.chain([view.own.server.raft_id]).collect();
        (*view.ledger.seat() == LedgerState::Blank).then_some(all)
    }

    /// Why this server and these others could not bootstrap a cluster, even if all were blank.
    pub fn obstacle_once_blank(&self, others: &BTreeSet<RaftId>) -> Option<String> {
        let mut view = self.view_of(Ledger::default(), Duration::ZERO);
        view.peers
            .retain(|_, peer| others.contains(&peer.server.raft_id));
        let obstacle = bootstrap::obstacle_once_blank(view)?;
        Some(messages::waiting(&obstacle, &self.awaited_machines()).line)
    }

    /// Records the proposed cluster as the successor. Its members have promised by now, so none of
    /// them can take part in another.
    pub(super) async fn claim(&self, plan: &Plan, tally: &Tally) -> Result<(), BucketError> {
        let Plan { bucket, old, .. } = plan;
        let proposal = tally.proposal();
        let members = proposal
            .members
            .iter()
            .map(|member| self.locate(member, plan));
        let claim = SuccessorRecord {
            successor: proposal.cluster,
            servers: join_all(members.collect::<Vec<_>>()).await,
            restores: Some(plan.backup),
            index: plan.index,
        };
        bucket.claim(*old, &claim).await?;
        let manifest = bucket.manifest().await?;
        if manifest.is_some_and(|manifest| manifest.admits(proposal.cluster)) {
            return Ok(());
        }
        Err(BucketError::store(format!(
            "{} records that other servers continue cluster {old}",
            bucket.location
        )))
    }

    /// Asks a member of the proposal for its machine.
    async fn locate(&self, member: &bootstrap::Server, plan: &Plan) -> Server {
        let raft_id = member.raft_id;
        let machine = if raft_id == self.settings.server.raft_id {
            plan.own_machine.clone()
        } else {
            let answer = call::backup_view().send(&self.deps.pool, member.rpc_addr, ASK_DEADLINE);
            // Another server may have the address by now.
            answer
                .await
                .ok()
                .filter(|view| view.raft_id == raft_id)
                .and_then(|view| view.machine)
        };
        Server {
            raft_id,
            name: member.name.to_string(),
            machine,
        }
    }
}
