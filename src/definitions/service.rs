//! The definition of a service, with its checks.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_base::types::{Locality, Loose, LooseError, Service, ServiceAddress, Weights};
use serde_json::Value;

use super::check::Fields;
use super::{CheckDefinition, DefinitionError, read_ports, reject_unknown_fields};

/// Maximum number of metadata entries of a service, as in Consul.
const META_MAX: usize = 64;
/// Maximum length of a metadata key, in bytes.
const META_NAME_MAX: usize = 128;
/// Maximum length of a metadata value, in bytes.
const META_VALUE_MAX: usize = 512;
/// Maximum weight, because the weight field of an SRV record has 16 bits.
const WEIGHT_MAX: i64 = 65_535;

/// A service and its checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceDefinition {
    /// The service as it is written to the catalog.
    pub service: Service,
    /// The service's checks. Missing check ids have been generated.
    pub checks: Vec<CheckDefinition>,
    /// Whether the definition requests a sidecar proxy, which Quorate doesn't support.
    pub wants_sidecar: bool,
}

impl ServiceDefinition {
    /// Parses and validates a service.
    ///
    /// # Errors
    /// The definition is invalid.
    pub fn read(from: Loose) -> Result<Self, DefinitionError> {
        Self::read_with(from, Weights::default().warning)
    }

    /// Like [`Self::read`], for the API. There, `Weights` without `Warning` mean 0 for it.
    pub fn read_request(from: Loose) -> Result<Self, DefinitionError> {
        Self::read_with(from, 0)
    }

    fn read_with(mut from: Loose, warning: u32) -> Result<Self, DefinitionError> {
        let one = from.object("Check")?.map(Fields::read).transpose()?;
        let more = from.objects("Checks")?.into_iter().map(Fields::read);
        let more = more.collect::<Result<Vec<Fields>, _>>()?;
        let checks: Vec<Fields> = one
            .into_iter()
            .filter(|check| !check.is_empty())
            .chain(more)
            .collect();
        let name = from.text("Name")?;
        let (service, wants_sidecar) = read(&mut from, name, warning)?;
        reject_unknown_fields(&from)?;
        if service.name.is_empty() {
            return Err(DefinitionError::invalid("Missing service name"));
        }
        validate(&service)?;
        let checks = complete(&service, checks)?;
        Ok(Self {
            service,
            checks,
            wants_sidecar,
        })
    }
}

/// Parses a service and removes the parsed fields from `from`. The caller parses the name and the
/// checks. The returned flag is true if the service requests a sidecar proxy. `warning` is the
/// default of `Weights.Warning`.
pub(super) fn read(
    from: &mut Loose,
    name: String,
    warning: u32,
) -> Result<(Service, bool), DefinitionError> {
    let id = from.text("ID")?;
    let (connect, wants_sidecar) = connect(from)?;
    let mut service = Service {
        id: if id.is_empty() { name.clone() } else { id },
        name,
        kind: from.text("Kind")?,
        tags: from.texts("Tags")?,
        address: from.text("Address")?,
        port: from.number("Port")?.unwrap_or(0),
        socket_path: from.text("SocketPath")?,
        meta: from.map("Meta")?,
        tagged_addresses: ServiceAddress::read_tagged(from)?,
        weights: weights(from, warning)?,
        enable_tag_override: from.flag("EnableTagOverride")?,
        proxy: as_text(from.take("Proxy")),
        connect,
        locality: locality(from)?,
    };
    // The module `services` reads the token itself. `Namespace` and `Partition` are
    // deliberately left unread, so that they are rejected as unknown fields.
    drop(from.take("Token"));
    // Only Consul's service mesh reads this block.
    drop(from.take("AI"));
    read_ports(from, &mut service)?;
    add_tagged_addresses(&mut service);
    Ok((service, wants_sidecar))
}

/// Serializes an object to a JSON string. Returns an empty string if the object is absent or has no
/// fields.
fn as_text(value: Option<Value>) -> String {
    match value {
        Some(Value::Object(fields)) if fields.is_empty() => String::new(),
        Some(value) => value.to_string(),
        None => String::new(),
    }
}

/// Parses `Connect`, the service mesh section of a service definition. Returns the JSON to store,
/// and a flag that is true if the section requests a sidecar proxy.
fn connect(from: &mut Loose) -> Result<(String, bool), LooseError> {
    let Some(mut connect) = from.object("Connect")? else {
        return Ok((String::new(), false));
    };
    let is_native = connect.flag("Native")?;
    let text = if is_native { r#"{"Native":true}"# } else { "" };
    Ok((text.to_owned(), connect.has("SidecarService")))
}

/// Fills in missing tagged addresses, as Consul does. An IPv4 service address becomes the default
/// for `lan_ipv4` and `wan_ipv4`, and likewise for IPv6. A host name adds nothing.
fn add_tagged_addresses(service: &mut Service) {
    let names = match service.address.parse() {
        Ok(IpAddr::V4(_)) => ["lan_ipv4", "wan_ipv4"],
        Ok(IpAddr::V6(_)) => ["lan_ipv6", "wan_ipv6"],
        Err(_host_name_or_none) => return,
    };
    for name in names {
        let own = || ServiceAddress {
            address: service.address.clone(),
            port: service.port,
        };
        let tagged = &mut service.tagged_addresses;
        tagged.entry(name.to_owned()).or_insert_with(own);
    }
}

fn weights(from: &mut Loose, warning: u32) -> Result<Weights, DefinitionError> {
    let Some(mut weights) = from.object("Weights")? else {
        return Ok(Weights::default());
    };
    let passing = weights.number::<i64>("Passing")?.unwrap_or(1);
    let warning = weights
        .number::<i64>("Warning")?
        .unwrap_or_else(|| warning.into());
    let wrong = if passing < 1 {
        "Passing must be greater than 0"
    } else if warning < 0 {
        "Warning must be greater or equal than 0"
    } else if passing > WEIGHT_MAX || warning > WEIGHT_MAX {
        "DNS Weight must be between 0 and 65535"
    } else {
        return Ok(Weights {
            passing: u32::try_from(passing).unwrap_or(1),
            warning: u32::try_from(warning).unwrap_or(1),
        });
    };
    let text = format!("Invalid Weights: {wrong}");
    Err(DefinitionError::Invalid(text))
}

fn locality(from: &mut Loose) -> Result<Option<Locality>, DefinitionError> {
    let Some(mut locality) = from.object("Locality")? else {
        return Ok(None);
    };
    let locality = Locality {
        region: locality.text("Region")?,
        zone: locality.text("Zone")?,
    };
    if locality.region.is_empty() && !locality.zone.is_empty() {
        let text = "Validation failed: zone cannot be set without region";
        return Err(DefinitionError::invalid(text));
    }
    if locality == Locality::default() {
        return Ok(None);
    }
    Ok(Some(locality))
}

/// Checks the limits and rules for the fields of a service.
fn validate(service: &Service) -> Result<(), DefinitionError> {
    if matches!(service.address.as_str(), "0.0.0.0" | "::" | "[::]") {
        return Err(DefinitionError::invalid("Invalid service address"));
    }
    if let Err(why) = validate_meta(&service.meta) {
        let text = format!("Invalid Service Meta: {why}");
        return Err(DefinitionError::Invalid(text));
    }
    let families = [
        ("lan_ipv4", true),
        ("wan_ipv4", true),
        ("lan_ipv6", false),
        ("wan_ipv6", false),
    ];
    for (name, is_v4) in families {
        let Some(tagged) = service.tagged_addresses.get(name) else {
            continue;
        };
        let ip = tagged.address.parse::<IpAddr>();
        if ip.map(|ip| ip.is_ipv4()) != Ok(is_v4) {
            let family = if is_v4 { "ipv4" } else { "ipv6" };
            return Err(DefinitionError::Invalid(format!(
                "Service tagged address {name:?} must be a valid {family} address"
            )));
        }
    }
    let has_port = service.port != 0 || !service.socket_path.is_empty();
    if service.kind == "connect-proxy" && !has_port {
        let text = "Validation failed: Port or SocketPath must be set for a connect-proxy";
        return Err(DefinitionError::invalid(text));
    }
    Ok(())
}

fn validate_meta(meta: &BTreeMap<String, String>) -> Result<(), String> {
    if meta.len() > META_MAX {
        let text = format!("Node metadata cannot contain more than {META_MAX} key/value pairs");
        return Err(text);
    }
    for (name, value) in meta {
        let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        let why = if name.is_empty() {
            "Key cannot be blank".to_owned()
        } else if !name.chars().all(is_good) {
            "Key contains invalid characters".to_owned()
        } else if name.len() > META_NAME_MAX {
            format!("Key is too long (limit: {META_NAME_MAX} characters)")
        } else if name.starts_with("consul-") {
            "Key prefix 'consul-' is reserved for internal use".to_owned()
        } else if value.len() > META_VALUE_MAX {
            format!("Value is too long (limit: {META_VALUE_MAX} characters)")
        } else {
            continue;
        };
        return Err(format!(
            "Couldn't load metadata pair ('{name}', '{value}'): {why}"
        ));
    }
    Ok(())
}

/// Validates the checks of a service, and generates missing check ids and names.
fn complete(
    service: &Service,
    checks: Vec<Fields>,
) -> Result<Vec<CheckDefinition>, DefinitionError> {
    for check in &checks {
        let valid = check.validate();
        valid.map_err(|why| DefinitionError::Invalid(format!("Invalid check: {why}")))?;
    }
    if !checks.iter().all(Fields::has_valid_status) {
        let text = "Status for checks must 'passing', 'warning', 'critical'";
        return Err(DefinitionError::invalid(text));
    }
    let is_one = checks.len() == 1;
    let numbered = (1..).zip(checks).map(|(number, fields): (usize, Fields)| {
        let mut check = fields.complete();
        check.service_id.clone_from(&service.id);
        if check.id.is_empty() {
            let id = &service.id;
            check.id = if is_one {
                format!("service:{id}")
            } else {
                format!("service:{id}:{number}")
            };
        }
        if check.name.is_empty() {
            check.name = format!("Service '{}' check", service.name);
        }
        check
    });
    Ok(numbered.collect())
}
