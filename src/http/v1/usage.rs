//! `/v1/operator/usage`: the number of entries in the catalog.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::{Options, Usage, query};
use serde::Serialize;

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

/// The node and service counts of one datacenter, in Consul's format.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct UsageJson {
    nodes: usize,
    services: usize,
    service_instances: usize,
    connect_service_instances: BTreeMap<&'static str, usize>,
    /// The number of service instances, not counting the cluster's own servers or service mesh
    /// components.
    billable_service_instances: usize,
}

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
    let body = serde_json::json!({
        "Usage": usage,
        "Index": own.reading.index,
        "KnownLeader": own.reading.known_leader,
        "LastContact": own.reading.last_contact_ms.saturating_mul(1_000_000),
    });
    let reply = Reply::json(&request.params, &body)?;
    Ok(reply.with_freshness(&own.reading, options.consistency))
}

fn count(counted: &Usage) -> UsageJson {
    let names: BTreeSet<&String> = counted.instances.keys().map(|(name, _)| name).collect();
    let mut usage = UsageJson {
        nodes: counted.nodes,
        services: names.len(),
        service_instances: counted.instances.values().sum(),
        ..UsageJson::default()
    };
    let by_kind = &mut usage.connect_service_instances;
    by_kind.extend(MESH_KINDS.map(|kind| (kind, 0)));
    for ((name, kind), instances) in &counted.instances {
        if let Some(count) = by_kind.get_mut(kind.as_str()) {
            *count += instances;
        } else if name != "consul" {
            usage.billable_service_instances += instances;
        }
    }
    by_kind.insert("connect-native", counted.native);
    usage
}
