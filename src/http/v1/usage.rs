//! `/v1/operator/usage`: the number of entries in the catalogue.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::http::listing;
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal};
use crate::http::server::request::ApiRequest;
use crate::state::{Answer, Instance, Query};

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

/// Counts services and their instances.
pub(in crate::http) async fn usage(context: Context, request: ApiRequest) -> HandlerResult {
    let datacenter = context.own.datacenter.clone();
    let mut read = request.params.read(Query::Nodes, request.random)?;
    read.min_index = None;
    let Answer::Nodes(nodes) = context.node.read(read).await?.answer else {
        return Err(Refusal::mismatch());
    };
    let shape = |answer| match answer {
        Answer::Instances(instances) => {
            let usage = BTreeMap::from([(datacenter.as_str(), count(nodes.len(), &instances))]);
            Ok(serde_json::json!({ "Usage": usage }))
        }
        _ => Err(Refusal::mismatch()),
    };
    listing::answer(context, &request, Query::Instances { service: None }, shape).await
}

fn count(nodes: usize, instances: &[Instance]) -> UsageJson {
    let mut names = BTreeSet::new();
    let mut usage = UsageJson {
        nodes,
        service_instances: instances.len(),
        ..UsageJson::default()
    };
    let by_kind = &mut usage.connect_service_instances;
    by_kind.extend(MESH_KINDS.map(|kind| (kind, 0)));
    by_kind.insert("connect-native", 0);
    for instance in instances {
        let service = &instance.service.service;
        names.insert(service.name.as_str());
        if let Some(count) = by_kind.get_mut(service.kind.as_str()) {
            *count += 1;
        } else if service.name != "consul" {
            usage.billable_service_instances += 1;
        }
        if is_native(&service.connect)
            && let Some(count) = by_kind.get_mut("connect-native")
        {
            *count += 1;
        }
    }
    usage.services = names.len();
    usage
}

fn is_native(connect: &str) -> bool {
    let settings = serde_json::from_str::<serde_json::Value>(connect);
    settings.is_ok_and(|settings| settings.get("Native") == Some(&true.into()))
}
