//! Prints ACL objects with Consul's labels, which scripts search for.

use quorate_base::acl::{HIDDEN, Kind};
use serde_json::Value;

use super::Common;
use crate::cli::out::{sanitize, sanitize_line};
use crate::cli::secrets::SecretOutput;
use crate::cli::{Failure, World};

/// The lists of a token or role, with their headings.
const LINKS: [(&str, &str); 5] = [
    ("Policies", "Policies"),
    ("Roles", "Roles"),
    ("ServiceIdentities", "Service Identities"),
    ("NodeIdentities", "Node Identities"),
    ("TemplatedPolicies", "Templated Policies"),
];

/// A field that is text; empty if it is absent.
pub(super) fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object
        .get(field)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Any field on one line.
fn shown(object: &Value, field: &str) -> String {
    sanitize_line(&match object.get(field) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(list @ Value::Array(_)) => items(list)
            .filter_map(Value::as_str)
            .collect::<Vec<_>>()
            .join(", "),
        Some(other) => other.to_string(),
    })
}

/// The width of the labels of a kind, and the labels. A label is its field's name with spaces. One
/// that ends with `?` is left out if the field is empty.
const fn labels(kind: Kind) -> (usize, &'static str) {
    match kind {
        Kind::Token => (
            18,
            "AccessorID,SecretID,Description,Local,Auth Method?,Create Time,Expiration Time?",
        ),
        Kind::Policy => (14, "ID,Name,Description,Datacenters"),
        Kind::Role => (14, "ID,Name,Description"),
        Kind::AuthMethod => (
            15,
            "Name,Type,DisplayName?,Description,MaxTokenTTL?,TokenLocality?",
        ),
        Kind::BindingRule => (
            14,
            "ID,AuthMethod,Description,BindType,BindName,BindVars?,Selector",
        ),
    }
}

fn link(it: &Value) -> String {
    let field = |name| shown(it, name);
    let places = Some(field("Datacenters")).filter(|it| !it.is_empty());
    let places = places.as_deref().unwrap_or("all");
    if it.get("ServiceName").is_some() {
        format!("{} (Datacenters: {places})", field("ServiceName"))
    } else if it.get("NodeName").is_some() {
        format!(
            "{} (Datacenter: {})",
            field("NodeName"),
            field("Datacenter")
        )
    } else if it.get("TemplateName").is_some() {
        let name = it
            .get("TemplateVariables")
            .map(|it| format!("Name: {}, ", shown(it, "name")));
        format!(
            "{} ({}Datacenters: {places})",
            field("TemplateName"),
            name.unwrap_or_default()
        )
    } else {
        format!("{} - {}", field("ID"), field("Name"))
    }
}

fn block(heading: &str, text: &str) -> Vec<String> {
    let lines = text.lines().map(sanitize);
    std::iter::once(format!("{heading}:"))
        .chain(lines)
        .collect()
}

fn lines(kind: Kind, object: &Value, has_meta: bool) -> Vec<String> {
    let (width, labels) = labels(kind);
    let meta = ["Hash?", "Create Index", "Modify Index"]
        .into_iter()
        .filter(|_| has_meta);
    let fields = labels.split(',').chain(meta).filter_map(|label| {
        let name = label.trim_end_matches('?');
        let value = shown(object, &name.replace(' ', ""));
        (name == label || !value.is_empty())
            .then(|| format!("{:width$}{value}", format!("{name}:")))
    });
    let mut all: Vec<String> = fields.collect();
    for (field, heading) in LINKS {
        if let Some(list) = object.get(field) {
            all.push(format!("{heading}:"));
            all.extend(items(list).map(|it| format!("   {}", link(it))));
        }
    }
    if let Some(rules) = object.get("Rules").and_then(Value::as_str) {
        all.extend(block("Rules", rules));
    }
    if let Some(config) = object.get("Config") {
        all.extend(block("Config", &format!("{config:#}")));
    }
    for (field, kind) in [
        ("ExpandedRoles", Kind::Role),
        ("ExpandedPolicies", Kind::Policy),
    ] {
        for linked in object.get(field).into_iter().flat_map(items) {
            all.extend([String::new(), format!("Linked {}:", kind.as_str())]);
            all.extend(
                lines(kind, linked, has_meta)
                    .iter()
                    .map(|line| format!("   {line}")),
            );
        }
    }
    all
}

/// Prints an object. With `-out`, a token's secret goes there alone, and any other object whole.
pub(super) fn one(
    kind: Kind,
    mut object: Value,
    common: &Common,
    output: &SecretOutput,
    world: &mut World,
) -> Result<(), Failure> {
    let (Some(secret), Some(destination)) = (object.get_mut("SecretID"), output.destination())
    else {
        return whole(
            &object,
            lines(kind, &object, common.meta),
            common,
            output,
            world,
        );
    };
    if secret == HIDDEN {
        return Err(Failure::new(
            "Error! The token's secret is hidden, because reading it needs acl:write",
        ));
    }
    output.divert(secret.as_str().unwrap_or_default(), world)?;
    *secret = format!("<in {destination}>").into();
    let lines = lines(kind, &object, common.meta);
    common.format.print(&object, lines, world)
}

/// Prints a result, or writes all of it as `-out` says.
pub(super) fn whole(
    result: &Value,
    lines: Vec<String>,
    common: &Common,
    output: &SecretOutput,
    world: &mut World,
) -> Result<(), Failure> {
    match output.destination() {
        None => common.format.print(result, lines, world),
        Some(_) if common.format.is_json() => output.print(&format!("{result:#}"), world),
        Some(_) => output.print(&lines.join("\n"), world),
    }
}

pub(super) fn list(kind: Kind, objects: &Value, has_meta: bool) -> Vec<String> {
    let entry = |object| {
        let all = lines(kind, object, has_meta).into_iter();
        let title = match kind {
            Kind::Token => return all.chain([String::new()]).collect(),
            Kind::BindingRule => "ID:",
            Kind::Policy | Kind::Role | Kind::AuthMethod => "Name:",
        };
        let rest = all
            .filter(|line| !line.starts_with(title))
            .map(|line| format!("   {line}"));
        let title = format!("{}:", shown(object, title.trim_end_matches(':')));
        std::iter::once(title).chain(rest).collect::<Vec<_>>()
    };
    items(objects).flat_map(entry).collect()
}

pub(super) fn template(it: &Value) -> Vec<String> {
    let mut all = vec![
        format!("Name:         {}", shown(it, "TemplateName")),
        format!("Description:  {}", shown(it, "Description")),
    ];
    all.extend(block("Rules", text(it, "Template")));
    all
}
