//! Stores the entries of all known members, with indexes that spare every change and every second
//! a walk over them. Admission checks are in `rules`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::types::{Announcement, ClusterId, MemberStatus, NodeId};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use tokio::time::Instant;

use super::{Entry, Roster};
use crate::identity::Identity;
use crate::wire::swim::State;

/// Members that are down, and since when; the oldest first.
type Down = Vec<(Instant, NodeId)>;

/// Tells which node has enrolled with a name. Only servers know that.
pub(crate) struct NameOwners(pub(crate) Box<OwnerOf>);

type OwnerOf = dyn Fn(&str) -> Option<NodeId> + Send;

impl fmt::Debug for NameOwners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NameOwners")
    }
}

/// All known members, including this agent.
#[derive(Debug)]
pub(crate) struct List {
    own: Arc<Announcement>,
    entries: BTreeMap<NodeId, Entry>,
    /// Indexes the members by lower-case name.
    names: BTreeSet<(String, NodeId)>,
    /// The other members that are not down. This and the next two are sorted vectors, because a
    /// random member is drawn far more often than one is added.
    up: Vec<NodeId>,
    failed: Down,
    left: Down,
    /// How many members that have not left announce each cluster.
    clusters: BTreeMap<ClusterId, usize>,
    cluster: Option<ClusterId>,
    roster: Roster,
    /// The lower-case names of the members that have changed since `roster` was updated.
    changed: BTreeSet<String>,
    /// The clusters that this agent's cluster replaces.
    pub(crate) predecessors: Predecessors,
    /// The clusters that the store of this blank server does not belong to.
    pub(crate) strays: BTreeSet<ClusterId>,
    pub(crate) name_owners: NameOwners,
}

impl List {
    pub(super) fn new(info: Announcement) -> Self {
        let own = Entry::new(Arc::new(info), 0);
        let mut list = Self {
            own: Arc::clone(&own.info),
            entries: BTreeMap::new(),
            names: BTreeSet::new(),
            up: Vec::new(),
            failed: Vec::new(),
            left: Vec::new(),
            clusters: BTreeMap::new(),
            cluster: None,
            roster: Roster::default(),
            changed: BTreeSet::new(),
            predecessors: Predecessors::default(),
            strays: BTreeSet::new(),
            name_owners: NameOwners(Box::new(|_| None)),
        };
        list.insert(own);
        list
    }

    /// This agent's announcement.
    pub(crate) const fn own(&self) -> &Arc<Announcement> {
        &self.own
    }

    /// Returns the id of the cluster whose members may be added to this list. This is normally the
    /// agent's own cluster id. If the agent has no cluster id yet, the other members' cluster id is
    /// used.
    pub(crate) const fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Whether this agent has no cluster yet, and must disregard a member because of its cluster.
    /// A live server counts unless its cluster was replaced by name, because it may still serve.
    pub(crate) fn disregards(&self, member: &Announcement, state: State) -> bool {
        let Some(cluster) = member.cluster.filter(|_| self.own.cluster.is_none()) else {
            return false;
        };
        if member.server().is_some() && state != State::Down {
            self.predecessors.names(cluster)
        } else {
            self.predecessors.contains(cluster) || self.strays.contains(&cluster)
        }
    }

    pub(crate) fn get(&self, node_id: NodeId) -> Option<&Entry> {
        self.entries.get(&node_id)
    }

    /// Iterates over all members in node id order, including members that are marked for removal.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// The number of members that are not down. This agent always counts.
    pub(crate) const fn size(&self) -> usize {
        self.up.len() + 1
    }

    /// The other members that are not down, in the order of node ids from this agent's on.
    pub(crate) fn successors(&self) -> impl Iterator<Item = &Entry> {
        let (before, after) = self
            .up
            .split_at(self.up.partition_point(|it| *it < self.own.node_id));
        after.iter().chain(before).filter_map(|it| self.get(*it))
    }

    /// Up to `count` other members that are not down, in random order.
    pub(crate) fn sample(&self, rng: &mut StdRng, count: usize) -> Vec<&Entry> {
        let drawn = self.up.sample(rng, count);
        let mut some: Vec<_> = drawn.filter_map(|it| self.get(*it)).collect();
        some.shuffle(rng);
        some
    }

    /// The other members that have left, or else those that have failed; the oldest first.
    pub(crate) fn down(&self, status: MemberStatus) -> &[(Instant, NodeId)] {
        if status == MemberStatus::Left {
            &self.left
        } else {
            &self.failed
        }
    }

    /// The visible members, as of the last [`Self::take_changed`].
    pub(crate) const fn roster(&self) -> &Roster {
        &self.roster
    }

    /// The servers of the roster.
    pub(crate) fn servers(&self) -> impl Iterator<Item = &Entry> {
        let servers = self.roster.servers().iter();
        servers.filter_map(|server| self.get(server.info.node_id))
    }

    /// Whether users see the entry. Members that are marked for removal are hidden. A client that
    /// is down is also hidden if a newer member has the same name.
    pub(crate) fn is_visible(&self, entry: &Entry) -> bool {
        !entry.is_pruned() && !self.is_replaced(entry)
    }

    /// Whether `identity` refers to a known member's current process: node id, start time
    /// (`generation`) and address must match. The rejoin count (`renewal`) is ignored.
    pub(crate) fn contains(&self, identity: &Identity) -> bool {
        self.get(identity.node_id).is_some_and(|entry| {
            entry.info.generation == identity.life.generation
                && entry.info.gossip_addr == identity.addr
        })
    }

    /// Returns the other members that have the same node name as `info`, including members that are
    /// down.
    pub(super) fn same_name(&self, info: &Announcement) -> impl Iterator<Item = &Entry> {
        let own_id = info.node_id;
        self.named(info.name.as_str())
            .filter(move |entry| entry.info.node_id != own_id)
    }

    /// All members with this name, in any case.
    pub(crate) fn named<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Entry> + use<'a> {
        let name = name.to_ascii_lowercase();
        self.names
            .range((name.clone(), NodeId::new(0))..=(name, NodeId::new(u128::MAX)))
            .filter_map(|(_, node_id)| self.get(*node_id))
    }

    /// Returns whether `entry` is a client agent that is down and has lost its name to a newer
    /// member.
    ///
    /// A client without a persistent disk gets a new node id at each start, but to users it is
    /// still the same node. A server never counts as replaced, because raft may still list it as a
    /// voter; the leader prunes it once raft does not.
    pub(super) fn is_replaced(&self, entry: &Entry) -> bool {
        let started = |entry: &Entry| (entry.info.generation, entry.info.node_id);
        let is_later = |other: &Entry| {
            !other.is_pruned() && (!other.is_down() || started(other) > started(entry))
        };
        entry.is_down()
            && entry.info.server().is_none()
            && self.same_name(&entry.info).any(is_later)
    }

    /// Adds or replaces the entry of a member.
    pub(super) fn insert(&mut self, entry: Entry) {
        let node_id = entry.info.node_id;
        self.take(node_id);
        if node_id == self.own.node_id {
            self.own = Arc::clone(&entry.info);
        }
        self.names.insert(name_key(&entry.info));
        self.index(&entry, true);
        self.entries.insert(node_id, entry);
        self.cluster = self.cluster.or_else(|| self.find_cluster());
    }

    pub(super) fn remove(&mut self, node_id: NodeId) {
        self.take(node_id);
        self.roster.set(node_id, None);
    }

    fn take(&mut self, node_id: NodeId) {
        if let Some(old) = self.entries.remove(&node_id) {
            self.names.remove(&name_key(&old.info));
            self.index(&old, false);
        }
    }

    /// Changes the state of a member. To change its announcement use [`Self::insert`], which also
    /// updates the name index.
    pub(super) fn update(&mut self, node_id: NodeId, change: impl FnOnce(&mut Entry)) {
        let Some(entry) = self.entries.get_mut(&node_id) else {
            return;
        };
        let before = entry.clone();
        change(entry);
        let indexed = |it: &Entry| (it.status(), it.is_pruned(), it.down_since);
        if indexed(&before) != indexed(entry) {
            let after = entry.clone();
            self.index(&before, false);
            self.index(&after, true);
        }
    }

    /// Adds an entry to the indexes that depend on its state, or takes it out.
    fn index(&mut self, entry: &Entry, is_in: bool) {
        let (node_id, has_left) = (entry.info.node_id, entry.status() == MemberStatus::Left);
        self.changed.insert(name_key(&entry.info).0);
        if let Some(cluster) = entry.info.cluster.filter(|_| !has_left) {
            let count = self.clusters.entry(cluster).or_default();
            *count = count.saturating_add_signed(if is_in { 1 } else { -1 });
            self.clusters.retain(|_, members| *members > 0);
        }
        match entry.down_since {
            _ if node_id == self.own.node_id => {}
            None => set_sorted(&mut self.up, node_id, is_in),
            Some(since) if has_left => set_sorted(&mut self.left, (since, node_id), is_in),
            Some(since) => set_sorted(&mut self.failed, (since, node_id), is_in),
        }
    }

    /// Returns whether the list has changed since the last call, and updates [`Self::cluster`] and
    /// [`Self::roster`].
    pub(crate) fn take_changed(&mut self) -> bool {
        let changed = std::mem::take(&mut self.changed);
        // A change of one member can hide or reveal the others of its name.
        for name in &changed {
            let visible = |entry: &Entry| self.is_visible(entry).then(|| entry.member());
            let seen = |entry: &Entry| (entry.info.node_id, visible(entry));
            for (node_id, member) in self.named(name).map(seen).collect::<Vec<_>>() {
                self.roster.set(node_id, member.as_ref());
            }
        }
        self.cluster = self.find_cluster();
        !changed.is_empty()
    }

    fn find_cluster(&self) -> Option<ClusterId> {
        let before = self.cluster.filter(|it| self.clusters.contains_key(it));
        let known = self.own.cluster.or(before);
        known.or_else(|| self.clusters.keys().next().copied())
    }
}

#[cfg(test)]
impl List {
    /// The visible members, sorted by name, and found without the roster.
    pub(crate) fn members(&self) -> Vec<quorate_base::types::Member> {
        let visible = self.iter().filter(|it| self.is_visible(it));
        let mut members: Vec<_> = visible.map(Entry::member).collect();
        members.sort_by(|a, b| a.info.name.cmp(&b.info.name));
        members
    }
}

fn set_sorted<T: Ord>(sorted: &mut Vec<T>, value: T, is_in: bool) {
    match (sorted.binary_search(&value), is_in) {
        (Ok(at), false) => drop(sorted.remove(at)),
        (Err(at), true) => sorted.insert(at, value),
        (Ok(_), true) | (Err(_), false) => {}
    }
}

fn name_key(info: &Announcement) -> (String, NodeId) {
    (info.name.as_str().to_ascii_lowercase(), info.node_id)
}
