//! The table of endpoints: path, methods, unsupported parameters, and handler.

use axum::http::Method;
use futures_util::future::BoxFuture;

use super::endpoint::Context;
use super::reply::{Refusal, Reply};
use super::request::ApiRequest;
use super::v1::{
    agent, autopilot, catalog, coordinate, event, health, host, internal, keyring, kv, mesh,
    operator, profile, session, snapshot, status, telemetry, txn, usage, why,
};
use super::v1::{agent_checks, agent_services};

/// An endpoint's handler. It runs after the method, access rules and parameters have been checked.
type Handler = fn(Context, ApiRequest) -> BoxFuture<'static, Result<Reply, Refusal>>;

/// An entry in the routing table.
#[derive(Debug)]
pub(super) struct Endpoint {
    /// The path. If it ends with a slash, the endpoint serves everything below it.
    pub(super) path: &'static str,
    /// The accepted methods, in the order that the `Allow` header lists them.
    pub(super) methods: &'static [Method],
    /// Whether the `dc` parameter selects a datacenter. Agent-local endpoints ignore that
    /// parameter.
    pub(super) is_routed: bool,
    /// The parameters that are refused.
    pub(super) refuses: &'static [Unsupported],
    pub(super) handler: Handler,
}

/// A parameter that Consul supports at an endpoint and this agent does not.
#[derive(Debug)]
pub(super) struct Unsupported {
    pub(super) name: &'static str,
    /// Values of this query parameter that do not request the unsupported feature, and so are
    /// accepted. An example is the empty value in `?wan=`.
    pub(super) harmless: &'static [&'static str],
    pub(super) why: &'static str,
}

const GET: &[Method] = &[Method::GET];
const PUT: &[Method] = &[Method::PUT];

const NO_WAN: &str = "there is no WAN pool";

const fn without(
    name: &'static str,
    harmless: &'static [&'static str],
    why: &'static str,
) -> Unsupported {
    Unsupported {
        name,
        harmless,
        why,
    }
}

const WAN: Unsupported = without("wan", &[""], NO_WAN);

/// Every endpoint.
pub(super) const ENDPOINTS: &[Endpoint] = &[
    row("/v1/status/leader", GET, true, &[], status::leader),
    row("/v1/status/peers", GET, true, &[], status::peers),
    row("/v1/status/live", GET, false, &[], status::live),
    row("/v1/status/ready", GET, false, &[], status::ready),
    row("/v1/status/formed", GET, false, &[], status::formed),
    row("/v1/agent/self", GET, false, &[], agent::own),
    row("/v1/agent/host", GET, false, &[], host::host),
    row("/v1/agent/version", GET, false, &[], agent::version),
    row("/v1/agent/why", GET, false, &[], why::own),
    row("/v1/agent/reload", PUT, false, &[], agent::reload),
    row("/v1/agent/metrics", GET, false, &[], telemetry::metrics),
    row(
        "/v1/agent/metrics/stream",
        GET,
        false,
        &[],
        telemetry::metrics_stream,
    ),
    row("/v1/agent/monitor", GET, false, &[], telemetry::monitor),
    row("/debug/pprof/", GET, false, &[], profile::serve),
    row(
        "/v1/snapshot",
        &[Method::GET, Method::PUT],
        true,
        &[],
        snapshot::serve,
    ),
    row(
        "/v1/agent/members",
        GET,
        false,
        &[
            WAN,
            // Consul's command `members` sends `_all`.
            without("segment", &["", "_all"], "there are no network segments"),
        ],
        agent::members,
    ),
    row("/v1/agent/join/", PUT, false, &[WAN], agent::join),
    row("/v1/agent/leave", PUT, false, &[], agent::leave),
    row(
        "/v1/agent/force-leave/",
        PUT,
        false,
        &[without("wan", &[], NO_WAN)],
        agent::force_leave,
    ),
    list("/v1/catalog/datacenters", catalog::datacenters),
    row("/v1/catalog/register", PUT, true, &[], catalog::register),
    row(
        "/v1/catalog/deregister",
        PUT,
        true,
        &[],
        catalog::deregister,
    ),
    list("/v1/catalog/nodes", catalog::nodes),
    list("/v1/catalog/services", catalog::services),
    list("/v1/catalog/service/", catalog::service),
    list("/v1/catalog/node/", catalog::node),
    list("/v1/catalog/node-services/", catalog::node_services),
    list("/v1/health/node/", health::node),
    list("/v1/health/checks/", health::service_checks),
    list("/v1/health/service/", health::service),
    list("/v1/health/state/", health::state),
    list("/v1/internal/ui/services", internal::services),
    list("/v1/internal/ui/node/", internal::node),
    row("/v1/session/create", PUT, true, &[], session::create),
    row("/v1/session/destroy/", PUT, true, &[], session::destroy),
    row("/v1/session/renew/", PUT, true, &[], session::renew),
    list("/v1/session/info/", session::info),
    list("/v1/session/node/", session::of_node),
    list("/v1/session/list", session::list),
    row("/v1/txn", PUT, true, &[], txn::serve),
    row("/v1/event/fire/", PUT, true, &[], event::fire),
    list("/v1/event/list", event::list),
    list("/v1/coordinate/datacenters", coordinate::datacenters),
    list("/v1/coordinate/nodes", coordinate::nodes),
    list("/v1/coordinate/node/", coordinate::node),
    row("/v1/coordinate/update", PUT, true, &[], coordinate::update),
    list("/v1/operator/usage", usage::usage),
    row("/v1/agent/connect/ca/roots", GET, false, &[], mesh::roots),
    row("/v1/connect/ca/roots", GET, true, &[], mesh::roots),
    row(
        "/v1/acl/",
        &[Method::GET, Method::PUT, Method::POST, Method::DELETE],
        true,
        &[],
        mesh::no_acls,
    ),
    row(
        "/v1/kv/",
        &[Method::GET, Method::PUT, Method::DELETE],
        true,
        &[],
        kv::serve,
    ),
    row(
        "/v1/operator/keyring",
        &[Method::GET, Method::POST, Method::PUT, Method::DELETE],
        false,
        &[],
        keyring::serve,
    ),
    row(
        "/v1/operator/raft/configuration",
        GET,
        true,
        &[],
        operator::raft_configuration,
    ),
    row(
        "/v1/operator/raft/peer",
        &[Method::DELETE],
        true,
        &[],
        operator::remove_peer,
    ),
    row(
        "/v1/operator/raft/transfer-leader",
        &[Method::POST],
        true,
        &[],
        operator::transfer_leader,
    ),
    row(
        "/v1/operator/autopilot/configuration",
        &[Method::GET, Method::PUT],
        true,
        &[],
        autopilot::configuration,
    ),
    row(
        "/v1/operator/autopilot/health",
        GET,
        true,
        &[],
        autopilot::health,
    ),
    row(
        "/v1/operator/autopilot/state",
        GET,
        true,
        &[],
        autopilot::state,
    ),
    row("/v1/operator/why", GET, false, &[], why::servers),
    row(
        "/v1/operator/bootstrap/abandon",
        PUT,
        false,
        &[],
        operator::abandon_founding,
    ),
    row(
        "/v1/agent/services",
        GET,
        false,
        &[],
        agent_services::services,
    ),
    row(
        "/v1/agent/service/",
        GET,
        false,
        &[],
        agent_services::service,
    ),
    row(
        "/v1/agent/service/register",
        PUT,
        false,
        &[],
        agent_services::register,
    ),
    row(
        "/v1/agent/service/deregister/",
        PUT,
        false,
        &[],
        agent_services::deregister,
    ),
    row(
        "/v1/agent/service/maintenance/",
        PUT,
        false,
        &[],
        agent_services::maintenance,
    ),
    row(
        "/v1/agent/maintenance",
        PUT,
        false,
        &[],
        agent_services::node_maintenance,
    ),
    row("/v1/agent/checks", GET, false, &[], agent_checks::checks),
    row(
        "/v1/agent/check/register",
        PUT,
        false,
        &[],
        agent_checks::register,
    ),
    row(
        "/v1/agent/check/deregister/",
        PUT,
        false,
        &[],
        agent_checks::deregister,
    ),
    row("/v1/agent/check/pass/", PUT, false, &[], agent_checks::pass),
    row("/v1/agent/check/warn/", PUT, false, &[], agent_checks::warn),
    row("/v1/agent/check/fail/", PUT, false, &[], agent_checks::fail),
    row(
        "/v1/agent/check/update/",
        PUT,
        false,
        &[],
        agent_checks::update,
    ),
    row(
        "/v1/agent/health/service/id/",
        GET,
        false,
        &[],
        agent_checks::health_by_id,
    ),
    row(
        "/v1/agent/health/service/name/",
        GET,
        false,
        &[],
        agent_checks::health_by_name,
    ),
];

/// Defines a GET endpoint that checks `?dc` and has no unsupported parameters.
const fn list(path: &'static str, handler: Handler) -> Endpoint {
    row(path, GET, true, &[], handler)
}

const fn row(
    path: &'static str,
    methods: &'static [Method],
    is_routed: bool,
    refuses: &'static [Unsupported],
    handler: Handler,
) -> Endpoint {
    Endpoint {
        path,
        methods,
        is_routed,
        refuses,
        handler,
    }
}
