//! Services and health checks as stored in the catalog.
//!
//! Some fields, such as a proxy's settings, hold arbitrary JSON that the agent never interprets.
//! The JSON is stored as a string, because the raft log and RPCs are encoded with postcard, and
//! postcard does not support untyped values.
//!
//! postcard ignores field names, so the small parts of a service serialize with the API's names.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{Loose, LooseError};

/// The id of the check that marks a node as being in maintenance, and how that of a service begins.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";
/// Id of the check that takes a node's services out of DNS before its machine goes down.
pub const CLOUD_NOTICE: &str = "_cloud_notice";
/// The type of that check on a machine that its cloud has put out of service. DNS never returns such
/// a machine, whereas one that drains is the last resort.
pub const STANDBY: &str = "standby";
/// The type of that check in the last seconds before a final end. Locks pass on during that time.
pub const ENDING: &str = "ending";
/// Id of the check by which an agent takes its node out of DNS while its address leads nowhere.
pub const ADDRESS_FAULT: &str = "_node_address";
/// Id of the check by which the leader takes a node that gossip does not know out of DNS. A critical
/// `serfHealth` would also end the node's sessions.
pub const NOT_A_MEMBER: &str = "_not_a_member";
/// Name of the node metadata that marks a live client in a snapshot of Consul. The mark ends when an
/// agent of Quorate registers that node.
pub const META_ON_CONSUL: &str = "consul-migration";
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

/// An instance of a service on a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Identifies the instance on its node; case-insensitive.
    pub id: String,
    /// Name that all instances share.
    pub name: String,
    /// Empty for an ordinary service, `connect-proxy` for a proxy.
    pub kind: String,
    /// Labels by which instances are selected.
    pub tags: Vec<String>,
    /// The address of the instance. If it is empty, the node's address applies.
    pub address: String,
    /// The port, or the default one of [several](Self::ports); 0 if it has none.
    pub port: u16,
    /// The path of the unix socket that the instance listens on, if any.
    pub socket_path: String,
    /// Service metadata.
    pub meta: BTreeMap<String, String>,
    /// Additional addresses of the instance, keyed by a tag such as `lan` or `wan`.
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    /// The instance's weights in DNS SRV records.
    pub weights: Weights,
    /// Allows this instance's tags to be edited directly in the catalog. Normally the agent that
    /// registered the instance would overwrite such edits with its own tags.
    pub enable_tag_override: bool,
    /// Settings of a proxy as JSON; empty if there are none.
    pub proxy: String,
    /// Settings of the service mesh and the [named ports](Self::ports), as a JSON object; empty if
    /// there are none.
    pub connect: String,
    /// Where the instance runs.
    pub locality: Option<Locality>,
}

impl Service {
    /// The named ports; empty if the service has a single port.
    ///
    /// A released struct cannot gain a field, so they are part of `connect`. An agent that knows no
    /// named ports thus stores them and passes them on, and serves the default port.
    pub fn ports(&self) -> Vec<ServicePort> {
        #[derive(Deserialize)]
        struct Stored {
            #[serde(rename = "Ports")]
            ports: Vec<ServicePort>,
        }
        if self.connect.is_empty() {
            return Vec::new();
        }
        serde_json::from_str(&self.connect).map_or_default(|stored: Stored| stored.ports)
    }

    /// Sets the named ports, after `connect`. The default one becomes `port`.
    pub fn set_ports(&mut self, ports: &[ServicePort]) {
        let mut stored: Map<String, Value> =
            serde_json::from_str(&self.connect).unwrap_or_default();
        stored.insert("Ports".to_owned(), json!(ports));
        self.connect = Value::Object(stored).to_string();
        let default = ports.iter().find(|port| port.default);
        self.port = default.map_or(0, |default| default.port);
    }

    /// The port with this name in any case, or without a name the default port.
    pub fn port_named(&self, name: Option<&str>) -> Option<u16> {
        let Some(name) = name else {
            return Some(self.port);
        };
        let mut ports = self.ports().into_iter();
        let found = ports.find(|port| port.name.eq_ignore_ascii_case(name))?;
        // For another datacenter, `port` may have been translated.
        Some(if found.default { self.port } else { found.port })
    }
}

/// One of several ports of a service. The JSON is the API's, and is also stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServicePort {
    /// Selects the port in DNS; case-insensitive.
    pub name: String,
    /// The number.
    pub port: u16,
    /// Whether callers that name no port get this one.
    pub default: bool,
}

/// A tagged address of a service, such as its `lan` or `wan` address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct ServiceAddress {
    /// IP address or host name.
    pub address: String,
    /// Port.
    pub port: u16,
}

impl ServiceAddress {
    /// Takes the field `TaggedAddresses` out of the JSON of a service.
    ///
    /// # Errors
    /// A value has the wrong type.
    pub fn read_tagged(service: &mut Loose) -> Result<BTreeMap<String, Self>, LooseError> {
        let mut addresses = BTreeMap::new();
        for (name, mut tagged) in service.named_objects("TaggedAddresses")? {
            let address = tagged.text("Address")?;
            let port = tagged.number("Port")?.unwrap_or(0);
            addresses.insert(name, Self { address, port });
        }
        Ok(addresses)
    }
}

/// An instance's weight in DNS SRV records, depending on its health.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct Weights {
    /// The weight while all checks of the instance pass.
    pub passing: u32,
    /// The weight while a check of the instance is in the warning state.
    pub warning: u32,
}

impl Default for Weights {
    fn default() -> Self {
        Self {
            passing: 1,
            warning: 1,
        }
    }
}

/// Region and zone of a cloud.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all(serialize = "PascalCase"))]
pub struct Locality {
    /// The region.
    pub region: String,
    /// The zone within the region.
    pub zone: String,
}

/// A health check of a node, or of one service on it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Identifies the check on its node; case-insensitive.
    pub id: String,
    /// The human-readable name.
    pub name: String,
    /// The latest status.
    pub status: Health,
    /// Free-form notes for operators.
    pub notes: String,
    /// The latest output.
    pub output: String,
    /// The service that the check belongs to; empty for a check of the node.
    pub service_id: String,
    /// The type of check, such as `http` or `ttl`; empty if none was registered.
    pub kind: String,
    /// The interval between runs, as a duration string such as `10s`.
    pub interval: String,
    /// The timeout of one run, as a duration string.
    pub timeout: String,
    /// The port on which a proxy exposes the check; 0 if there is none.
    pub exposed_port: u16,
    /// The check's definition as JSON. Empty if the check was registered without a definition.
    pub definition: String,
}

/// The other states of an external check, each with the start of the definition that records it.
///
/// Consul treats them like `warning`: they fail `?passing`, but keep DNS records and sessions. So
/// they are stored as warnings, which every version can decode.
const OTHER_STATES: [(&str, &str); 2] = [
    ("unknown", r#"{"Status":"unknown""#),
    ("maintenance", r#"{"Status":"maintenance""#),
];

impl Check {
    /// The status as the API shows it.
    pub fn status_name(&self) -> &'static str {
        let is_it = |start| self.status == Health::Warning && self.definition.starts_with(start);
        let other = OTHER_STATES.iter().find(|(_, start)| is_it(*start));
        other.map_or(self.status.as_str(), |(name, _)| name)
    }

    /// Sets the status of a new check, after its definition.
    pub fn set_status(&mut self, name: &str) -> Result<(), HealthError> {
        self.status = Health::stored_for(name)?;
        if let Some((_, start)) = OTHER_STATES.iter().find(|(other, _)| *other == name) {
            self.definition = match self.definition.strip_prefix('{') {
                Some(rest) => format!("{start},{rest}"),
                None => format!("{start}}}"),
            };
        }
        Ok(())
    }
}

/// The result of a check. The variants are ordered from best to worst.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Health {
    /// The service or node is healthy.
    Passing,
    /// The service or node works, but needs attention.
    Warning,
    /// The service or node does not work. A check that has not run yet is also critical.
    #[default]
    Critical,
}

impl Health {
    /// What is stored for a state that [`Check::status_name`] returns.
    pub fn stored_for(name: &str) -> Result<Self, HealthError> {
        if OTHER_STATES.iter().any(|(other, _)| *other == name) {
            return Ok(Self::Warning);
        }
        name.parse()
    }

    /// The name in Consul's API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passing => "passing",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The error returned when parsing an unknown health status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not passing, warning or critical")]
pub struct HealthError(String);

impl FromStr for Health {
    type Err = HealthError;

    fn from_str(text: &str) -> Result<Self, HealthError> {
        match text {
            "passing" => Ok(Self::Passing),
            "warning" => Ok(Self::Warning),
            "critical" => Ok(Self::Critical),
            _ => Err(HealthError(text.to_owned())),
        }
    }
}
