//! Finds pods by DNS names within the cluster, without the API and without permissions.
//!
//! Format: <https://kubernetes.io/docs/concepts/services-networking/dns-pod-service/> (accessed in
//! 2026). The name of a headless Service resolves to its ready pods, or to all its pods if
//! `publishNotReadyAddresses` is set. The Service's named ports are SRV records. The names of a
//! `StatefulSet`'s pods are known before the pods run.

use std::net::IpAddr;

use super::{keys, login};
use crate::common::names;
use crate::{Address, Instance, Lookup, Record, RecordData, RecordKind, ResolveError, Seen};

const OPERATION: &str = "look up the service";

/// Adds the DNS names of a `StatefulSet`'s pods to `seen`. The agent resolves them when it joins.
pub(super) async fn ordinals(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let namespace = namespace(lookup).await?;
    let domain = keys::domain(lookup.query);
    let stateful_set = lookup.query.value("stateful_set").unwrap_or_default();
    let service = lookup.query.value("service").unwrap_or(stateful_set);
    let number = |key| lookup.query.value(key)?.parse::<u32>().ok();
    let [start, replicas] = ["start", "replicas"].map(|key| number(key).unwrap_or_default());
    for ordinal in start..start.saturating_add(replicas) {
        let name = format!("{stateful_set}-{ordinal}");
        // The trailing dot makes the name absolute, so the resolver skips the pod's DNS search
        // domains.
        let host = format!("{name}.{service}.{namespace}.svc.{domain}.");
        let instance = Instance::from_call("count ordinals")
            .with_id(format!("{namespace}/{name}"))
            .with_address(Address::name(&host));
        seen.add(Instance {
            name: Some(name),
            ..instance
        });
    }
    Ok(())
}

/// Resolves a Service's DNS name and adds the addresses to `seen`. If `port_name` is set, looks up
/// SRV records instead. Those records also give each pod's name and port.
pub(super) async fn service(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let namespace = namespace(lookup).await?;
    let domain = keys::domain(lookup.query);
    let service = lookup.query.value("service").unwrap_or_default();
    let name = format!("{service}.{namespace}.svc.{domain}");
    let Some(port) = lookup.query.value("port_name") else {
        let found = addresses(lookup, &name).await?;
        let one = |ip| Instance::from_call(OPERATION).with_address(Address::private(ip));
        seen.instances.extend(found.into_iter().map(one));
        return Ok(());
    };
    let name = format!("_{port}._tcp.{name}");
    let records = names::ask(lookup, &format!("{name}."), RecordKind::Srv).await;
    for record in records.map_err(|error| names::failed(lookup, &name, error))? {
        let RecordData::Srv { port, target, .. } = record.data else {
            continue;
        };
        match addresses(lookup, &target).await {
            Ok(found) => seen.add(Instance {
                addresses: found.into_iter().map(Address::private).collect(),
                name: Some(target),
                port: Some(port),
                ..Instance::from_call(OPERATION)
            }),
            Err(error) => seen.gap(format!("name {target}"), error),
        }
    }
    Ok(())
}

/// Resolves `name` to IPv4 addresses, and falls back to IPv6 if there are none. A dual-stack pod is
/// thus listed only once. If the user set `addr=`, returns both families so that the option can
/// choose.
async fn addresses(lookup: Lookup<'_>, name: &str) -> Result<Vec<IpAddr>, ResolveError> {
    let is_chosen = lookup.query.value("addr").is_some();
    let mut found = Vec::new();
    let mut last = None;
    for kind in [RecordKind::A, RecordKind::Aaaa] {
        if !found.is_empty() && !is_chosen {
            break;
        }
        // The trailing dot makes the name absolute. Without it, the resolver would send four more
        // queries to try the pod's DNS search domains.
        match names::ask(lookup, &format!("{name}."), kind).await {
            Ok(records) => found.extend(records.iter().filter_map(Record::ip)),
            Err(error) if error.is_absence() => last = Some(error),
            Err(error) => return Err(names::failed(lookup, name, error)),
        }
    }
    match last {
        // The name may be created later, so report its absence as an error, not as an empty result.
        Some(error) if found.is_empty() => Err(names::failed(lookup, name, error)),
        _ => Ok(found),
    }
}

async fn namespace(lookup: Lookup<'_>) -> Result<String, ResolveError> {
    match lookup.query.value("namespace").unwrap_or("default") {
        "own" => login::pod_namespace(lookup).await,
        name => Ok(name.to_owned()),
    }
}
