//! The interface through which the DNS server reads the agent's catalog and clock.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::node::{self, Read};
use quorate_api::warnings::Warnings;
use quorate_api::{
    ApiCaller, Consistency, NodeError, Outcome, Reader, Select, Source, Workers, select_by_queries,
};
use quorate_base::types::{Health, Locality};
use quorate_state::{Answer, Instance, Query};

/// The result of a catalog query, with its staleness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The query result.
    pub answer: Arc<Answer>,
    /// How stale the result may be: the time since the responding server's last contact with the
    /// leader.
    pub age: Duration,
}

/// Read access to the catalog.
pub trait Catalog: Send + Sync + 'static {
    /// Queries the catalog. If `is_stale` is set, any server may answer. Otherwise the leader
    /// must answer.
    fn find(&self, query: Query, is_stale: bool) -> BoxFuture<'_, Result<Found, String>>;

    /// The wall clock, in milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;
}

/// What the DNS server needs from the agent.
#[derive(Clone)]
pub struct Backend {
    pub reader: Reader,
    /// The agent's node name, for prepared queries that sort by distance from it.
    pub node: String,
    /// The wall clock, in milliseconds since the Unix epoch.
    pub now_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
    pub preference: Option<ZonePreference>,
    pub warnings: Warnings,
}

/// Makes answers prefer the instances in the agent's own zone.
#[derive(Clone)]
pub struct ZonePreference {
    /// The agent's place, once it is known.
    pub own: Arc<dyn Fn() -> Option<Locality> + Send + Sync>,
    /// How many nodes with a passing instance that zone needs.
    pub least: usize,
}

impl ZonePreference {
    /// Drops the instances of other zones, if enough remain.
    pub(super) fn narrow(&self, instances: &mut Vec<&Instance>) {
        let Some(own) = (self.own)().filter(|it| !it.zone.is_empty()) else {
            return;
        };
        let is_near = |it: &Instance| {
            let place = it.service.service.locality.as_ref();
            place.or(it.node.info.locality.as_ref()) == Some(&own)
        };
        let passing = instances
            .iter()
            .filter(|instance| is_near(instance) && instance.health() == Health::Passing);
        let nodes: std::collections::HashSet<_> =
            passing.map(|instance| &instance.node.info.name).collect();
        if nodes.len() >= self.least.max(1) {
            instances.retain(|it| is_near(it));
        }
    }
}

impl From<Arc<dyn Catalog>> for Backend {
    fn from(catalog: Arc<dyn Catalog>) -> Self {
        let source = CatalogSource {
            catalog: Arc::clone(&catalog),
            workers: Workers::default(),
        };
        Self {
            reader: Reader::new(Arc::new(source)),
            node: String::new(),
            now_ms: Arc::new(move || catalog.now_ms()),
            preference: None,
            warnings: Warnings::default(),
        }
    }
}

/// Makes a source of any implementation of the public trait.
struct CatalogSource {
    catalog: Arc<dyn Catalog>,
    workers: Workers,
}

impl Source for CatalogSource {
    fn select<'a>(&'a self, _caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome> {
        let read = async |read: Read| {
            let found = self
                .catalog
                .find(read.query, read.consistency == Consistency::Stale);
            let found = found.await.map_err(NodeError::Failed)?;
            Ok(node::Found {
                answer: Arc::unwrap_or_clone(found.answer),
                index: 1,
                known_leader: true,
                last_contact_ms: u64::try_from(found.age.as_millis()).unwrap_or(u64::MAX),
            })
        };
        select_by_queries(select, &self.workers, read).boxed()
    }

    /// The trait has no indexes, so its results cannot be shared.
    fn is_local(&self, _consistency: Consistency) -> bool {
        true
    }

    fn workers(&self) -> &Workers {
        &self.workers
    }
}
