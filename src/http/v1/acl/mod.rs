//! `/v1/acl/`: policies, tokens, roles, auth methods and binding rules. The servers check
//! permissions and contents.

pub(crate) mod explain;
pub(crate) mod templates;

use axum::http::Method;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{Edit, ErrorKind, ReadResult, Replication, query};
use quorate_base::acl::{Body, Kind, NOT_FOUND, Object, TokenSetting};
use quorate_base::types::{NodeId, parse_switch};
use quorate_config::AclRules;
use quorate_state::acl::{ListFilter, Lookup};
use serde_json::Value;

use crate::json::acl::{decode, encode, encode_status, id_field};
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::endpoints::Handler;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Maximum length of a warning. By default, nginx passes on only 4 KiB of headers.
const WARNING_CHARS_MAX: usize = 1_000;

/// Lists the objects of a kind.
pub(crate) struct List(pub(crate) Kind);

/// Creates an object, or reads, updates or deletes the one whose id is in the path.
pub(crate) struct One(pub(crate) Kind);

/// Reads the object whose name is in the path.
pub(crate) struct Named(pub(crate) Kind);

impl Handler for List {
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
        list(self.0, context, request).boxed()
    }
}

impl Handler for One {
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
        match request.method {
            Method::PUT => put(self.0, context, request).boxed(),
            Method::DELETE => delete(self.0, context, request).boxed(),
            _ => get(self.0, context, request).boxed(),
        }
    }
}

impl Handler for Named {
    fn call(&self, context: Context, request: ApiRequest) -> BoxFuture<'static, HandlerResult> {
        let kind = self.0;
        async move {
            let name = request.require_rest(&format!("{} Name", kind.as_str()))?;
            show(
                absent(kind),
                &context,
                &request,
                Lookup::Name(kind, name.to_owned()),
            )
            .await
        }
        .boxed()
    }
}

async fn read(
    context: &Context,
    request: &ApiRequest,
    lookup: Lookup,
) -> Result<ReadResult<Vec<Object>>, Refusal> {
    listing::read_with(
        context,
        query::acl(lookup),
        request.params.options(request.random)?,
    )
    .await
}

async fn list(kind: Kind, context: Context, request: ApiRequest) -> HandlerResult {
    let param = |name| request.params.value(name).unwrap_or_default().to_owned();
    let filter = ListFilter {
        policy: param("policy"),
        role: param("role"),
        auth_method: param("authmethod"),
        service: param("servicename"),
    };
    let given = [
        &filter.policy,
        &filter.role,
        &filter.auth_method,
        &filter.service,
    ];
    if kind == Kind::Token && given.iter().filter(|it| !it.is_empty()).count() > 1 {
        let text = "can only filter by one of policy, role, serviceName, or methodName at a time";
        return Err(Refusal::failed(text));
    }
    let found = read(&context, &request, Lookup::List(kind, filter)).await?;
    listing::reply(&context, &request, &found, |all, json| {
        json.list(all, |it| encode(it, true))
    })
    .await
}

async fn get(kind: Kind, context: Context, request: ApiRequest) -> HandlerResult {
    let id = path_id(kind, &request)?;
    let is_expanded = request.params.value("expanded");
    let is_expanded = is_expanded.is_some_and(|it| it.is_empty() || parse_switch(it) == Some(true));
    let absent = malformed(kind, &id).unwrap_or_else(|| absent(kind));
    if kind != Kind::Token || !is_expanded {
        return show(absent, &context, &request, Lookup::Id(kind, id)).await;
    }
    let found = read(&context, &request, Lookup::Expanded(id)).await?;
    let (token, linked) = found.value()?.split_first().ok_or(absent)?;
    let of_kind = |kind| {
        let all = linked.iter().filter(move |it| it.kind() == kind);
        all.map(|it| encode(it, false)).collect()
    };
    let settings = context.node.own().settings;
    let setting = |name| settings.pointer(name).cloned().unwrap_or_default();
    let mut shown = encode(token, false);
    let added: [(&str, Value); 5] = [
        ("ExpandedPolicies", of_kind(Kind::Policy)),
        ("ExpandedRoles", of_kind(Kind::Role)),
        ("AgentACLDefaultPolicy", setting("/acl/default_policy")),
        ("AgentACLDownPolicy", setting("/acl/down_policy")),
        ("ResolvedByAgent", context.own.name.as_str().into()),
    ];
    shown.extend(added.map(|(name, value)| (name.to_owned(), value)));
    let reply = Reply::json(&request.params, &shown)?.with_filtered(found.is_filtered);
    Ok(reply.with_freshness(&found.reading, request.params.consistency()?))
}

/// Shows the caller's own token.
pub(crate) async fn own_token(context: Context, request: ApiRequest) -> HandlerResult {
    let lookup = Lookup::Secret(context.reader.caller().token.unwrap_or_default());
    let shown = show(absent(Kind::Token), &context, &request, lookup).await;
    shown.map_err(|refusal| {
        if refusal.kind == ErrorKind::UnknownToken {
            absent(Kind::Token)
        } else {
            refusal
        }
    })
}

async fn show(
    absent: Refusal,
    context: &Context,
    request: &ApiRequest,
    lookup: Lookup,
) -> HandlerResult {
    let found = read(context, request, lookup).await?;
    let warning = warning_about(found.value()?.first().ok_or(absent)?);
    let reply = listing::reply(context, request, &found, |all, json| {
        json.value(&all.first().map(|it| encode(it, false)))
    });
    Ok(reply.await?.with_warning(warning))
}

/// Names the rules of a policy that have no effect, in characters that a header can hold.
fn warning_about(object: &Object) -> Option<String> {
    let Body::Policy(policy) = &object.body else {
        return None;
    };
    let text = AclRules::parse(&policy.text).ok()?.warnings.join("; ");
    let kept = text.chars().take(WARNING_CHARS_MAX);
    let ascii = kept.map(|char| if char.is_ascii() { char } else { '?' });
    (!text.is_empty()).then(|| ascii.collect())
}

fn absent(kind: Kind) -> Refusal {
    match kind {
        Kind::Token => Refusal::forbidden(format!("token does not exist: {NOT_FOUND}")),
        _ => Refusal::not_found(format!(
            "Requested {} does not exist: {NOT_FOUND}",
            kind.as_str()
        )),
    }
}

/// The error for an id that no object can have. Clients take a 404 for an object that was deleted.
fn malformed(kind: Kind, id: &str) -> Option<Refusal> {
    let is_malformed = kind != Kind::AuthMethod && id.parse::<NodeId>().is_err();
    let kind = kind.as_str();
    is_malformed.then(|| Refusal::failed(format!("failed acl {kind} lookup: the id is no UUID")))
}

fn path_id(kind: Kind, request: &ApiRequest) -> Result<String, Refusal> {
    let what = format!("{} {}", kind.as_str(), id_field(kind));
    request.require_rest(&what).map(str::to_owned)
}

async fn put(kind: Kind, context: Context, request: ApiRequest) -> HandlerResult {
    let id = request.rest.clone();
    let mut body = request.read_object().await?;
    let edit = if let Some(id) = id.strip_suffix("/clone").filter(|_| kind == Kind::Token) {
        let (id, description) = (id.to_owned(), body.text("Description")?);
        Edit::Clone { id, description }
    } else {
        let (mut object, ttl) = decode(kind, body)?;
        let (is_new, field, what) = (id.is_empty(), id_field(kind), kind.as_str());
        if is_new && !object.id.is_empty() && field == "ID" {
            return Err(Refusal::bad(format!(
                "Cannot specify the ID when creating a new {what}"
            )));
        } else if object.id.is_empty() {
            object.id = id;
        } else if !is_new && !object.id.eq_ignore_ascii_case(&id) {
            return Err(Refusal::bad(format!(
                "The {what} {field} in URL and payload do not match"
            )));
        }
        let object = Box::new(object);
        Edit::Put {
            object,
            is_new,
            ttl,
        }
    };
    let written = write(&context, edit).await?;
    let reply = Reply::json(&request.params, &encode(&written, false))?;
    Ok(reply.with_warning(warning_about(&written)))
}

async fn write(context: &Context, edit: Edit) -> Result<Object, Refusal> {
    let written = context.acls()?.edit(context.reader.caller(), edit).await?;
    written.ok_or_else(|| Refusal::failed("the leader returned no object"))
}

async fn delete(kind: Kind, context: Context, request: ApiRequest) -> HandlerResult {
    let id = path_id(kind, &request)?;
    let absent = || Refusal::not_found(format!("Cannot find {} to delete", kind.as_str()));
    let absent = malformed(kind, &id).unwrap_or_else(absent);
    let edit = Edit::Delete(kind, id);
    match context.acls()?.edit(context.reader.caller(), edit).await? {
        Some(_) => Reply::json(&request.params, &true),
        None => Err(absent),
    }
}

/// Creates the first management token.
pub(crate) async fn bootstrap(context: Context, request: ApiRequest) -> HandlerResult {
    // Whoever asks first gets the token, so the caller has to be the operator.
    if !request.origin.is_known {
        return Err(Refusal::forbidden(
            "Permission denied: run `quorate acl bootstrap` on a server itself, or in its container. \
             Another machine needs a client certificate that the API verifies",
        ));
    }
    let secret = request.read_object().await?.text("BootstrapSecret")?;
    let token = write(&context, Edit::Bootstrap(secret.as_str().into())).await?;
    let mut shown = encode(&token, false);
    // Scripts for early versions of Consul read the secret from this field.
    shown.insert(
        "ID".to_owned(),
        token.token().map(|it| it.secret.expose()).into(),
    );
    Reply::json(&request.params, &shown)
}

/// Exchanges the proof of an identity for a token.
pub(crate) async fn login(context: Context, request: ApiRequest) -> HandlerResult {
    let mut body = request.read_object().await?;
    let edit = Edit::Login {
        method: body.text("AuthMethod")?,
        bearer: body.text("BearerToken")?.as_str().into(),
        meta: body.map("Meta")?,
    };
    let token = write(&context, edit).await?;
    Reply::json(&request.params, &encode(&token, false))
}

/// Deletes the caller's token, which a login created.
pub(crate) async fn logout(context: Context, request: ApiRequest) -> HandlerResult {
    if context.reader.caller().is_anonymous() {
        return Err(Refusal::unauthorized("Supplied token does not exist"));
    }
    write(&context, Edit::Logout).await?;
    Reply::json(&request.params, &true)
}

/// Reports how the primary datacenter's objects are copied.
pub(crate) async fn replication(context: Context, request: ApiRequest) -> HandlerResult {
    operate(&context, &request, Replication::Status).await
}

/// Lets a new primary replace the stored objects.
pub(crate) async fn accept(context: Context, request: ApiRequest) -> HandlerResult {
    operate(&context, &request, Replication::Accept).await
}

async fn operate(context: &Context, request: &ApiRequest, what: Replication) -> HandlerResult {
    let asking = context.acls()?.replication(context.reader.caller(), what);
    Reply::json(&request.params, &encode_status(&asking.await?))
}

/// Sets one of this agent's own tokens.
pub(crate) async fn set_agent_token(context: Context, request: ApiRequest) -> HandlerResult {
    let acls = context.acls()?;
    let unknown = || Refusal::not_found(format!("Token {:?} is unknown", request.rest));
    let setting = TokenSetting::parse(&request.rest).ok_or_else(unknown)?;
    acls.set_token(setting, request.read_object().await?.text("Token")?)
        .await?;
    Ok(Reply::empty())
}

/// The response for any other path below `/v1/acl/`.
pub(crate) async fn unknown(_context: Context, _request: ApiRequest) -> HandlerResult {
    Err(Refusal::not_found(
        "Invalid URL path: not a recognized HTTP API endpoint",
    ))
}
