//! Lists network interfaces and public addresses with plain REST calls. This avoids depending on
//! Azure's very large network SDK crate for just two operations.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::{Kind, Pages, ResolveError, Seen};

use super::session::Session;

const INTERFACES: &str = "network interfaces, list";
const PUBLIC: &str = "public addresses, list";

/// The API version used to list network interfaces, except those of uniform scale sets.
pub(super) const VERSION: &str = "2024-03-01";

/// The only API version that lists the interfaces of uniform scale sets.
pub(super) const SET_VERSION: &str = "2018-10-01";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct List<T> {
    value: Vec<T>,
    next_link: Option<String>,
}

/// A reference to another resource.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Id {
    #[serde(default)]
    pub(super) id: String,
}

#[derive(Debug, Deserialize)]
pub(super) struct Nic {
    pub(super) id: String,
    #[serde(default)]
    pub(super) tags: Option<BTreeMap<String, String>>,
    #[serde(default)]
    pub(super) properties: NicProperties,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct NicProperties {
    /// Whether this is the machine's primary interface; `None` while the machine is deallocated.
    pub(super) primary: Option<bool>,
    pub(super) virtual_machine: Option<Id>,
    pub(super) ip_configurations: Vec<Config>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Config {
    #[serde(default)]
    pub(super) id: String,
    #[serde(default)]
    pub(super) properties: ConfigProperties,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ConfigProperties {
    #[serde(rename = "privateIPAddress")]
    pub(super) private_ip: Option<String>,
    pub(super) subnet: Option<Id>,
}

#[derive(Debug, Deserialize)]
struct Public {
    #[serde(default)]
    properties: PublicProperties,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PublicProperties {
    /// `None` until an address is assigned.
    ip_address: Option<String>,
    ip_configuration: Option<Id>,
}

/// Public addresses, keyed by the lowercase id of their IP configuration.
pub(super) type PublicAddresses = HashMap<String, Vec<IpAddr>>;

/// Reads every page of interfaces. If a later page cannot be fetched, the earlier pages are kept
/// and the result is marked as incomplete.
pub(super) async fn list(
    session: &Session,
    path: &str,
    version: &str,
    seen: &mut Seen,
) -> Result<Vec<Nic>, ResolveError> {
    let mut all = Vec::new();
    match read(&session.with_margin(), INTERFACES, path, version, &mut all).await {
        Ok(()) => Ok(all),
        Err(error) if all.is_empty() || error.kind() == Kind::Answer => Err(error),
        Err(error) => {
            seen.gap("the remaining network interfaces", error);
            Ok(all)
        }
    }
}

/// Reads every page of public addresses.
pub(super) async fn public_addresses(
    session: &Session,
    path: &str,
) -> Result<PublicAddresses, ResolveError> {
    let is_of_set = path.ends_with("publicipaddresses");
    let version = if is_of_set { SET_VERSION } else { VERSION };
    let mut list: Vec<Public> = Vec::new();
    read(session, PUBLIC, path, version, &mut list).await?;
    let mut addresses = PublicAddresses::new();
    for one in list {
        let ip = one.properties.ip_address.and_then(|text| text.parse().ok());
        let config = one.properties.ip_configuration;
        if let Some((ip, config)) = ip.zip(config) {
            addresses
                .entry(config.id.to_ascii_lowercase())
                .or_default()
                .push(ip);
        }
    }
    Ok(addresses)
}

/// Appends the entries of every page of a list to `all`.
pub(super) async fn read<T: DeserializeOwned>(
    session: &Session,
    operation: &'static str,
    path: &str,
    version: &str,
    all: &mut Vec<T>,
) -> Result<(), ResolveError> {
    let rest = session.rest().await?;
    let mut pages = Pages::new(&rest, operation);
    let mut url = session.url(path, version).await?;
    loop {
        let page: List<T> = session.json(operation, &url).await?;
        all.extend(page.value);
        match page.next_link.filter(|next| !next.is_empty()) {
            Some(next) => url = pages.follow(&next)?.url().clone(),
            None => return Ok(()),
        }
    }
}
