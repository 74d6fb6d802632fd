//! `/v1/health/`: checks, and instances of services with their health.

use std::collections::BTreeSet;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::catalog::{has_meta, instances};
use crate::http::catalog_shape::{CheckJson, InstanceJson};
use crate::http::endpoint::Context;
use crate::http::listing;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::ApiRequest;
use crate::state::{Answer, ChecksOf, Query};
use crate::types::Health;

type Served = BoxFuture<'static, Result<Reply, Refusal>>;

/// The checks of a node and its services.
pub(in crate::http) fn node(context: Context, request: ApiRequest) -> Served {
    let of = ChecksOf::Node(request.rest.clone());
    checks(context, request, of, "Missing node name")
}

/// The checks of all instances of a service.
pub(in crate::http) fn service_checks(context: Context, request: ApiRequest) -> Served {
    let of = ChecksOf::Service(request.rest.clone());
    checks(context, request, of, "Missing service name")
}

/// Lists the checks that are in the health state given in the path.
pub(in crate::http) fn state(context: Context, request: ApiRequest) -> Served {
    let state: Option<Health> = match request.rest.as_str() {
        "any" | "" => None,
        text => match text.parse() {
            Ok(state) => Some(state),
            // An unknown state has no checks.
            Err(_no_state) => {
                return async move { Ok(Reply::json::<[u8]>(&request.params, &[])?.with_index(1)) }
                    .boxed();
            }
        },
    };
    checks(
        context,
        request,
        ChecksOf::State(state),
        "Missing check state",
    )
}

fn checks(context: Context, request: ApiRequest, of: ChecksOf, missing: &'static str) -> Served {
    async move {
        if request.rest.is_empty() {
            return Err(Refusal::bad(missing));
        }
        let is_of_node = matches!(of, ChecksOf::Node(_));
        let (answer, found) = listing::read(&context, &request, Query::Checks(of)).await?;
        let Answer::Checks(mut checks) = answer else {
            return Err(Refusal::mismatch());
        };
        if !is_of_node && request.params.has("node-meta") {
            let nodes = nodes_with_meta(&context, &request).await?;
            checks.retain(|check| nodes.contains(&check.node));
        }
        let checks = checks.iter().map(CheckJson::from).collect();
        let checks = listing::arrange(&context, &request, checks, |check| &check.node).await?;
        found.reply(&request, &checks)
    }
    .boxed()
}

/// The names of the nodes that match `?node-meta`.
async fn nodes_with_meta(
    context: &Context,
    request: &ApiRequest,
) -> Result<BTreeSet<String>, Refusal> {
    let mut read = request.params.read(Query::CatalogNodes, request.random)?;
    read.min_index = None;
    let Answer::CatalogNodes(nodes) = context.node.read(read).await?.answer else {
        return Err(Refusal::mismatch());
    };
    let meta = request.params.node_meta();
    let matching = nodes.iter().filter(|node| has_meta(node, &meta));
    Ok(matching.map(|node| node.info.name.to_string()).collect())
}

/// The instances of a service with their nodes and checks. `?passing` returns only those that are
/// passing.
pub(in crate::http) fn service(context: Context, request: ApiRequest) -> Served {
    async move {
        let (query, wanted) = instances(&request)?;
        let passing = match request.params.value("passing") {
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
        listing::list(context, &request, query, |one| &one.node.node, shape).await
    }
    .boxed()
}
