//! Addresses from the catalog of a Consul agent. That agent may belong to another cluster.
//!
//! API: <https://developer.hashicorp.com/consul/api-docs>, v1, accessed in 2026. The provider reads
//! `health/service/:name`, `catalog/service/:name`, `catalog/nodes` or `status/peers`. None of
//! these is paginated. The provider authenticates with `X-Consul-Token`. Consul responds with
//! status 429 if an operator's rate limit is exceeded.
//!
//! The result is marked as incomplete if Consul has no leader, or if ACLs hid entries because the
//! token is missing or lacks permissions.
//!
//! A service without its own address uses its node's address. A query can select one of the node's
//! tagged addresses instead, for example with `network=wan`.

mod keys;
mod reply;
#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;

use crate::{
    ADDRESS_KEYS, About, Call, Definition, Instance, Kind, Lookup, Reply, ResolveError, Rest, Seen,
    escape, judge_status,
};
use keys::KEYS;

const NAME: &str = "consul";

const ABOUT: About = About {
    finds: "the instances of a service, or the nodes, in the catalog of a Consul agent",
    credentials: "`token` or `token_file`, else `CONSUL_HTTP_TOKEN`",
    permissions: "`service:read` and `node:read` for what is asked for; for `source=peers` nothing",
    link: "https://developer.hashicorp.com/consul/api-docs/health",
};

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    check: keys::check,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = Rest::open(lookup, &keys::server(lookup)?).await?;
    let rest = rest.with_server_name(lookup.io.environment().value("CONSUL_TLS_SERVER_NAME"));
    let rest = match keys::token(lookup).await? {
        Some(token) => rest.with_header("x-consul-token", &token),
        None => rest,
    };
    let rest = rest.with_judge(judge);
    match keys::source(lookup.query) {
        "peers" => peers(&rest, seen).await,
        "nodes" => nodes(&rest, seen).await,
        source => services(&rest, source == "health", seen).await,
    }
}

/// Reads each requested service. If a service cannot be read, the result is marked as incomplete.
async fn services(rest: &Rest<'_>, is_health: bool, seen: &mut Seen) -> Result<(), ResolveError> {
    let names: Vec<&str> = rest.lookup().query.items("service").collect();
    let deadline = rest.lookup().limits.deadline;
    let share = deadline / u32::try_from(names.len()).unwrap_or(u32::MAX).max(1);
    for name in names {
        let rest = rest.clone().within(share);
        if let Err(error) = service(&rest, is_health, name, seen).await {
            seen.gap(format!("service {name}"), error);
        }
    }
    Ok(())
}

async fn service(
    rest: &Rest<'_>,
    is_health: bool,
    name: &str,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let (operation, folder) = if is_health {
        (reply::HEALTH, "health")
    } else {
        (reply::CATALOG, "catalog")
    };
    let path = format!("v1/{folder}/service/{}", escape(name));
    let mut call = common(rest.get(operation, &path));
    for tag in rest.lookup().query.items("tags") {
        call = call.query("tag", tag);
    }
    if is_health && rest.lookup().query.value("passing_only") == Some("true") {
        call = call.query("passing", "true");
    }
    let part = format!("service {name}");
    if is_health {
        read_list(&call, &part, reply::Healthy::instance, seen).await
    } else {
        read_list(&call, &part, reply::Listed::instance, seen).await
    }
}

async fn nodes(rest: &Rest<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let call = common(rest.get(reply::NODES, "v1/catalog/nodes"));
    let instance = |node: reply::Node| node.instance(reply::NODES);
    read_list(&call, "nodes", instance, seen).await
}

async fn peers(rest: &Rest<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let call = rest.get(reply::PEERS, "v1/status/peers");
    let call = call.optional_query("dc", rest.lookup().value("datacenter"));
    let list: Vec<String> = call.json().await?;
    let instances = list.iter().map(|peer| reply::peer(peer));
    add(&call, instances, seen);
    Ok(())
}

/// Adds the parameters that every list accepts.
fn common(mut call: Call<'_>) -> Call<'_> {
    let lookup = call.rest().lookup();
    call = call
        .optional_query("dc", lookup.value("datacenter"))
        .optional_query("ns", lookup.value("namespace"))
        .optional_query("partition", lookup.value("partition"))
        .optional_query("filter", lookup.value("filter"));
    for pair in lookup.query.items("node_meta") {
        call = call.query("node-meta", pair);
    }
    match lookup.query.value("allow_stale") {
        Some("false") => call,
        _ => call.query("stale", ""),
    }
}

/// Adds the instances in `list` to `seen`. An invalid entry becomes a gap.
fn add(call: &Call<'_>, list: impl Iterator<Item = Result<Instance, String>>, seen: &mut Seen) {
    let (rest, operation) = (call.rest(), call.operation());
    let malformed = |why: String| rest.malformed(operation, &format!("the list {why}"));
    for entry in list {
        seen.add_record(entry.map_err(malformed));
    }
}

/// Reads a list of the catalog. Marks the result as incomplete if the cluster has no leader, or if
/// ACLs may have filtered the result.
async fn read_list<T: DeserializeOwned>(
    call: &Call<'_>,
    part: &str,
    instance: impl Fn(T) -> Result<Instance, String>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let (rest, operation) = (call.rest(), call.operation());
    let reply = call.send().await?;
    let list: Vec<T> = call.parse(&reply)?;
    add(call, list.into_iter().map(instance), seen);
    if let Some(cause) = acl_filter_reason(rest.lookup(), &reply) {
        let error = rest.error(Kind::Denied, operation).with("cause", cause);
        seen.gap(format!("{part}, entries hidden by ACLs"), error);
    }
    if reply.header("x-consul-knownleader") == Some("false") {
        let error = rest.error(Kind::Unavailable, operation);
        let error = error.with("cause", "the catalog has no leader and may be stale");
        seen.gap(format!("{part}, recent changes"), error);
    }
    Ok(())
}

/// Checks whether Consul's ACLs may have hidden entries from `reply`. If so, returns an explanation
/// for the user.
fn acl_filter_reason(lookup: Lookup<'_>, reply: &Reply) -> Option<&'static str> {
    if reply.header("x-consul-results-filtered-by-acls") == Some("true") {
        return Some("the token may not see all of the list");
    }
    // Consul does not always report that ACLs filtered a list. It never does for a request without
    // a token, or before version 1.11. Detect those old versions by their missing
    // `X-Consul-Query-Backend` header.
    let is_old = reply.header("x-consul-query-backend").is_none();
    let is_empty = reply.body.trim_ascii() == b"[]";
    match reply.header("x-consul-default-acl-policy") {
        Some("deny") if !keys::has_token(lookup) => {
            Some("without a token the agent shows only what everybody may see; give `token`")
        }
        Some("deny") if is_old && is_empty => {
            Some("the token may see nothing, and an agent before Consul 1.11 does not say so")
        }
        _ => None,
    }
}

/// Classifies a response. Some Consul errors have a generic status and can only be recognised by
/// their message.
fn judge(reply: &Reply) -> Option<Kind> {
    let has_message = |words: &str| {
        let text = std::str::from_utf8(&reply.body).unwrap_or_default();
        reply.status >= 400 && text.contains(words)
    };
    if has_message("ACL not found") {
        return Some(Kind::Credentials);
    }
    if has_message("Permission denied") {
        return Some(Kind::Denied);
    }
    if has_message("No path to datacenter") {
        return Some(Kind::Answer);
    }
    judge_status(reply)
}
