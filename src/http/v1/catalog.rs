//! `/v1/catalog/`: reads and writes the cluster-wide registry of nodes and services.

use std::collections::BTreeMap;

use crate::http::json::catalog::{
    CatalogNodeJson, NodeServiceJson, NodeServicesJson, ServiceNodeJson,
};
use crate::http::json::catalog_body::registration;
use crate::http::listing;
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal, Reply};
use crate::http::server::request::ApiRequest;
use crate::state::{Answer, Applied, CatalogNode, Command, Deregistration, Instance, Query};

/// Lists the datacenters. The result always contains only the local datacenter.
pub(in crate::http) async fn datacenters(context: Context, request: ApiRequest) -> HandlerResult {
    let own = context.own.datacenter.clone();
    Reply::json(&request.params, &[own.as_str()])
}

/// Registers a node in the catalogue, along with any service and checks in the request.
pub(in crate::http) async fn register(context: Context, request: ApiRequest) -> HandlerResult {
    let params = request.params.clone();
    let own = context.own.datacenter.clone();
    let registration = registration(request.into_object().await?, own.as_str())?;
    if registration.node.datacenter != own.as_str() {
        return Err(Refusal::failed("No path to datacenter"));
    }
    write(&context, Command::Register(vec![registration])).await?;
    Reply::json(&params, &true)
}

/// Removes a node, or one of its services or checks.
pub(in crate::http) async fn deregister(context: Context, request: ApiRequest) -> HandlerResult {
    let params = request.params.clone();
    let mut body = request.into_object().await?;
    let named = |text: String| Some(text).filter(|text| !text.is_empty());
    let own = context.own.datacenter.clone();
    if named(body.text("Datacenter")?).is_some_and(|name| name != own.as_str()) {
        return Err(Refusal::failed("No path to datacenter"));
    }
    let what = Deregistration {
        node: body.text("Node")?,
        service_id: named(body.text("ServiceID")?),
        check_id: named(body.text("CheckID")?),
    };
    if what.node.is_empty() {
        return Err(Refusal::failed("Must provide node"));
    }
    write(&context, Command::Deregister(what)).await?;
    Reply::json(&params, &true)
}

/// Applies a command through raft. Returns an error if the state machine rejects it.
pub(in crate::http) async fn write(context: &Context, command: Command) -> Result<(), Refusal> {
    match context.node.apply(command).await? {
        Applied::Refused(text) => Err(Refusal::failed(text)),
        _ => Ok(()),
    }
}

/// The nodes, sorted by name.
pub(in crate::http) async fn nodes(context: Context, request: ApiRequest) -> HandlerResult {
    let meta = request.params.node_meta();
    let shape = |answer| match answer {
        Answer::CatalogNodes(nodes) => {
            let nodes = nodes.iter().filter(|node| has_meta(node, &meta));
            Ok(nodes.map(CatalogNodeJson::from).collect())
        }
        _ => Err(Refusal::mismatch()),
    };
    listing::list(
        context,
        &request,
        Query::CatalogNodes,
        |node| &node.node,
        shape,
    )
    .await
}

/// Whether a node has all the given metadata pairs.
pub(in crate::http) fn has_meta(node: &CatalogNode, wanted: &[(String, String)]) -> bool {
    let meta = &node.info.meta;
    let mut wanted = wanted.iter();
    wanted.all(|(name, value)| meta.get(name) == Some(value))
}

/// Lists all services. The response maps each service name to the tags of that service's instances.
pub(in crate::http) async fn services(context: Context, request: ApiRequest) -> HandlerResult {
    if request.params.non_empty("filter").is_some() {
        return filtered_services(context, request).await;
    }
    let query = match request.params.node_meta() {
        node_meta if node_meta.is_empty() => Query::ServiceNames,
        node_meta => Query::Services { node_meta },
    };
    let shape = |answer| match answer {
        Answer::Services(services) => {
            let tags = services.into_iter().map(|one| (one.name, one.tags));
            Ok(tags.collect::<BTreeMap<String, Vec<String>>>())
        }
        _ => Err(Refusal::mismatch()),
    };
    listing::answer(context, &request, query, shape).await
}

/// Like `services`, but considers only the service instances that match `?filter`.
async fn filtered_services(context: Context, request: ApiRequest) -> HandlerResult {
    let read = request
        .params
        .read(Query::Instances { service: None }, request.random)?;
    let consistency = read.consistency;
    let found = context.read(read).await?;
    let Answer::Instances(instances) = &found.answer else {
        return Err(Refusal::mismatch());
    };
    let meta = request.params.node_meta();
    let shown = instances.iter().filter(|one| has_meta(&one.node, &meta));
    let shown: Vec<ServiceNodeJson> = shown.map(ServiceNodeJson::from).collect();
    let mut services: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for instance in listing::apply_filter(&context, &request, shown).await? {
        let (name, tags) = instance.into_name_and_tags();
        let known = services.entry(name).or_default();
        known.extend(tags);
        known.sort_unstable();
        known.dedup();
    }
    Ok(Reply::json(&request.params, &services)?.with_freshness(&found, consistency))
}

/// The instances of a service.
pub(in crate::http) async fn service(context: Context, request: ApiRequest) -> HandlerResult {
    let (query, wanted) = instances(&request)?;
    let shape = |answer| match answer {
        Answer::Instances(instances) => {
            let instances = instances.iter().filter(|one| wanted.matches(one));
            Ok(instances.map(ServiceNodeJson::from).collect())
        }
        _ => Err(Refusal::mismatch()),
    };
    listing::list(context, &request, query, |one| &one.node, shape).await
}

/// The `?tag` and `?node-meta` filters for service instances.
#[derive(Debug)]
pub(in crate::http) struct InstanceFilter {
    tags: Vec<String>,
    node_meta: Vec<(String, String)>,
}

impl InstanceFilter {
    /// Returns whether `instance` has every requested tag and runs on a node with all the requested
    /// metadata. Tags are compared case-insensitively.
    pub(in crate::http) fn matches(&self, instance: &Instance) -> bool {
        let own = &instance.service.service.tags;
        let has = |tag: &String| own.iter().any(|own| own.eq_ignore_ascii_case(tag));
        self.tags.iter().all(has) && has_meta(&instance.node, &self.node_meta)
    }
}

/// Builds the query for the service named in the URL path, and the filters for its instances.
pub(in crate::http) fn instances(request: &ApiRequest) -> Result<(Query, InstanceFilter), Refusal> {
    request.require_rest("service name")?;
    let tags = request.params.values("tag").filter(|tag| !tag.is_empty());
    let wanted = InstanceFilter {
        tags: tags.map(str::to_owned).collect(),
        node_meta: request.params.node_meta(),
    };
    let query = Query::Instances {
        service: Some(request.rest.clone()),
    };
    Ok((query, wanted))
}

/// Returns a node and its services, or null if the node does not exist. The services are keyed by
/// service id.
pub(in crate::http) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let query = node_query(&request)?;
    let shape = |answer| match answer {
        Answer::NodeItems(items) => Ok(items.as_ref().map(NodeServicesJson::from)),
        _ => Err(Refusal::mismatch()),
    };
    if request.params.non_empty("filter").is_none() {
        return listing::answer(context, &request, query, shape).await;
    }
    let (node, services, found) = services_of_node(&context, &request, query).await?;
    let by_id = services.into_iter().map(|one| (one.id.clone(), one));
    let services: BTreeMap<String, NodeServiceJson> = by_id.collect();
    let shown = node.map(|node| NodeServicesJson {
        node: Some(node),
        services,
    });
    found.reply(&request, &shown)
}

/// Returns the node named in the URL path, and a list of its services.
pub(in crate::http) async fn node_services(context: Context, request: ApiRequest) -> HandlerResult {
    let query = node_query(&request)?;
    let (node, services, found) = services_of_node(&context, &request, query).await?;
    found.reply(&request, &NodeServicesJson { node, services })
}

pub(super) fn node_query(request: &ApiRequest) -> Result<Query, Refusal> {
    Ok(Query::NodeItems {
        node: request.require_rest("node name")?.to_owned(),
    })
}

async fn services_of_node(
    context: &Context,
    request: &ApiRequest,
    query: Query,
) -> Result<
    (
        Option<CatalogNodeJson>,
        Vec<NodeServiceJson>,
        listing::Freshness,
    ),
    Refusal,
> {
    let (answer, found) = listing::read(context, request, query).await?;
    let Answer::NodeItems(items) = answer else {
        return Err(Refusal::mismatch());
    };
    let Some(items) = items else {
        return Ok((None, Vec::new(), found));
    };
    let services = items.services.iter().map(NodeServiceJson::from).collect();
    let services = listing::apply_filter(context, request, services).await?;
    Ok((Some((&items.node).into()), services, found))
}
