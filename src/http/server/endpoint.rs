//! Routes requests to their handlers, and does the work that all endpoints share: checking the
//! method, the query parameters and the datacenter, and adding the common response headers.
//!
//! Some of Consul's query parameters are not implemented. A request that uses one is rejected,
//! because ignoring the parameter would give a wrong response. Parameters that Consul ignores are
//! ignored here too.

use std::ops::Deref;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{ALLOW, AUTHORIZATION, VARY, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Response};
use futures_util::future::{BoxFuture, ready};
use futures_util::{FutureExt as _, TryFutureExt as _};
use quorate_api::node::Node;
use quorate_api::{ApiCaller, Reader};
use quorate_base::acl::{DefaultPolicy, Initiator, TokenSetting};
use quorate_base::log::debug;
use quorate_base::types::Announcement;
use quorate_services::Services;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::audit::{Report, Reporter};
use crate::server::administrator::Administrator;
use crate::server::compression;
use crate::server::csrf::{foreign_name, reject_cross_origin, reject_rebound};
use crate::server::endpoints::Endpoint;
use crate::server::listener::Origin;
use crate::server::path::{clean, route};
use crate::server::reply::{Refusal, Reply};
use crate::server::request::{ApiRequest, Params, decode_path, unprintable};
use crate::server::rules::Rules;
use crate::ui::Page;
use crate::v1::event::EventHorizon;

/// Tells a command that the administrator's socket has stood in for a token: with `all` rights, or
/// with those for the own `node`.
pub(crate) const SOCKET_RIGHTS: HeaderName = HeaderName::from_static("x-quorate-socket-rights");

/// Tells a caller without a token whether ACLs may hide results from it without saying so. That is `false` if the
/// agent's default token stands in, because a token learns of whatever is hidden.
pub(crate) const MAY_HIDE: HeaderName = HeaderName::from_static("x-quorate-acls-may-hide-results");

/// What a handler works with. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Context(Arc<Backend>);

impl Deref for Context {
    type Target = Backend;

    fn deref(&self) -> &Backend {
        &self.0
    }
}

/// The agent, bound to the caller of one request. A handler has no other way to the cluster.
pub(crate) struct Backend {
    /// Writes, and everything else that is no read of the state.
    pub(crate) node: Arc<dyn Node>,
    /// Reads of the state.
    pub(crate) reader: Reader,
    shared: Arc<Shared>,
}

impl Deref for Backend {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

/// What is the same for all callers.
pub(crate) struct Shared {
    /// A copy of this agent's gossip metadata, taken at startup. Use it only for the node name and
    /// datacenter, because those two never change. The copy avoids calls to [`Node::own`], a slow
    /// method that serialises every setting.
    pub(crate) own: Announcement,
    /// Held while a snapshot is restored.
    pub(crate) restoring: Arc<Mutex<()>>,
    /// The settings of the API.
    pub(crate) rules: Rules,
    /// Which user events this agent lists.
    pub(crate) events: EventHorizon,
    page: Page,
    reporter: Arc<Reporter>,
    /// Cancelled when the agent is about to stop.
    stopping: CancellationToken,
}

impl Context {
    /// Creates the handlers' shared state. Cancel `stopping` when the agent is about to stop.
    pub(crate) fn new(node: Arc<dyn Node>, reader: Reader, stopping: CancellationToken) -> Self {
        let own = node.own().info;
        let shared = Arc::new(Shared {
            page: Page::new(&node.ui(), own.datacenter.as_str()),
            rules: Rules::new(node.http()),
            events: EventHorizon::new(node.now_ms()),
            own,
            restoring: Arc::default(),
            reporter: Reporter::new(),
            stopping,
        });
        Self(Arc::new(Backend {
            node,
            reader,
            shared,
        }))
    }

    fn for_caller(&self, caller: ApiCaller) -> Self {
        Self(Arc::new(Backend {
            node: Arc::clone(&self.node).for_caller(caller.clone()),
            reader: self.reader.for_caller(caller),
            shared: Arc::clone(&self.shared),
        }))
    }

    /// The datacenter that the request is for.
    pub(crate) fn datacenter(&self) -> &str {
        let other = self.reader.sender().datacenter.as_deref();
        other.unwrap_or_else(|| self.own.datacenter.as_str())
    }

    /// Whether the request is for another datacenter than the agent's.
    pub(crate) fn is_remote(&self) -> bool {
        self.reader.sender().datacenter.is_some()
    }

    /// The context of the same caller for a datacenter. An empty name means the agent's own.
    pub(crate) fn in_datacenter(self, name: &str) -> Self {
        if name.is_empty() || name == self.own.datacenter.as_str() {
            return self;
        }
        self.for_caller(self.reader.sender().clone().in_datacenter(name))
    }

    /// Handles a request, adds the common headers, and compresses the response if the client
    /// accepts gzip.
    ///
    /// This is not an `async fn`, because that would keep `request` in the returned future. A
    /// blocking query would then hold that memory for minutes.
    pub(crate) fn answer(
        &self,
        request: Request,
        origin: Origin,
    ) -> impl Future<Output = Response<Body>> {
        let accepts_gzip = compression::accepts_gzip(request.headers());
        let routed = route(request.method(), request.uri().path());
        let answering = if let Some((endpoint, rest)) = routed {
            let cleaned = clean(rest).and_then(|cleaned| decode_path(&cleaned));
            serve(endpoint, decode_path(rest), cleaned, self, request, origin)
        } else {
            let page = self.page.answer(&request);
            ready(page.unwrap_or_else(|| unknown(request.uri().path()))).boxed()
        };
        async move {
            let mut answer = answering.await;
            self.rules.add_headers(&mut answer);
            if self.reader.wan().translates() {
                let name = HeaderName::from_static("x-consul-translate-addresses");
                let value = HeaderValue::from_static("true");
                answer.headers_mut().insert(name, value);
            }
            let policy = self.reader.access().default_policy();
            let answer = with_common_headers(answer, policy.unwrap_or_default());
            if accepts_gzip {
                Box::pin(compression::compress(answer, self.reader.workers())).await
            } else {
                answer
            }
        }
    }

    /// Awaits `waiting`. Fails with status 500 if the agent starts to shut down first.
    pub(crate) async fn unless_stopping<T>(
        &self,
        waiting: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        let ended = self.stopping.run_until_cancelled(waiting).await;
        ended.ok_or_else(Refusal::stopping)
    }

    /// The services and checks of the agent. What the caller registers keeps its own token, but not
    /// the agent's default token, which may change.
    pub(crate) fn services(&self) -> Services {
        // The same registration from another address is no change.
        let mut caller = self.reader.sender().clone();
        if caller.is_administrator {
            // The socket's rights are never stored, so the agent acts as it does for its files.
            caller = ApiCaller::of(TokenSetting::ConfigFile);
        }
        self.node
            .services()
            .for_caller(caller.initiated_by(Initiator::Unknown))
    }
}

/// The response for an unknown path.
fn unknown(path: &str) -> Response<Body> {
    let text = match path {
        "/" => return Reply::text("Quorate agent: the API is at /v1/").into_response(),
        _ if path.starts_with("/v1/") => "Invalid URL path: not a recognized HTTP API endpoint",
        _ => {
            "Invalid URL path: if attempting to use the HTTP API, ensure the path starts with '/v1/'"
        }
    };
    Refusal::not_found(text).into_response()
}

/// Serves a request. `rest` is the decoded path after the endpoint's prefix, or `None` if it cannot
/// be decoded. `cleaned` is the same without surplus slashes and dots, if it has any.
fn serve(
    endpoint: &'static Endpoint,
    rest: Option<String>,
    cleaned: Option<String>,
    context: &Context,
    request: Request,
    origin: Origin,
) -> BoxFuture<'static, Response<Body>> {
    let at_once = |response| ready(response).boxed();
    let whole = |rest: &str| [endpoint.path, rest].concat();
    let Some(rest) = rest else {
        return at_once(
            Refusal::bad("the path is not UTF-8, or has an invalid % escape").into_response(),
        );
    };
    // A transaction can write any key, so each has to be readable.
    if endpoint.path != "/v1/kv/"
        && let Some(found) = unprintable(&rest)
    {
        let why = format!(
            "the path contains the unprintable character U+{:04X}",
            u32::from(found)
        );
        return at_once(Refusal::bad(why).into_response());
    }
    let count_blocked = |refusal: &Refusal| {
        let failures = context.reader.failures();
        failures.count_blocked(describe(endpoint, origin), refusal);
    };
    let path = whole(&rest);
    if let Err(refusal) = context.rules.check_path(&path) {
        count_blocked(&refusal);
        return at_once(refusal.into_response());
    }
    let method = request.method().clone();
    if method == Method::OPTIONS {
        return at_once(with_allow(endpoint, Reply::empty().into_response()));
    }
    if !endpoint.methods.contains(&method) {
        let refusal = Refusal::not_allowed(&method);
        return at_once(with_allow(endpoint, refusal.into_response()));
    }
    let mut spare = HeaderMap::new();
    let mut report = Report::default();
    let (mut granted, mut has_default_token) = (None, false);
    let replying = match check(endpoint, context, &request, origin) {
        Ok((context, params)) => {
            let sender = context.reader.sender();
            granted = sender
                .is_administrator
                .then(|| if sender.is_anonymous() { "node" } else { "all" });
            has_default_token = sender.is_anonymous() && context.reader.caller().has_secret();
            let (head, body) = request.into_parts();
            let own = context.own.name.as_str();
            let foreign =
                foreign_name(&head.headers, own).filter(|_| origin.ip.is_some() && !origin.is_tls);
            let config = &context.rules.config;
            let mut request = ApiRequest::new(&head, body, rest, params, origin, config);
            // The response reuses the request's header map, and hyper recycles that for the next
            // request. This saves the largest allocation. A blocking query frees its map instead.
            if !request.params.has("index") {
                spare = head.headers;
                spare.clear();
            }
            let is_allowed = |rest: &String| context.rules.check_path(&whole(rest)).is_ok();
            request.cleaned_rest = cleaned.filter(is_allowed).map(Box::from);
            report = context.reporter.begin(&context.reader, endpoint, &request);
            request.report = report.clone();
            match foreign {
                None => endpoint.call(context, request),
                Some(name) => call_unless_rebound(endpoint, context, request, name).boxed(),
            }
        }
        Err(refusal) => {
            if refusal.is_blocked() {
                count_blocked(&refusal);
            }
            ready(Err(refusal)).boxed()
        }
    };
    let failures = Arc::clone(context.reader.failures());
    let refuse = move |refusal: Refusal| {
        // Other statuses, such as 400 and 404, are ordinary answers, or have a warning about limits.
        if refusal.is_failure() || refusal.kind.is_refusal() {
            failures.count(refusal.kind, describe(endpoint, origin), &refusal);
        }
        // Log only the path, because the query string may contain a secret `?token`.
        debug!(%method, path, error = %refusal, "http request refused");
        refusal.into_response()
    };
    replying
        .inspect(move |result| report.finish(result))
        .map_ok_or_else(refuse, |reply| reply.into_response_with(spare))
        .map(move |mut response| {
            if let Some(rights) = granted {
                response
                    .headers_mut()
                    .insert(SOCKET_RIGHTS, HeaderValue::from_static(rights));
            }
            if has_default_token {
                let value = HeaderValue::from_static("false");
                response.headers_mut().insert(MAY_HIDE, value);
            }
            response
        })
        .boxed()
}

async fn call_unless_rebound(
    endpoint: &'static Endpoint,
    context: Context,
    request: ApiRequest,
    name: String,
) -> Result<Reply, Refusal> {
    if let Err(refusal) = reject_rebound(&context, &name).await {
        if refusal.is_blocked() {
            let failures = context.reader.failures();
            failures.count_blocked(describe(endpoint, request.origin), &refusal);
        }
        return Err(refusal);
    }
    endpoint.call(context, request).await
}

/// Names a request in a warning. The rest of its path may hold a secret.
fn describe(endpoint: &Endpoint, origin: Origin) -> String {
    let caller = origin.ip.map_or_default(|ip| format!(" from {ip}"));
    format!("one to {}{caller}", endpoint.path)
}

/// Finds the request's token where Consul looks for it. A malformed token stays a token, because a
/// caller without one gets the agent's default token.
fn caller_of(params: &Params, headers: &HeaderMap) -> ApiCaller {
    let header = |name| {
        let value = headers.get(name).filter(|it| !it.is_empty())?;
        Some(String::from_utf8_lossy(value.as_bytes()))
    };
    let own = header(const { HeaderName::from_static("x-consul-token") });
    let authorization = header(AUTHORIZATION);
    let bearer = || {
        let (scheme, token) = authorization.as_deref()?.split_once([' ', '\t'])?;
        let is_bearer = scheme.eq_ignore_ascii_case("bearer");
        is_bearer.then(|| token.trim_ascii())
    };
    let token = params.non_empty("token").or(own.as_deref());
    ApiCaller::with_token(token.or_else(bearer).unwrap_or_default())
}

/// Validates a request, and returns the context for its caller and datacenter, and its query
/// parameters. Fails if the request is a forbidden write or uses an unsupported parameter.
fn check(
    endpoint: &Endpoint,
    context: &Context,
    request: &Request,
    origin: Origin,
) -> Result<(Context, Params), Refusal> {
    let administrator = request.extensions().get::<Administrator>();
    if administrator.is_none() {
        context.rules.check_write(request.method(), origin)?;
    }
    reject_cross_origin(request.method(), request.headers(), &context.rules.config)?;
    let params = Params::new(request.uri(), &context.rules.config, endpoint.path);
    refuse_enterprise(&params, request.headers())?;
    for parameter in endpoint.refuses {
        let asked = params.value(parameter.name);
        if asked.is_some_and(|value| !parameter.harmless.contains(&value)) {
            return Err(Refusal::unsupported(parameter.name, parameter.why));
        }
    }
    let datacenter = params
        .non_empty("datacenter")
        .or_else(|| params.non_empty("dc"));
    let datacenter = datacenter.filter(|_| endpoint.obeys_datacenter);
    let initiator = origin.ip.map_or(Initiator::Unknown, Initiator::Client);
    let mut caller = caller_of(&params, request.headers()).initiated_by(initiator);
    if let Some(Administrator(user)) = administrator {
        caller.initiator = Initiator::User(user.clone());
        if caller.is_anonymous() {
            caller.token = context.reader.access().management_token();
            caller.is_administrator = caller.token.is_some() || endpoint.is_about_own_node;
        }
    }
    let context = context.for_caller(caller);
    Ok((
        context.in_datacenter(datacenter.unwrap_or_default()),
        params,
    ))
}

/// Rejects namespaces and partitions, with the error messages of Consul's community edition.
fn refuse_enterprise(params: &Params, headers: &HeaderMap) -> Result<(), Refusal> {
    // A lookup by text would parse the name for each request.
    const NAMESPACE: HeaderName = HeaderName::from_static("x-consul-namespace");
    const PARTITION: HeaderName = HeaderName::from_static("x-consul-partition");
    let features = [
        ("ns", NAMESPACE, "X-Consul-Namespace", "Namespaces"),
        ("partition", PARTITION, "X-Consul-Partition", "Partitions"),
    ];
    for (name, key, header, feature) in features {
        let why = format_args!("{feature} are a Consul Enterprise feature");
        if params.non_empty(name).is_some() {
            let text = format!("Invalid query parameter: {name:?} - {why}");
            return Err(Refusal::bad(text));
        }
        if headers.get(key).is_some_and(|value| !value.is_empty()) {
            return Err(Refusal::bad(format!("Invalid header: {header:?} - {why}")));
        }
    }
    Ok(())
}

fn with_allow(endpoint: &Endpoint, mut response: Response<Body>) -> Response<Body> {
    let mut methods = vec!["OPTIONS"];
    methods.extend(endpoint.methods.iter().map(Method::as_str));
    if let Ok(methods) = HeaderValue::from_str(&methods.join(",")) {
        response.headers_mut().insert(ALLOW, methods);
    }
    response
}

/// Adds the headers that every response carries.
fn with_common_headers(mut response: Response<Body>, policy: DefaultPolicy) -> Response<Body> {
    const POLICY: HeaderName = HeaderName::from_static("x-consul-default-acl-policy");
    let headers = response.headers_mut();
    headers.insert(POLICY, HeaderValue::from_static(policy.as_str()));
    // The configured `response_headers` may already include `Vary: Origin`, so append to that
    // header instead of replacing it.
    headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    // Stop browsers from guessing that user data, such as a KV value, is HTML.
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
