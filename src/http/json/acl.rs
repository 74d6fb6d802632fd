//! ACL objects in Consul's JSON.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::ReplicationStatus;
use quorate_base::acl::{
    AuthMethod, BindingRule, Body, Identity, Kind, Link, Links, Object, Policy, Role, Token,
    template,
};
use quorate_base::types::{Loose, LooseError, duration, is_blank, is_same_field};
use quorate_state::acl::Scope;
use serde_json::{Map, Value, json};
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

use crate::server::reply::Refusal;

/// Fields that a client sends back as it got them.
const READ_ONLY: [&str; 4] = ["Hash", "CreateTime", "CreateIndex", "ModifyIndex"];

/// Collects the fields of an object.
#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn put(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }

    /// Leaves an empty value out.
    fn optional(self, name: &str, value: impl Into<Value>) -> Self {
        let value = value.into();
        if is_blank(&value) {
            self
        } else {
            self.put(name, value)
        }
    }

    /// Leaves an empty list out.
    fn list<T, V: Into<Value>>(self, name: &str, items: &[T], show: impl Fn(&T) -> V) -> Self {
        self.optional(name, items.iter().map(show).collect::<Value>())
    }

    fn links(self, links: &Links) -> Self {
        let link = |it: &Link| json!({"ID": it.id, "Name": it.name});
        let scoped =
            |it: &Identity| Self::default().optional("Datacenters", it.datacenters.clone());
        let service = |it: &Identity| scoped(it).put("ServiceName", &*it.name).0;
        let node =
            |it: &Identity| json!({"NodeName": it.name, "Datacenter": it.datacenters.first()});
        let templated = |it: &Identity| {
            let id = template::find(&it.template).map(template::Template::id);
            let fields = scoped(it)
                .put("TemplateID", id)
                .put("TemplateName", &*it.template);
            fields.optional("TemplateVariables", variables(&it.name)).0
        };
        self.list("Policies", &links.policies, link)
            .list("Roles", &links.roles, link)
            .list("ServiceIdentities", &links.services, service)
            .list("NodeIdentities", &links.nodes, node)
            .list("TemplatedPolicies", &links.templates, templated)
    }
}

fn variables(name: &str) -> Value {
    Fields::default().optional("name", name).0.into()
}

/// Formats nanoseconds since 1970.
fn time(nanos: u64, offset_minutes: i32) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanos.into()).ok()?;
    let offset = UtcOffset::from_whole_seconds(offset_minutes * 60).ok()?;
    time.checked_to_offset(offset)?.format(&Rfc3339).ok()
}

/// The response of `/v1/acl/replication`. `Held` is not Consul's.
pub(crate) fn encode_status(status: &ReplicationStatus) -> Value {
    let at = |ms: Option<u64>| {
        let shown = ms.and_then(|ms| time(ms.saturating_mul(1_000_000), 0));
        shown.unwrap_or_else(|| "0001-01-01T00:00:00Z".to_owned())
    };
    let index = |scope| {
        if status.scope >= scope {
            status.index
        } else {
            0
        }
    };
    let kind = match (&status.primary, status.scope) {
        (None, _) => "",
        (Some(_), Scope::Tokens) => "tokens",
        (Some(_), Scope::Named | Scope::Policies) => "policies",
    };
    let mut shown = json!({
        "Enabled": status.primary.is_some(),
        "Running": status.is_running && status.held.is_none(),
        "SourceDatacenter": status.primary.as_deref().unwrap_or_default(),
        "ReplicationType": kind,
        "ReplicatedIndex": index(Scope::Policies),
        "ReplicatedRoleIndex": index(Scope::Policies),
        "ReplicatedTokenIndex": index(Scope::Tokens),
        "LastSuccess": at(status.last_success_ms),
        "LastError": at(status.last_error_ms),
        "LastErrorMessage": status.last_error,
    });
    if let (Some(fields), Some((cluster, lost))) = (shown.as_object_mut(), status.held) {
        let held = json!({"Cluster": cluster.to_string(), "Objects": lost});
        fields.insert("Held".to_owned(), held);
    }
    shown
}

/// An object in JSON. A list shows no policy's rules and no auth method's configuration.
pub(crate) fn encode(object: &Object, is_in_list: bool) -> Map<String, Value> {
    let (id, description) = (object.id.as_str(), object.description.as_str());
    let indexes = Fields::default()
        .put("CreateIndex", object.create_index)
        .put("ModifyIndex", object.modify_index);
    let hashed = |fields: Fields| {
        let content = postcard::to_allocvec(&(description, &object.body)).unwrap_or_default();
        let hash = STANDARD.encode(digest(&SHA256, &content));
        fields.put("Description", description).put("Hash", hash)
    };
    let fields = match &object.body {
        Body::Policy(it) => {
            let fields = hashed(indexes).put("ID", id).put("Name", &*it.name);
            let fields = if is_in_list {
                fields.put("Datacenters", Value::Null)
            } else {
                fields.put("Rules", &*it.text)
            };
            fields.optional("Datacenters", it.datacenters.clone())
        }
        Body::Role(it) => hashed(indexes)
            .put("ID", id)
            .put("Name", &*it.name)
            .links(&it.links),
        Body::Token(it) => hashed(indexes)
            .put("AccessorID", id)
            .put("SecretID", it.secret.expose())
            .put("Local", it.is_local)
            .put("CreateTime", time(it.created_at(), 0))
            .optional(
                "ExpirationTime",
                it.expires.and_then(|at| time(at, it.offset_minutes())),
            )
            .optional("AuthMethod", &*it.auth_method)
            .links(&it.links),
        Body::AuthMethod(it) => {
            let ttl = (!it.max_ttl.is_zero()).then(|| duration::format(it.max_ttl));
            let fields = indexes
                .put("Name", id)
                .put("Type", &*it.kind)
                .optional("Description", description)
                .optional("DisplayName", &*it.display_name)
                .optional("MaxTokenTTL", ttl)
                .optional("TokenLocality", &*it.locality);
            let config = serde_json::from_str::<Value>(it.config.expose()).ok();
            fields.optional("Config", config.filter(|_| !is_in_list))
        }
        Body::BindingRule(it) => indexes
            .put("ID", id)
            .put("Description", description)
            .put("AuthMethod", &*it.auth_method)
            .put("Selector", &*it.selector)
            .put("BindType", &*it.bind_type)
            .put("BindName", &*it.bind_name)
            .optional("BindVars", variables(&it.bind_var)),
    };
    fields.0
}

/// The field that identifies an object.
pub(crate) const fn id_field(kind: Kind) -> &'static str {
    match kind {
        Kind::Token => "AccessorID",
        Kind::AuthMethod => "Name",
        Kind::Policy | Kind::Role | Kind::BindingRule => "ID",
    }
}

/// Reads an object, and a token's `ExpirationTTL`. An unknown field is an error, because a
/// misspelled `Expiration` or `Datacenters` would grant more than intended.
pub(crate) fn decode(kind: Kind, mut from: Loose) -> Result<(Object, Option<Duration>), Refusal> {
    let (id, description) = (from.text(id_field(kind))?, from.text("Description")?);
    let mut ttl = None;
    let body = match kind {
        Kind::Policy => Body::Policy(Policy {
            name: from.text("Name")?,
            text: from.text("Rules")?,
            datacenters: from.texts("Datacenters")?,
            ..Policy::default()
        }),
        Kind::Role => Body::Role(Role {
            name: from.text("Name")?,
            links: links(&mut from)?,
        }),
        Kind::Token => {
            ttl = lifetime(&mut from, "ExpirationTTL")?;
            Body::Token(token(&mut from, ttl.is_some())?)
        }
        Kind::AuthMethod => Body::AuthMethod(AuthMethod {
            kind: from.text("Type")?,
            display_name: from.text("DisplayName")?,
            max_ttl: lifetime(&mut from, "MaxTokenTTL")?.unwrap_or_default(),
            locality: from.text("TokenLocality")?,
            config: from
                .take("Config")
                .unwrap_or_default()
                .to_string()
                .as_str()
                .into(),
        }),
        Kind::BindingRule => Body::BindingRule(BindingRule {
            auth_method: from.text("AuthMethod")?,
            selector: from.text("Selector")?,
            bind_type: from.text("BindType")?,
            bind_name: from.text("BindName")?,
            bind_var: variable(&mut from, "BindVars")?,
        }),
    };
    // Consul 2 can give tokens a name, which grants nothing. Its command always sends a format for those.
    match kind {
        Kind::Token => drop(from.take("Name")),
        Kind::AuthMethod => drop(from.take("TokenNameFormat")),
        Kind::Policy | Kind::Role | Kind::BindingRule => {}
    }
    refuse_unknown(&from)?;
    Ok((Object::new(&id, &description, body), ttl))
}

/// Reads a lifetime; `None` if it is unlimited, which a negative one must not be taken for.
fn lifetime(from: &mut Loose, field: &str) -> Result<Option<Duration>, Refusal> {
    if let Some(value) = from.clone().take(field).filter(duration::is_negative) {
        return Err(Refusal::failed(format!("{field} {value} should be > 0")));
    }
    Ok(from.duration(field)?.filter(|ttl| !ttl.is_zero()))
}

fn refuse_unknown(from: &Loose) -> Result<(), Refusal> {
    let is_known = |name| READ_ONLY.iter().any(|known| is_same_field(known, name));
    let mut left = from.remaining();
    match left.find(|(name, value)| !is_blank(value) && !is_known(name)) {
        Some((name, _)) => Err(Refusal::decode(&format!("json: unknown field {name:?}"))),
        None => Ok(()),
    }
}

fn token(from: &mut Loose, has_ttl: bool) -> Result<Token, Refusal> {
    let text = from.text("ExpirationTime")?;
    // Go writes an unset time as the year 1.
    let text = Some(text).filter(|text| !text.is_empty() && !text.starts_with("0001-01-01T00"));
    if text.is_some() && has_ttl {
        return Err(Refusal::failed(
            "Token Expiration TTL and Expiration Time cannot both be set",
        ));
    }
    let expires = text
        .map(|text| OffsetDateTime::parse(&text, &Rfc3339))
        .transpose();
    let expires = expires.map_err(|error| Refusal::decode(&format!("ExpirationTime: {error}")))?;
    let nanos = |time: OffsetDateTime| {
        time.unix_timestamp_nanos()
            .max(0)
            .try_into()
            .unwrap_or(u64::MAX)
    };
    let roles = link_list(from, "Roles")?;
    let mut token = Token {
        secret: from.text("SecretID")?.as_str().into(),
        links: Links {
            roles,
            ..links(from)?
        },
        is_local: from.flag("Local")?,
        auth_method: from.text("AuthMethod")?,
        created: 0,
        expires: expires.map(nanos),
    };
    token.set_created(
        0,
        expires.map_or(0, |it| it.offset().whole_minutes().into()),
    );
    Ok(token)
}

fn variable(from: &mut Loose, field: &str) -> Result<String, LooseError> {
    from.object(field)?.unwrap_or_default().text("Name")
}

/// Reads a list of objects, none of which may have an unknown field.
fn list<T>(
    from: &mut Loose,
    field: &str,
    read: impl Fn(&mut Loose) -> Result<T, LooseError>,
) -> Result<Vec<T>, Refusal> {
    let items = from.objects(field)?.into_iter().map(|mut item| {
        let read = read(&mut item)?;
        refuse_unknown(&item).map(|()| read)
    });
    items.collect()
}

fn link_list(from: &mut Loose, field: &str) -> Result<Vec<Link>, Refusal> {
    list(from, field, |it| {
        let (id, name) = (it.text("ID")?, it.text("Name")?);
        Ok(Link { id, name })
    })
}

/// Reads the links that tokens and roles have in common.
fn links(from: &mut Loose) -> Result<Links, Refusal> {
    let identity = |template: &str, name, datacenters| Identity {
        template: template.to_owned(),
        name,
        datacenters,
    };
    Ok(Links {
        policies: link_list(from, "Policies")?,
        roles: Vec::new(),
        services: list(from, "ServiceIdentities", |it| {
            Ok(identity(
                template::SERVICE,
                it.text("ServiceName")?,
                it.texts("Datacenters")?,
            ))
        })?,
        nodes: list(from, "NodeIdentities", |it| {
            let mut datacenters = it.texts("Datacenter")?;
            datacenters.retain(|name| !name.is_empty());
            Ok(identity(template::NODE, it.text("NodeName")?, datacenters))
        })?,
        templates: list(from, "TemplatedPolicies", |it| {
            it.text("TemplateID")?;
            let (template, name) = (it.text("TemplateName")?, variable(it, "TemplateVariables")?);
            Ok(identity(&template, name, it.texts("Datacenters")?))
        })?,
    })
}
