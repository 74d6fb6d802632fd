//! `/v1/acl/explain`, which Consul lacks: says which rule decides an access, or which rule to add.

use quorate_base::acl::{Authorizer, Grant, Level, Resource, Rule};
use serde_json::json;

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Explains `?resource`, `?name` and `?access` for the caller's token. With `?accessor` it explains
/// another token, which needs `acl:read`.
pub(crate) async fn explain(context: Context, request: ApiRequest) -> HandlerResult {
    let param = |name| request.params.value(name).unwrap_or_default();
    let resource = Resource::parse(param("resource")).ok_or_else(|| {
        let all = Resource::ALL.map(Resource::as_str).join(", ");
        Refusal::bad(format!("Invalid resource: use one of {all}"))
    })?;
    let level = Level::parse(param("access")).filter(|level| *level != Level::Deny);
    let level = level.ok_or_else(|| Refusal::bad("Invalid access: use read, list or write"))?;
    let name = if resource.is_named() {
        param("name")
    } else {
        ""
    };
    let accessor = request.params.non_empty("accessor").map(str::to_owned);
    let grant = context
        .acls()?
        .grant(context.reader.caller(), accessor)
        .await?;
    let authorizer = Authorizer::new(&grant);
    let (is_allowed, rule) = (
        authorizer.allows(resource, level, name),
        authorizer.deciding_rule(resource, name),
    );
    let needed = Rule::new(resource, name, level);
    let advice = match &rule {
        _ if is_allowed => String::new(),
        // No added rule wins over `deny` for the same name.
        Some(rule)
            if rule.level == Level::Deny
                && (rule.is_prefix, &rule.name) == (needed.is_prefix, &needed.name) =>
        {
            format!("replace that rule with {needed}")
        }
        _ => format!("add the rule {needed}"),
    };
    let shown = json!({
        "AccessorID": authorizer.accessor(),
        "Allowed": is_allowed,
        "Rule": rule.as_ref().map(ToString::to_string),
        "Source": source(&grant, rule.as_ref(), resource),
        "Advice": advice,
    });
    Reply::json(&request.params, &shown)
}

fn source(grant: &Grant, rule: Option<&Rule>, resource: Resource) -> String {
    match (rule.and_then(|rule| grant.origin_of(rule)), grant.default) {
        (Some(origin), _) => origin.to_owned(),
        (None, None) => "the servers, which enforce no ACLs".to_owned(),
        (None, Some(_)) if resource == Resource::Acl => "the absence of a rule for acl".to_owned(),
        (None, Some(default)) => format!("the default policy {}", default.as_str()),
    }
}
