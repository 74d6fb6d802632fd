//! What ACLs allow of prepared queries.
//!
//! `query` rules govern definitions by their name; knowing the id of a query without a name is
//! permission enough. Anyone may run a query, and sees the instances that its token, or else the
//! caller's, may read.

use std::sync::Arc;

use quorate_base::acl::Level::Write;
use quorate_base::acl::{Authorizer, DENIED, Denial, HIDDEN, Resource, Secret};

use super::{PreparedAnswer, PreparedQuery, PreparedRead, PreparedWrite};
use crate::State;
use crate::acl::View;

impl State {
    /// Requires write access to the new name, and to the name that the query has now.
    pub(crate) fn permit_prepared(
        &self,
        write: &PreparedWrite,
        authorizer: &Authorizer,
    ) -> Result<(), Denial> {
        let (id, new) = write.parts();
        let queries = new.into_iter().chain(self.prepared_query(id));
        let mut names = queries.filter_map(|query| query.known_as());
        names.try_for_each(|name| authorizer.require(Resource::Query, Write, name))
    }

    /// The token of the query that serves this name, if it has one.
    pub fn token_of_query(&self, name: &str) -> Option<Secret> {
        let token = self.resolve_query(name)?.token;
        (!token.expose().is_empty()).then_some(token)
    }

    /// Answers a read for a caller who lacks `acl:write`, or for a query that is run.
    pub(crate) fn read_prepared_for(&self, read: &PreparedRead, view: &View<'_>) -> PreparedAnswer {
        PreparedAnswer(self.read_prepared(read).and_then(|mut found| {
            let is_visible = |query: &Arc<PreparedQuery>| match query.known_as() {
                Some(name) => view.shows(Resource::Query, name),
                None => matches!(read, PreparedRead::Get(_)),
            };
            match read {
                PreparedRead::List => found.queries.retain(is_visible),
                PreparedRead::Execute { .. } => {
                    found.instances.retain(|(it, _)| view.shows_instance(it));
                }
                // Callers with the same rules share this result, so it names no token.
                _ if !found.queries.iter().all(is_visible) => return Err(DENIED.to_owned()),
                PreparedRead::Get(_) | PreparedRead::Explain(_) => {}
            }
            for query in &mut found.queries {
                if !query.token.expose().is_empty() {
                    Arc::make_mut(query).token = HIDDEN.into();
                }
            }
            Ok(found)
        }))
    }
}

impl PreparedRead {
    /// Whether the result for `authorizer` can differ from that without ACLs.
    pub(crate) fn is_filtered_for(&self, authorizer: &Authorizer) -> bool {
        match self {
            Self::Execute { .. } => {
                !authorizer.reads_all(Resource::Service) || !authorizer.reads_all(Resource::Node)
            }
            _ => !authorizer.allows(Resource::Acl, Write, ""),
        }
    }
}
