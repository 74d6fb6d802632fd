//! Gathers what this server needs to choose its next bootstrap step. The data comes from gossip,
//! from querying other servers, and from `retry_join` lookups.

mod claims;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_autojoin::bootstrap::{
    Answer, Body, BootstrapState, Ledger, Own, Peer, ProposalStatus, Raft, Server, View,
    is_ignored_by_restore,
};
use quorate_autojoin::peers::FRESH;
use quorate_base::host::{SyncTimes, lock};
use quorate_base::types::{ClusterId, Member, RaftId};
use tokio::time::Instant;

use super::{BootstrapDriver, LedgerStore};
use crate::expectation::expectation;

/// How long a server waits for the outcome of a bootstrap attempt before it asks the other
/// participants. The proposal has reached all of them long before, so asking cannot disturb an
/// attempt that is merely slow.
const OVERDUE: Duration = Duration::from_secs(4);

/// Each server's latest answer to the question of how a bootstrap attempt ended, with the time at
/// which the answer was recorded. The answer is `None` if the server did not respond.
pub(super) type ProposalStatuses = BTreeMap<RaftId, (Option<ProposalStatus>, Instant)>;

/// How long a failed write is reported. A proposer tries again within 7 s.
const WRITE_FAILURE_TTL: Duration = Duration::from_secs(15);

impl BootstrapDriver {
    /// The clusters that keep this server from bootstrapping.
    pub async fn clusters(&self) -> Vec<ClusterId> {
        let view = self.view(&*self.ledger_store.lock().await);
        view.clusters().into_keys().collect()
    }

    /// Whether this server forms no cluster because it remembers the one from before its reset.
    pub fn remembers_cluster(&self) -> bool {
        let ledger = self.published.ledger.borrow().clone();
        self.remembered(&ledger).is_some()
    }

    /// The cluster from before a reset. It counts like one whose client has called, until it is
    /// replaced, or until this server has met the servers of any cluster and so may join them.
    fn remembered(&self, ledger: &Ledger) -> Option<ClusterId> {
        let former = self.settings.former_cluster?;
        let has_met_none = ledger.standing() == BootstrapState::Blank;
        (has_met_none && !self.deps.membership.disregards(former)).then_some(former)
    }

    /// The error of a recent write of the bootstrap record, unless a later one succeeded. A write
    /// that hangs counts too.
    pub fn disk_error(&self) -> Option<String> {
        if self.published.sync_times.stalled() >= Some(SyncTimes::HUNG) {
            return Some(format!(
                "a write has not finished within {:?}",
                SyncTimes::HUNG
            ));
        }
        let (error, at) = self.published.failure.borrow().clone()?;
        (at.elapsed() < WRITE_FAILURE_TTL).then_some(error)
    }

    /// Records how a bootstrap attempt ended according to `server`. `answer` is `None` if the
    /// server did not respond. An answer from any other raft id is treated as `None`.
    pub(super) fn note_fate(&self, server: RaftId, answer: Option<Answer>) {
        let answer = answer.filter(|answer| answer.from == server);
        let fate = answer.and_then(|answer| match answer.body {
            Body::Fate(fate) => Some(fate),
            Body::Noted | Body::Yes { .. } | Body::No { .. } => None,
        });
        let mut fates = lock(&self.fates);
        fates.retain(|_, (_, at)| at.elapsed() < FRESH);
        fates.insert(server, (fate, Instant::now()));
        let standing = answer.map(|answer| answer.standing);
        self.deps
            .peers
            .table(|table, now| table.note_standing(server, standing, now));
    }

    /// Collects the inputs of a bootstrap decision.
    pub(super) fn view(&self, ledger_store: &LedgerStore) -> View {
        self.view_of(ledger_store.ledger().clone(), ledger_store.bound_for())
    }

    /// Like [`Self::view`]. `bound_for` is the age of the bootstrap attempt in `ledger`.
    pub(super) fn view_of(&self, ledger: Ledger, bound_for: Duration) -> View {
        let fates = lock(&self.fates);
        // The order of these two reads matters. `heard_of()` includes clusters whose agents are not
        // in `members()` yet. Gossip may move a cluster from `heard_of()` to `members()` at any
        // time. If `members()` were read first, both reads could miss that cluster.
        let mut called = self.deps.gossip.heard_of();
        called.extend(self.remembered(&ledger));
        let members = self.deps.gossip.members();
        let bound = ledger.bound();
        let gate = self.gate();
        let is_needed = |peer: &Peer| {
            !(gate.is_exclusive() && is_ignored_by_restore(peer, self.settings.safety, &ledger))
        };
        let others = members.iter().filter_map(|member| self.peer(member));
        let others = others.filter(is_needed).map(|peer| gate.adjusted(peer));
        // It borrows the evidence too, and a second borrow would wait behind a writer for ever.
        let admitted = self.deps.admission.admitted();
        let evidence = self.deps.evidence.borrow();
        let is_fresh = |raft_id: &RaftId, at: &Instant| {
            bound.is_some_and(|bound| bound.has(*raft_id)) && at.elapsed() < FRESH
        };
        let fates = fates
            .iter()
            .filter(|(raft_id, (_, at))| is_fresh(raft_id, at));
        let unreached = evidence.silent_machines(&members, &lock(&self.claims));
        let mut awaited = evidence.untried(&unreached);
        awaited.extend(evidence.still_awaited(&members).into_keys());
        let mut view = View {
            own: Own {
                server: self.settings.server.clone(),
                expectation: self.settings.expectation,
                safety: self.settings.safety_now(),
                raft: self.raft_state(),
            },
            peers: others.map(|peer| (peer.server.node_id, peer)).collect(),
            unreached,
            open_sources: evidence.open_sources.clone(),
            partial_sources: evidence.partial_sources.clone(),
            awaited,
            unlisted_by: evidence.unlisted_by(&self.deps.gossip.own()),
            admitted,
            called,
            fates: fates
                .map(|(raft_id, (fate, _))| (*raft_id, *fate))
                .collect(),
            is_overdue: bound.is_some() && bound_for >= OVERDUE,
            ledger,
        };
        view.count_listed(evidence.failed_but_listed(&members));
        view
    }

    /// The machines that this server waits for, each with what its provider says about it.
    pub(super) fn awaited_machines(&self) -> BTreeMap<String, String> {
        let members = self.deps.gossip.members();
        self.deps.evidence.borrow().still_awaited(&members)
    }

    /// Whether the local raft node is empty, has started, or has committed an entry.
    pub(super) fn raft_state(&self) -> Raft {
        let status = self.deps.raft.status();
        match (status.commit, status.last_log, status.term) {
            (Some(_), _, _) => Raft::Committed,
            (None, None, 0) => Raft::Pristine,
            (None, _, _) => Raft::Started,
        }
    }

    fn peer(&self, member: &Member) -> Option<Peer> {
        let role = member.info.server()?;
        if member.info.node_id == self.settings.server.node_id {
            return None;
        }
        let peers = &self.deps.peers;
        let (contact, last_state) = peers.table(|table, now| table.standing(role.raft_id, now));
        // A server that still waits for a replaced cluster is about to learn of that. Ask it again.
        let last_state = last_state.filter(|state| {
            !matches!(state, BootstrapState::Heard(old) if self.deps.membership.disregards(*old))
        });
        Some(Peer {
            server: Server {
                node_id: member.info.node_id,
                raft_id: role.raft_id,
                name: member.info.name.clone(),
                rpc_addr: role.rpc_addr,
            },
            expectation: expectation(role),
            announced: member.info.cluster,
            status: member.status,
            contact,
            last_state,
        })
    }
}
