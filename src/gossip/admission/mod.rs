//! Decides whether a received member list or announcement is merged, deferred or refused.
//!
//! The sender of a list is checked first. If the sender conflicts with this agent or a known
//! member, the push/pull fails on both sides. If another member in the list conflicts, only that
//! member is skipped.
//!
//! An agent that has no cluster id and has been in contact with two clusters is *ambiguous*. It
//! sends no datagrams, because they would leak new agents from each cluster into the other. The
//! member list that it sends contains one member of each cluster, so that both clusters refuse it.

mod clusters;
mod deferred;

use std::collections::BTreeSet;

use tokio::time::Instant;

use self::clusters::MetClusters;
use self::deferred::Deferred;
use super::conflict::{Conflict, ConflictKind, Party, RefusedBy};
use super::table::{List, Table, Update, rules};
use super::wire::{MemberList, News, Record};
use crate::types::{Announcement, ClusterId, NodeId, Role};

/// Maximum number of clusters to track. An agent that knows of two already joins neither, so a
/// small limit is enough.
const CLUSTERS_MAX: usize = 4;

/// Keeps an agent that has no cluster id yet from joining the wrong cluster. Tracks the clusters
/// that it has been in contact with, and holds member lists that arrived too early to merge.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Received member lists that wait to be merged. `Some` until the agent's own join sources
    /// (such as `retry_join` entries) have returned a result.
    deferred: Option<Deferred>,
    met: MetClusters,
    /// The result of the last [`Self::is_ambiguous`].
    was_ambiguous: bool,
}

impl Admission {
    /// Starts deferring member lists and announcements that carry a cluster id, until
    /// [`Self::open`].
    pub(crate) fn start_deferring(&mut self) {
        self.deferred.get_or_insert_default();
    }

    /// Stops deferring and returns the deferred lists to merge. Discards them instead if this agent
    /// has already found a cluster through its join sources.
    pub(crate) fn open(&mut self, list: &List) -> Vec<MemberList> {
        let wanted = self.deferred.take().filter(|_| list.cluster().is_none());
        wanted.unwrap_or_default().into_lists()
    }

    pub(crate) const fn is_deferring(&self, list: &List) -> bool {
        self.deferred.is_some() && list.cluster().is_none()
    }

    /// Returns `theirs` if it can be merged now. Holds it back and returns `None` if it comes from
    /// a cluster while this agent is still waiting for its join sources. A list from a sender with
    /// this agent's node id is never deferred, because both agents have to learn of the conflict.
    pub(crate) fn defer(&mut self, list: &List, theirs: MemberList) -> Option<MemberList> {
        let is_early = self.is_deferring(list)
            && theirs.from.says.node_id != list.own().node_id
            && theirs.cluster().is_some();
        let Some(deferred) = self.deferred.as_mut().filter(|_| is_early) else {
            return Some(theirs);
        };
        deferred.add_list(theirs);
        None
    }

    /// Sets a gossiped announcement aside while this agent waits for its join sources. Only
    /// announcements with a cluster id are kept.
    pub(crate) fn defer_news(&mut self, news: News) {
        if let (Some(deferred), News::Says { says, renewal }) = (&mut self.deferred, news) {
            deferred.add(says, renewal);
        }
    }

    /// Whether this agent has no cluster id and knows of two clusters, in which case it joins
    /// neither. Besides the clusters contacted directly, this counts the cluster of the members in
    /// `list`. Another new agent may have passed those members on.
    pub(crate) fn is_ambiguous(&mut self, now: Instant, list: &List) -> bool {
        let mut clusters = self.met.recent(now).chain(list.cluster());
        let first = clusters.next();
        self.was_ambiguous = list.own().cluster.is_none() && clusters.any(|it| Some(it) != first);
        self.was_ambiguous
    }

    pub(crate) const fn was_ambiguous(&self) -> bool {
        self.was_ambiguous
    }

    /// The clusters that this agent knows to exist; empty once it has a cluster id itself. Also
    /// counts data that is not merged yet: member lists that arrived during startup, and
    /// announcements from members whose new address is still being checked.
    pub(crate) fn heard_of(&mut self, now: Instant, table: &Table) -> BTreeSet<ClusterId> {
        if table.list.own().cluster.is_some() {
            return BTreeSet::new();
        }
        let mut clusters: BTreeSet<_> = self.met.recent(now).collect();
        clusters.extend(table.claims.clusters());
        if self.is_deferring(&table.list) {
            clusters.extend(self.deferred.iter().flat_map(Deferred::clusters));
        }
        clusters
    }

    /// Remembers the cluster of a push/pull partner, so that an agent without a cluster id notices
    /// when it has found two clusters. Ignores partners in other datacenters.
    pub(crate) fn meet(&mut self, now: Instant, list: &List, partner: &Record) {
        if list.own().cluster.is_none() && partner.says.datacenter == list.own().datacenter {
            self.met.add(now, partner);
        }
    }

    /// The member list to send to a peer. An agent that has found two clusters lists just one
    /// member of each, so that both clusters refuse it.
    pub(crate) fn outgoing(&self, table: &Table) -> Option<MemberList> {
        let own = table.list.own().node_id;
        let mut others: Vec<Record> = table.records().collect();
        let from = others.swap_remove(others.iter().position(|it| it.says.node_id == own)?);
        if self.was_ambiguous {
            others = self.met.members().cloned().collect();
        }
        Some(MemberList { from, others })
    }

    /// Applies or defers the announcements and leave intents from a datagram. Returns the members
    /// whose entries changed.
    pub(crate) fn apply_news(&mut self, table: &mut Table, news: Vec<News>) -> BTreeSet<NodeId> {
        let mut changed = BTreeSet::new();
        let is_deferring = self.is_deferring(&table.list);
        for news in news {
            let (node_id, update) = match news {
                News::Says { ref says, .. } if is_deferring && says.cluster.is_some() => {
                    self.defer_news(news);
                    continue;
                }
                News::Says { says, renewal } => (says.node_id, table.apply(says, renewal)),
                News::Intent(intent) => (intent.node_id, Ok(table.apply_intent(intent))),
            };
            match update {
                Ok(update) => changed.extend((update == Update::New).then_some(node_id)),
                Err(conflict) => table.pending.conflicts.push(*conflict),
            }
        }
        changed
    }

    /// Merges the list of a push/pull partner, or refuses the partner and merges nothing.
    pub(crate) fn merge(
        &mut self,
        now: Instant,
        table: &mut Table,
        theirs: MemberList,
    ) -> Result<(), Box<Conflict>> {
        let MemberList { from, others } = theirs;
        let is_other = |met: &&Record| met.says.cluster != from.says.cluster;
        if self.is_ambiguous(now, &table.list)
            && let Some(other) = self.met.members().find(is_other)
        {
            return Err(Box::new(Conflict {
                kind: ConflictKind::AmbiguousCluster,
                ours: Party::from(&other.says),
                theirs: Party::from(&from.says),
                own: false,
                refused_by: None,
            }));
        }
        if let Err(conflict) = rules::admit_partner(&table.list, &from.says) {
            if table.claimed(&from.says).is_some() {
                table.claims.hold(now, from);
            }
            prune_if_in_other_cluster(table, &conflict);
            return Err(conflict);
        }
        rules::admit_list(&table.list, &from.says, &others)?;
        let partner = from.says.node_id;
        for record in std::iter::once(from).chain(others) {
            let node_id = record.says.node_id;
            match table.apply_record(record) {
                Ok(Update::New) => table.pending.spread.push(node_id),
                Ok(Update::Old) => {}
                Err(conflict) => table.pending.conflicts.push(*conflict),
            }
        }
        if table.pending.spread.contains(&partner) {
            // Gossip this agent's own announcement too: the partner is new, so the members in its
            // list may not know this agent yet.
            table.pending.spread.push(table.list.own().node_id);
        }
        Ok(())
    }

    /// Handles a push/pull response in which the remote agent refuses this agent.
    pub(crate) fn refused(&mut self, now: Instant, table: &mut Table, conflict: &Conflict) {
        let Party { addr, node_id, .. } = conflict.theirs;
        let is_direct = conflict.refused_by == Some(RefusedBy::Other);
        match (conflict.kind, is_direct) {
            // The refusal came from a third member, which lists another agent with this node id or
            // name. Contact that agent directly to confirm the conflict.
            (ConflictKind::NodeId, false) => table.follow_ups.conflicting = Some(addr),
            (ConflictKind::NodeName, false) => table.follow_ups.same_name = Some(addr).zip(node_id),
            (
                ConflictKind::NodeId | ConflictKind::NodeName | ConflictKind::AmbiguousCluster,
                true,
            ) => {}
            (ConflictKind::Cluster, true) => return prune_if_in_other_cluster(table, conflict),
            _ => return,
        }
        // Remember the other agent's cluster even though the join failed, so that this agent does
        // not bootstrap a second one.
        if let Some(record) = as_record(&conflict.theirs) {
            self.meet(now, &table.list, &record);
            self.is_ambiguous(now, &table.list);
        }
    }
}

/// Prunes a member that is listed without a cluster id, if the conflict shows that it has since
/// joined another cluster.
fn prune_if_in_other_cluster(table: &mut Table, conflict: &Conflict) {
    let theirs = &conflict.theirs;
    if conflict.kind == ConflictKind::Cluster
        && let Some(known) = theirs.node_id.and_then(|node_id| table.list.get(node_id))
        && known.says.node_id != table.list.own().node_id
        && (known.says.cluster.is_none() && theirs.cluster.is_some())
        && (Some(known.says.generation), known.says.gossip_addr) == (theirs.generation, theirs.addr)
    {
        table.prune(known.identity());
    }
}

/// Builds a member record from one party of a conflict, in order to remember that party's cluster.
/// The record is incomplete, so it is never added to the member table.
fn as_record(party: &Party) -> Option<Record> {
    let says = Announcement {
        node_id: party.node_id?,
        name: party.name.clone()?,
        datacenter: party.datacenter.clone()?,
        generation: party.generation?,
        version: 0,
        gossip_addr: party.addr,
        build: String::new(),
        cluster: party.cluster,
        role: Role::Client,
    };
    Some(Record::alive(says, 0))
}
