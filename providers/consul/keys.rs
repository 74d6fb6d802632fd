//! The keys of `provider=consul`, and checks of their combinations.
//!
//! The provider reads the same environment variables as Consul's command line:
//! <https://developer.hashicorp.com/consul/commands#environment-variables>, accessed in 2026.
//! However, it ignores `CONSUL_HTTP_SSL_VERIFY` (certificates are always checked) and
//! `CONSUL_HTTP_AUTH`.

use crate::common::keys::go_bool;
use crate::common::options::{NO_PROXY, PROXY, check_url, socket_path};
use crate::{Key, Kind, Lookup, Query, QueryError, ResolveError, Secret};

use super::NAME;

pub(super) const KEYS: &[Key] = &[
    Key::optional(
        "allow_stale",
        "`true` (default): any server may answer; `false`: only the leader",
    )
    .choices(&["true", "false"]),
    Key::optional(
        "ca_file",
        "PEM file with the roots to trust; default: `CONSUL_CACERT`, the folder `CONSUL_CAPATH`, `SSL_CERT_FILE`, the system's",
    )
    .variable("CONSUL_CACERT"),
    Key::optional(
        "client_cert_file",
        "PEM file with a client certificate; with `client_key_file`; default: `CONSUL_CLIENT_CERT`",
    )
    .variable("CONSUL_CLIENT_CERT"),
    Key::optional(
        "client_key_file",
        "PEM file with its key; default: `CONSUL_CLIENT_KEY`",
    )
    .variable("CONSUL_CLIENT_KEY"),
    Key::optional("datacenter", "datacenter to ask for; default: the agent's"),
    Key::optional(
        "endpoint",
        "URL of the agent with an optional path before `/v1`; overrides `server` and `scheme`",
    )
    .checked(check_url),
    Key::optional("filter", "Consul's filter expression for the queried list"),
    Key::optional("namespace", "default: `CONSUL_NAMESPACE`").variable("CONSUL_NAMESPACE"),
    NO_PROXY,
    Key::optional(
        "node_meta",
        "only nodes with this metadata: `name:value`, separated by commas",
    )
    .checked(check_pairs),
    Key::optional("partition", "default: `CONSUL_PARTITION`").variable("CONSUL_PARTITION"),
    Key::optional(
        "passing_only",
        "`true` leaves out instances with a failing check; default: `false`; for `source=health`",
    )
    .choices(&["true", "false"]),
    PROXY,
    Key::optional(
        "scheme",
        "`http` (default) or `https`; default: `https` if `CONSUL_HTTP_SSL` is true",
    )
    .choices(&["http", "https"]),
    Key::optional(
        "server",
        "agent to ask, `host:port` or URL; default: `CONSUL_HTTP_ADDR`, `127.0.0.1:8500`",
    )
    .variable("CONSUL_HTTP_ADDR")
    .checked(check_server),
    Key::optional(
        "service",
        "services to find, separated by commas; without this key the nodes are found",
    ),
    Key::optional(
        "source",
        "`health` (default with `service`), `catalog`, `nodes` (default), or `peers`: the servers",
    )
    .choices(&["health", "catalog", "nodes", "peers"]),
    Key::optional(
        "tags",
        "only instances with all these tags, separated by commas",
    ),
    Key::secret("token", "token; default: `CONSUL_HTTP_TOKEN`").variable("CONSUL_HTTP_TOKEN"),
    Key::optional(
        "token_file",
        "file with the token, read again for each lookup; default: `CONSUL_HTTP_TOKEN_FILE`",
    )
    .variable("CONSUL_HTTP_TOKEN_FILE"),
];

/// Returns which Consul list to read, as set by the `source` key. Defaults to `health` if the query
/// names a service, and to `nodes` otherwise.
pub(super) fn source(query: &Query) -> &str {
    let default = if query.value("service").is_some() {
        "health"
    } else {
        "nodes"
    };
    query.value("source").unwrap_or(default)
}

/// Rejects keys that do not apply to the Consul list selected by `source=`. If a filter were
/// silently ignored, the lookup would return too many addresses.
pub(super) fn check(query: &Query) -> Result<(), QueryError> {
    let invalid = |key, why: &str| Err(query.refusal(key, why));
    let has = |key: &str| query.value(key).is_some();
    let source = source(query);
    let is_service = matches!(source, "health" | "catalog");
    if is_service && query.items("service").next().is_none() {
        return Err(query.missing("service"));
    }
    for key in ["service", "tags"] {
        if has(key) && !is_service {
            return invalid(key, "applies to `source=health` and `source=catalog` only");
        }
    }
    if has("passing_only") && source != "health" {
        return invalid("passing_only", "applies to `source=health` only");
    }
    for key in ["filter", "node_meta", "namespace", "partition"] {
        if has(key) && source == "peers" {
            return invalid(key, "does not apply to `source=peers`");
        }
    }
    Ok(())
}

/// The base URL of the agent.
pub(super) fn server(lookup: Lookup<'_>) -> Result<String, ResolveError> {
    let given = lookup.value("server");
    let mut text = given.as_deref().unwrap_or("127.0.0.1:8500");
    // The string's `scheme` beats the one in `CONSUL_HTTP_ADDR`.
    if lookup.query.value("scheme").is_some() && lookup.query.value("server").is_none() {
        text = text
            .trim_start_matches("http://")
            .trim_start_matches("https://");
    }
    let environment = lookup.io.environment();
    let is_tls = environment.value("CONSUL_HTTP_SSL");
    let is_tls = is_tls.is_some_and(|word| go_bool(&word) == Some(true));
    let default = if is_tls { "https" } else { "http" };
    let scheme = lookup.query.value("scheme").unwrap_or(default);
    check_server(text).map_err(|why| {
        let error = ResolveError::new(Kind::Query, NAME, "find the agent");
        error.with("cause", &format!("`server` or `CONSUL_HTTP_ADDR` {why}"))
    })?;
    Ok(with_scheme(text, scheme))
}

/// Whether [`token`] returns a token.
pub(super) fn has_token(lookup: Lookup<'_>) -> bool {
    let mut places = ["token", "token_file"].into_iter();
    places.any(|key| lookup.value(key).is_some())
}

/// Returns the Consul ACL token. The query's `token` key has priority. Next comes a token file,
/// named by `token_file` or `CONSUL_HTTP_TOKEN_FILE`. A token in the environment comes last.
pub(super) async fn token(lookup: Lookup<'_>) -> Result<Option<Secret>, ResolveError> {
    if let Some(token) = lookup.query.value("token") {
        return Ok(Some(Secret::new(token)));
    }
    match lookup.value("token_file") {
        Some(path) => lookup.secret_file("token_file", &path).await.map(Some),
        None => lookup.secret("token").await,
    }
}

fn with_scheme(text: &str, scheme: &str) -> String {
    if text.contains("://") {
        return text.to_owned();
    }
    format!("{scheme}://{text}")
}

fn check_server(text: &str) -> Result<(), String> {
    if socket_path(text).is_some() {
        return Ok(());
    }
    check_url(&with_scheme(text, "http")).map_err(|_no_url| {
        "must be `host:port`, or a URL with no more than an optional path".to_owned()
    })
}

fn check_pairs(list: &str) -> Result<(), String> {
    let is_pair = |pair: &&str| {
        pair.split_once(':')
            .is_some_and(|(name, _)| !name.trim().is_empty())
    };
    match list.split(',').find(|pair| !is_pair(pair)) {
        Some(wrong) => Err(format!(
            "must be `name:value`, separated by commas, not `{wrong}`"
        )),
        None => Ok(()),
    }
}
