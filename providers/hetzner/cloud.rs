//! The servers of a project in Hetzner Cloud.
//!
//! A server's location moved from the field `datacenter.location` to `location` in July 2026; both
//! fields are read. `public_net.ipv6` is not used, because it holds only the server's network and
//! not the server's address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;

use super::keys::{STATES, exclusion_reason};
use crate::{Address, Instance, Kind, Lookup, Query, ResolveError, Rest, Seen};

const ENDPOINT: &str = "https://api.hetzner.cloud";

const SERVERS: &str = "list servers";

const NETWORKS: &str = "find the network";

/// Page size, the maximum that the API allows.
const PAGE: &str = "50";

#[derive(Debug, Deserialize)]
struct Page {
    servers: Vec<Server>,
    meta: Meta,
}

#[derive(Debug, Deserialize)]
struct Meta {
    pagination: Pagination,
}

#[derive(Debug, Deserialize)]
struct Pagination {
    next_page: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct Server {
    id: u64,
    name: String,
    status: String,
    labels: Option<BTreeMap<String, String>>,
    location: Option<Place>,
    datacenter: Option<Datacenter>,
    private_net: Option<Vec<PrivateNet>>,
    public_net: Option<PublicNet>,
}

#[derive(Debug, Deserialize)]
struct Place {
    name: String,
}

#[derive(Debug, Deserialize)]
struct Datacenter {
    location: Option<Place>,
}

#[derive(Debug, Deserialize)]
struct PrivateNet {
    network: u64,
    ip: Option<String>,
}

#[derive(Debug, Deserialize)]
struct PublicNet {
    ipv4: Option<PublicV4>,
}

#[derive(Debug, Deserialize)]
struct PublicV4 {
    ip: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Networks {
    networks: Vec<Network>,
}

#[derive(Debug, Deserialize)]
struct Network {
    id: u64,
    name: String,
}

/// Adds the servers of the token's project.
pub(super) async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = Rest::open(lookup, ENDPOINT).await?;
    let token = lookup.needed_secret("api_token").await?;
    let rest = rest.with_bearer(&token);
    let named = named_network(&rest).await?;
    let call = rest.get(SERVERS, "v1/servers").query("per_page", PAGE);
    let call = call.optional_query("label_selector", lookup.query.value("label_selector"));
    let add = |page: Page| {
        let servers = page.servers.into_iter();
        seen.instances
            .extend(servers.map(|server| server.instance(lookup.query, named.as_ref())));
        page.meta.pagination.next_page.map(|next| next.to_string())
    };
    call.each_page("page", add).await
}

/// Fetches the network that the query names with `network=`. Its id is needed, because the API's
/// server list does not include network names.
async fn named_network(rest: &Rest<'_>) -> Result<Option<Network>, ResolveError> {
    let wanted = rest.lookup().query.value("network");
    // `network=` can be a name, an id or a CIDR range. Only a name has to be looked up in the API.
    let is_name = |text: &&str| text.parse::<u64>().is_err() && !text.contains('/');
    let Some(name) = wanted.filter(is_name) else {
        return Ok(None);
    };
    let call = rest.get(NETWORKS, "v1/networks").query("name", name);
    let found: Networks = call.json().await?;
    let mut networks = found.networks.into_iter();
    match networks.find(|network| network.name == name) {
        Some(network) => Ok(Some(network)),
        // No network has this name. Fail instead of returning no servers, so that the user notices
        // a typo. The error is retryable, because the network may be created later.
        None => Err(rest
            .error(Kind::Answer, NETWORKS)
            .with("network", name)
            .with("reply", "the project has no network with this name")),
    }
}

impl Server {
    fn instance(self, query: &Query, named: Option<&Network>) -> Instance {
        let old = self.datacenter.and_then(|datacenter| datacenter.location);
        let zone = self.location.or(old).map(|place| place.name);
        let dropped = exclusion_reason(query, &self.name, zone.as_deref())
            .or_else(|| STATES.exclusion_reason(&self.status, query.value("status")));
        let private = self.private_net.into_iter().flatten().enumerate();
        let private = private.filter_map(|(index, net)| net.address(index > 0, named));
        let public = self.public_net.and_then(|net| net.ipv4?.ip?.parse().ok());
        Instance {
            id: Some(self.id.to_string()),
            zone,
            name: Some(self.name),
            tags: self.labels.unwrap_or_default(),
            addresses: private.chain(public.map(Address::public)).collect(),
            dropped,
            ..Instance::from_call(SERVERS)
        }
        .with_state(self.status, &STATES)
    }
}

impl PrivateNet {
    fn address(self, is_second: bool, named: Option<&Network>) -> Option<Address> {
        let ip: IpAddr = self.ip?.parse().ok()?;
        let mut address = Address::private(ip).in_network(self.network.to_string());
        if let Some(network) = named.filter(|network| network.id == self.network) {
            address = address.in_network(&network.name);
        }
        Some(address.spare_if(is_second))
    }
}
