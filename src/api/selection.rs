//! What a read asks for, and how a server computes it from the state.
//!
//! These types are sent between agents. Add variants only at the end, and never change a field.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;

use quorate_base::acl::{Authorizer, Denial, Level, Resource};
use quorate_base::types::{Check, Coordinate, Health, Service};
use quorate_state::acl::View;
use quorate_state::{
    Answer, CatalogNode, CheckEntry, ChecksOf, Instance, PreparedAnswer, PreparedRead,
    PreparedRequest, Query, State,
};
use serde::{Deserialize, Serialize};

use super::filter::{self, fields};
use super::{NodeError, Selected};

/// How many names a reverse lookup returns of each kind. DNS uses the first that is a valid name.
const OWNERS_MAX: usize = 8;

/// What a read asks for. It is shared, because every layer of a waiting read holds it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Selection(pub(super) Arc<Terms>);

/// A subject, and the criteria that select and order its items.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Terms {
    subject: Subject,
    pub(super) criteria: Criteria,
}

impl Deref for Selection {
    type Target = Terms;

    fn deref(&self) -> &Terms {
        &self.0
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Subject {
    /// The result of a query.
    Query(Query),
    /// The name and the tags of every service.
    ServiceTags,
    /// The instances of a service, without checks.
    Registrations(String),
    /// A node and its services, without checks.
    NodeServices(String),
    /// The nodes and services with an address.
    Owners(IpAddr),
    /// The numbers of nodes and instances.
    Usage,
    /// The result of a query, unabridged. A blocking read returns at every change of its index.
    Plain(Query),
    /// Like `Query`, but each check of an instance has only its id, type and status.
    WithoutOutputs(Query),
}

/// The query parameters that select and order items. A subject ignores those that do not apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Criteria {
    /// A filter expression; empty for none.
    pub filter: String,
    /// An item's node has all of these pairs.
    pub node_meta: Vec<(String, String)>,
    /// An instance has all of these tags, in any case.
    pub tags: Vec<String>,
    /// All checks of an instance pass.
    pub is_passing: bool,
    /// Sorts by the estimated round-trip time from this node.
    pub near: Option<String>,
}

/// The result for each [`Subject`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "it is always inside an `Arc`")]
pub enum Data {
    Answer(Answer),
    ServiceTags(BTreeMap<String, Vec<String>>),
    Owners(Owners),
    Usage(Usage),
}

/// The first few names of nodes and of services that have an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owners {
    pub nodes: Vec<String>,
    pub services: Vec<String>,
}

/// The size of the catalog.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub nodes: usize,
    /// The number of instances by service name and kind.
    pub instances: BTreeMap<(String, String), usize>,
    /// The number of instances with `Connect.Native`.
    pub native: usize,
}

impl Selection {
    /// All items of a subject.
    pub(super) fn new(subject: Subject) -> Self {
        let criteria = Criteria::default();
        Self(Arc::new(Terms { subject, criteria }))
    }

    /// What a plain read asks for.
    pub fn plain(query: Query) -> Self {
        Self::new(Subject::Plain(query))
    }

    /// Checks that `authorizer` may read this at all. `guards_lists` is `acl.enable_key_list_policy`.
    pub fn permit(&self, authorizer: &Authorizer, guards_lists: bool) -> Result<(), Denial> {
        match &self.subject {
            Subject::Query(query) | Subject::Plain(query) | Subject::WithoutOutputs(query) => {
                query.permit(authorizer, guards_lists)
            }
            Subject::Usage => authorizer.require(Resource::Operator, Level::Read, ""),
            Subject::ServiceTags
            | Subject::Registrations(_)
            | Subject::NodeServices(_)
            | Subject::Owners(_) => Ok(()),
        }
    }

    /// Checks that `authorizer` could see anything in this list.
    pub fn check_visible(&self, authorizer: &Authorizer) -> Result<(), Denial> {
        let query = self.query();
        let mut filters = query.filters().into_iter().flatten();
        filters.try_for_each(|(resource, name)| match name {
            Some(name) => authorizer.require(resource, Level::Read, name),
            None => authorizer.require_any(resource),
        })
    }

    /// Returns `authorizer` if the result for it can differ from that without ACLs.
    pub fn filtering<'a>(&self, authorizer: &'a Authorizer) -> Option<&'a Authorizer> {
        let is_filtered = authorizer.is_enforced()
            && match &self.subject {
                Subject::Query(query) | Subject::Plain(query) | Subject::WithoutOutputs(query) => {
                    query.is_filtered_for(authorizer)
                }
                Subject::Usage => false,
                _ => self.query().is_filtered_for(authorizer),
            };
        is_filtered.then_some(authorizer)
    }

    /// The name or id of the prepared query that this runs.
    pub fn executes(&self) -> Option<&str> {
        match self.plain_query()? {
            Query::Prepared(PreparedRequest(PreparedRead::Execute { name, .. })) => Some(name),
            _ => None,
        }
    }

    /// Whether this reads ACL objects.
    pub fn is_acl(&self) -> bool {
        matches!(self.plain_query(), Some(Query::Acl(_)))
    }

    /// Whether this is a transaction, whose errors name the caller.
    pub fn is_txn(&self) -> bool {
        matches!(self.plain_query(), Some(Query::Txn(_)))
    }

    /// The query, unless this selection derives its items from one.
    pub fn plain_query(&self) -> Option<&Query> {
        match &self.subject {
            Subject::Query(query) | Subject::Plain(query) | Subject::WithoutOutputs(query) => {
                Some(query)
            }
            _ => None,
        }
    }

    /// The query whose result holds the items.
    pub fn query(&self) -> Query {
        match &self.subject {
            Subject::Query(query) | Subject::Plain(query) | Subject::WithoutOutputs(query) => {
                query.clone()
            }
            Subject::ServiceTags if self.is_unfiltered() => Query::ServiceNames,
            Subject::ServiceTags | Subject::Owners(_) | Subject::Usage => {
                Query::Instances { service: None }
            }
            Subject::Registrations(name) => Query::Instances {
                service: Some(name.clone()),
            },
            Subject::NodeServices(node) => Query::NodeItems { node: node.clone() },
        }
    }

    /// The queries whose indexes cover every change of the result.
    pub fn dependencies(&self) -> impl Iterator<Item = Query> + use<> {
        let (main, has_nodes) = match &self.subject {
            Subject::ServiceTags => (Query::ServiceNames, !self.is_unfiltered()),
            Subject::Owners(_) | Subject::Usage => (Query::ServiceNames, true),
            _ => (self.query(), self.needs_nodes()),
        };
        std::iter::once(main).chain(has_nodes.then_some(Query::CatalogNodes))
    }

    /// The version of the result: it increases whenever the items change, and may also without.
    pub fn index(&self, state: &State) -> u64 {
        if let Subject::Query(query) | Subject::WithoutOutputs(query) = &self.subject
            && !self.needs_nodes()
        {
            // The usual case needs no copy of the query.
            return state.index_of(query);
        }
        let indexes = self.dependencies().map(|query| state.index_of(&query));
        indexes.max().unwrap_or(1)
    }

    /// Whether a blocking read returns at every write in its scope, even if the result stays the
    /// same. Programs watch the names under a prefix to learn that a value has changed.
    pub fn wakes_at_every_write(&self) -> bool {
        matches!(
            self.subject,
            Subject::Query(Query::KvKeys { .. }) | Subject::Plain(_)
        )
    }

    /// If this reads an empty prefix, the folder that contains it. The root does not count, because
    /// every write is below it.
    pub fn parent_if_empty(&self, state: &State) -> Option<Query> {
        let query = self.plain_query()?;
        let (Query::Tree { prefix } | Query::KvKeys { prefix, .. } | Query::KvList { prefix }) =
            query
        else {
            return None;
        };
        let (parent, _) = prefix.trim_end_matches('/').rsplit_once('/')?;
        (state.rows_read(query, 1) == 0).then(|| Query::Tree {
            prefix: format!("{parent}/"),
        })
    }

    /// Whether two results with the same index are equal. Distances change without the index, and
    /// tokens expire.
    pub fn is_versioned(&self) -> bool {
        self.criteria.near.is_none() && !self.is_acl()
    }

    /// Whether [`Self::index`] has to visit every key under a prefix.
    pub fn is_prefix(&self) -> bool {
        matches!(
            self.subject,
            Subject::Query(Query::Tree { .. } | Query::KvKeys { .. } | Query::HeldKeys { .. })
                | Subject::Plain(Query::Tree { .. } | Query::KvKeys { .. } | Query::KvList { .. })
        )
    }

    /// Whether this reads one key.
    pub fn is_key(&self) -> bool {
        matches!(
            self.subject,
            Subject::Query(Query::Key { .. })
                | Subject::Plain(Query::Key { .. } | Query::KvGet { .. })
        )
    }

    /// Whether the result consists of keys and their values, or is that of a transaction.
    pub(crate) fn returns_keys(&self) -> bool {
        self.is_prefix() || self.is_single()
    }

    /// Whether computing the result again costs less than finding callers to share it with.
    pub fn is_single(&self) -> bool {
        self.is_key() || self.is_txn()
    }

    /// Whether this is the plain lookup of one service, or runs a prepared query, which DNS repeats all the time.
    pub fn is_lookup(&self) -> bool {
        let is_service = matches!(
            self.subject,
            Subject::Query(Query::Instances { service: Some(_) })
                | Subject::WithoutOutputs(Query::Instances { service: Some(_) })
        );
        (is_service || self.executes().is_some()) && self.is_unfiltered() && self.is_versioned()
    }

    /// Estimates the rows that [`Self::run`] visits, counting no further than about `limit`.
    pub fn rows(&self, state: &State, authorizer: Option<&Authorizer>, limit: usize) -> usize {
        let view = View::new(authorizer);
        let sees_nodes = view.shows_all(Resource::Node);
        let mut rows = match &self.subject {
            Subject::ServiceTags if self.is_unfiltered() && sees_nodes => {
                state.rows_of_service_tags()
            }
            Subject::Owners(_) if sees_nodes => return OWNERS_MAX,
            Subject::Query(query) | Subject::WithoutOutputs(query) => {
                state.rows_read_for(query, &view, limit)
            }
            _ => state.rows_read(&self.query(), limit),
        };
        if self.needs_nodes() || self.criteria.near.is_some() {
            rows += state.rows_read(&Query::Nodes, limit);
        }
        filter::cost(&self.criteria.filter, rows)
    }

    /// See [`State::rows_copied`].
    pub(super) fn rows_copied(
        &self,
        state: &State,
        authorizer: Option<&Authorizer>,
        limit: usize,
    ) -> usize {
        self.plain_query().map_or(0, |query| {
            state.rows_copied(query, &View::new(authorizer), limit)
        })
    }

    /// Computes the result, without what is hidden from `authorizer`.
    ///
    /// # Errors
    /// `Invalid`, for a wrong filter.
    pub fn run(
        &self,
        state: &State,
        authorizer: Option<&Authorizer>,
    ) -> Result<Arc<Selected>, NodeError> {
        let view = View::new(authorizer);
        let done = |data| Ok(Selected::seen(data, &view));
        let sees_nodes = view.shows_all(Resource::Node);
        let instances = |name: Option<&str>| {
            let mut instances = state.instances_without_checks(name);
            instances.retain(|instance| view.shows_instance(instance));
            instances
        };
        let answer = match &self.subject {
            Subject::Plain(query) => return done(Data::Answer(state.answer_for(query, &view))),
            Subject::ServiceTags if self.is_unfiltered() && sees_nodes => {
                let mut tags = state.service_tags();
                tags.retain(|name, _| view.shows(Resource::Service, name));
                return done(Data::ServiceTags(tags));
            }
            Subject::Owners(address) => {
                let is_there = |it: &Instance| it.service.service.address.parse() == Ok(*address);
                let services = state.services_at(*address).filter(|name| {
                    view.shows(Resource::Service, name)
                        && (sees_nodes || instances(Some(name)).iter().any(is_there))
                });
                let nodes = state.nodes_at(*address);
                return done(owners(
                    nodes.filter(|it| view.shows(Resource::Node, it)),
                    services,
                ));
            }
            Subject::ServiceTags | Subject::Usage => Answer::Instances(instances(None)),
            Subject::Registrations(name) => Answer::Instances(instances(Some(name))),
            // Filter during the scan, so that the whole table is never copied.
            Subject::Query(Query::Checks(ChecksOf::State(
                status @ (None | Some(Health::Passing)),
            ))) if !self.criteria.filter.is_empty() => {
                let text = &self.criteria.filter;
                let needs_services = authorizer.is_some()
                    || text.contains("ServiceName")
                    || text.contains("ServiceTags");
                Answer::Checks(filter::apply(text, fields::check, |matches| {
                    state.checks_where(needs_services, |it| {
                        status.is_none_or(|own| own == it.check.status)
                            && view.shows_check(it)
                            && matches(it)
                    })
                })?)
            }
            // Only if nothing can be hidden, because `is_filtered` would tell the tags of what is.
            Subject::Query(Query::Instances { service })
            | Subject::WithoutOutputs(Query::Instances { service })
                if authorizer.is_none() =>
            {
                let has_tags = |service: &Service| self.criteria.accepts_tags(service);
                Answer::Instances(state.instances_where(service.as_deref(), has_tags))
            }
            Subject::Query(query) | Subject::WithoutOutputs(query) => {
                state.answer_for(query, &view)
            }
            Subject::NodeServices(_) => state.answer_for(&self.query(), &view),
        };
        self.narrow(answer, state, &view)
    }

    /// Whether the result needs nodes that [`Self::query`] does not return.
    fn needs_nodes(&self) -> bool {
        match &self.subject {
            Subject::Query(Query::Checks(of)) => {
                !matches!(of, ChecksOf::Node(_)) && !self.criteria.node_meta.is_empty()
            }
            subject => matches!(subject, Subject::Owners(_) | Subject::Usage),
        }
    }

    fn is_unfiltered(&self) -> bool {
        self.criteria.filter.is_empty() && self.criteria.node_meta.is_empty()
    }

    /// Applies the criteria, and drops what the subject does not show.
    fn narrow(
        &self,
        mut answer: Answer,
        state: &State,
        view: &View<'_>,
    ) -> Result<Arc<Selected>, NodeError> {
        let nodes = self.needs_nodes().then(|| state.catalog_nodes());
        let nodes = nodes.unwrap_or_default();
        self.retain(&mut answer, &nodes)?;
        if let Some(near) = &self.criteria.near {
            sort_by_distance(&mut answer, near, &state.coordinates(None));
        }
        let data = match (&self.subject, answer) {
            (Subject::ServiceTags, Answer::Instances(instances)) => service_tags(&instances),
            (Subject::Usage, Answer::Instances(instances)) => usage(nodes.len(), &instances),
            (Subject::WithoutOutputs(_), answer) => Data::Answer(without_outputs(answer)),
            (_, answer) => Data::Answer(answer),
        };
        Ok(Selected::seen(data, view))
    }

    fn retain(&self, answer: &mut Answer, nodes: &[CatalogNode]) -> Result<(), NodeError> {
        let (criteria, text) = (&self.criteria, self.criteria.filter.as_str());
        let shows_checks = matches!(self.subject, Subject::Query(_) | Subject::WithoutOutputs(_));
        match answer {
            Answer::CatalogNodes(nodes) => {
                nodes.retain(|node| criteria.accepts_node(node));
                filter::retain(nodes, text, fields::node)?;
            }
            Answer::Instances(instances) if shows_checks => {
                instances.retain(|instance| criteria.accepts(instance));
                filter::retain(instances, text, fields::health_instance)?;
            }
            Answer::Instances(instances) => {
                instances.retain(|instance| criteria.accepts(instance));
                filter::retain(instances, text, fields::catalog_instance)?;
            }
            Answer::NodeItems(None) => filter::retain(&mut Vec::new(), text, fields::service)?,
            Answer::NodeItems(Some(items)) => {
                items.checks.retain(|_| shows_checks);
                filter::retain(&mut items.services, text, fields::service)?;
            }
            Answer::Checks(checks) => {
                if self.needs_nodes() {
                    let nodes = nodes.iter().filter(|node| criteria.accepts_node(node));
                    let names: BTreeSet<&str> = nodes.map(|it| it.info.name.as_str()).collect();
                    checks.retain(|check| names.contains(check.node.as_str()));
                }
                filter::retain(checks, text, fields::check)?;
                keep_names_and_tags(checks);
            }
            Answer::Sessions(sessions) => filter::retain(sessions, text, fields::session)?,
            _ => {}
        }
        Ok(())
    }
}

impl Criteria {
    fn accepts_node(&self, node: &CatalogNode) -> bool {
        let mut wanted = self.node_meta.iter();
        wanted.all(|(name, value)| node.info.meta.get(name) == Some(value))
    }

    fn accepts_tags(&self, service: &Service) -> bool {
        let has = |tag: &String| service.tags.iter().any(|own| own.eq_ignore_ascii_case(tag));
        self.tags.iter().all(has)
    }

    fn accepts(&self, instance: &Instance) -> bool {
        self.accepts_tags(&instance.service.service)
            && self.accepts_node(&instance.node)
            && (!self.is_passing || instance.health() == Health::Passing)
    }
}

/// Reduces each check's service to what a list of checks shows of it. So a new port is no change.
fn keep_names_and_tags(checks: &mut [CheckEntry]) {
    let mut last: HashMap<String, Arc<Service>> = HashMap::new();
    let mut reduce = |service: &Service| {
        if let Some(same) = last.get(&service.name).filter(|it| it.tags == service.tags) {
            return Arc::clone(same);
        }
        let reduced = Arc::new(Service {
            name: service.name.clone(),
            tags: service.tags.clone(),
            ..Service::default()
        });
        last.insert(service.name.clone(), Arc::clone(&reduced));
        reduced
    };
    // An instance is reduced only once, however many checks it has.
    let mut done = HashMap::new();
    for service in checks.iter_mut().filter_map(|check| check.service.as_mut()) {
        let reduced = done.entry(Arc::as_ptr(service));
        *service = Arc::clone(reduced.or_insert_with(|| reduce(service)));
    }
}

/// Reduces the checks of instances to what DNS decides by. Outputs grow during an outage, and change
/// far more often than health does.
fn without_outputs(mut answer: Answer) -> Answer {
    let reduce = |instance: &mut Instance| {
        for entry in &mut instance.checks {
            entry.service = None;
            entry.modify_index = entry.create_index;
            entry.check = Arc::new(Check {
                id: entry.check.id.clone(),
                kind: entry.check.kind.clone(),
                status: entry.check.status,
                ..Check::default()
            });
        }
    };
    match &mut answer {
        Answer::Instances(instances) => instances.iter_mut().for_each(reduce),
        Answer::Prepared(PreparedAnswer(Ok(found))) => {
            for (instance, _distance) in &mut found.instances {
                reduce(instance);
            }
        }
        _ => {}
    }
    answer
}

fn services_of(instances: &[Instance]) -> impl Iterator<Item = &Service> {
    instances.iter().map(|instance| &*instance.service.service)
}

fn service_tags(instances: &[Instance]) -> Data {
    let mut tags: BTreeMap<&str, BTreeSet<&String>> = BTreeMap::new();
    for service in services_of(instances) {
        tags.entry(&service.name).or_default().extend(&service.tags);
    }
    let owned = |(name, tags): (&str, BTreeSet<&String>)| {
        (name.to_owned(), tags.into_iter().cloned().collect())
    };
    Data::ServiceTags(tags.into_iter().map(owned).collect())
}

fn owners<'a>(
    nodes: impl Iterator<Item = &'a str>,
    services: impl Iterator<Item = &'a str>,
) -> Data {
    Data::Owners(Owners {
        nodes: nodes.take(OWNERS_MAX).map(str::to_owned).collect(),
        services: services.take(OWNERS_MAX).map(str::to_owned).collect(),
    })
}

fn usage(nodes: usize, instances: &[Instance]) -> Data {
    let mut usage = Usage {
        nodes,
        ..Usage::default()
    };
    for service in services_of(instances) {
        let key = (service.name.clone(), service.kind.clone());
        *usage.instances.entry(key).or_default() += 1;
        let is_native = |connect: serde_json::Value| connect.get("Native") == Some(&true.into());
        usage.native += usize::from(serde_json::from_str(&service.connect).is_ok_and(is_native));
    }
    Data::Usage(usage)
}

/// Sorts items by their estimated round-trip time from the node `near`. Items whose node has no
/// network coordinate come last, in their original order. Does nothing if `near` has no coordinate.
fn sort_by_distance(answer: &mut Answer, near: &str, coordinates: &[(String, Coordinate)]) {
    let known = coordinates
        .iter()
        .map(|(name, it)| (name.to_ascii_lowercase(), it));
    let known: HashMap<_, _> = known.collect();
    let find = |node: &str| known.get(&node.to_ascii_lowercase());
    let Some(from) = find(near) else { return };
    let key = |node: &str| {
        let distance = find(node).and_then(|to| from.distance(to));
        (distance.is_none(), distance)
    };
    match answer {
        Answer::CatalogNodes(all) => all.sort_by_cached_key(|it| key(it.info.name.as_str())),
        Answer::Instances(all) => all.sort_by_cached_key(|it| key(it.node.info.name.as_str())),
        Answer::Checks(all) => all.sort_by_cached_key(|it| key(&it.node)),
        Answer::Sessions(all) => all.sort_by_cached_key(|it| key(&it.session.node)),
        _ => {}
    }
}
