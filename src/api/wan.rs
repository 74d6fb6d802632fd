//! What handlers need from the agent for other datacenters, and the translation of their addresses.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{ApiCaller, Consistency, NodeError};
use crate::peers::datacenters::Listed;
use crate::state::{Answer, CatalogNode, Instance, ServiceEntry};
use crate::types::{Datacenter, Member};

type Pending<'a, T> = BoxFuture<'a, Result<T, NodeError>>;

/// The error for a datacenter that the servers do not know, in Consul's words.
pub(crate) fn no_path() -> NodeError {
    NodeError::NotFound("No path to datacenter".to_owned())
}

/// Asks a server to run a prepared query in the datacenters of its `Failover`. It is sent between
/// agents.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failover {
    /// The name or id of the query.
    pub(crate) query: String,
    pub(crate) consistency: Consistency,
    /// The index of the empty result. The server's definition of the query must be as new.
    pub(crate) index: u64,
}

/// The result of a [`Failover`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct FailedOver {
    /// The last datacenter that answered.
    pub(crate) datacenter: Option<Datacenter>,
    /// How many were asked.
    pub(crate) count: u32,
    pub(crate) instances: Vec<Instance>,
    /// Whether ACLs hid something.
    pub(crate) is_filtered: bool,
}

/// An agent's way to other datacenters.
pub(crate) trait Wan: Send + Sync {
    /// `translate_wan_addrs`.
    fn translates(&self) -> bool;

    /// All datacenters that the servers know: the own one, and then the nearest first.
    fn datacenters(&self) -> Pending<'_, Vec<Listed>>;

    /// The servers of all datacenters; none on a client.
    fn servers(&self) -> Vec<Member>;

    fn join_wan<'a>(&'a self, address: &'a str) -> Pending<'a, ()>;

    /// `name` is `NODE.DATACENTER` or `*.DATACENTER`.
    fn force_leave_wan<'a>(&'a self, name: &'a str) -> Pending<'a, ()>;

    fn fail_over(&self, caller: ApiCaller, failover: Failover) -> Pending<'_, FailedOver>;
}

/// Replaces the addresses of nodes and services by those that are tagged `wan`.
pub(super) fn translate(answer: &mut Answer) {
    match answer {
        Answer::CatalogNodes(nodes) => nodes.iter_mut().for_each(translate_node),
        Answer::Instances(instances) => instances.iter_mut().for_each(translate_instance),
        Answer::NodeItems(Some(items)) => {
            translate_node(&mut items.node);
            items.services.iter_mut().for_each(translate_service);
        }
        _ => {}
    }
}

pub(crate) fn translate_instance(instance: &mut Instance) {
    translate_node(Arc::make_mut(&mut instance.node));
    translate_service(&mut instance.service);
}

fn translate_node(node: &mut CatalogNode) {
    let wan = node.info.tagged_addresses.get("wan");
    if let Some(address) = wan.filter(|it| !it.is_empty()).cloned() {
        node.info.address = address;
    }
}

fn translate_service(entry: &mut ServiceEntry) {
    let Some(wan) = entry.service.tagged_addresses.get("wan").cloned() else {
        return;
    };
    let service = Arc::make_mut(&mut entry.service);
    if !wan.address.is_empty() {
        service.address = wan.address;
    }
    if wan.port != 0 {
        service.port = wan.port;
    }
}
