//! Holds the bootstrap while a backup may be due, and makes a proposed cluster the only successor
//! before it exists (ADR 56).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::BootstrapDriver;
use crate::backup::{Claim, Machine, Name, Server};
use crate::bootstrap::{self, Expectation, Peer, Proposal, Seat, Standing, Tally};
use crate::bucket::Bucket;
use crate::serve::backups::servers::describe;
use crate::types::{ClusterId, MemberStatus, RaftId};

/// Whether this server may propose a cluster, or agree to one. It may always join one.
#[derive(Debug, Clone)]
pub(crate) enum Gate {
    Open,
    Closed,
    /// It may, and the cluster will begin from a backup.
    Restores(Arc<Plan>),
    /// It cannot read the backup, but may agree to a cluster of these servers, whose proposer can.
    Agrees(Partners),
}

/// The servers that are known to restore from the same place.
#[derive(Debug, Clone)]
pub(crate) struct Partners {
    /// Includes this server.
    pub(crate) all: BTreeSet<RaftId>,
    /// Those that cannot read the backup, and so propose nothing.
    pub(crate) stuck: BTreeSet<RaftId>,
}

/// How a new cluster succeeds a lost one.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) bucket: Bucket,
    pub(crate) old: ClusterId,
    pub(crate) backup: Name,
    pub(crate) index: u64,
    /// The servers that show by their agreement that `old` was a proposal that has failed.
    pub(crate) agreeing: Vec<Server>,
    pub(crate) own_machine: Option<Machine>,
    pub(crate) partners: Partners,
    /// Whether the store lets only one claim succeed.
    pub(crate) is_exclusive: bool,
}

impl Gate {
    /// Whether this server may take part in this proposal. A member or a proposer that does not
    /// restore would make it an empty cluster.
    pub(super) fn admits(&self, proposal: &Proposal) -> bool {
        let proposer = proposal.ballot.proposer;
        let is_stuck = self
            .partners()
            .is_some_and(|it| it.stuck.contains(&proposer));
        !is_stuck && self.accepts(proposal.members.iter().map(|it| it.raft_id))
    }

    pub(super) fn may_propose(&self, members: &[bootstrap::Server]) -> bool {
        !matches!(self, Self::Agrees(_)) && self.accepts(members.iter().map(|it| it.raft_id))
    }

    /// Whether all these servers may be members.
    pub(crate) fn accepts(&self, mut servers: impl Iterator<Item = RaftId>) -> bool {
        match self.partners() {
            Some(partners) => servers.all(|it| partners.all.contains(&it)),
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
        if matches!(self, Self::Restores(it) if it.partners.stuck.contains(&peer.server.raft_id)) {
            peer.expectation = Expectation::Nothing;
        }
        peer
    }

    /// Whether the bootstrap may ignore a peer. A server that has failed before it had a cluster
    /// usually counts, because it may form one behind a partition. Here the claim prevents that, and
    /// an earlier group of new servers must not block the next one.
    pub(super) fn ignores(&self, peer: &Peer) -> bool {
        let is_in_cluster = matches!(
            peer.last_said,
            Some(Standing::InCluster(_) | Standing::Heard(_))
        );
        matches!(self, Self::Restores(plan) if plan.is_exclusive)
            && peer.status == MemberStatus::Failed
            && peer.announced.is_none()
            && !is_in_cluster
    }
}

impl Plan {
    /// Whether the servers that have to agree have done so.
    pub(super) fn is_agreed(&self, tally: &Tally) -> bool {
        self.agreeing.iter().all(|it| tally.has_agreed(it.raft_id))
    }
}

impl BootstrapDriver {
    pub(super) fn gate(&self) -> Gate {
        self.deps.gate.borrow().clone()
    }

    /// This server and the others that say they are blank; `None` while it takes part in a proposal.
    pub(crate) async fn blank_servers(&self) -> Option<BTreeSet<RaftId>> {
        let view = self.view(&*self.ledger_store.lock().await);
        let all = view.blank().map(|it| &it.server).chain([&view.own.server]);
        (*view.ledger.seat() == Seat::Blank).then(|| all.map(|it| it.raft_id).collect())
    }

    /// Records the proposed cluster as the successor. Its members have promised by now, so none of
    /// them can take part in another.
    pub(super) async fn claim(&self, plan: &Plan, tally: &Tally) -> Result<(), String> {
        let (old, proposal) = (plan.old, tally.proposal());
        if !plan.is_agreed(tally) {
            return Err(format!("not all servers of cluster {old} have agreed"));
        }
        let members = proposal.members.iter();
        let members = members.map(|it| (it.raft_id, it.name.to_string(), it.rpc_addr));
        let (own, deps) = (plan.own_machine.clone(), &self.deps);
        let claim = Claim {
            successor: proposal.cluster,
            servers: describe(members.collect(), own, (&deps.gossip, &deps.pool)).await,
            restores: Some(plan.backup),
            index: plan.index,
        };
        match plan.bucket.claim(old, &claim).await {
            Ok(successor) if successor == proposal.cluster => Ok(()),
            Ok(other) => Err(format!(
                "{} records that cluster {other} has replaced {old}",
                plan.bucket.location.below(&format!("{old}/successor.json"))
            )),
            Err(error) => Err(error.to_string()),
        }
    }
}
