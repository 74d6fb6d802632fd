//! Decides whether to merge, defer or refuse membership data received from other agents.
//!
//! A member can conflict with this agent or with a known member, for example by having the same
//! name. If the conflicting member is the sender of a member list, the whole exchange fails on both
//! sides. If it is any other member in the list, only that member is skipped.
//!
//! An agent is *ambiguous* if it belongs to no cluster yet but has contacted two clusters. Such an
//! agent sends no datagrams, because datagrams would leak new agents from one cluster into the
//! other. Any member list that it sends includes one member of each cluster. Each cluster then sees
//! a foreign member and refuses the agent.

mod clusters;
mod deferred;

use std::collections::BTreeSet;

use quorate_base::types::{Announcement, ClusterId, NodeId, Role};
use tokio::time::Instant;

use self::clusters::MetClusters;
use self::deferred::Deferred;
use super::conflict::{Conflict, ConflictKind, PeerIdentity, RefusedBy};
use super::table::{List, Table, Update, rules};
use super::wire::swim::State;
use super::wire::{Broadcast, MemberList, RECORDS_MAX, Record};

/// Maximum number of clusters that an agent remembers while it has no cluster of its own. A small
/// limit is enough: as soon as an agent has met two clusters, it refuses to join either.
const CLUSTERS_MAX: usize = 4;

/// If a member list teaches more than this, which is one datagram's worth, this agent was behind
/// and the others know it all already. So it gossips none of it.
pub(super) const TAUGHT_MAX: usize = 16;

/// For how many seconds a client that is down stays in the lists that are sent. Every agent has
/// exchanged lists ten times by then.
const DOWN_SENT_FOR_S: u32 = 3_600;

/// Which other members a list that is sent holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Only this one.
    Only(NodeId),
    /// All but the clients that have been down for long.
    Recent,
    /// All. For a server, which would remove unknown nodes from the catalog if it leads.
    All,
}

/// Keeps a new agent from joining the wrong cluster. Records which clusters the agent has met. If a
/// member list arrives before the agent has tried its own join addresses, the list is set aside.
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
    /// Starts setting aside the member lists and announcements that arrive from existing clusters.
    /// They are not merged before [`Self::open`] is called.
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
    /// While this agent is still trying its own `retry_join` entries, it sets aside lists from
    /// existing clusters. A list is never set aside if its sender uses the same node id as this
    /// agent, because both agents need to learn of that conflict.
    pub(crate) fn defer(&mut self, list: &List, theirs: MemberList) -> Option<MemberList> {
        let is_early = self.is_deferring(list)
            && theirs.from.info.node_id != list.own().node_id
            && theirs.cluster().is_some();
        let Some(deferred) = self.deferred.as_mut().filter(|_| is_early) else {
            return Some(theirs);
        };
        deferred.add_list(theirs);
        None
    }

    /// Holds back a gossiped member announcement while this agent waits for results from its
    /// `retry_join` entries. Drops the announcement if the member has no cluster id.
    pub(crate) fn defer_news(&mut self, news: Broadcast) {
        if let (Some(deferred), Broadcast::Announced { info, renewal }) = (&mut self.deferred, news)
        {
            deferred.add(info, renewal);
        }
    }

    /// Returns whether this agent belongs to no cluster yet, but has found more than one. Such an
    /// agent joins none of them.
    ///
    /// Two kinds of cluster count: those that this agent has contacted, and the cluster whose
    /// members are in `list`. The latter may be known only through gossip from another new agent.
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
    /// A cluster counts even if none of its members is in the member list yet. Their data may have
    /// been set aside during startup, or may be waiting while a change of address is verified.
    pub(crate) fn heard_of(&mut self, now: Instant, table: &Table) -> BTreeSet<ClusterId> {
        if table.list.own().cluster.is_some() {
            return BTreeSet::new();
        }
        let mut clusters: BTreeSet<_> = self.met.recent(now).collect();
        clusters.extend(table.claims.clusters());
        if self.is_deferring(&table.list) {
            clusters.extend(self.deferred.iter().flat_map(Deferred::clusters));
        }
        clusters.retain(|cluster| !table.list.predecessors.names(*cluster));
        clusters
    }

    /// Records the cluster of `partner`, the peer in a member list exchange. This lets a new agent
    /// notice that it has reached two different clusters. Peers in other datacenters are ignored.
    pub(crate) fn meet(&mut self, now: Instant, list: &List, partner: &Record) {
        let is_local = partner.info.datacenter == list.own().datacenter;
        if list.own().cluster.is_none()
            && is_local
            && !list.disregards(&partner.info, partner.state)
        {
            self.met.add(now, partner);
        }
    }

    /// Builds the member list to send to a peer.
    ///
    /// If a new agent has found two clusters, it must not join either. Its list then holds just one
    /// member of each cluster, so that both clusters see a foreign member and refuse the agent.
    pub(crate) fn outgoing(&self, table: &Table, scope: Scope) -> Option<MemberList> {
        let own = table.list.own().node_id;
        let from = table.record(own)?;
        let is_other = |record: &Record| record.info.node_id != own;
        let is_dead_client =
            |record: &Record| record.state == State::Down && record.info.server().is_none();
        let is_recent =
            |record: &Record| !is_dead_client(record) || record.down_for_s < DOWN_SENT_FOR_S;
        let mut others: Vec<Record> = match scope {
            _ if self.was_ambiguous => self.met.members().cloned().collect(),
            Scope::Only(only) => Vec::from_iter(table.record(only).filter(is_other)),
            Scope::Recent => table.records().filter(is_other).filter(is_recent).collect(),
            Scope::All => table.records().filter(is_other).collect(),
        };
        if others.len() > RECORDS_MAX {
            others.sort_by_key(|it| (is_dead_client(it), it.down_for_s));
            others.truncate(RECORDS_MAX);
        }
        Some(MemberList { from, others })
    }

    /// Applies gossiped member announcements and leave notices to `table`. Returns the ids of the
    /// members that changed.
    ///
    /// While a new agent is still trying its own join addresses, announcements from existing
    /// clusters are set aside instead.
    pub(crate) fn apply_news(
        &mut self,
        table: &mut Table,
        news: Vec<Broadcast>,
    ) -> BTreeSet<NodeId> {
        let mut changed = BTreeSet::new();
        let is_deferring = self.is_deferring(&table.list);
        for news in news {
            let (node_id, update) = match news {
                Broadcast::Announced { ref info, .. } if is_deferring && info.cluster.is_some() => {
                    self.defer_news(news);
                    continue;
                }
                Broadcast::Announced { info, renewal } => {
                    (info.node_id, table.apply(info, renewal))
                }
                Broadcast::Intent(intent) => (intent.node_id, Ok(table.apply_intent(intent))),
            };
            match update {
                Ok(update) => changed.extend((update == Update::New).then_some(node_id)),
                Err(conflict) => table.pending.conflicts.push(*conflict),
            }
        }
        changed
    }

    /// Merges a peer's member list into `table`. If the peer must be refused, for example because
    /// it belongs to another cluster, merges nothing and returns the conflict.
    pub(crate) fn merge(
        &mut self,
        now: Instant,
        table: &mut Table,
        theirs: MemberList,
    ) -> Result<(), Box<Conflict>> {
        let MemberList { from, others } = theirs;
        let is_other = |met: &&Record| met.info.cluster != from.info.cluster;
        if self.is_ambiguous(now, &table.list)
            && let Some(other) = self.met.members().find(is_other)
        {
            return Err(Box::new(Conflict {
                kind: ConflictKind::AmbiguousCluster,
                ours: PeerIdentity::from(&*other.info),
                theirs: PeerIdentity::from(&*from.info),
                own: false,
                refused_by: None,
            }));
        }
        if let Err(conflict) = rules::admit_partner(&table.list, &from.info) {
            if table.claimed(&from.info).is_some() {
                table.claims.hold(now, from);
            }
            prune_if_in_other_cluster(table, &conflict);
            return Err(conflict);
        }
        rules::admit_list(&table.list, &from.info, &others)?;
        let (partner, mut taught) = (from.info.node_id, Vec::new());
        for record in std::iter::once(from).chain(others) {
            let node_id = record.info.node_id;
            match table.apply_record(record) {
                Ok(Update::New) => taught.push(node_id),
                Ok(Update::Old) => {}
                // A client of a replaced cluster still lists its lost members. Only an agent of
                // another cluster that calls or answers shows that this cluster exists.
                Err(conflict) if conflict.kind == ConflictKind::Cluster => {}
                Err(conflict) => table.pending.conflicts.push(*conflict),
            }
        }
        if taught.len() > TAUGHT_MAX {
            taught.retain(|it| *it == partner);
        }
        table.pending.spread.extend(taught);
        if table.pending.spread.contains(&partner) {
            // The peer is new to us, so the members that it knows may not have heard of us either.
            // Gossip our own announcement too.
            table.pending.spread.push(table.list.own().node_id);
        }
        Ok(())
    }

    /// Handles another agent's refusal to exchange member lists with this agent.
    pub(crate) fn refused(&mut self, now: Instant, table: &mut Table, conflict: &Conflict) {
        let PeerIdentity { addr, node_id, .. } = conflict.theirs;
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
        // The join failed, but it may have revealed that a cluster exists. Remember that cluster,
        // so that this agent does not bootstrap a second cluster.
        if let Some(record) = as_record(&conflict.theirs) {
            self.meet(now, &table.list, &record);
            self.is_ambiguous(now, &table.list);
        }
    }
}

/// Removes a member that had no cluster yet and has now joined a cluster other than ours. Does
/// nothing unless `conflict` shows that this has happened.
fn prune_if_in_other_cluster(table: &mut Table, conflict: &Conflict) {
    let theirs = &conflict.theirs;
    if conflict.kind == ConflictKind::Cluster
        && let Some(known) = theirs.node_id.and_then(|node_id| table.list.get(node_id))
        && known.info.node_id != table.list.own().node_id
        && (known.info.cluster.is_none() && theirs.cluster.is_some())
        && (Some(known.info.generation), known.info.gossip_addr) == (theirs.generation, theirs.addr)
    {
        table.prune(known.identity());
    }
}

/// Builds a member `Record` for an agent that is known only from a conflict. The record serves to
/// remember that agent's cluster. Some fields are placeholders, so the record is never added to the
/// member table.
fn as_record(party: &PeerIdentity) -> Option<Record> {
    let info = Announcement {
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
    Some(Record::alive(info, 0))
}
