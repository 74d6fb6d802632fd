//! Stores the entries of all known members, with an index by name. Admission checks are in `rules`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Entry;
use crate::bootstrap::Predecessors;
use crate::gossip::identity::Identity;
use crate::types::{Announcement, ClusterId, Member, MemberStatus, NodeId, NodeName};

/// All known members, including this agent.
#[derive(Debug)]
pub(crate) struct List {
    own: Arc<Announcement>,
    entries: BTreeMap<NodeId, Entry>,
    /// Indexes the members by lower-case name. Without the index, merging a peer's list would scan
    /// all entries once per member.
    names: BTreeSet<(String, NodeId)>,
    cluster: Option<ClusterId>,
    is_changed: bool,
    /// The clusters that this agent's cluster replaces.
    pub(crate) predecessors: Predecessors,
}

impl List {
    pub(super) fn new(says: Announcement) -> Self {
        let own = Entry::new(says, 0);
        let mut list = Self {
            own: Arc::clone(&own.says),
            entries: BTreeMap::new(),
            names: BTreeSet::new(),
            cluster: None,
            is_changed: true,
            predecessors: Predecessors::default(),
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

    /// Whether this agent has no cluster yet, and must disregard `cluster` because it was replaced.
    pub(crate) fn disregards(&self, cluster: Option<ClusterId>) -> bool {
        self.own.cluster.is_none() && cluster.is_some_and(|it| self.predecessors.contains(it))
    }

    pub(crate) fn get(&self, node_id: NodeId) -> Option<&Entry> {
        self.entries.get(&node_id)
    }

    /// Iterates over all members in node id order, including members that are marked for removal.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// The other members that are not down.
    pub(crate) fn alive_others(&self) -> impl Iterator<Item = &Entry> {
        self.iter()
            .filter(|entry| entry.says.node_id != self.own.node_id && !entry.is_down())
    }

    /// Returns the entries to show to users. Members that are marked for removal are hidden. A
    /// client that is down is also hidden if a newer member has the same name.
    pub(crate) fn visible(&self) -> impl Iterator<Item = &Entry> {
        self.iter()
            .filter(|entry| !entry.is_pruned() && !self.is_replaced(entry))
    }

    /// The visible members, sorted by name.
    pub(crate) fn members(&self) -> Vec<Member> {
        let members = self.visible().map(|entry| Member {
            says: Arc::clone(&entry.says),
            status: entry.status(),
        });
        let mut members: Vec<Member> = members.collect();
        members.sort_unstable_by(|a, b| by_name(a).cmp(&by_name(b)));
        members
    }

    /// Whether `identity` refers to a known member's current process: node id, start time
    /// (`generation`) and address must match. The rejoin count (`renewal`) is ignored.
    pub(crate) fn contains(&self, identity: &Identity) -> bool {
        self.get(identity.node_id).is_some_and(|entry| {
            entry.says.generation == identity.life.generation
                && entry.says.gossip_addr == identity.addr
        })
    }

    /// Returns the other members that have the same node name as `says`, including members that are
    /// down.
    pub(super) fn same_name(&self, says: &Announcement) -> impl Iterator<Item = &Entry> {
        let (name, own_id) = name_key(says);
        self.names
            .range((name.clone(), NodeId::new(0))..=(name, NodeId::new(u128::MAX)))
            .filter(move |(_, node_id)| *node_id != own_id)
            .filter_map(|(_, node_id)| self.get(*node_id))
    }

    /// Returns whether `entry` is a client agent that is down and has lost its name to a newer
    /// member.
    ///
    /// A client without a persistent disk gets a new node id at each start, but to users it is
    /// still the same node. A server never counts as replaced, because raft may still list it as a
    /// voter; the leader prunes it once raft does not.
    fn is_replaced(&self, entry: &Entry) -> bool {
        let started = |entry: &Entry| (entry.says.generation, entry.says.node_id);
        let is_later = |other: &Entry| {
            !other.is_pruned() && (!other.is_down() || started(other) > started(entry))
        };
        entry.is_down()
            && entry.says.server().is_none()
            && self.same_name(&entry.says).any(is_later)
    }

    /// Adds or replaces the entry of a member.
    pub(super) fn insert(&mut self, entry: Entry) {
        let node_id = entry.says.node_id;
        self.remove(node_id);
        if node_id == self.own.node_id {
            self.own = Arc::clone(&entry.says);
        }
        self.names.insert(name_key(&entry.says));
        self.entries.insert(node_id, entry);
        self.cluster = self.cluster.or_else(|| self.find_cluster());
    }

    pub(super) fn remove(&mut self, node_id: NodeId) {
        if let Some(old) = self.entries.remove(&node_id) {
            self.names.remove(&name_key(&old.says));
        }
        self.is_changed = true;
    }

    /// Changes the state of a member. To change its announcement use [`Self::insert`], which also
    /// updates the name index.
    pub(super) fn update(&mut self, node_id: NodeId, change: impl FnOnce(&mut Entry)) {
        if let Some(entry) = self.entries.get_mut(&node_id) {
            let before = (entry.status(), entry.intent);
            change(entry);
            self.is_changed |= before != (entry.status(), entry.intent);
        }
    }

    /// Returns whether the list has changed since the last call, and if so recomputes
    /// [`Self::cluster`].
    pub(crate) fn take_changed(&mut self) -> bool {
        if self.is_changed {
            self.cluster = self.find_cluster();
        }
        std::mem::take(&mut self.is_changed)
    }

    fn find_cluster(&self) -> Option<ClusterId> {
        let mut staying = self.iter().filter(|it| it.status() != MemberStatus::Left);
        let own = self.own.cluster;
        own.or_else(|| staying.find_map(|entry| entry.says.cluster))
    }
}

/// The sort key of [`List::members`].
pub(crate) fn by_name(member: &Member) -> (&NodeName, NodeId) {
    (&member.says.name, member.says.node_id)
}

fn name_key(says: &Announcement) -> (String, NodeId) {
    (says.name.as_str().to_ascii_lowercase(), says.node_id)
}
