//! The table of endpoints: path, methods, unsupported parameters, and handler.

use axum::http::Method;
use futures_util::future::BoxFuture;

use crate::http::server::endpoint::Context;
use crate::http::server::reply::HandlerResult;
use crate::http::server::request::ApiRequest;
use crate::http::v1::{
    agent, autopilot, catalog, coordinate, event, health, host, internal, keyring, kv, mesh,
    operator, profile, session, snapshot, status, telemetry, txn, usage, why,
};
use crate::http::v1::{agent_checks, agent_services};

/// An endpoint's handler. Before it runs, the HTTP method, access rules and parameters are
/// checked.
pub(in crate::http) trait Handler {
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult>;
}

impl<F, Fut> Handler for F
where
    F: Fn(Context, ApiRequest) -> Fut,
    Fut: Future<Output = HandlerResult> + Send + 'static,
{
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
        Box::pin(self(context, request))
    }
}

/// An entry in the routing table.
pub(in crate::http) struct Endpoint {
    /// The path. If it ends with a slash, the endpoint serves everything below it.
    pub(in crate::http) path: &'static str,
    /// The accepted methods, in the order that the `Allow` header lists them.
    pub(in crate::http) methods: &'static [Method],
    /// Whether `?dc` is checked against this agent's datacenter. Agent-local endpoints ignore it.
    pub(in crate::http) checks_datacenter: bool,
    /// The parameters that are refused.
    pub(in crate::http) refuses: &'static [Unsupported],
    pub(in crate::http) handler: &'static dyn Handler,
}

/// A query parameter that Consul supports but Quorate rejects.
#[derive(Debug)]
pub(in crate::http) struct Unsupported {
    pub(in crate::http) name: &'static str,
    /// Values of this parameter that are still accepted, because they leave the unsupported feature
    /// off. For example, `?wan=` with an empty value is accepted.
    pub(in crate::http) harmless: &'static [&'static str],
    pub(in crate::http) why: &'static str,
}

const GET: &[Method] = &[Method::GET];
const PUT: &[Method] = &[Method::PUT];

const NO_WAN: &str = "there is no WAN pool";

const fn unsupported(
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

const WAN: Unsupported = unsupported("wan", &[""], NO_WAN);

/// Every endpoint.
pub(in crate::http) const ENDPOINTS: &[Endpoint] = &[
    cluster("/v1/status/leader", GET, &status::leader),
    cluster("/v1/status/peers", GET, &status::peers),
    local("/v1/status/live", GET, &status::live),
    local("/v1/status/ready", GET, &status::ready),
    local("/v1/status/formed", GET, &status::formed),
    local("/v1/agent/self", GET, &agent::own),
    local("/v1/agent/host", GET, &host::host),
    local("/v1/agent/version", GET, &agent::version),
    local("/v1/agent/why", GET, &why::own),
    local("/v1/agent/reload", PUT, &agent::reload),
    local("/v1/agent/metrics", GET, &telemetry::metrics),
    local("/v1/agent/metrics/stream", GET, &telemetry::metrics_stream),
    local("/v1/agent/monitor", GET, &telemetry::monitor),
    local("/debug/pprof/", GET, &profile::serve),
    cluster(
        "/v1/snapshot",
        &[Method::GET, Method::PUT],
        &snapshot::serve,
    ),
    local("/v1/agent/members", GET, &agent::members).refusing(&[
        // Consul's command `members` sends `_all`.
        unsupported("segment", &["", "_all"], "there are no network segments"),
    ]),
    local("/v1/agent/join/", PUT, &agent::join).refusing(&[WAN]),
    local("/v1/agent/leave", PUT, &agent::leave),
    local("/v1/agent/force-leave/", PUT, &agent::force_leave).refusing(&[unsupported(
        "wan",
        &[],
        NO_WAN,
    )]),
    cluster("/v1/catalog/datacenters", GET, &catalog::datacenters),
    cluster("/v1/catalog/register", PUT, &catalog::register),
    cluster("/v1/catalog/deregister", PUT, &catalog::deregister),
    cluster("/v1/catalog/nodes", GET, &catalog::nodes),
    cluster("/v1/catalog/services", GET, &catalog::services),
    cluster("/v1/catalog/service/", GET, &catalog::service),
    cluster("/v1/catalog/node/", GET, &catalog::node),
    cluster("/v1/catalog/node-services/", GET, &catalog::node_services),
    cluster("/v1/health/node/", GET, &health::node),
    cluster("/v1/health/checks/", GET, &health::service_checks),
    cluster("/v1/health/service/", GET, &health::service),
    cluster("/v1/health/state/", GET, &health::state),
    cluster("/v1/internal/ui/services", GET, &internal::services),
    cluster("/v1/internal/ui/node/", GET, &internal::node),
    cluster("/v1/session/create", PUT, &session::create),
    cluster("/v1/session/destroy/", PUT, &session::destroy),
    cluster("/v1/session/renew/", PUT, &session::renew),
    cluster("/v1/session/info/", GET, &session::info),
    cluster("/v1/session/node/", GET, &session::of_node),
    cluster("/v1/session/list", GET, &session::list),
    cluster("/v1/txn", PUT, &txn::serve),
    cluster("/v1/event/fire/", PUT, &event::fire),
    cluster("/v1/event/list", GET, &event::list),
    cluster("/v1/coordinate/datacenters", GET, &coordinate::datacenters),
    cluster("/v1/coordinate/nodes", GET, &coordinate::nodes),
    cluster("/v1/coordinate/node/", GET, &coordinate::node),
    cluster("/v1/coordinate/update", PUT, &coordinate::update),
    cluster("/v1/operator/usage", GET, &usage::usage),
    local("/v1/agent/connect/ca/roots", GET, &mesh::roots),
    cluster("/v1/connect/ca/roots", GET, &mesh::roots),
    cluster("/v1/config/", GET, &mesh::empty_list),
    cluster("/v1/peerings", GET, &mesh::empty_list),
    cluster("/v1/query", GET, &mesh::empty_list),
    cluster(
        "/v1/acl/",
        &[Method::GET, Method::PUT, Method::POST, Method::DELETE],
        &mesh::no_acls,
    ),
    cluster(
        "/v1/kv/",
        &[Method::GET, Method::PUT, Method::DELETE],
        &kv::serve,
    ),
    local(
        "/v1/operator/keyring",
        &[Method::GET, Method::POST, Method::PUT, Method::DELETE],
        &keyring::serve,
    ),
    cluster(
        "/v1/operator/raft/configuration",
        GET,
        &operator::raft_configuration,
    ),
    cluster(
        "/v1/operator/raft/peer",
        &[Method::DELETE],
        &operator::remove_peer,
    ),
    cluster(
        "/v1/operator/raft/transfer-leader",
        &[Method::POST],
        &operator::transfer_leader,
    ),
    cluster(
        "/v1/operator/autopilot/configuration",
        &[Method::GET, Method::PUT],
        &autopilot::configuration,
    ),
    cluster("/v1/operator/autopilot/health", GET, &autopilot::health),
    cluster("/v1/operator/autopilot/state", GET, &autopilot::state),
    local("/v1/operator/why", GET, &why::servers),
    local(
        "/v1/operator/bootstrap/abandon",
        PUT,
        &operator::abandon_founding,
    ),
    local("/v1/agent/services", GET, &agent_services::services),
    local("/v1/agent/service/", GET, &agent_services::service),
    local("/v1/agent/service/register", PUT, &agent_services::register),
    local(
        "/v1/agent/service/deregister/",
        PUT,
        &agent_services::deregister,
    ),
    local(
        "/v1/agent/service/maintenance/",
        PUT,
        &agent_services::maintenance,
    ),
    local(
        "/v1/agent/maintenance",
        PUT,
        &agent_services::node_maintenance,
    ),
    local("/v1/agent/checks", GET, &agent_checks::checks),
    local("/v1/agent/check/register", PUT, &agent_checks::register),
    local(
        "/v1/agent/check/deregister/",
        PUT,
        &agent_checks::deregister,
    ),
    local("/v1/agent/check/pass/", PUT, &agent_checks::pass),
    local("/v1/agent/check/warn/", PUT, &agent_checks::warn),
    local("/v1/agent/check/fail/", PUT, &agent_checks::fail),
    local("/v1/agent/check/update/", PUT, &agent_checks::update),
    local(
        "/v1/agent/health/service/id/",
        GET,
        &agent_checks::health_by_id,
    ),
    local(
        "/v1/agent/health/service/name/",
        GET,
        &agent_checks::health_by_name,
    ),
];

/// Defines an endpoint that serves cluster-wide data. The endpoint rejects requests whose `?dc`
/// names another datacenter.
const fn cluster(
    path: &'static str,
    methods: &'static [Method],
    handler: &'static dyn Handler,
) -> Endpoint {
    Endpoint {
        path,
        methods,
        checks_datacenter: true,
        refuses: &[],
        handler,
    }
}

/// Defines an endpoint that concerns only the local agent, and therefore ignores `?dc`.
const fn local(
    path: &'static str,
    methods: &'static [Method],
    handler: &'static dyn Handler,
) -> Endpoint {
    Endpoint {
        checks_datacenter: false,
        ..cluster(path, methods, handler)
    }
}

impl Endpoint {
    const fn refusing(self, refuses: &'static [Unsupported]) -> Self {
        Self { refuses, ..self }
    }
}
