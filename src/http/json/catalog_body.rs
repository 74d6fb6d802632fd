//! Parses the JSON request bodies that describe nodes, services, checks and sessions.

use std::time::Duration;

use quorate_base::types::{
    Check, Locality, Loose, NodeId, NodeName, Service, ServiceAddress, Session, SessionBehavior,
    SessionId, Weights, duration, is_same_field,
};
use quorate_definitions::read_ports;
use quorate_state::{NodeInfo, Registration, SERF_HEALTH};

use crate::json::schema::{self, CONNECT, DEFINITION, PROXY, Schema};
use crate::json::unknown::refuse_mistakes;
use crate::server::reply::Refusal;

/// Fields whose data belongs elsewhere in a registration, by the object in which they are found.
const MISPLACED_IN_NODE: &str = "Meta Tags Port Ports Weights Definition ServiceID ServiceName \
    ServiceTags ServiceAddress ServicePort ServicePorts ServiceMeta CheckID Status";
const MISPLACED_IN_SERVICE: &str = "Check Checks NodeMeta ServiceID ServiceTags ServiceAddress \
    ServicePort ServicePorts ServiceMeta Labels";
const MISPLACED_IN_CHECK: &str = "HTTP TCP UDP GRPC H2PING TTL Args ScriptArgs Header Method \
    DockerContainerID DeregisterCriticalServiceAfter Service State";

/// The default `LockDelay` of a session. When a session is invalidated, nobody can acquire its
/// locks for this long.
const LOCK_DELAY: Duration = Duration::from_secs(15);

/// A session's `LockDelay` may be a number without a unit. Numbers below this threshold mean
/// seconds, and all others mean nanoseconds.
const SECONDS_BELOW: u64 = 1_000;

/// The body of `PUT /v1/catalog/register`.
pub(crate) fn registration(mut body: Loose, datacenter: &str) -> Result<Registration, Refusal> {
    let skip_node_update = body.flag("SkipNodeUpdate")?;
    let mut service = None;
    if let Some(mut given) = body.object("Service")? {
        let read = service_of(&mut given)?;
        refuse_mistakes(&given, MISPLACED_IN_SERVICE)?;
        service = Some(valid_service(read)?);
    }
    let mut checks = Vec::new();
    let single = body.object("Check")?;
    for mut check in body.objects("Checks")?.into_iter().chain(single) {
        checks.push(check_of(&mut check)?);
        refuse_mistakes(&check, MISPLACED_IN_CHECK)?;
    }
    let node = node_of(&mut body, "NodeMeta", datacenter, false)?;
    refuse_mistakes(&body, MISPLACED_IN_NODE)?;
    if node.address.is_empty() && !skip_node_update {
        return Err(Refusal::failed(
            "Must provide address if SkipNodeUpdate is not set",
        ));
    }
    for (owner, check) in &checks {
        if !owner.is_empty() && !owner.eq_ignore_ascii_case(node.name.as_str()) {
            let text = format!(
                "Node '{owner}' for check '{}' doesn't match register request node '{}'",
                check.id, node.name
            );
            return Err(Refusal::failed(text));
        }
        if check.id.is_empty() {
            return Err(Refusal::failed("Must provide CheckID or Name of a check"));
        }
    }
    let checks = checks.into_iter().map(|(_, check)| check).collect();
    Ok(Registration {
        node,
        skip_node_update,
        service,
        checks,
    })
}

/// Parses a node. `meta` names the JSON field that holds the node's metadata. With
/// `is_lookup`, an id is enough, and also stands in for the name.
pub(crate) fn node_of(
    body: &mut Loose,
    meta: &str,
    datacenter: &str,
    is_lookup: bool,
) -> Result<NodeInfo, Refusal> {
    let (mut name, id) = (body.text("Node")?, body.text("ID")?);
    if name.is_empty() && is_lookup {
        name.clone_from(&id);
    }
    if name.is_empty() {
        return Err(Refusal::failed("Must provide node"));
    }
    let id: Option<NodeId> = Some(id)
        .filter(|id| !id.is_empty())
        .map(|id| id.parse())
        .transpose()
        .map_err(|error| Refusal::failed(format!("Bad node ID: {error}")))?;
    let own = body.text("Datacenter")?;
    Ok(NodeInfo {
        id,
        name: NodeName::in_catalog(&name).map_err(|error| Refusal::failed(error.to_string()))?,
        address: body.text("Address")?,
        datacenter: Some(own)
            .filter(|own| !own.is_empty())
            .unwrap_or_else(|| datacenter.to_owned()),
        tagged_addresses: body.map("TaggedAddresses")?,
        meta: body.map(meta)?,
        locality: locality(body)?,
    })
}

/// Parses a service instance in the catalog's JSON format, where the `Service` field holds the
/// service name.
pub(crate) fn service_of(body: &mut Loose) -> Result<Service, Refusal> {
    let (id, name) = (body.text("ID")?, body.text("Service")?);
    let mut service = Service {
        id: if id.is_empty() { name.clone() } else { id },
        name,
        kind: body.text("Kind")?,
        tags: body.texts("Tags")?,
        address: body.text("Address")?,
        port: body.number("Port")?.unwrap_or_default(),
        socket_path: body.text("SocketPath")?,
        meta: body.map("Meta")?,
        tagged_addresses: ServiceAddress::read_tagged(body)?,
        weights: weights(body)?,
        enable_tag_override: body.flag("EnableTagOverride")?,
        proxy: stored_json(body, "Proxy", PROXY)?,
        connect: stored_json(body, "Connect", CONNECT)?,
        locality: locality(body)?,
    };
    read_ports(body, &mut service)?;
    Ok(service)
}

/// Refuses a service that cannot be stored.
pub(crate) fn valid_service(service: Service) -> Result<Service, Refusal> {
    if service.name.is_empty() {
        let when = if service.id.is_empty() {
            ""
        } else {
            " when service ID is provided"
        };
        let text = format!("Must provide service name (Service.Service){when}");
        return Err(Refusal::failed(text));
    }
    let ip: Result<std::net::IpAddr, _> = service.address.parse();
    if ip.is_ok_and(|ip| ip.is_unspecified()) {
        return Err(Refusal::failed("Invalid service address"));
    }
    Ok(service)
}

/// Parses a health check, and returns the name of its node together with the check. The name is
/// empty if the body has no `Node` field.
pub(crate) fn check_of(body: &mut Loose) -> Result<(String, Check), Refusal> {
    let node = body.text("Node")?;
    let id = body.text("CheckID")?;
    let name = body.text("Name")?;
    let status = body.text("Status")?;
    let definition = stored_json(body, "Definition", DEFINITION)?;
    let kind = body.text("Type")?;
    let mut check = Check {
        id: if id.is_empty() { name.clone() } else { id },
        name,
        notes: body.text("Notes")?,
        output: body.text("Output")?,
        service_id: body.text("ServiceID")?,
        kind: if kind.is_empty() {
            kind_of(&definition).to_owned()
        } else {
            kind
        },
        interval: body.text("Interval")?,
        timeout: body.text("Timeout")?,
        exposed_port: body.number("ExposedPort")?.unwrap_or_default(),
        definition,
        ..Check::default()
    };
    if !status.is_empty() {
        let set = check.set_status(&status);
        set.map_err(|error| Refusal::failed(format!("Bad check status: {error}")))?;
    }
    Ok((node, check))
}

/// Infers a check's type from the field that is set in its definition (`HTTP`, `TCP`, ...).
fn kind_of(definition: &str) -> &'static str {
    let Ok(Ok(definition)) = serde_json::from_str(definition).map(Loose::new) else {
        return "";
    };
    let kinds = [
        ("HTTP", "http"),
        ("TCP", "tcp"),
        ("UDP", "udp"),
        ("GRPC", "grpc"),
        ("H2PING", "h2ping"),
        ("TTL", "ttl"),
        ("DockerContainerID", "docker"),
        ("ScriptArgs", "script"),
        ("OSService", "os_service"),
        ("AliasNode", "alias"),
        ("AliasService", "alias"),
    ];
    let found = kinds.iter().find(|(field, _)| definition.has(field));
    found.map_or("", |(_, kind)| kind)
}

/// Parses the body of `PUT /v1/session/create`. `own` is the default of `Node`, if it has one.
pub(crate) fn session(
    mut body: Loose,
    own: Option<&str>,
    id: SessionId,
) -> Result<Session, Refusal> {
    let node = Some(body.text("Node")?).filter(|node| !node.is_empty());
    let node = node.or_else(|| own.map(str::to_owned)).ok_or_else(|| {
        Refusal::bad("Must provide Node: a session in another datacenter needs a node there")
    })?;
    let behavior = body.text("Behavior")?;
    let behavior = match behavior.as_str() {
        "" | "release" => SessionBehavior::Release,
        "delete" => SessionBehavior::Delete,
        other => {
            let text = format!("Invalid Behavior setting '{other}'");
            return Err(Refusal::failed(text));
        }
    };
    let ttl_text = body.text("TTL")?;
    let ttl = ttl(&ttl_text)?;
    Ok(Session {
        id,
        name: body.text("Name")?,
        node,
        lock_delay: lock_delay(&mut body)?,
        behavior,
        ttl,
        ttl_text,
        node_checks: node_checks(&mut body)?,
        service_checks: service_checks(&mut body)?,
    })
}

/// Returns the ids of the node-level checks that a session depends on. The ids come from
/// `NodeChecks` and the legacy field `Checks`.
///
/// By default, a session also depends on `serfHealth`, the gossip liveness check. A client opts out
/// by sending `NodeChecks`, or by sending `Checks` as null or an empty list.
fn node_checks(body: &mut Loose) -> Result<Vec<String>, Refusal> {
    let is_sent = |name| body.left().any(|sent| is_same_field(sent, name));
    let (has_new, has_old) = (is_sent("NodeChecks"), is_sent("Checks"));
    let (mut checks, more) = (body.texts("NodeChecks")?, body.texts("Checks")?);
    if !has_new && (!has_old || !more.is_empty()) {
        checks.push(SERF_HEALTH.to_owned());
    }
    for check in more {
        if !checks.contains(&check) {
            checks.push(check);
        }
    }
    Ok(checks)
}

fn service_checks(body: &mut Loose) -> Result<Vec<String>, Refusal> {
    let checks = body.objects("ServiceChecks")?;
    let ids = checks.into_iter().map(|mut check| Ok(check.text("ID")?));
    ids.collect()
}

fn ttl(text: &str) -> Result<Option<Duration>, Refusal> {
    if text.is_empty() {
        return Ok(None);
    }
    let ttl = duration::parse(text).filter(|_| !duration::is_negative(&text.into()));
    let ttl = ttl.ok_or_else(|| {
        let why = "use a positive number with a unit, such as 15s";
        Refusal::failed(format!("Session TTL '{text}' invalid: {why}"))
    })?;
    Ok(Some(ttl).filter(|ttl| !ttl.is_zero()))
}

fn lock_delay(body: &mut Loose) -> Result<Duration, Refusal> {
    let Some(value) = body.take("LockDelay") else {
        return Ok(LOCK_DELAY);
    };
    let delay = duration::from_json(&value).map(|delay| match u64::try_from(delay.as_nanos()) {
        Ok(number) if value.is_number() && number < SECONDS_BELOW => Duration::from_secs(number),
        _ => delay,
    });
    delay.ok_or_else(|| Refusal::decode(&"LockDelay: a duration such as 15s is expected"))
}

fn weights(body: &mut Loose) -> Result<Weights, Refusal> {
    let Some(mut given) = body.object("Weights")? else {
        return Ok(Weights::default());
    };
    let (passing, warning) = (given.number("Passing")?, given.number("Warning")?);
    // Treat a `Passing` weight of 0 as unset, because clients that do not support weights send
    // zeros.
    Ok(match passing {
        None | Some(0) => Weights::default(),
        Some(passing) => Weights {
            passing,
            warning: warning.unwrap_or(0),
        },
    })
}

fn locality(body: &mut Loose) -> Result<Option<Locality>, Refusal> {
    let Some(mut place) = body.object("Locality")? else {
        return Ok(None);
    };
    Ok(Some(Locality {
        region: place.text("Region")?,
        zone: place.text("Zone")?,
    }))
}

fn stored_json(body: &mut Loose, name: &'static str, schema: Schema) -> Result<String, Refusal> {
    schema::parse(name, body.take(name), schema)
}
