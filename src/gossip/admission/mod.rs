//! Decides whether to merge, defer or refuse membership data received from other agents.
//!
//! A member can conflict with this agent or with a known member, for example by having the same
//! name. If the sender of a member list conflicts, the whole exchange fails on both sides. If any
//! other member in the list conflicts, only that member is skipped.
//!
//! An agent is *ambiguous* if it belongs to no cluster yet but has contacted two. Such an agent
//! sends no datagrams, because they would leak new agents from one cluster into the other. When it
//! sends a member list, it includes one member of each cluster. Each cluster then sees a foreign
//! member and refuses the agent.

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

/// Maximum number of clusters that a new agent keeps track of. A small limit is enough, because
/// finding just two clusters already stops the agent from joining.
const CLUSTERS_MAX: usize = 4;

/// Keeps an agent that has no cluster id yet from joining the wrong cluster. Tracks the clusters
/// that it has been in contact with, and holds member lists that arrived too early to merge.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// Received member lists that are being held back. This is `Some` while the agent waits for the
    /// result of its own attempts to join (`retry_join`).
    deferred: Option<Deferred>,
    met: MetClusters,
    /// The result of the last [`Self::is_ambiguous`].
    was_ambiguous: bool,
}

impl Admission {
    /// Starts holding back membership data from existing clusters. The data is held until
    /// [`Self::open`] is called.
    pub(crate) fn start_deferring(&mut self) {
        self.deferred.get_or_insert_default();
    }

    /// Stops holding back member lists, and returns the held lists for the caller to merge. If this
    /// agent has found a cluster in the meantime, the lists are discarded instead.
    pub(crate) fn open(&mut self, list: &List) -> Vec<MemberList> {
        let wanted = self.deferred.take().filter(|_| list.cluster().is_none());
        wanted.unwrap_or_default().into_lists()
    }

    pub(crate) const fn is_deferring(&self, list: &List) -> bool {
        self.deferred.is_some() && list.cluster().is_none()
    }

    /// Returns the received list `theirs` if it can be merged now. Otherwise stores the list for
    /// later and returns `None`.
    ///
    /// Lists from an existing cluster are held back while this agent waits for results from its own
    /// `retry_join` entries. The exception is a sender with the same node id as this agent, because
    /// both agents need to learn of that conflict.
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

    /// Holds back a gossiped member announcement while this agent waits for results from its
    /// `retry_join` entries. Drops the announcement if the member has no cluster id.
    pub(crate) fn defer_news(&mut self, news: News) {
        if let (Some(deferred), News::Says { says, renewal }) = (&mut self.deferred, news) {
            deferred.add(says, renewal);
        }
    }

    /// Returns whether this agent belongs to no cluster yet, but has found more than one. Such an
    /// agent joins none of them.
    ///
    /// A cluster counts if this agent contacted it directly, or if its members appear in `list`.
    /// This agent may have learned of those members indirectly, through another new agent.
    pub(crate) fn is_ambiguous(&mut self, now: Instant, list: &List) -> bool {
        let mut clusters = self.met.recent(now).chain(list.cluster());
        let first = clusters.next();
        self.was_ambiguous = list.own().cluster.is_none() && clusters.any(|it| Some(it) != first);
        self.was_ambiguous
    }

    pub(crate) const fn was_ambiguous(&self) -> bool {
        self.was_ambiguous
    }

    /// Returns the clusters that this agent has heard of. Returns an empty set once the agent
    /// belongs to a cluster.
    ///
    /// Unmerged data counts too. That includes member lists held back during startup, and
    /// announcements from members whose change of address is still being verified.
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

    /// Records the cluster of `partner`, the peer in a member list exchange. This lets a new agent
    /// notice that it has reached two different clusters. Peers in other datacenters are ignored.
    pub(crate) fn meet(&mut self, now: Instant, list: &List, partner: &Record) {
        if list.own().cluster.is_none() && partner.says.datacenter == list.own().datacenter {
            self.met.add(now, partner);
        }
    }

    /// Builds the member list to send to a peer.
    ///
    /// If this agent has found two clusters, the list holds just one member of each. Either cluster
    /// then sees a foreign member, and refuses this agent.
    pub(crate) fn outgoing(&self, table: &Table) -> Option<MemberList> {
        let own = table.list.own().node_id;
        let mut others: Vec<Record> = table.records().collect();
        let from = others.swap_remove(others.iter().position(|it| it.says.node_id == own)?);
        if self.was_ambiguous {
            others = self.met.members().cloned().collect();
        }
        Some(MemberList { from, others })
    }

    /// Applies the news in a datagram: members describing themselves, or saying that they are
    /// leaving. During startup, some news is held back instead. Returns the ids of the members that
    /// changed.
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

    /// Merges a peer's member list into `table`. If a conflict rules out the peer, returns that
    /// conflict and merges nothing.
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
            // The peer refused us because it knows a third agent with our node id or name. Contact
            // that third agent directly to confirm the conflict.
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

/// Removes a member from `table` if `conflict` shows that the member has joined a different
/// cluster. This applies only to members that `table` still lists as having no cluster.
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

/// Converts one side of a conflict to a member `Record`, so that its cluster can be remembered.
/// Some fields are unknown, so the record is never added to the member table.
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
