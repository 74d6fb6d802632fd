//! Prepared queries: stored lookups of healthy instances, which clients run by name or id.

mod access;
mod definition;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::catalog::lower;
use super::key::Key;
use super::map::reindex_on_load;
use super::{Applied, Changes, Instance, Query, State, Topic};
use crate::counted::CountedMap;
use definition::NAME_BYTES_MAX;
pub use definition::PreparedQuery;
use quorate_base::types::SessionId;

/// A change of the prepared queries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedCommand(pub PreparedWrite);

/// A read of the prepared queries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedRequest(pub PreparedRead);

/// The result of a [`PreparedRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedAnswer(pub Result<PreparedFound, String>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PreparedWrite {
    Create(Arc<PreparedQuery>),
    Update(Arc<PreparedQuery>),
    Delete(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PreparedRead {
    List,
    /// The query with this id.
    Get(String),
    /// The query that serves this id or name. A template is filled in.
    Explain(String),
    /// Like `Explain`, and runs the query.
    Execute {
        name: String,
        /// Overrides the query's `Near`.
        near: Option<String>,
        /// The node that `_agent` stands for.
        agent: String,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedFound {
    /// Empty if no query was found. `Execute` gives only the name of the service and the TTL.
    pub queries: Vec<Arc<PreparedQuery>>,
    /// The result of `Execute`, each with its distance from the node `Near` if that is known.
    pub instances: Vec<(Instance, Option<Duration>)>,
}

impl PreparedFound {
    /// The instances, nearest first. `shuffle` orders those that are equally near, to spread load.
    pub fn ordered<'a>(
        &'a self,
        shuffle: impl FnOnce(&mut [&'a (Instance, Option<Duration>)]),
    ) -> Vec<&'a Instance> {
        let mut all: Vec<_> = self.instances.iter().collect();
        shuffle(&mut all);
        all.sort_by_key(|(_, distance)| distance.unwrap_or(Duration::MAX));
        all.into_iter().map(|(instance, _)| instance).collect()
    }
}

/// The prepared queries by id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct Queries {
    rows: CountedMap<Key, Arc<PreparedQuery>>,
    /// Raft index of the last change of any query.
    index: u64,
    /// By lower-case name.
    #[serde(skip)]
    by_name: OrdMap<Key, Arc<PreparedQuery>>,
    /// Pairs of session and query id.
    #[serde(skip)]
    by_session: OrdSet<(String, String)>,
}

reindex_on_load!(Queries);

impl Queries {
    pub(crate) const fn bytes(&self) -> usize {
        self.rows.bytes()
    }

    fn reindexed(mut self) -> Self {
        for query in std::mem::take(&mut self.rows).values() {
            self.insert(Arc::clone(query));
        }
        self
    }

    pub(super) fn insert(&mut self, query: Arc<PreparedQuery>) {
        self.remove(&query.id);
        if let Some(name) = query.known_as() {
            self.by_name.insert(lower(name), Arc::clone(&query));
        }
        if !query.session.is_empty() {
            self.by_session
                .insert((query.session.clone(), query.id.clone()));
        }
        self.index = self.index.max(query.modify_index);
        self.rows.insert(lower(&query.id), query);
    }

    fn remove(&mut self, id: &str) {
        if let Some(old) = self.rows.remove(&lower(id)) {
            self.by_session
                .remove(&(old.session.clone(), old.id.clone()));
            if let Some(name) = old.known_as() {
                self.by_name.remove(&lower(name));
            }
        }
    }

    fn delete(&mut self, index: u64, id: &str, changes: &mut Changes) {
        self.remove(id);
        self.index = index;
        changes.note(Topic::PreparedQueries);
    }

    /// Deletes the queries that are bound to a session.
    pub(super) fn end_session(&mut self, index: u64, id: SessionId, changes: &mut Changes) {
        let session = id.to_string();
        let bound = self.by_session.range((session.clone(), String::new())..);
        let bound = bound.map_while(|(own, id)| (*own == session).then(|| id.clone()));
        for id in bound.collect::<Vec<_>>() {
            self.delete(index, &id, changes);
        }
    }

    /// Finds a query by its id, else by its name, else as the template with the longest prefix.
    fn resolve(&self, name: &str) -> Result<Option<PreparedQuery>, String> {
        let key = lower(name);
        if let Some(query) = self.rows.get(&key) {
            if query.is_template() {
                return Err("a template can be run only by name, not by ID".to_owned());
            }
            return Ok(Some(PreparedQuery::clone(query)));
        }
        if name.len() > NAME_BYTES_MAX {
            return Ok(None);
        }
        let found = (0..=name.len()).rev().find_map(|len| {
            let query = self.by_name.get(key.as_str().get(..len)?)?;
            (len == name.len() || query.is_template()).then_some(query)
        });
        found.map(|query| query.render(name)).transpose()
    }

    pub(super) const fn index(&self) -> u64 {
        self.index
    }
}

impl State {
    /// The prepared query with this id.
    pub(crate) fn prepared_query(&self, id: &str) -> Option<&Arc<PreparedQuery>> {
        self.prepared.rows.get(&lower(id))
    }

    /// The query that serves this id or name. A template is filled in.
    pub fn resolve_query(&self, name: &str) -> Option<PreparedQuery> {
        self.prepared.resolve(name).ok()?
    }

    pub(super) fn write_prepared(
        &mut self,
        index: u64,
        write: &PreparedWrite,
        changes: &mut Changes,
    ) -> Applied {
        let (id, new) = write.parts();
        let create_index = match (self.prepared_query(id), write) {
            (None, PreparedWrite::Create(_)) => index,
            (Some(_), PreparedWrite::Create(_)) => {
                return Applied::Refused(format!("a prepared query has the ID '{id}' already"));
            }
            (Some(old), _) => old.create_index,
            (None, _) => {
                let text = format!("Cannot modify non-existent prepared query: '{id}'");
                return Applied::Refused(text);
            }
        };
        let Some(new) = new else {
            self.prepared.delete(index, id, changes);
            return Applied::Done;
        };
        if let Some(conflict) = self.conflict_of(new) {
            return Applied::Refused(conflict);
        }
        self.prepared.insert(Arc::new(PreparedQuery {
            create_index,
            modify_index: index,
            ..PreparedQuery::clone(new)
        }));
        changes.note(Topic::PreparedQueries);
        Applied::Done
    }

    /// Why a query cannot be stored next to the others.
    fn conflict_of(&self, query: &PreparedQuery) -> Option<String> {
        let (name, session) = (&query.name, &query.session);
        let namesake = query
            .known_as()
            .and_then(|name| self.prepared.by_name.get(&lower(name)));
        let has_session = |id| self.tables.sessions.get(id).is_some();
        if namesake.is_some_and(|other| other.id != query.id) {
            Some(format!("name '{name}' aliases an existing query name"))
        } else if self.prepared_query(name).is_some() {
            Some(format!("name '{name}' aliases an existing query ID"))
        } else if !session.is_empty() && !session.parse().is_ok_and(has_session) {
            Some(format!("invalid session {session:?}"))
        } else {
            None
        }
    }

    pub fn read_prepared(&self, read: &PreparedRead) -> Result<PreparedFound, String> {
        let mut found = PreparedFound::default();
        match read {
            PreparedRead::List => found.queries.extend(self.prepared.rows.values().cloned()),
            PreparedRead::Get(id) => found.queries.extend(self.prepared_query(id).cloned()),
            PreparedRead::Explain(name) => {
                let query = self.prepared.resolve(name)?;
                found.queries.extend(query.map(Arc::new));
            }
            PreparedRead::Execute { name, near, agent } => {
                if let Some(query) = self.prepared.resolve(name)? {
                    let near = near.as_ref().unwrap_or(&query.service.near);
                    let near = if near == "_agent" { agent } else { near };
                    found.instances = self.execute(&query, near);
                    found.queries.push(Arc::new(query.outline()));
                }
            }
        }
        Ok(found)
    }

    fn execute(&self, query: &PreparedQuery, near: &str) -> Vec<(Instance, Option<Duration>)> {
        let coordinate = |node: &str| Some(self.coordinates(Some(node)).pop()?.1);
        let from = coordinate(near);
        let distance = |node: &str| {
            if node.eq_ignore_ascii_case(near) {
                return Some(Duration::ZERO);
            }
            from.as_ref()?.distance(&coordinate(node)?)
        };
        let instances = self.instances(Some(&query.service.service)).into_iter();
        let accepted = instances.filter(|instance| query.service.accepts(instance));
        let measured = accepted.map(|instance| {
            let distance = distance(instance.node.info.name.as_str());
            (instance, distance)
        });
        measured.collect()
    }

    /// See [`Self::index_of`].
    pub(super) fn index_of_prepared(&self, read: &PreparedRead) -> u64 {
        let PreparedRead::Execute { name, near, .. } = read else {
            return self.prepared.index;
        };
        let Some(query) = self.resolve_query(name) else {
            return self.prepared.index;
        };
        let is_sorted = !near.as_ref().unwrap_or(&query.service.near).is_empty();
        let distances = is_sorted.then(|| self.tables.coordinates.index());
        let service = Some(query.service.service);
        self.index_of(&Query::Instances { service })
            .max(distances.unwrap_or_default())
            .max(self.prepared.index)
    }

    /// See [`Self::rows_read`].
    pub(super) fn rows_of_prepared(&self, read: &PreparedRead, limit: usize) -> usize {
        if matches!(read, PreparedRead::List) {
            return self.prepared.rows.len();
        }
        self.query_behind(read)
            .map_or(1, |query| self.rows_read(&query, limit))
    }

    /// The lookup that `read` makes, if it executes a prepared query.
    pub(super) fn query_behind(&self, read: &PreparedRead) -> Option<Query> {
        let PreparedRead::Execute { name, .. } = read else {
            return None;
        };
        let service = Some(self.prepared.resolve(name).ok()??.service.service);
        Some(Query::Instances { service })
    }
}

impl PreparedWrite {
    /// The id, and the new definition unless the query is deleted.
    fn parts(&self) -> (&str, Option<&Arc<PreparedQuery>>) {
        match self {
            Self::Create(query) | Self::Update(query) => (&query.id, Some(query)),
            Self::Delete(id) => (id, None),
        }
    }
}

impl PreparedRead {
    /// See [`State::topics`].
    pub(super) fn topics(&self) -> Vec<Topic> {
        let mut topics = vec![Topic::PreparedQueries];
        if matches!(self, Self::Execute { .. }) {
            use Topic::{Checks, Coordinates, Nodes, Services};
            topics.extend([Nodes, Services, Checks, Coordinates]);
        }
        topics
    }
}
