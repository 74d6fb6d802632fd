//! `/v1/health/`: checks, and instances of services with their health.

use std::collections::BTreeSet;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::catalog::{has_meta, instances};
use crate::http::catalog_shape::{CheckJson, InstanceJson};
use crate::http::endpoint::Behind;
use crate::http::listing;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::state::{Answer, ChecksOf, Query};
use crate::types::Health;

type Served = BoxFuture<'static, Result<Reply, Refusal>>;

/// The checks of a node and its services.
pub(in crate::http) fn node(behind: Behind, ask: Ask) -> Served {
    let of = ChecksOf::Node(ask.rest.clone());
    checks(behind, ask, of, "Missing node name")
}

/// The checks of all instances of a service.
pub(in crate::http) fn service_checks(behind: Behind, ask: Ask) -> Served {
    let of = ChecksOf::Service(ask.rest.clone());
    checks(behind, ask, of, "Missing service name")
}

/// Lists the checks that are in the health state given in the path.
pub(in crate::http) fn state(behind: Behind, ask: Ask) -> Served {
    let state: Option<Health> = match ask.rest.as_str() {
        "any" | "" => None,
        text => match text.parse() {
            Ok(state) => Some(state),
            // An unknown state has no checks.
            Err(_no_state) => {
                return async move { Ok(Reply::json::<[u8]>(&ask.params, &[])?.with_index(1)) }
                    .boxed();
            }
        },
    };
    checks(behind, ask, ChecksOf::State(state), "Missing check state")
}

fn checks(behind: Behind, ask: Ask, of: ChecksOf, missing: &'static str) -> Served {
    async move {
        if ask.rest.is_empty() {
            return Err(Refusal::bad(missing));
        }
        let is_of_node = matches!(of, ChecksOf::Node(_));
        let (answer, found) = listing::read(&behind, &ask, Query::Checks(of)).await?;
        let Answer::Checks(mut checks) = answer else {
            return Err(Refusal::mismatch());
        };
        if !is_of_node && ask.params.has("node-meta") {
            let nodes = nodes_with_meta(&behind, &ask).await?;
            checks.retain(|check| nodes.contains(&check.node));
        }
        let checks = checks.iter().map(CheckJson::from).collect();
        let checks = listing::arrange(&behind, &ask, checks, |check| &check.node).await?;
        found.reply(&ask, &checks)
    }
    .boxed()
}

/// The names of the nodes that match `?node-meta`.
async fn nodes_with_meta(behind: &Behind, ask: &Ask) -> Result<BTreeSet<String>, Refusal> {
    let mut read = ask.params.read(Query::CatalogNodes, ask.draw)?;
    read.min_index = None;
    let Answer::CatalogNodes(nodes) = behind.node.read(read).await?.answer else {
        return Err(Refusal::mismatch());
    };
    let meta = ask.params.node_meta();
    let matching = nodes.iter().filter(|node| has_meta(node, &meta));
    Ok(matching.map(|node| node.info.name.to_string()).collect())
}

/// The instances of a service with their nodes and checks. `?passing` returns only those that are
/// passing.
pub(in crate::http) fn service(behind: Behind, ask: Ask) -> Served {
    async move {
        let (query, wanted) = instances(&ask)?;
        let passing = match ask.params.value("passing") {
            None => false,
            Some("") => true,
            Some(text) => crate::types::parse_switch(text)
                .ok_or_else(|| Refusal::bad("Invalid value for ?passing"))?,
        };
        let shape = |answer| match answer {
            Answer::Instances(instances) => {
                let instances = instances
                    .iter()
                    .filter(|one| wanted.takes(one))
                    .filter(|one| !passing || one.health() == Health::Passing);
                Ok(instances.map(InstanceJson::from).collect())
            }
            _ => Err(Refusal::mismatch()),
        };
        listing::list(behind, &ask, query, |one| &one.node.node, shape).await
    }
    .boxed()
}
