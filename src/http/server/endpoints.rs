//! The table of endpoints: path, methods, permission, unsupported parameters, and handler.

use axum::http::Method;
use futures_util::future::BoxFuture;
use quorate_api::enrolment::Operation;
use quorate_base::acl::Kind::{AuthMethod, BindingRule, Policy, Role, Token};
use quorate_base::acl::Level::{Read, Write};
use quorate_base::acl::Resource;

use self::Vital::{Always, Writes, WritesWith};
use crate::server::endpoint::Context;
use crate::server::permission::Permission;
use crate::server::permission::Permission::{Acls, Local, Open, Servers};
use crate::server::reply::HandlerResult;
use crate::server::request::ApiRequest;
use crate::v1::{
    acl, agent, agent_checks, agent_services, autopilot, catalog, coordinate, enrolment, event,
    health, host, internal, keyring, kv, limits, mesh, operator, profile, query, session, snapshot,
    status, telemetry, txn, usage, why,
};

/// An endpoint's handler. Before it runs, the HTTP method, access rules and parameters are
/// checked.
pub(crate) trait Handler: Sync {
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult>;
}

impl<F, Fut> Handler for F
where
    F: Fn(Context, ApiRequest) -> Fut + Sync,
    Fut: Future<Output = HandlerResult> + Send + 'static,
{
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
        Box::pin(self(context, request))
    }
}

/// An entry in the routing table.
pub(crate) struct Endpoint {
    /// The path. If it ends with a slash, the endpoint serves everything below it.
    pub(crate) path: &'static str,
    /// The accepted methods, in the order that the `Allow` header lists them.
    pub(crate) methods: &'static [Method],
    /// Whether `?dc` chooses the datacenter that answers. Agent-local endpoints ignore it.
    pub(crate) obeys_datacenter: bool,
    pub(crate) permission: Permission,
    /// Whether it inspects, drains, reloads or stops this agent, which its administrator may always do.
    pub(crate) is_about_own_node: bool,
    pub(crate) vital: Vital,
    /// The parameters that are refused.
    pub(crate) refuses: &'static [Unsupported],
    pub(crate) handler: &'static dyn Handler,
}

/// Which requests of an endpoint are served even when all connections are taken: those that diagnose or
/// repair, and those that keep sessions and places in DNS. `quota.md` lists them.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Vital {
    Never,
    Always,
    Writes,
    /// Writes that have one of these query parameters.
    WritesWith(&'static [&'static str]),
}

/// A query parameter that Consul supports but Quorate rejects.
#[derive(Debug)]
pub(crate) struct Unsupported {
    pub(crate) name: &'static str,
    /// Values of this parameter that are still accepted, because they leave the unsupported feature
    /// off. For example, `?segment=` with an empty value is accepted.
    pub(crate) harmless: &'static [&'static str],
    pub(crate) why: &'static str,
}

const GET: &[Method] = &[Method::GET];
const PUT: &[Method] = &[Method::PUT];
const POST: &[Method] = &[Method::POST];
const DELETE: &[Method] = &[Method::DELETE];
const GET_PUT: &[Method] = &[Method::GET, Method::PUT];
const OBJECT: &[Method] = &[Method::GET, Method::PUT, Method::DELETE];

const HANDLER: Permission = Permission::Handler;
const AGENT_READ: Permission = Local(Resource::Agent, Read);
const AGENT_WRITE: Permission = Local(Resource::Agent, Write);
const OPERATOR_READ: Permission = Local(Resource::Operator, Read);

/// Every endpoint.
pub(crate) const ENDPOINTS: &[Endpoint] = &[
    cluster("/v1/status/leader", GET, Open, &status::leader).vital(Always),
    cluster("/v1/status/peers", GET, Open, &status::peers).vital(Always),
    local("/v1/status/live", GET, HANDLER, &status::live)
        .own_node()
        .vital(Always),
    local("/v1/status/ready", GET, HANDLER, &status::ready)
        .own_node()
        .vital(Always),
    local("/v1/status/formed", GET, HANDLER, &status::formed)
        .own_node()
        .vital(Always),
    local("/v1/agent/self", GET, AGENT_READ, &agent::own)
        .own_node()
        .vital(Always),
    local("/v1/agent/host", GET, OPERATOR_READ, &host::host).own_node(),
    local("/v1/agent/version", GET, Open, &agent::version),
    local("/v1/agent/why", GET, HANDLER, &why::own)
        .own_node()
        .vital(Always),
    local("/v1/agent/reload", PUT, AGENT_WRITE, &agent::reload).own_node(),
    local("/v1/agent/metrics", GET, AGENT_READ, &telemetry::metrics)
        .own_node()
        .vital(Always),
    local(
        "/v1/agent/metrics/stream",
        GET,
        AGENT_READ,
        &telemetry::metrics_stream,
    )
    .own_node(),
    local("/v1/agent/monitor", GET, AGENT_READ, &telemetry::monitor).own_node(),
    local("/debug/pprof/", GET, OPERATOR_READ, &profile::serve),
    cluster("/v1/snapshot", GET_PUT, Servers, &snapshot::serve),
    local("/v1/agent/members", GET, HANDLER, &agent::members)
        .own_node()
        .refusing(&[Unsupported {
            name: "segment",
            // Consul's command `members` sends `_all`.
            harmless: &["", "_all"],
            why: "there are no network segments",
        }]),
    local("/v1/agent/join/", PUT, HANDLER, &agent::join),
    local("/v1/agent/leave", PUT, AGENT_WRITE, &agent::leave).own_node(),
    local("/v1/agent/force-leave/", PUT, HANDLER, &agent::force_leave),
    local("/v1/catalog/datacenters", GET, Open, &catalog::datacenters),
    local("/v1/catalog/register", PUT, Servers, &catalog::register),
    local("/v1/catalog/deregister", PUT, Servers, &catalog::deregister).vital(Always),
    cluster("/v1/catalog/nodes", GET, Servers, &catalog::nodes),
    cluster("/v1/catalog/services", GET, Servers, &catalog::services),
    cluster("/v1/catalog/service/", GET, Servers, &catalog::service),
    cluster("/v1/catalog/node/", GET, Servers, &catalog::node),
    cluster(
        "/v1/catalog/node-services/",
        GET,
        Servers,
        &catalog::node_services,
    ),
    cluster("/v1/health/node/", GET, Servers, &health::node),
    cluster("/v1/health/checks/", GET, Servers, &health::service_checks),
    cluster("/v1/health/service/", GET, Servers, &health::service),
    cluster("/v1/health/state/", GET, Servers, &health::state),
    cluster(
        "/v1/internal/ui/services",
        GET,
        Servers,
        &internal::services,
    ),
    cluster("/v1/internal/ui/node/", GET, Servers, &internal::node),
    cluster("/v1/session/create", PUT, Servers, &session::create),
    cluster("/v1/session/destroy/", PUT, Servers, &session::destroy).vital(Always),
    cluster("/v1/session/renew/", PUT, Servers, &session::renew).vital(Always),
    cluster("/v1/session/info/", GET, Servers, &session::info),
    cluster("/v1/session/node/", GET, Servers, &session::of_node),
    cluster("/v1/session/list", GET, Servers, &session::list),
    cluster("/v1/txn", PUT, Servers, &txn::serve),
    cluster("/v1/event/fire/", PUT, Servers, &event::fire),
    local("/v1/event/list", GET, Servers, &event::list),
    local(
        "/v1/coordinate/datacenters",
        GET,
        Servers,
        &coordinate::datacenters,
    ),
    cluster("/v1/coordinate/nodes", GET, Servers, &coordinate::nodes),
    cluster("/v1/coordinate/node/", GET, Servers, &coordinate::node),
    cluster("/v1/coordinate/update", PUT, Servers, &coordinate::update),
    local("/v1/operator/usage", GET, Servers, &usage::usage),
    local("/v1/agent/connect/ca/roots", GET, Open, &enrolment::roots),
    cluster("/v1/connect/ca/roots", GET, Open, &enrolment::roots),
    cluster("/v1/secure-join/status", GET, Servers, &Operation::Status),
    cluster(
        "/v1/secure-join/forget-gone",
        PUT,
        Servers,
        &Operation::ForgetGone,
    ),
    cluster(
        "/v1/secure-join/confirm-review",
        PUT,
        Servers,
        &Operation::ConfirmReview,
    ),
    cluster("/v1/secure-join/groups", GET, Servers, &Operation::Groups),
    cluster(
        "/v1/secure-join/group/",
        &[Method::PUT, Method::DELETE],
        Servers,
        &enrolment::group,
    )
    .vital(Always),
    cluster("/v1/secure-join/nodes", GET, Servers, &Operation::Nodes),
    cluster("/v1/secure-join/node/", DELETE, Servers, &enrolment::forget).vital(Always),
    cluster("/v1/secure-join/revoke/", PUT, Servers, &enrolment::revoke).vital(Always),
    cluster(
        "/v1/secure-join/rotate-ca",
        PUT,
        Servers,
        &Operation::RotateCa,
    ),
    cluster(
        "/v1/secure-join/tokens",
        GET_PUT,
        Servers,
        &enrolment::tokens,
    ),
    cluster(
        "/v1/secure-join/token/",
        DELETE,
        Servers,
        &enrolment::delete_token,
    )
    .vital(Always),
    cluster("/v1/config/", GET, HANDLER, &mesh::empty_list),
    cluster("/v1/catalog/connect/", GET, HANDLER, &mesh::nothing),
    cluster(
        "/v1/catalog/gateway-services/",
        GET,
        HANDLER,
        &mesh::proxies,
    ),
    cluster("/v1/connect/intentions", GET, HANDLER, &mesh::nothing),
    cluster(
        "/v1/exported-services",
        GET,
        Local(Resource::Mesh, Read),
        &mesh::nothing,
    ),
    cluster(
        "/v1/imported-services",
        GET,
        Local(Resource::Mesh, Read),
        &mesh::nothing,
    ),
    cluster("/v1/health/connect/", GET, HANDLER, &mesh::proxies),
    cluster("/v1/health/ingress/", GET, HANDLER, &mesh::proxies),
    cluster(
        "/v1/peerings",
        GET,
        Local(Resource::Peering, Read),
        &mesh::empty_list,
    ),
    cluster(
        "/v1/query",
        &[Method::GET, Method::POST],
        Servers,
        &query::all,
    ),
    cluster("/v1/query/", OBJECT, Servers, &query::one).refusing(&[Unsupported {
        name: "connect",
        harmless: &["", "false"],
        why: "there is no service mesh",
    }]),
    cluster(
        "/v1/acl/",
        &[Method::GET, Method::PUT, Method::POST, Method::DELETE],
        Acls,
        &acl::unknown,
    ),
    cluster("/v1/acl/bootstrap", PUT, Acls, &acl::bootstrap),
    cluster("/v1/acl/login", POST, Acls, &acl::login),
    cluster("/v1/acl/logout", POST, Acls, &acl::logout),
    cluster("/v1/acl/replication", GET, Acls, &acl::replication),
    cluster("/v1/acl/replication/accept", PUT, Acls, &acl::accept),
    cluster("/v1/acl/explain", GET, Acls, &acl::explain::explain),
    cluster("/v1/acl/tokens", GET, Acls, &acl::List(Token)),
    cluster("/v1/acl/token", PUT, Acls, &acl::One(Token)),
    cluster("/v1/acl/token/", OBJECT, Acls, &acl::One(Token)).vital(Writes),
    cluster("/v1/acl/token/self", GET, Acls, &acl::own_token),
    cluster("/v1/acl/policies", GET, Acls, &acl::List(Policy)),
    cluster("/v1/acl/policy", PUT, Acls, &acl::One(Policy)),
    cluster("/v1/acl/policy/", OBJECT, Acls, &acl::One(Policy)).vital(Writes),
    cluster("/v1/acl/policy/name/", GET, Acls, &acl::Named(Policy)),
    cluster("/v1/acl/roles", GET, Acls, &acl::List(Role)),
    cluster("/v1/acl/role", PUT, Acls, &acl::One(Role)),
    cluster("/v1/acl/role/", OBJECT, Acls, &acl::One(Role)).vital(Writes),
    cluster("/v1/acl/role/name/", GET, Acls, &acl::Named(Role)),
    cluster("/v1/acl/auth-methods", GET, Acls, &acl::List(AuthMethod)),
    cluster("/v1/acl/auth-method", PUT, Acls, &acl::One(AuthMethod)),
    cluster("/v1/acl/auth-method/", OBJECT, Acls, &acl::One(AuthMethod)).vital(Writes),
    cluster("/v1/acl/binding-rules", GET, Acls, &acl::List(BindingRule)),
    cluster("/v1/acl/binding-rule", PUT, Acls, &acl::One(BindingRule)),
    cluster(
        "/v1/acl/binding-rule/",
        OBJECT,
        Acls,
        &acl::One(BindingRule),
    )
    .vital(Writes),
    cluster(
        "/v1/acl/templated-policies",
        GET,
        HANDLER,
        &acl::templates::list,
    ),
    cluster(
        "/v1/acl/templated-policy/name/",
        GET,
        HANDLER,
        &acl::templates::read,
    ),
    cluster(
        "/v1/acl/templated-policy/preview/",
        POST,
        HANDLER,
        &acl::templates::preview,
    ),
    local("/v1/agent/token/", PUT, AGENT_WRITE, &acl::set_agent_token),
    cluster("/v1/kv/", OBJECT, Servers, &kv::serve).vital(WritesWith(&["release", "recurse"])),
    local(
        "/v1/operator/keyring",
        &[Method::GET, Method::POST, Method::PUT, Method::DELETE],
        HANDLER,
        &keyring::serve,
    ),
    cluster(
        "/v1/operator/raft/configuration",
        GET,
        Servers,
        &operator::raft_configuration,
    )
    .vital(Always),
    cluster(
        "/v1/operator/raft/peer",
        DELETE,
        Servers,
        &operator::remove_peer,
    )
    .vital(Always),
    cluster(
        "/v1/operator/raft/transfer-leader",
        POST,
        Servers,
        &operator::transfer_leader,
    )
    .vital(Always),
    cluster(
        "/v1/operator/raft/acknowledge-loss",
        PUT,
        Servers,
        &operator::acknowledge_loss,
    )
    .vital(Always),
    cluster(
        "/v1/operator/autopilot/configuration",
        GET_PUT,
        Servers,
        &autopilot::configuration,
    )
    .vital(Always),
    cluster(
        "/v1/operator/autopilot/health",
        GET,
        Servers,
        &autopilot::health,
    )
    .vital(Always),
    cluster(
        "/v1/operator/autopilot/state",
        GET,
        Servers,
        &autopilot::state,
    )
    .vital(Always),
    cluster("/v1/operator/limits", GET_PUT, Servers, &limits::limits).vital(Always),
    cluster("/v1/operator/backups", GET, Servers, &operator::backups),
    local(
        "/v1/operator/backups/stored",
        GET_PUT,
        HANDLER,
        &operator::stored_backups,
    ),
    cluster("/v1/operator/fleet", GET, Servers, &why::of_fleet).vital(Always),
    cluster("/v1/operator/warnings", GET, Servers, &why::of_leader).vital(Always),
    local("/v1/operator/why", GET, HANDLER, &why::servers).vital(Always),
    local(
        "/v1/operator/bootstrap/abandon",
        PUT,
        AGENT_WRITE,
        &operator::abandon_founding,
    )
    .own_node()
    .vital(Always),
    local(
        "/v1/operator/raft/recover",
        GET_PUT,
        AGENT_WRITE,
        &operator::recover,
    )
    .own_node()
    .vital(Always),
    local(
        "/v1/agent/services",
        GET,
        HANDLER,
        &agent_services::services,
    )
    .own_node(),
    local("/v1/agent/service/", GET, HANDLER, &agent_services::service).own_node(),
    local(
        "/v1/agent/service/register",
        PUT,
        HANDLER,
        &agent_services::register,
    ),
    local(
        "/v1/agent/service/deregister/",
        PUT,
        HANDLER,
        &agent_services::deregister,
    )
    .vital(Always),
    local(
        "/v1/agent/service/maintenance/",
        PUT,
        HANDLER,
        &agent_services::maintenance,
    )
    .own_node()
    .vital(Always),
    local(
        "/v1/agent/maintenance",
        PUT,
        Local(Resource::Node, Write),
        &agent_services::node_maintenance,
    )
    .own_node()
    .vital(Always),
    local("/v1/agent/checks", GET, HANDLER, &agent_checks::checks).own_node(),
    local(
        "/v1/agent/check/register",
        PUT,
        HANDLER,
        &agent_checks::register,
    ),
    local(
        "/v1/agent/check/deregister/",
        PUT,
        HANDLER,
        &agent_checks::deregister,
    )
    .vital(Always),
    local("/v1/agent/check/pass/", PUT, HANDLER, &agent_checks::pass).vital(Always),
    local("/v1/agent/check/warn/", PUT, HANDLER, &agent_checks::warn).vital(Always),
    local("/v1/agent/check/fail/", PUT, HANDLER, &agent_checks::fail).vital(Always),
    local(
        "/v1/agent/check/update/",
        PUT,
        HANDLER,
        &agent_checks::update,
    )
    .vital(Always),
    local(
        "/v1/agent/health/service/id/",
        GET,
        HANDLER,
        &agent_checks::health_by_id,
    )
    .own_node(),
    local(
        "/v1/agent/health/service/name/",
        GET,
        HANDLER,
        &agent_checks::health_by_name,
    )
    .own_node(),
];

/// Defines an endpoint that serves cluster-wide data. `?dc` sends the request to another
/// datacenter.
const fn cluster(
    path: &'static str,
    methods: &'static [Method],
    permission: Permission,
    handler: &'static dyn Handler,
) -> Endpoint {
    Endpoint {
        path,
        methods,
        obeys_datacenter: true,
        permission,
        is_about_own_node: false,
        vital: Vital::Never,
        refuses: &[],
        handler,
    }
}

/// Defines an endpoint that ignores `?dc`, as in Consul. Most concern only the local agent.
const fn local(
    path: &'static str,
    methods: &'static [Method],
    permission: Permission,
    handler: &'static dyn Handler,
) -> Endpoint {
    Endpoint {
        obeys_datacenter: false,
        ..cluster(path, methods, permission, handler)
    }
}

impl Endpoint {
    const fn vital(self, vital: Vital) -> Self {
        Self { vital, ..self }
    }

    const fn own_node(self) -> Self {
        Self {
            is_about_own_node: true,
            ..self
        }
    }

    const fn refusing(self, refuses: &'static [Unsupported]) -> Self {
        Self { refuses, ..self }
    }
}
