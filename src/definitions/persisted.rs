//! Encodes and decodes the service and check files in the data directory.
//!
//! The files use Consul's JSON format. Registered services and checks therefore survive when
//! Quorate replaces a Consul agent.
//!
//! This module does no I/O. The `services` module reads and writes the files.

use std::time::Duration;

use quorate_base::types::{Check, Health, Loose, Service};
use serde_json::{Map, Value, json};

use super::check::Fields;
use super::{CheckDefinition, DefinitionError, HttpProbe, Probe, ProbeTls, service};

/// A check from the data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredCheck {
    /// The check, with the state that it had when it was registered.
    pub check: Check,
    /// How to run the check. `None` if there is nothing to run, as for the check that signals
    /// maintenance mode.
    pub definition: Option<CheckDefinition>,
}

/// Serializes a service for its file in the data directory.
pub fn encode_service(service: &Service) -> Value {
    let object = |text: &str| serde_json::from_str(text).unwrap_or_else(|_empty| json!({}));
    // Consul has the ports beside `Connect`, and leaves an empty list out.
    let mut connect: Map<String, Value> =
        serde_json::from_str(&service.connect).unwrap_or_default();
    let ports = connect.remove_entry("Ports");
    let mut file = json!({
        "Token": "",
        "Service": {
            "Kind": service.kind,
            "ID": service.id,
            "Service": service.name,
            "Tags": service.tags,
            "Address": service.address,
            "TaggedAddresses": service.tagged_addresses,
            "Meta": service.meta,
            "Port": service.port,
            "SocketPath": service.socket_path,
            "Weights": service.weights,
            "EnableTagOverride": service.enable_tag_override,
            "Locality": service.locality,
            "Proxy": object(&service.proxy),
            "Connect": connect,
        },
        "Source": "remote",
    });
    if let Some(Value::Object(fields)) = file.get_mut("Service") {
        fields.extend(ports);
    }
    file
}

/// Reads the content of a service's file.
///
/// # Errors
/// The content isn't a service.
pub fn read_service(content: Value) -> Result<Service, DefinitionError> {
    let mut file = Loose::new(content)?;
    let inner = file.object("Service")?;
    let mut inner = inner.ok_or_else(|| DefinitionError::Shape("missing field Service".into()))?;
    let name = inner.text("Service")?;
    let (service, _) = service::read(&mut inner, name, 1)?;
    if service.id.is_empty() {
        return Err(DefinitionError::Shape("the service has no ID".into()));
    }
    Ok(service)
}

/// Serializes a check for its file in the data directory.
pub fn encode_check(check: &Check, definition: Option<&CheckDefinition>) -> Value {
    json!({
        "Check": {
            "CheckID": check.id,
            "Name": check.name,
            "Status": check.status.as_str(),
            "Notes": check.notes,
            "Output": check.output,
            "ServiceID": check.service_id,
            "Type": check.kind,
            "Interval": check.interval,
            "Timeout": check.timeout,
        },
        "ChkType": definition.map(describe),
        "Token": "",
        "Source": "remote",
    })
}

/// Reads the content of a check's file.
///
/// # Errors
/// The content isn't a check.
pub fn read_check(content: Value) -> Result<StoredCheck, DefinitionError> {
    let mut file = Loose::new(content)?;
    let inner = file.object("Check")?;
    let mut inner = inner.ok_or_else(|| DefinitionError::Shape("missing field Check".into()))?;
    let check = Check {
        id: inner.text("CheckID")?,
        name: inner.text("Name")?,
        status: inner.text("Status")?.parse().unwrap_or_default(),
        notes: inner.text("Notes")?,
        output: inner.text("Output")?,
        service_id: inner.text("ServiceID")?,
        kind: inner.text("Type")?,
        interval: inner.text("Interval")?,
        timeout: inner.text("Timeout")?,
        exposed_port: 0,
        definition: String::new(),
    };
    if check.id.is_empty() {
        return Err(DefinitionError::Shape("the check has no CheckID".into()));
    }
    let Some(inner) = file.object("ChkType")? else {
        let definition = None;
        return Ok(StoredCheck { check, definition });
    };
    let fields = Fields::read(inner)?;
    fields.validate().map_err(DefinitionError::invalid)?;
    let mut definition = fields.complete();
    definition.id.clone_from(&check.id);
    definition.name.clone_from(&check.name);
    definition.notes.clone_from(&check.notes);
    definition.service_id.clone_from(&check.service_id);
    let definition = Some(definition);
    Ok(StoredCheck { check, definition })
}

/// Converts a check definition to the JSON format of Consul's API. Durations become integer
/// nanoseconds.
fn describe(definition: &CheckDefinition) -> Value {
    let nanos = |time: Duration| json!(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
    let limits = definition.limits;
    let mut fields = Map::new();
    let mut put = |name: &str, value: Value| drop(fields.insert(name.to_owned(), value));
    put("CheckID", json!(definition.id));
    put("Name", json!(definition.name));
    put("Notes", json!(definition.notes));
    let status = definition.status.map(Health::as_str);
    put("Status", json!(status.unwrap_or_default()));
    put("Interval", nanos(definition.interval));
    put("Timeout", nanos(definition.timeout));
    put("SuccessBeforePassing", json!(limits.before_passing));
    put("FailuresBeforeWarning", json!(limits.before_warning));
    put("FailuresBeforeCritical", json!(limits.before_critical));
    put(
        "DeregisterCriticalServiceAfter",
        nanos(definition.deregister_after),
    );
    put("OutputMaxSize", json!(definition.output_max));
    for (name, value) in describe_probe(&definition.probe, nanos) {
        put(name, value);
    }
    Value::Object(fields)
}

fn describe_probe(probe: &Probe, nanos: impl Fn(Duration) -> Value) -> Vec<(&'static str, Value)> {
    match probe {
        Probe::Ttl(ttl) => vec![("TTL", nanos(*ttl))],
        Probe::Http(http) => describe_http(http),
        Probe::Tcp { address, tls } => with_tls("TCP", address, "TCPUseTLS", tls.as_ref()),
        Probe::Udp { address } => vec![("UDP", json!(address))],
        Probe::Grpc { target, tls } => with_tls("GRPC", target, "GRPCUseTLS", tls.as_ref()),
        Probe::H2Ping { address, tls } => with_tls("H2PING", address, "H2PingUseTLS", tls.as_ref()),
        Probe::Alias { node, service } => {
            vec![("AliasNode", json!(node)), ("AliasService", json!(service))]
        }
        Probe::Script { args } => vec![("ScriptArgs", json!(args))],
        Probe::Docker {
            container,
            shell,
            args,
        } => vec![
            ("DockerContainerID", json!(container)),
            ("Shell", json!(shell)),
            ("ScriptArgs", json!(args)),
        ],
        Probe::OsService { name } => vec![("OSService", json!(name))],
    }
}

fn describe_http(http: &HttpProbe) -> Vec<(&'static str, Value)> {
    let mut headers = Map::new();
    for (name, value) in &http.headers {
        let values = headers.entry(name.clone()).or_insert_with(|| json!([]));
        if let Value::Array(values) = values {
            values.push(json!(value));
        }
    }
    vec![
        ("HTTP", json!(http.url)),
        ("Method", json!(http.method)),
        ("Header", Value::Object(headers)),
        ("Body", json!(http.body)),
        ("DisableRedirects", json!(http.keeps_redirects)),
        ("TLSServerName", json!(http.tls.server_name)),
        ("TLSSkipVerify", json!(http.tls.skips_verify)),
    ]
}

fn with_tls(
    kind: &'static str,
    target: &str,
    switch: &'static str,
    tls: Option<&ProbeTls>,
) -> Vec<(&'static str, Value)> {
    let mut fields = vec![(kind, json!(target)), (switch, json!(tls.is_some()))];
    if let Some(tls) = tls {
        fields.push(("TLSServerName", json!(tls.server_name)));
        fields.push(("TLSSkipVerify", json!(tls.skips_verify)));
    }
    fields
}
