//! Settings of Consul for the service mesh and cluster peering.

use super::setting::Kind::{Duration, Integer, List, Switch, Text};
use super::setting::Verdict::{Idle, Missing};
use super::setting::{Setting, any, row};

const NO_MESH: &str = "there is no service mesh";
const NO_PEERING: &str = "there is no cluster peering";

/// Consul's mesh and peering settings. They are recognized in files and flags, but not stored in
/// the configuration.
pub(super) const ROWS: &[Setting] = &[
    row("connect.enabled", Switch, Idle(NO_MESH)),
    row("connect.ca_provider", Text, Missing(NO_MESH))
        .harmless(&["consul"])
        .under("connect.enabled"),
    any("connect.ca_config", Idle(NO_MESH)).secret(),
    row(
        "connect.default_deregister_critical_service_after",
        Duration,
        Idle(NO_MESH),
    ),
    row(
        "connect.enable_mesh_gateway_wan_federation",
        Switch,
        Missing(NO_MESH),
    )
    .harmless(&["false"]),
    row(
        "connect.test_ca_leaf_root_change_spread",
        Duration,
        Idle(NO_MESH),
    ),
    row("connect.virtual_ip_cidr_v4", Text, Idle(NO_MESH)),
    row("connect.virtual_ip_cidr_v6", Text, Idle(NO_MESH)),
    any(
        "config_entries",
        Missing("there are no config entries, as there is no service mesh"),
    ),
    row("default_intention_policy", Text, Idle(NO_MESH)),
    row("enable_central_service_config", Switch, Idle(NO_MESH)),
    row(
        "federation_state_anti_entropy_sync_interval",
        Duration,
        Idle(NO_MESH),
    ),
    row("peering.enabled", Switch, Idle(NO_PEERING)),
    row(
        "peering.test_allow_peer_registrations",
        Switch,
        Idle(NO_PEERING),
    ),
    row(
        "performance.enable_xds_load_balancing",
        Switch,
        Idle(NO_MESH),
    ),
    row(
        "performance.grpc_keepalive_interval",
        Duration,
        Idle(NO_MESH),
    ),
    row(
        "performance.grpc_keepalive_timeout",
        Duration,
        Idle(NO_MESH),
    ),
    row("ports.expose_max_port", Integer, Idle(NO_MESH)),
    row("ports.expose_min_port", Integer, Idle(NO_MESH)),
    row("ports.proxy_max_port", Integer, Idle(NO_MESH)),
    row("ports.proxy_min_port", Integer, Idle(NO_MESH)),
    row("ports.sidecar_max_port", Integer, Idle(NO_MESH)),
    row("ports.sidecar_min_port", Integer, Idle(NO_MESH)),
    row("primary_gateways", List, Missing(NO_MESH)).flag("primary-gateway"),
    row("primary_gateways_interval", Duration, Idle(NO_MESH)),
    row("token_dirs", Text, Idle(NO_MESH)).flag("token-dirs"),
    any("xds", Idle(NO_MESH)),
];
