//! Merges the `EndpointSlices` of a Service into one instance per pod.
//!
//! This module does no I/O. Format:
//! <https://kubernetes.io/docs/concepts/services-networking/endpoint-slices/> (accessed in 2026). A
//! slice has up to 1,000 endpoints of one address family, so a Service has several slices. An
//! endpoint that is being moved may appear in two slices. If missing, the condition `ready`
//! defaults to true, and `terminating` to false. Only the first address of an endpoint is used, as
//! the documentation says.

use std::collections::HashMap;

use serde::Deserialize;

use super::keys::{AddressSource, Wanted};
use crate::common::answer::{NOT_READY, States};
use crate::{Address, AddressKind, Instance};

pub(super) const OPERATION: &str = "list endpoint slices";

/// The state of an endpoint whose pod is being deleted.
pub(super) const TERMINATING: &str = "terminating";

/// The names that this module gives to an endpoint's conditions.
const STATES: States = States {
    running: &["ready", "serving"],
    starting: &["not ready"],
    stopped: &[],
    ended: &[TERMINATING],
};

/// The label that names the Service to which an `EndpointSlice` belongs.
pub(super) const SERVICE: &str = "kubernetes.io/service-name";

/// The fields of an `EndpointSlice` that this provider reads.
#[derive(Debug, Deserialize)]
pub(super) struct Slice {
    metadata: Metadata,
    endpoints: Option<Vec<Endpoint>>,
    ports: Option<Vec<Port>>,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    namespace: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Endpoint {
    addresses: Option<Vec<String>>,
    #[serde(default)]
    conditions: Conditions,
    hostname: Option<String>,
    target_ref: Option<Target>,
    zone: Option<String>,
}

#[derive(Debug, Default, Clone, Copy, Deserialize)]
struct Conditions {
    ready: Option<bool>,
    serving: Option<bool>,
    terminating: Option<bool>,
}

#[derive(Debug, Deserialize)]
struct Target {
    name: Option<String>,
    namespace: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Port {
    name: Option<String>,
    port: Option<u16>,
}

/// Deduplicates pods that appear in several `EndpointSlices`. Maps each endpoint's id to its index
/// in the list of instances found so far.
#[derive(Debug, Default)]
pub(super) struct Merged {
    indexes: HashMap<String, usize>,
}

impl Merged {
    /// Adds the endpoints of a slice.
    pub(super) fn add(
        &mut self,
        slice: &Slice,
        service: &str,
        wanted: &Wanted,
        seen: &mut Vec<Instance>,
    ) {
        let namespace = slice.metadata.namespace.as_deref().unwrap_or("default");
        let port = slice.port(wanted);
        for endpoint in slice.endpoints.iter().flatten() {
            let found = endpoint.instance(namespace, service, &port, wanted);
            let id = found.id.clone().unwrap_or_default();
            // If this pod is already in `seen`, merge the two entries. Compare their ids first,
            // because the saved index may be stale if the listing was restarted.
            let place = self.indexes.get(&id).copied();
            let known = place.and_then(|place| seen.get_mut(place));
            if let Some(known) = known.filter(|known| known.id == found.id) {
                merge(known, found, wanted);
            } else {
                self.indexes.insert(id, seen.len());
                seen.push(found);
            }
        }
    }
}

/// Merges two endpoints that belong to the same pod. The pod is excluded only if both endpoints
/// are.
fn merge(known: &mut Instance, found: Instance, wanted: &Wanted) {
    for address in found.addresses {
        if known.addresses.iter().all(|one| one.host != address.host) {
            known.addresses.push(address);
        }
    }
    known.dropped = known.dropped.take().filter(|_| found.dropped.is_some());
    known.port = known.port.or(found.port);
    known.zone = known.zone.take().or(found.zone);
    // Unless both IP families were requested, use only the IPv4 address of a dual-stack pod. A
    // fixed preference makes every lookup pick the same address.
    let is_v4 = |one: &Address| one.kind == Some(AddressKind::PrivateV4);
    let has_v4 = known.addresses.iter().any(is_v4);
    for address in &mut known.addresses {
        let is_v6 = address.kind == Some(AddressKind::PrivateV6);
        address.is_spare = has_v4 && is_v6 && !wanted.all_families;
    }
}

impl Slice {
    /// Looks up the port number for the option `port_name=`. If this slice has no such port,
    /// returns a message that explains why the slice's endpoints are skipped.
    fn port(&self, wanted: &Wanted) -> Result<Option<u16>, String> {
        let Some(name) = wanted.port_name.as_ref().filter(|_| !wanted.has_port) else {
            return Ok(None);
        };
        let mut ports = self.ports.iter().flatten();
        let named = ports.find(|port| port.name.as_ref() == Some(name));
        let port = named.and_then(|port| port.port).filter(|port| *port > 0);
        port.map(Some)
            .ok_or_else(|| format!("has no port `{name}`"))
    }
}

impl Endpoint {
    fn instance(
        &self,
        namespace: &str,
        service: &str,
        port: &Result<Option<u16>, String>,
        wanted: &Wanted,
    ) -> Instance {
        let first = self.addresses.iter().flatten().next();
        let target = self.target_ref.as_ref();
        let name = target.and_then(|target| target.name.clone());
        let label = name.as_ref().or(first).cloned().unwrap_or_default();
        let namespace = target
            .and_then(|target| target.namespace.as_deref())
            .unwrap_or(namespace);
        let address = if wanted.place == AddressSource::Name {
            let hostname = self.hostname.as_ref().filter(|text| !text.is_empty());
            let domain = &wanted.domain;
            hostname
                .and_then(|host| super::name(&format!("{host}.{service}.{namespace}.svc.{domain}")))
        } else {
            first.and_then(|text| address(text))
        };
        let (state, dropped) = self.conditions.state(wanted);
        Instance {
            id: Some(format!("{namespace}/{label}")),
            zone: self.zone.clone(),
            name,
            addresses: address.into_iter().collect(),
            port: port.clone().unwrap_or_default(),
            dropped: dropped.or_else(|| port.clone().err()),
            ..Instance::from_call(OPERATION)
        }
        .with_state(state.to_owned(), &STATES)
    }
}

/// Parses an endpoint's address. It is an IP address, or a DNS name if the `EndpointSlice` has type
/// `FQDN`.
fn address(text: &str) -> Option<Address> {
    match text.parse() {
        Ok(ip) => Some(Address::private(ip)),
        Err(_no_address) => super::name(text),
    }
}

impl Conditions {
    /// Returns the endpoint's state, such as `ready`. If the endpoint must not be joined, also
    /// returns why.
    fn state(self, wanted: &Wanted) -> (&'static str, Option<String>) {
        if self.terminating == Some(true) {
            return (TERMINATING, Some("is terminating".to_owned()));
        }
        if self.ready.unwrap_or(true) {
            return ("ready", None);
        }
        let state = if self.serving == Some(true) {
            "serving"
        } else {
            "not ready"
        };
        let reason = (!wanted.include_not_ready).then(|| NOT_READY.to_owned());
        (state, reason)
    }
}

#[cfg(test)]
mod tests {
    use super::STATES;
    use crate::tests::mock::{Treated, assert_states};

    /// The results of `Conditions::state`.
    #[test]
    fn every_condition_is_mapped() {
        assert_states(
            &STATES,
            &[
                (Treated::Joined, "ready, serving"),
                (Treated::Starting, "not ready"),
                (Treated::Gone, "terminating"),
            ],
        );
    }
}
