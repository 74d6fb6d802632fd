//! The keys of `provider=k8s`, and the settings parsed from them.
//!
//! This module does no I/O. go-discover's keys have the same names and meaning here.

use crate::common::host_port;
use crate::common::keys::{check_number, go_bool};
use crate::{Key, Query, QueryError};

/// Why a pod that is left out may still be a server.
pub(super) const STILL_RUNS: &str = "is being deleted, but may still run";

/// The provider's own keys, sorted.
pub(super) const KEYS: &[Key] = &[
    Key::optional("cluster_domain", "the cluster's DNS domain; default: `cluster.local`")
        .checked(check_name),
    Key::optional("context", "context of the kubeconfig; default: its current one"),
    Key::optional("field_selector", "field selector for the pods, in the syntax of Kubernetes"),
    Key::optional(
        "group_of",
        "name of a pod: only pods of its Deployment, StatefulSet, DaemonSet or other controller; needs `get` on `pods`",
    )
    .checked(check_name),
    Key::optional(
        "host_network",
        "`true` for the address and ports of the node instead of the pod's; default: `false`",
    )
    .checked(check_bool),
    Key::optional(
        "hostname",
        "`true` for DNS names of pods with `hostname` and `subdomain`, such as those of a StatefulSet; default: `false`",
    )
    .checked(check_bool),
    Key::optional(
        "include_not_ready",
        "`true` includes running pods that aren't ready, so that agents that start together find each other; default: `false`",
    )
    .checked(check_bool),
    Key::optional(
        "kubeconfig",
        "file; default: `KUBECONFIG`, `~/.kube/config`, the pod's service account",
    )
    .variable("KUBECONFIG"),
    Key::optional("label_selector", "label selector for the pods or slices, in the syntax of Kubernetes"),
    Key::optional(
        "namespace",
        "namespace; `own` for the pod's or the context's, `*` for all; default: `default`",
    )
    .checked(check_namespace),
    Key::optional("port_name", "name of the port to use for joining"),
    Key::optional("replicas", "number of pods; for `source=ordinal`")
        .checked(|text| check_number(text, 1..=REPLICAS_MAX)),
    Key::optional(
        "service",
        "Service whose endpoints are read, or that governs the StatefulSet",
    )
    .checked(check_label),
    Key::optional(
        "source",
        "`pods` (default), `endpointslice` of a `service`, `service_dns`: the same by DNS, or `ordinal`: names of a StatefulSet's pods, without using the API",
    )
    .choices(&["pods", "endpointslice", "service_dns", "ordinal"]),
    Key::optional("start", "first ordinal; for `source=ordinal`; default: 0")
        .checked(|text| check_number(text, 0..=START_MAX)),
    Key::optional("stateful_set", "name of the StatefulSet; for `source=ordinal`")
        .checked(check_label),
    Key::secret("token", "bearer token; default: the kubeconfig's or the service account's"),
    Key::token_file("token_file"),
];

/// Maximum number of replicas of a `StatefulSet`. No cluster of agents is larger.
const REPLICAS_MAX: u32 = 1_000;

/// The highest first ordinal, so that `start + replicas` cannot overflow.
const START_MAX: u32 = 1_000_000;

/// Which address of a pod is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AddressSource {
    /// The pod's own address.
    Pod,
    /// The address of the pod's node.
    Node,
    /// The pod's DNS name.
    Name,
}

/// Query settings that decide which pods or endpoints match, and which address and port to use.
#[derive(Debug, Clone)]
pub(super) struct Wanted {
    pub(super) place: AddressSource,
    pub(super) include_not_ready: bool,
    /// Whether either address may be chosen for a pod that has both an IPv4 and an IPv6 address.
    /// This is `true` if the query sets the `addr` option.
    ///
    /// If `false`, a lookup of pods uses the pod's first address, and a lookup of endpoints uses
    /// its IPv4 address. The `network` option can still select the other address.
    pub(super) all_families: bool,
    pub(super) port_name: Option<String>,
    /// Whether the query sets `port`. That key overrides the ports that a pod declares.
    pub(super) has_port: bool,
    pub(super) domain: String,
}

impl Wanted {
    pub(super) fn from_query(query: &Query) -> Self {
        let is_set = |key| query.value(key).and_then(go_bool).unwrap_or_default();
        Self {
            place: if is_set("hostname") {
                AddressSource::Name
            } else if is_set("host_network") {
                AddressSource::Node
            } else {
                AddressSource::Pod
            },
            include_not_ready: is_set("include_not_ready"),
            all_families: query.value("addr").is_some(),
            port_name: query.value("port_name").map(str::to_owned),
            has_port: query.value("port").is_some(),
            domain: domain(query).to_owned(),
        }
    }
}

pub(super) fn domain(query: &Query) -> &str {
    query.value("cluster_domain").unwrap_or("cluster.local")
}

/// Rejects a query if a required key is missing, or if a key has no effect given the other
/// settings.
pub(super) fn check(query: &Query) -> Result<(), QueryError> {
    let source = query.value("source").unwrap_or("pods");
    let (needed, useless) = rules(source);
    if let Some(key) = needed.iter().find(|key| query.value(key).is_none()) {
        return Err(query.missing(key));
    }
    let invalid = |key, why: String| Err(query.refusal(key, why));
    let mut useless = useless.iter().copied().flatten();
    if let Some(key) = useless.find(|key| query.value(key).is_some()) {
        return invalid(key, format!("has no effect with `source={source}`"));
    }
    let is_by_name = matches!(source, "ordinal" | "service_dns");
    if is_by_name && query.value("namespace") == Some("*") {
        return invalid(
            "namespace",
            format!("must be a single namespace with `source={source}`"),
        );
    }
    if query.value("group_of").is_some() && query.value("namespace") == Some("*") {
        return invalid(
            "namespace",
            "must be a single namespace with `group_of`".to_owned(),
        );
    }
    let is_named = query.value("hostname").and_then(go_bool) == Some(true);
    let by_address = ["addr", "host_network", "network"];
    match by_address.iter().find(|key| query.value(key).is_some()) {
        Some(key) if is_named => invalid(key, "has no effect with `hostname=true`".to_owned()),
        _ => Ok(()),
    }
}

/// Names of keys.
type Names = &'static [&'static str];

/// For a value of `source=`, such as `endpointslice`, returns the keys that the query must have and
/// the keys that would have no effect.
const fn rules(source: &str) -> (Names, &'static [Names]) {
    /// The keys that describe the pods of a `StatefulSet`.
    const ORDINALS: Names = &["replicas", "start", "stateful_set"];
    /// The keys that apply to API requests.
    const API: Names = &[
        "context",
        "field_selector",
        "group_of",
        "host_network",
        "include_not_ready",
        "kubeconfig",
        "label_selector",
        "token",
        "token_file",
    ];
    match source.as_bytes() {
        b"endpointslice" => (
            &["service"],
            &[ORDINALS, &["field_selector", "group_of", "host_network"]],
        ),
        b"service_dns" => (&["service"], &[ORDINALS, API, &["hostname"]]),
        b"ordinal" => (
            &["stateful_set", "replicas"],
            &[API, &["addr", "network", "port_name"]],
        ),
        _ => (&[], &[ORDINALS, &["service"]]),
    }
}

fn check_bool(text: &str) -> Result<(), String> {
    let invalid = || format!("must be `true` or `false`, not `{text}`");
    go_bool(text).map(drop).ok_or_else(invalid)
}

fn check_label(text: &str) -> Result<(), String> {
    let is_label = host_port::is_name(text) && !text.contains('.');
    is_label.ok_or_else(|| format!("must be a Kubernetes object name, not `{text}`"))
}

fn check_namespace(text: &str) -> Result<(), String> {
    if text == "*" {
        return Ok(());
    }
    check_label(text)
}

fn check_name(text: &str) -> Result<(), String> {
    host_port::is_name(text).ok_or_else(|| format!("must be a DNS name, not `{text}`"))
}
