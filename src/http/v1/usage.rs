//! `/v1/operator/usage`: the number of entries in the catalog.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::{Options, Usage, query};
use serde_json::{Value, json};

use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Reply};
use crate::server::request::ApiRequest;

/// Kinds of services that belong to a service mesh.
const MESH_KINDS: [&str; 5] = [
    "api-gateway",
    "connect-proxy",
    "ingress-gateway",
    "mesh-gateway",
    "terminating-gateway",
];

/// Counts services and their instances; with `?global`, in every datacenter.
///
/// Only the own datacenter's read may block. One that cannot be read fails the request, because a
/// sum without it would be wrong.
pub(crate) async fn usage(context: Context, request: ApiRequest) -> HandlerResult {
    let own = listing::read(&context, &request, query::usage()).await?;
    let mut usage = BTreeMap::from([(context.own.datacenter.clone(), count(own.value()?))]);
    let options = Options {
        consistency: request.params.consistency()?,
        ..Options::default()
    };
    let mut datacenters = Vec::new();
    if request.params.has("global") {
        datacenters = context.node.wan().datacenters().await?;
    }
    for other in datacenters.into_iter().skip(1) {
        let reader = context.reader.in_datacenter(other.name.as_str());
        let found = reader.read(query::usage(), options).await?;
        usage.insert(other.name, count(found.value()?));
    }
    // Consul repeats these headers in the body, with the age in nanoseconds.
    let body = json!({
        "Usage": usage,
        "Index": own.reading.index,
        "KnownLeader": own.reading.known_leader,
        "LastContact": own.reading.last_contact_ms.saturating_mul(1_000_000),
    });
    let reply = Reply::json(&request.params, &body)?;
    Ok(reply.with_freshness(&own.reading, options.consistency))
}

/// The node and service counts of one datacenter, in Consul's format.
fn count(counted: &Usage) -> Value {
    let names: BTreeSet<&String> = counted.instances.keys().map(|(name, _)| name).collect();
    let mut by_kind = BTreeMap::from(MESH_KINDS.map(|kind| (kind, 0_usize)));
    // These are all instances except the cluster's own servers and those of a service mesh.
    let mut billable = 0_usize;
    for ((name, kind), instances) in &counted.instances {
        if let Some(count) = by_kind.get_mut(kind.as_str()) {
            *count += instances;
        } else if name != "consul" {
            billable += instances;
        }
    }
    by_kind.insert("connect-native", counted.native);
    json!({
        "Nodes": counted.nodes,
        "Services": names.len(),
        "ServiceInstances": counted.instances.values().sum::<usize>(),
        "ConnectServiceInstances": by_kind,
        "BillableServiceInstances": billable,
    })
}
