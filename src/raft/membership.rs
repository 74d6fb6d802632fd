//! Membership changes and leadership transfer. These run only on the leader, one at a time. Each
//! membership change is committed before its method returns.
//!
//! # Cancel safety
//! A change may still take effect after its future is dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::entry::RaftPayload;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, Membership, Precondition, ReadPolicy};
use quorate_base::types::RaftId;
use tokio::time::Instant;
use tokio::time::error::Elapsed;

use super::config::VOTE_DEADLINE;
use super::disks::DiskTimes;
use super::error::{MembershipError, ReadError, TransferError, root_cause};
use super::handle::{COMMIT_TIMEOUT, Raft};
use super::status::Status;
use super::type_config::{Payload, Peer, TypeConfig};

/// Maximum number of entries by which a learner may lag and still be promoted. A leader sends this
/// many in one message, so the new voter catches up quickly.
const PROMOTE_LAG_MAX: u64 = 1024;

type OpenraftError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

impl Raft {
    /// Adds a learner and starts replicating to it. Returns once the change is committed, without
    /// waiting for the learner to catch up. Does nothing if the node is already a member.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn add_learner(&self, id: RaftId, peer: Peer) -> Result<(), MembershipError> {
        if self.leading()?.peer(id).is_some() {
            return Ok(());
        }
        // Replication starts before the change commits, and binds the learner to this cluster for
        // good. A lease outlasts the loss of the quorum, so ask the voters.
        match Box::pin(self.confirm_leadership(ReadPolicy::ReadIndex.into())).await {
            Ok(_) => {}
            Err(ReadError::NotLeader | ReadError::NoQuorum) => {
                return Err(MembershipError::NotLeader);
            }
            Err(ReadError::Stopped(reason)) => return Err(MembershipError::Stopped(reason)),
        }
        let add = |members: &mut Members| drop(members.nodes.insert(id, peer));
        self.append(add).await
    }

    /// Promotes a learner to voter. The learner must be responsive and nearly caught up, because a
    /// lagging voter could stall the quorum. This method does not check how long the learner has
    /// been healthy; autopilot does that.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn promote(&self, id: RaftId) -> Result<(), MembershipError> {
        let status = self.leading()?;
        let peer = status.peer(id).ok_or(MembershipError::Unknown { id })?;
        if peer.is_voter {
            return Ok(());
        }
        let last = status.last_log.map_or(0, |(index, _)| index);
        let behind = peer.matched.map(|matched| last.saturating_sub(matched));
        let is_near = behind.is_some_and(|behind| behind <= PROMOTE_LAG_MAX);
        if !(is_near && peer.is_responsive(self.inner.timers)) {
            let matched = peer.matched;
            return Err(MembershipError::Behind { id, matched, last });
        }
        let promote = |members: &mut Members| {
            members.voters.insert(id);
        };
        self.append(promote).await
    }

    /// Makes a voter other than the leader a learner. The caller must check that the remaining
    /// voters can form a quorum.
    pub async fn demote(&self, id: RaftId) -> Result<(), MembershipError> {
        self.leading()?;
        let demote = |members: &mut Members| {
            members.voters.remove(&id);
        };
        self.append(demote).await
    }

    /// Removes a voter or learner from the configuration; an unknown node is not an error. The
    /// caller must check that the remaining voters can form a quorum. A leader that removes itself
    /// steps down once the change is committed.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn remove(&self, id: RaftId) -> Result<(), MembershipError> {
        let status = self.leading()?;
        if status.peer(id).is_none() {
            return Ok(());
        }
        if id == status.id {
            self.revoke_lease(status.term);
        }
        let remove = |members: &mut Members| {
            members.voters.remove(&id);
            members.nodes.remove(&id);
        };
        self.append(remove).await
    }

    /// Updates a node's address or name in the raft configuration. The new values must come from
    /// that node itself. A wrong address is safe, because receivers reject messages meant for
    /// another raft id.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn update_peer(&self, id: RaftId, peer: Peer) -> Result<(), MembershipError> {
        let status = self.leading()?;
        let known = status.peer(id).ok_or(MembershipError::Unknown { id })?;
        if known.peer == peer {
            return Ok(());
        }
        // Use the address at once: committing the change may need this peer's acknowledgement.
        self.learn_address(id, peer.rpc_addr);
        let change = ChangeMembers::SetNodes(BTreeMap::from([(id, peer)]));
        self.await_lease().await;
        let changing = self.inner.raft.change_membership(change, false);
        confirmed(changing).await
    }

    /// Transfers leadership to `to`, or by default to the most up-to-date voter, and waits until a
    /// new leader is known. Once the transfer starts, this node accepts no more writes in its term.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn transfer_leader(&self, to: Option<RaftId>) -> Result<(), TransferError> {
        let status = self.status();
        if !status.is_leader() {
            return Err(TransferError::NotLeader);
        }
        let candidates = status.voters().filter(|peer| {
            peer.id != status.id
                && to.is_none_or(|to| to == peer.id)
                && peer.is_responsive(self.inner.timers)
        });
        let target = candidates
            .max_by_key(|peer| peer.matched)
            .ok_or(TransferError::NoTarget)?;
        let id = target.id;
        self.revoke_lease(status.term);
        let triggered = self.inner.raft.trigger().transfer_leader(id).await;
        triggered.map_err(|fatal| TransferError::Stopped(root_cause(&fatal)))?;
        let mut watch = self.watch_status();
        let handed_over =
            watch.wait_for(|now| now.leader.as_ref().is_some_and(|(id, _)| *id != now.id));
        let now = tokio::select! {
            biased;
            now = handed_over => now.map_err(|error| TransferError::Stopped(error.to_string()))?,
            () = self.election_overdue(&status) => return Err(TransferError::TimedOut { id }),
        };
        match (to, now.leader) {
            (Some(id), Some((by, _))) if by != id => Err(TransferError::TookOver { id, by }),
            _ => Ok(()),
        }
    }

    /// Returns when an election that starts now should have ended. It needs up to three fsyncs in a
    /// row: of the last entries, of the candidate's vote, and of the other votes.
    async fn election_overdue(&self, status: &Status) {
        let (began, normal) = (Instant::now(), self.inner.timers.contact_timeout());
        let mut slowest = Duration::ZERO;
        while began.elapsed() < (normal + slowest * 3).min(VOTE_DEADLINE) {
            tokio::time::sleep(normal).await;
            let disks = status.voters().map(|it| self.inner.inbox.disks.of(it.id));
            let working = disks.filter(|disk| disk.hung_for().is_none());
            let slow = working
                .map(DiskTimes::slowest)
                .filter(|it| *it > normal / 4);
            slowest = slow.fold(slowest, Duration::max);
        }
    }

    /// Returns the raft status if this node is the leader.
    fn leading(&self) -> Result<Status, MembershipError> {
        let status = self.status();
        if status.is_leader() {
            Ok(status)
        } else {
            Err(MembershipError::NotLeader)
        }
    }

    /// Applies `edit` to the raft configuration and commits the result.
    ///
    /// The change is a single log entry, without joint consensus, so it cannot be left half done.
    /// This is safe if at most one voter is added or removed, because the old and new majorities
    /// then overlap (Raft dissertation, section 4.1). openraft enforces that limit. It also rejects
    /// the entry if the configuration was changed concurrently.
    async fn append(&self, edit: impl FnOnce(&mut Members)) -> Result<(), MembershipError> {
        let observed = Arc::clone(&self.inner.metrics.borrow_watched().membership_config);
        let mut members = Members {
            voters: observed.voter_ids().collect(),
            nodes: observed
                .nodes()
                .map(|(id, peer)| (*id, peer.clone()))
                .collect(),
        };
        edit(&mut members);
        let proposed = Membership::new(vec![members.voters], members.nodes);
        let proposed = proposed.map_err(|error| MembershipError::Refused(error.to_string()))?;
        let unchanged = Precondition::LastMembershipLogId {
            last_membership_log_id: *observed.log_id(),
        };
        self.await_lease().await;
        let appending = self
            .inner
            .raft
            .append_membership(proposed, Payload::blank(), [unchanged]);
        confirmed(appending).await
    }
}

/// An editable copy of the raft configuration.
struct Members {
    voters: BTreeSet<RaftId>,
    nodes: BTreeMap<RaftId, Peer>,
}

/// Waits for a change to commit. The wait has a deadline, because the change cannot commit without
/// a quorum.
async fn confirmed<R>(
    changing: impl Future<Output = Result<R, OpenraftError>>,
) -> Result<(), MembershipError> {
    match tokio::time::timeout(COMMIT_TIMEOUT, Box::pin(changing)).await {
        Ok(result) => result.map(drop).map_err(MembershipError::from),
        Err(Elapsed { .. }) => Err(MembershipError::Uncertain),
    }
}
