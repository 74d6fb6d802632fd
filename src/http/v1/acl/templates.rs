//! `/v1/acl/templated-polic...`: the built-in templates.

use quorate_base::acl::template::{self, Template};
use quorate_base::acl::{Identity, Level, Resource};
use serde_json::{Map, Value, json};

use crate::json::acl::encode;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// The JSON schema of the variables of a template that takes a name.
const SCHEMA: &str = r#"{"type":"object","properties":{"name":{"type":"string","minLength":1}},"required":["name"]}"#;

async fn permit(context: &Context) -> Result<(), Refusal> {
    context.acls()?;
    context.require(Resource::Acl, Level::Read).await
}

fn describe(template: &Template) -> Value {
    let rules = template.rules("{{.Name}}");
    let lines: Vec<String> = rules.iter().map(ToString::to_string).collect();
    json!({
        "TemplateName": template.name,
        "Schema": if template.takes_name() { SCHEMA } else { "" },
        "Template": lines.join("\n"),
        "Description": template.description,
    })
}

fn named(request: &ApiRequest) -> Result<&'static Template, Refusal> {
    let name = request.require_rest("templated policy Name")?;
    template::find(name)
        .ok_or_else(|| Refusal::bad(format!("Invalid templated policy Name: {name}")))
}

pub(crate) async fn list(context: Context, request: ApiRequest) -> HandlerResult {
    permit(&context).await?;
    let all = template::ALL
        .iter()
        .map(|it| (it.name.to_owned(), describe(it)));
    Reply::json(&request.params, &all.collect::<Map<_, _>>())
}

pub(crate) async fn read(context: Context, request: ApiRequest) -> HandlerResult {
    permit(&context).await?;
    Reply::json(&request.params, &describe(named(&request)?))
}

/// Shows the policy that a template gives for the variables in the body.
pub(crate) async fn preview(context: Context, request: ApiRequest) -> HandlerResult {
    permit(&context).await?;
    let template = named(&request)?;
    let name = request.read_object().await?.text("Name")?;
    template.check_name(&name).map_err(|why| {
        Refusal::bad(format!(
            "validation error for templated policy {:?}: it {why}",
            template.name
        ))
    })?;
    let identity = Identity {
        template: template.name.to_owned(),
        name,
        datacenters: Vec::new(),
    };
    Reply::json(
        &request.params,
        &identity.policy().map(|policy| encode(&policy, false)),
    )
}
