//! What handlers need from the agent for other datacenters, and the translation of their addresses.

use std::sync::Arc;

use quorate_autojoin::peers::datacenters::Listed;
use quorate_base::types::{Datacenter, Member};
use quorate_state::{Answer, CatalogNode, Instance, ServiceEntry};
use serde::{Deserialize, Serialize};

use super::node::Pending;
use super::{ApiCaller, Consistency, NodeError};

/// The error for a datacenter that the servers do not know, in Consul's words.
pub fn no_path() -> NodeError {
    NodeError::NotFound("No path to datacenter".to_owned())
}

/// Asks a server to run a prepared query in the datacenters of its `Failover`. It is sent between
/// agents.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Failover {
    /// The name or id of the query.
    pub query: String,
    pub consistency: Consistency,
    /// The index of the empty result. The server's definition of the query must be as new.
    pub index: u64,
}

/// The result of a [`Failover`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FailedOver {
    /// The last datacenter that answered.
    pub datacenter: Option<Datacenter>,
    /// How many were asked.
    pub count: u32,
    pub instances: Vec<Instance>,
    /// Whether ACLs hid something.
    pub is_filtered: bool,
}

/// An agent's way to other datacenters.
pub trait Wan: Send + Sync {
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

/// Replaces the addresses of nodes and services by those for other datacenters.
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

pub fn translate_instance(instance: &mut Instance) {
    translate_node(Arc::make_mut(&mut instance.node));
    translate_service(&mut instance.service);
}

/// The first tagged address that is not the same as `own`, which is the default of each tag.
fn public_address<'a>(own: &str, find: impl Fn(&str) -> Option<&'a String>) -> Option<String> {
    // The family stays, because a client may have only one.
    let family = if own.contains(':') {
        "wan_ipv6"
    } else {
        "wan_ipv4"
    };
    let mut tagged = ["wan", family].into_iter().filter_map(find);
    tagged.find(|it| !it.is_empty() && *it != own).cloned()
}

fn translate_node(node: &mut CatalogNode) {
    let info = &mut node.info;
    if let Some(address) = public_address(&info.address, |tag| info.tagged_addresses.get(tag)) {
        info.address = address;
    }
}

fn translate_service(entry: &mut ServiceEntry) {
    let tagged = &entry.service.tagged_addresses;
    let address = public_address(&entry.service.address, |tag| {
        Some(&tagged.get(tag)?.address)
    });
    // As in Consul, only `wan` changes the port.
    let port = tagged.get("wan").map(|it| it.port).filter(|it| *it != 0);
    if let Some(address) = address {
        Arc::make_mut(&mut entry.service).address = address;
    }
    if let Some(port) = port {
        Arc::make_mut(&mut entry.service).port = port;
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::{Service, ServiceAddress};

    use super::*;

    #[test]
    fn service_gets_the_first_wan_address_that_is_not_its_own() {
        let own = "10.0.0.1";
        for (tagged, expected) in [
            (["", "192.0.2.4", "2001:db8::6"], "192.0.2.4"),
            ([own, "192.0.2.4", ""], "192.0.2.4"),
            (["192.0.2.1", "192.0.2.4", ""], "192.0.2.1"),
            (["", own, "2001:db8::6"], own),
        ] {
            let tags = ["wan", "wan_ipv4", "wan_ipv6"].map(str::to_owned);
            let addresses = tagged.map(|it| ServiceAddress {
                address: it.to_owned(),
                port: 0,
            });
            let mut entry = ServiceEntry {
                service: Arc::new(Service {
                    address: own.to_owned(),
                    tagged_addresses: tags.into_iter().zip(addresses).collect(),
                    ..Service::default()
                }),
                create_index: 1,
                modify_index: 1,
            };
            translate_service(&mut entry);
            assert_eq!(entry.service.address, expected, "{tagged:?}");
        }
    }
}
