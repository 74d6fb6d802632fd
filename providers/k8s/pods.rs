//! Converts pods to instances.
//!
//! This module does no I/O. As in go-discover, a pod is included if it is running, unless it is
//! reported as not ready. An annotation may set its port. Unlike in go-discover, pods that are
//! being deleted are left out, and an invalid port is an error.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;

use super::keys::{AddressSource, Wanted};
use crate::common::answer::{NOT_READY, States};
use crate::{Address, Instance};

/// The phases of a pod. Kubernetes never starts a failed pod again.
const STATES: States = States {
    running: &["Running", "Unknown"],
    starting: &["Pending"],
    stopped: &[],
    ended: &["Succeeded", "Failed"],
};

pub(super) const OPERATION: &str = "list pods";

/// The pod annotation that sets which port to join, by name or by number.
const PORT: &str = "consul.hashicorp.com/auto-join-port";

/// The pod annotation that leaves a pod out if it is `false`. A `StatefulSet` replaces a deleted pod,
/// so deleting one does not end the wait for it.
const AUTO_JOIN: &str = "quorate/auto-join";

/// The Kubernetes label for the availability zone. Newer clusters copy this label from each node to
/// its pods.
const ZONE: &str = "topology.kubernetes.io/zone";

/// A Kubernetes pod, with only the fields that this provider needs.
#[derive(Debug, Deserialize)]
pub(super) struct Pod {
    metadata: Metadata,
    spec: Option<Spec>,
    status: Option<Status>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: String,
    namespace: Option<String>,
    labels: Option<BTreeMap<String, String>>,
    annotations: Option<BTreeMap<String, String>>,
    deletion_timestamp: Option<String>,
    owner_references: Option<Vec<Owner>>,
}

#[derive(Debug, Deserialize)]
struct Owner {
    kind: String,
    name: String,
    controller: Option<bool>,
}

#[derive(Debug, Default, Deserialize)]
struct Spec {
    hostname: Option<String>,
    subdomain: Option<String>,
    containers: Option<Vec<Container>>,
}

#[derive(Debug, Deserialize)]
struct Container {
    ports: Option<Vec<Port>>,
}

#[derive(Debug, Deserialize)]
struct Port {
    name: Option<String>,
    #[serde(rename = "containerPort")]
    of_container: Option<u16>,
    #[serde(rename = "hostPort")]
    of_host: Option<u16>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    phase: Option<String>,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    #[serde(rename = "podIPs")]
    pod_ips: Option<Vec<Ip>>,
    #[serde(rename = "hostIP")]
    host_ip: Option<String>,
    #[serde(rename = "hostIPs")]
    host_ips: Option<Vec<Ip>>,
    conditions: Option<Vec<Condition>>,
}

#[derive(Debug, Deserialize)]
struct Ip {
    ip: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
}

impl Pod {
    /// Returns the kind and name of the pod's controller. For a `ReplicaSet` named
    /// `<deployment>-<template hash>`, returns its Deployment instead. Old and new pods can then
    /// find each other during a rollout, although they are in different replica sets.
    pub(super) fn controller(&self) -> Option<String> {
        let mut owners = self.metadata.owner_references.iter().flatten();
        let Owner { kind, name, .. } = owners.find(|one| one.controller == Some(true))?;
        let labels = self.metadata.labels.as_ref();
        let hash = labels.and_then(|all| all.get("pod-template-hash"));
        match hash.and_then(|hash| name.strip_suffix(&format!("-{hash}"))) {
            Some(name) if kind == "ReplicaSet" => Some(format!("Deployment {name}")),
            _ => Some(format!("{kind} {name}")),
        }
    }

    /// Why the pod's agent may not answer yet; `None` if the pod is ready, has ended or is left out.
    pub(super) fn why_starting(&self) -> Option<&'static str> {
        if self.is_left_out() {
            return None;
        }
        let is_deleted = self.metadata.deletion_timestamp.is_some();
        let mut owners = self.metadata.owner_references.iter().flatten();
        if is_deleted && owners.any(|owner| owner.kind == "StatefulSet") {
            // Its successor gets the same volume, and cannot be created before this pod is gone.
            return Some("is being deleted, and may be replaced");
        }
        let status = self.status.as_ref()?;
        match status.phase.as_deref()? {
            "Pending" => (!is_deleted).then_some("is Pending"),
            "Succeeded" | "Failed" => None,
            // A node that has lost contact with the API keeps its pods running.
            _ if is_deleted => Some(super::keys::STILL_RUNS),
            _ => (!status.is_ready()).then_some(NOT_READY),
        }
    }

    /// The command that leaves this pod out of all lookups.
    pub(super) fn command_to_leave_out(&self) -> String {
        let namespace = self.metadata.namespace.as_deref().unwrap_or("default");
        let name = &self.metadata.name;
        format!("kubectl -n {namespace} annotate pod {name} {AUTO_JOIN}=false")
    }

    fn is_left_out(&self) -> bool {
        let annotations = self.metadata.annotations.as_ref();
        let value = annotations.and_then(|all| all.get(AUTO_JOIN));
        value.is_some_and(|value| value == "false")
    }

    pub(super) fn instance(self, wanted: &Wanted) -> Instance {
        let is_left_out = self.is_left_out();
        let metadata = self.metadata;
        let spec = self.spec.unwrap_or_default();
        let status = self.status.unwrap_or_default();
        let namespace = metadata.namespace.as_deref().unwrap_or("default");
        let phase = status.phase.as_deref().unwrap_or("of no known phase");
        let annotation = metadata.annotations.as_ref().and_then(|all| all.get(PORT));
        let port = spec.port(annotation.map(String::as_str), wanted);
        let dropped = if is_left_out {
            Some(format!("has the annotation {AUTO_JOIN}=false"))
        } else if metadata.deletion_timestamp.is_some() {
            Some("is being deleted".to_owned())
        } else if let Some(reason) = STATES.exclusion_reason(phase, None) {
            Some(reason)
        } else if !wanted.include_not_ready && !status.is_ready() {
            Some(NOT_READY.to_owned())
        } else {
            port.as_ref().err().cloned()
        };
        let addresses = if wanted.place == AddressSource::Name {
            spec.dns_name(namespace, &wanted.domain)
                .into_iter()
                .collect()
        } else {
            status.addresses(wanted)
        };
        let tags = metadata.labels.unwrap_or_default();
        Instance {
            id: Some(format!("{namespace}/{}", metadata.name)),
            zone: tags.get(ZONE).cloned(),
            name: Some(metadata.name),
            tags,
            addresses,
            port: port.unwrap_or_default(),
            dropped,
            ..Instance::from_call(OPERATION)
        }
        .with_state(phase.to_owned(), &STATES)
    }
}

impl Status {
    fn is_ready(&self) -> bool {
        let mut conditions = self.conditions.iter().flatten();
        conditions.all(|one| one.kind != "Ready" || one.status == "True")
    }

    /// Returns the pod's IP addresses, or its node's if `wanted` asks for those. Keeps the API's
    /// order. Even addresses in a public range count as private, because they belong to the
    /// cluster's network.
    fn addresses(&self, wanted: &Wanted) -> Vec<Address> {
        let (first, all) = if wanted.place == AddressSource::Node {
            (&self.host_ip, &self.host_ips)
        } else {
            (&self.pod_ip, &self.pod_ips)
        };
        let more = all.iter().flatten().filter_map(|one| one.ip.as_ref());
        let texts = first.iter().chain(more);
        let mut ips: Vec<IpAddr> = Vec::new();
        for ip in texts.filter_map(|text| text.parse().ok()) {
            if !ips.contains(&ip) {
                ips.push(ip);
            }
        }
        let address =
            |(index, ip)| Address::private(ip).spare_if(index > 0 && !wanted.all_families);
        ips.into_iter().enumerate().map(address).collect()
    }
}

impl Spec {
    /// The pod's DNS name in the cluster. `None` unless the pod has both a host name and a
    /// subdomain.
    fn dns_name(&self, namespace: &str, domain: &str) -> Option<Address> {
        let is_set = |text: &&String| !text.is_empty();
        let hostname = self.hostname.as_ref().filter(is_set)?;
        let subdomain = self.subdomain.as_ref().filter(is_set)?;
        super::name(&format!("{hostname}.{subdomain}.{namespace}.svc.{domain}"))
    }

    /// Finds the port to join on this pod. The pod's `auto-join-port` annotation takes precedence
    /// over the option `port_name=`. If the port does not exist, returns a message that explains
    /// why the pod is skipped.
    fn port(&self, annotation: Option<&str>, wanted: &Wanted) -> Result<Option<u16>, String> {
        if wanted.has_port {
            return Ok(None);
        }
        let given = annotation.filter(|text| !text.is_empty());
        if let Some(text) = given {
            let port_number = self.named_port(text, wanted).or_else(|| number(text));
            return port_number
                .map(Some)
                .ok_or_else(|| format!("has no port `{text}`, which its annotation {PORT} names"));
        }
        let Some(name) = &wanted.port_name else {
            return Ok(None);
        };
        let port_number = self.named_port(name, wanted);
        port_number
            .map(Some)
            .ok_or_else(|| format!("has no port `{name}`"))
    }

    fn named_port(&self, name: &str, wanted: &Wanted) -> Option<u16> {
        let containers = self.containers.iter().flatten();
        let ports = containers.flat_map(|container| container.ports.iter().flatten());
        let mut named = ports.filter(|port| port.name.as_deref() == Some(name));
        named.find_map(|port| {
            let number = if wanted.place == AddressSource::Node {
                port.of_host
            } else {
                port.of_container
            };
            number.filter(|number| *number > 0)
        })
    }
}

/// Parses a number in Go's notation: decimal, or with the prefix `0x`, `0o`, `0b` or `0`.
fn number(text: &str) -> Option<u16> {
    let lower = text.to_ascii_lowercase();
    let (digits, base) = match lower.split_at_checked(2) {
        Some(("0x", digits)) => (digits, 16),
        Some(("0o", digits)) => (digits, 8),
        Some(("0b", digits)) => (digits, 2),
        _ => match lower.strip_prefix('0') {
            Some(digits) => (digits, 8),
            None => (lower.as_str(), 10),
        },
    };
    // Go allows underscores between digits.
    let digits = digits.replace('_', "");
    let is_plain = digits.chars().all(|digit| digit.is_digit(base));
    let port = is_plain.then(|| u16::from_str_radix(&digits, base).ok());
    port.flatten().filter(|port| *port > 0)
}

#[cfg(test)]
mod tests {
    use super::STATES;
    use crate::tests::mock::{Treated, assert_states};

    /// `PodPhase` in the core API.
    #[test]
    fn every_phase_is_mapped() {
        assert_states(
            &STATES,
            &[
                (Treated::Joined, "Running, Unknown"),
                (Treated::Starting, "Pending"),
                (Treated::Gone, "Failed, Succeeded"),
            ],
        );
    }
}
