//! The nodes of the catalog.
//!
//! Node ids and names are unique, and names ignore case. If a new node reuses an id or a name, it
//! replaces the old node. An attempt to take a healthy node's name never reaches this module,
//! because gossip and `State::set_node` refuse the attempt.

use std::net::IpAddr;

use imbl::OrdSet;
use quorate_base::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::catalog::lower;
use crate::counted::CountedMap;
use crate::key::Key;
use crate::map::{changed_keys, reindex_on_load};
use crate::{NodeEntry, NodeRecord};

/// The nodes by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct Nodes {
    /// The nodes keyed by lower-case name. Queries return them in this order.
    rows: CountedMap<Key, NodeEntry>,
    /// Raft index of the last change of any node.
    index: u64,
    #[serde(skip)]
    by_id: OrdSet<(NodeId, Key)>,
    #[serde(skip)]
    by_address: OrdSet<(IpAddr, Key)>,
}

reindex_on_load!(Nodes);

impl Nodes {
    pub(crate) const fn bytes(&self) -> usize {
        self.rows.bytes()
    }

    fn reindexed(mut self) -> Self {
        for (name, entry) in self.rows.iter() {
            self.by_id.insert((entry.record.id, name.clone()));
            self.by_address.insert((entry.record.address, name.clone()));
        }
        self
    }

    /// Writes a node, replacing any node with the same id or name. Returns `false` if an identical
    /// record is already stored. A renamed node keeps its create index.
    pub(crate) fn register(&mut self, index: u64, record: &NodeRecord) -> bool {
        let name = lower(record.name.as_str());
        let same_name = self.rows.get(&name);
        if same_name.is_some_and(|old| old.record == *record) {
            return false;
        }
        let known = match same_name {
            Some(same_name) if same_name.record.id == record.id => None,
            _ => self.by_id(record.id),
        };
        let create_index = known
            .map(|(_, entry)| entry)
            .or(same_name)
            .map_or(index, |old| old.create_index);
        if let Some(renamed) = known.map(|(name, _)| name.clone()) {
            self.remove(index, renamed.as_str());
        }
        self.remove(index, name.as_str());
        let entry = NodeEntry {
            record: record.clone(),
            create_index,
            modify_index: index,
        };
        self.by_id.insert((record.id, name.clone()));
        self.by_address.insert((record.address, name.clone()));
        self.rows.insert(name, entry);
        self.index = index;
        true
    }

    /// Removes a node by its lower-case name and returns whether it existed.
    pub(crate) fn remove(&mut self, index: u64, name: &str) -> bool {
        let Some((name, old)) = self.rows.remove_with_key(name) else {
            return false;
        };
        self.by_id.remove(&(old.record.id, name.clone()));
        self.by_address.remove(&(old.record.address, name));
        self.index = index;
        true
    }

    /// Marks a node as modified at `index` without changing its record. Use this when related data
    /// in another table changes, such as the node's tagged addresses.
    pub(crate) fn touch(&mut self, index: u64, name: &str) {
        let name = name.to_ascii_lowercase();
        if self
            .rows
            .edit(name.as_str(), |it| it.modify_index = index)
            .is_some()
        {
            self.index = index;
        }
    }

    /// The lower-case name of the node with this id.
    pub(crate) fn name_of(&self, id: NodeId) -> Option<Key> {
        self.by_id(id).map(|(name, _)| name.clone())
    }

    /// The lower-case names of the nodes that differ from `before`.
    pub(crate) fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Key> {
        changed_keys(&before.rows, &self.rows)
    }

    /// Every node, sorted by name.
    pub(crate) fn list(&self) -> Vec<NodeEntry> {
        self.rows.values().cloned().collect()
    }

    /// The lower-case name of every node, sorted.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Key> {
        self.rows.keys()
    }

    /// The nodes with this address, sorted by name.
    pub(crate) fn at(&self, address: IpAddr) -> impl Iterator<Item = &NodeEntry> {
        let names = self.by_address.range((address, Key::from(""))..);
        names.map_while(move |(own, name)| self.rows.get(name).filter(|_| *own == address))
    }

    /// Looks up a node by name, case-insensitively.
    pub(crate) fn get(&self, name: &str) -> Option<&NodeEntry> {
        self.rows.get(&lower(name))
    }

    /// Raft index of the last change of any node; 0 before the first.
    pub(crate) const fn index(&self) -> u64 {
        self.index
    }

    /// Finds a node by id. Returns `None` for the all-zero id, which is a placeholder for nodes
    /// that run no agent.
    fn by_id(&self, id: NodeId) -> Option<(&Key, &NodeEntry)> {
        let (own, name) = self.by_id.range((id, Key::from(""))..).next()?;
        let found = self.rows.get_key_value(name);
        found.filter(|_| *own == id && id != NodeId::default())
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{after, register};
    use crate::{Answer, Command, Query, State};

    /// Each node as `name id address create-index modify-index`.
    fn nodes(state: &State) -> Vec<String> {
        let row = |entry: NodeEntry| {
            let (name, id) = (&entry.record.name, entry.record.id.bits());
            let (address, made, changed) =
                (entry.record.address, entry.create_index, entry.modify_index);
            format!("{name} {id} {address} {made} {changed}")
        };
        state.nodes.list().into_iter().map(row).collect()
    }

    #[test]
    fn unchanged_registration_moves_no_index() {
        let state = after(&[register(1, "s1", 1), register(1, "s1", 1)]);
        assert_eq!(nodes(&state), ["s1 1 10.0.0.1 11 11"]);
        assert_eq!(state.index_of(&Query::Nodes), 11);
    }

    #[test]
    fn new_address_moves_the_modify_index() {
        let state = after(&[register(1, "s1", 1), register(1, "s1", 2)]);
        assert_eq!(nodes(&state), ["s1 1 10.0.0.2 11 12"]);
    }

    #[test]
    fn renamed_node_is_one_node_with_its_create_index() {
        let state = after(&[register(1, "s1", 1), register(1, "S2", 1)]);
        assert_eq!(nodes(&state), ["S2 1 10.0.0.1 11 12"]);
    }

    #[test]
    fn new_id_takes_the_name_of_the_old_in_either_case() {
        let state = after(&[register(1, "s1", 1), register(2, "S1", 1)]);
        assert_eq!(nodes(&state), ["S1 2 10.0.0.1 11 12"]);
    }

    #[test]
    fn rename_to_existing_name_replaces_that_node() {
        let state = after(&[
            register(1, "s1", 1),
            register(2, "s2", 2),
            register(2, "s1", 2),
        ]);
        assert_eq!(nodes(&state), ["s1 2 10.0.0.2 12 13"]);
    }

    #[test]
    fn nodes_are_sorted_by_name_whatever_the_case() {
        let state = after(&[
            register(1, "c", 1),
            register(2, "B", 2),
            register(3, "a", 3),
        ]);
        assert_eq!(
            nodes(&state),
            [
                "a 3 10.0.0.3 13 13",
                "B 2 10.0.0.2 12 12",
                "c 1 10.0.0.1 11 11"
            ]
        );
    }

    #[test]
    fn one_node_is_found_by_its_name_in_either_case() {
        let state = after(&[register(1, "s1", 1), register(2, "S2", 2)]);
        let found = |name: &str| -> Vec<NodeId> {
            let (_, Answer::Nodes(nodes)) = state.query(&Query::Node { name: name.into() }) else {
                return Vec::new();
            };
            nodes.into_iter().map(|node| node.record.id).collect()
        };
        assert_eq!(found("s2"), [NodeId::new(2)]);
        assert_eq!(found("S2"), [NodeId::new(2)]);
        assert!(found("s").is_empty());
    }

    #[test]
    fn deregistered_node_is_gone_and_only_that_moves_the_index() {
        let remove = |id| Command::DeregisterNode {
            id: NodeId::new(id),
        };
        let state = after(&[register(1, "s1", 1), remove(2)]);
        assert_eq!(
            (nodes(&state).len(), state.index_of(&Query::Nodes)),
            (1, 11)
        );
        let state = after(&[register(1, "s1", 1), remove(1)]);
        assert_eq!(
            (nodes(&state).len(), state.index_of(&Query::Nodes)),
            (0, 12)
        );
    }
}
