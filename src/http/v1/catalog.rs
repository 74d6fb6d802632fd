//! `/v1/catalog/`: reads and writes the cluster-wide registry of nodes and services.

use quorate_api::{Criteria, query};
use quorate_state::{Applied, Command, Deregistration};

use crate::json::catalog::{CatalogNodeJson, NodeServiceJson, NodeServicesJson, ServiceNodeJson};
use crate::json::catalog_body::registration;
use crate::json::unknown::refuse_all;
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Lists the datacenters: the own one, and then the nearest first.
pub(crate) async fn datacenters(context: Context, request: ApiRequest) -> HandlerResult {
    let names = context
        .node
        .wan()
        .datacenters()
        .await?
        .into_iter()
        .map(|listed| listed.name);
    Reply::json(&request.params, &names.collect::<Vec<_>>())
}

/// Registers a node in the catalog, along with any service and checks in the request.
pub(crate) async fn register(context: Context, request: ApiRequest) -> HandlerResult {
    let body = request.read_object().await?;
    let registration = registration(body, context.own.datacenter.as_str())?;
    let context = context.in_datacenter(&registration.node.datacenter);
    write(&context, Command::Register(vec![registration])).await?;
    Reply::json(&request.params, &true)
}

/// Removes a node, or one of its services or checks.
pub(crate) async fn deregister(context: Context, request: ApiRequest) -> HandlerResult {
    let mut body = request.read_object().await?;
    let named = |text: String| Some(text).filter(|text| !text.is_empty());
    let context = context.in_datacenter(&body.text("Datacenter")?);
    let what = Deregistration {
        node: body.text("Node")?,
        service_id: named(body.text("ServiceID")?),
        check_id: named(body.text("CheckID")?),
    };
    // Without `ServiceID` and `CheckID` the whole node is removed, so a misspelling is fatal.
    refuse_all(&body, "Address")?;
    if what.node.is_empty() {
        return Err(Refusal::failed("Must provide node"));
    }
    write(&context, Command::Deregister(what)).await?;
    Reply::json(&request.params, &true)
}

/// Applies a command through raft. Returns an error if the state machine rejects it.
pub(crate) async fn write(context: &Context, command: Command) -> Result<(), Refusal> {
    match context.node.apply(command).await? {
        Applied::Refused(text) => Err(Refusal::failed(text)),
        _ => Ok(()),
    }
}

/// The nodes, sorted by name.
pub(crate) async fn nodes(context: Context, request: ApiRequest) -> HandlerResult {
    let query = query::nodes().with(listing::criteria(&context, &request));
    listing::serve(&context, &request, query, |nodes, json| {
        json.list(nodes, CatalogNodeJson::from)
    })
    .await
}

/// Lists all services. The response maps each service name to the tags of that service's instances.
pub(crate) async fn services(context: Context, request: ApiRequest) -> HandlerResult {
    let query = query::service_tags().with(listing::criteria(&context, &request));
    listing::serve(&context, &request, query, |tags, json| json.value(tags)).await
}

/// The instances of a service.
pub(crate) async fn service(context: Context, request: ApiRequest) -> HandlerResult {
    let name = request.require_rest("service name")?.to_owned();
    if request.params.non_empty("peer").is_some() {
        return Box::pin(super::mesh::nothing(context, request)).await;
    }
    let query = query::registrations(name).with(instance_criteria(&context, &request));
    listing::serve(&context, &request, query, |all, json| {
        json.list(all, ServiceNodeJson::from)
    })
    .await
}

/// The criteria of all lists, and `?tag`.
pub(super) fn instance_criteria(context: &Context, request: &ApiRequest) -> Criteria {
    let tags = request.params.values("tag").filter(|tag| !tag.is_empty());
    Criteria {
        tags: tags.map(str::to_owned).collect(),
        ..listing::criteria(context, request)
    }
}

/// Returns a node and its services, or null if the node does not exist. The services are keyed by
/// service id.
pub(crate) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let node = request.require_rest("node name")?.to_owned();
    let query = query::node_services(node).with(listing::criteria(&context, &request));
    listing::serve(&context, &request, query, |items, json| {
        json.value(&items.as_ref().map(NodeServicesJson::from))
    })
    .await
}

/// Returns the node named in the URL path, and a list of its services.
pub(crate) async fn node_services(context: Context, request: ApiRequest) -> HandlerResult {
    let node = request.require_rest("node name")?.to_owned();
    let query = query::node_services(node).with(listing::criteria(&context, &request));
    listing::serve(&context, &request, query, |items, json| {
        let services = items.iter().flat_map(|items| &items.services);
        json.value(&NodeServicesJson {
            node: items.as_ref().map(|items| (&items.node).into()),
            services: services.map(NodeServiceJson::from).collect::<Vec<_>>(),
        })
    })
    .await
}
