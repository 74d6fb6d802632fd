//! The definition of a check.

use std::time::Duration;

use quorate_base::types::{Check, Health, Loose, LooseError, duration};
use serde_json::Value;

use super::{DefinitionError, HttpProbe, Probe, ProbeTls, reject_unknown_fields};

/// Minimum interval between two runs of a check. Shorter values are raised to this, as in Consul.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Lower bound on how long a check must stay critical before its service is deregistered. Shorter
/// configured times are raised to this value, as in Consul.
const DEREGISTER_MIN: Duration = Duration::from_mins(1);

/// The complete definition of a health check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckDefinition {
    /// The id, unique on its node.
    pub id: String,
    /// The human-readable name.
    pub name: String,
    /// Free-form notes for operators.
    pub notes: String,
    /// The id of the service that the check belongs to; empty for a node-level check.
    pub service_id: String,
    /// The check's health state until its first result; critical if not set.
    pub status: Option<Health>,
    /// How the check's state is determined.
    pub probe: Probe,
    /// The time between runs. Zero if the agent does not run the check itself, as with a TTL check.
    pub interval: Duration,
    /// Timeout of one run; zero selects the default for the check's type.
    pub timeout: Duration,
    /// How many consecutive successes or failures change the check's state.
    pub limits: RunLimits,
    /// The service is deregistered once this check has been critical for this long. Zero disables
    /// deregistration.
    pub deregister_after: Duration,
    /// Maximum number of output bytes to keep. If 0, the agent-wide limit applies.
    pub output_max: usize,
}

/// How many consecutive successes or failures change the state of a check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RunLimits {
    /// Successful runs before the check is passing.
    pub before_passing: u32,
    /// Number of consecutive failures before the check's state becomes `warning`.
    pub before_warning: u32,
    /// Failed runs before the check is critical.
    pub before_critical: u32,
}

/// The raw fields of a check definition, before validation and defaults.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Fields {
    id: String,
    name: String,
    notes: String,
    service_id: String,
    status: String,
    args: Vec<String>,
    http: HttpProbe,
    tcp: String,
    tcp_tls: bool,
    udp: String,
    grpc: String,
    grpc_tls: bool,
    h2ping: String,
    h2ping_tls: Option<bool>,
    alias_node: String,
    alias_service: String,
    docker: String,
    shell: String,
    os_service: String,
    interval: Duration,
    timeout: Duration,
    ttl: Duration,
    limits: RunLimits,
    deregister_after: Duration,
    output_max: i64,
}

impl Fields {
    /// Parses the fields of a check, and rejects unknown fields.
    pub(super) fn read(mut from: Loose) -> Result<Self, DefinitionError> {
        let from = &mut from;
        let check_id = from.text("CheckID")?;
        let id = from.text("ID")?;
        let fields = Self {
            id: if check_id.is_empty() { id } else { check_id },
            name: from.text("Name")?,
            notes: from.text("Notes")?,
            service_id: from.text("ServiceID")?,
            status: from.text("Status")?,
            args: args(from)?,
            http: http(from)?,
            tcp: from.text("TCP")?,
            tcp_tls: from.flag("TCPUseTLS")?,
            udp: from.text("UDP")?,
            grpc: from.text("GRPC")?,
            grpc_tls: from.flag("GRPCUseTLS")?,
            h2ping: from.text("H2PING")?,
            h2ping_tls: optional_flag(from, "H2PingUseTLS")?,
            alias_node: from.text("AliasNode")?,
            alias_service: from.text("AliasService")?,
            docker: from.text("DockerContainerID")?,
            shell: from.text("Shell")?,
            os_service: from.text("OSService")?,
            interval: from.duration("Interval")?.unwrap_or_default(),
            timeout: from.duration("Timeout")?.unwrap_or_default(),
            ttl: from.duration("TTL")?.unwrap_or_default(),
            limits: limits(from)?,
            deregister_after: from
                .duration("DeregisterCriticalServiceAfter")?
                .unwrap_or_default(),
            output_max: from.number("OutputMaxSize")?.unwrap_or(0),
        };
        // Accept and ignore these fields. `services` reads `Token` itself, and the two proxy
        // fields are internal to Consul's service mesh.
        for ignored in ["Token", "ProxyHTTP", "ProxyGRPC"] {
            drop(from.take(ignored));
        }
        reject_unknown_fields(from)?;
        Ok(fields)
    }

    /// Whether no field is set. Clients send such an empty `Check` for a service that has no check.
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether `status` is empty or a valid health state.
    pub(super) fn has_valid_status(&self) -> bool {
        self.status.is_empty() || self.status.parse::<Health>().is_ok()
    }

    fn is_alias(&self) -> bool {
        !self.alias_node.is_empty() || !self.alias_service.is_empty()
    }

    /// Returns the first validation error. Messages and their order match Consul's.
    pub(super) fn validate(&self) -> Result<(), &'static str> {
        let targets = [
            &self.http.url,
            &self.tcp,
            &self.udp,
            &self.grpc,
            &self.h2ping,
            &self.os_service,
        ];
        let is_run = !self.args.is_empty() || targets.iter().any(|target| !target.is_empty());
        let has_interval = !self.interval.is_zero();
        let has_ttl = !self.ttl.is_zero();
        let wrong = if has_interval && has_ttl {
            "Interval and TTL cannot both be specified"
        } else if is_run && !has_interval {
            "Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks"
        } else if is_run && self.is_alias() {
            "Interval cannot be set for Alias checks"
        } else if self.is_alias() && has_ttl {
            "TTL must be not be set for Alias checks"
        } else if !is_run && !self.is_alias() && !has_ttl {
            "TTL must be > 0 for TTL checks"
        } else if self.output_max < 0 {
            "MaxOutputMaxSize must be positive"
        } else if self.limits.before_warning > self.limits.before_critical {
            "FailuresBeforeWarning can't be higher than FailuresBeforeCritical"
        } else {
            return Ok(());
        };
        Err(wrong)
    }

    /// Builds the definition from validated fields, applying defaults and minimums.
    pub(super) fn complete(self) -> CheckDefinition {
        let mut limits = self.limits;
        if limits.before_warning == 0 {
            limits.before_warning = limits.before_critical;
        }
        let raised = |time: Duration, least| {
            if time.is_zero() {
                time
            } else {
                time.max(least)
            }
        };
        CheckDefinition {
            status: self.status.parse().ok(),
            interval: raised(self.interval, INTERVAL_MIN),
            timeout: self.timeout,
            limits,
            deregister_after: raised(self.deregister_after, DEREGISTER_MIN),
            output_max: usize::try_from(self.output_max).unwrap_or(0),
            id: self.id.clone(),
            name: self.name.clone(),
            notes: self.notes.clone(),
            service_id: self.service_id.clone(),
            probe: self.probe(),
        }
    }

    /// Determines the check's type. If fields of several types are set, the first match below wins,
    /// as in Consul.
    fn probe(self) -> Probe {
        let tls = self.http.tls.clone();
        let tls_if = |is_used: bool| is_used.then_some(tls.clone());
        if !self.http.url.is_empty() {
            Probe::Http(self.http)
        } else if !self.ttl.is_zero() {
            Probe::Ttl(self.ttl)
        } else if !self.tcp.is_empty() {
            Probe::Tcp {
                address: self.tcp,
                tls: tls_if(self.tcp_tls),
            }
        } else if !self.udp.is_empty() {
            Probe::Udp { address: self.udp }
        } else if !self.grpc.is_empty() {
            Probe::Grpc {
                target: self.grpc,
                tls: tls_if(self.grpc_tls),
            }
        } else if self.is_alias() {
            Probe::Alias {
                node: self.alias_node,
                service: self.alias_service,
            }
        } else if !self.docker.is_empty() && !self.args.is_empty() {
            Probe::Docker {
                container: self.docker,
                shell: self.shell,
                args: self.args,
            }
        } else if !self.args.is_empty() {
            Probe::Script { args: self.args }
        } else if !self.h2ping.is_empty() {
            Probe::H2Ping {
                address: self.h2ping,
                tls: tls_if(self.h2ping_tls.unwrap_or(true)),
            }
        } else {
            Probe::OsService {
                name: self.os_service,
            }
        }
    }
}

fn optional_flag(from: &mut Loose, name: &'static str) -> Result<Option<bool>, LooseError> {
    if from.has(name) {
        from.flag(name).map(Some)
    } else {
        Ok(None)
    }
}

fn args(from: &mut Loose) -> Result<Vec<String>, LooseError> {
    let args = from.texts("ScriptArgs")?;
    let others = from.texts("Args")?;
    Ok(if args.is_empty() { others } else { args })
}

fn limits(from: &mut Loose) -> Result<RunLimits, LooseError> {
    let mut count = |name| from.number(name).map(Option::unwrap_or_default);
    Ok(RunLimits {
        before_passing: count("SuccessBeforePassing")?,
        before_warning: count("FailuresBeforeWarning")?,
        before_critical: count("FailuresBeforeCritical")?,
    })
}

fn http(from: &mut Loose) -> Result<HttpProbe, DefinitionError> {
    Ok(HttpProbe {
        url: from.text("HTTP")?,
        method: from.text("Method")?,
        headers: headers(from.take("Header"))?,
        body: from.text("Body")?,
        keeps_redirects: from.flag("DisableRedirects")?,
        tls: ProbeTls {
            server_name: from.text("TLSServerName")?,
            skips_verify: from.flag("TLSSkipVerify")?,
        },
    })
}

/// The name and the value of a header.
type Header = (String, String);

/// Parses HTTP headers from an object that maps each name to a string or a list of strings.
pub(super) fn headers(from: Option<Value>) -> Result<Vec<Header>, DefinitionError> {
    let wrong =
        || DefinitionError::Shape("Header: expected an object with lists of strings".into());
    let by_name = match from {
        None => return Ok(Vec::new()),
        Some(Value::Object(by_name)) => by_name,
        Some(_) => return Err(wrong()),
    };
    let mut headers = Vec::new();
    for (name, values) in by_name {
        let values = match values {
            Value::Array(values) => values,
            one => vec![one],
        };
        for value in values {
            let Value::String(value) = value else {
                return Err(wrong());
            };
            headers.push((name.clone(), value));
        }
    }
    Ok(headers)
}

impl CheckDefinition {
    /// Reads a check that is registered on its own, not as part of a service.
    ///
    /// # Errors
    /// The definition is invalid.
    pub fn read(from: Loose) -> Result<Self, DefinitionError> {
        let fields = Fields::read(from)?;
        if fields.name.is_empty() {
            return Err(DefinitionError::invalid("Missing check name"));
        }
        if !fields.has_valid_status() {
            return Err(DefinitionError::invalid("Bad check status"));
        }
        let valid = fields.validate();
        valid.map_err(|why| DefinitionError::Invalid(format!("Invalid check: {why}")))?;
        let mut check = fields.complete();
        if check.id.is_empty() {
            check.id.clone_from(&check.name);
        }
        Ok(check)
    }

    /// Builds the catalog entry that represents this check until its first result arrives.
    pub fn check(&self) -> Check {
        let written = |time: Duration| {
            if time.is_zero() {
                String::new()
            } else {
                duration::format(time)
            }
        };
        Check {
            id: self.id.clone(),
            name: self.name.clone(),
            status: self.status.unwrap_or_default(),
            notes: self.notes.clone(),
            output: String::new(),
            service_id: self.service_id.clone(),
            kind: self.probe.kind().to_owned(),
            interval: written(self.interval),
            timeout: written(self.timeout),
            exposed_port: 0,
            definition: String::new(),
        }
    }
}
