//! The flags with which each kind of ACL object is created and updated.

use quorate_base::acl::{Kind, Secret};
use quorate_config::AclRules;
use serde_json::{Map, Value, json};

use crate::cli::values::{filled, lifetime, read_secret, read_text};
use crate::cli::{Failure, World};

type Object = Map<String, Value>;

/// What happens to the stored object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum Mode {
    Create,
    Merge,
    Replace,
}

/// The flags of one kind of object.
pub(in crate::cli) trait Fields: clap::Args {
    const KIND: Kind;

    /// Writes what was given into the object's JSON.
    fn apply(self, object: &mut Object, mode: Mode, world: &mut World) -> Result<(), Failure>;
}

pub(super) fn set(object: &mut Object, name: &str, value: Option<impl Into<Value>>) {
    object.extend(value.map(|value| (name.to_owned(), value.into())));
}

/// Parses the variables of a template, each written as `name:VALUE` or `name=VALUE`.
pub(super) fn variables(given: &[String]) -> Result<Value, Failure> {
    let pairs = given.iter().map(|pair| {
        let wrong = || Failure::new(format!("Malformed variable {pair:?}: write name:VALUE"));
        let (name, value) = pair.split_once([':', '=']).ok_or_else(wrong)?;
        Ok((name.to_owned(), value.to_owned()))
    });
    pairs.collect()
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct PolicyFields {
    /// The rules in HCL or JSON, @FILE, or - for standard input
    #[arg(long)]
    rules: Option<String>,

    /// A datacenter in which the policy applies; may be repeated [default: all]
    #[arg(long, value_name = "NAME", value_parser = filled)]
    valid_datacenter: Vec<String>,
}

impl Fields for PolicyFields {
    const KIND: Kind = Kind::Policy;

    fn apply(self, object: &mut Object, _: Mode, world: &mut World) -> Result<(), Failure> {
        let rules = self.rules.map(|argument| read_rules(&argument, world));
        set(object, "Rules", rules.transpose()?);
        set(
            object,
            "Datacenters",
            Some(self.valid_datacenter).filter(|it| !it.is_empty()),
        );
        Ok(())
    }
}

/// Reads the argument of `-rules`, and warns of what has no effect in it. The agent reports errors.
fn read_rules(argument: &str, world: &mut World) -> Result<String, Failure> {
    let text = read_text(argument, world)?;
    let Ok(parsed) = AclRules::parse(&text) else {
        return Ok(text);
    };
    // A template that has failed leaves nothing, or only its comments. Losing a `deny` grants access.
    if parsed.rules.is_empty() && parsed.warnings.is_empty() {
        return Err(Failure::new(
            "Error! The input has no rule, so nothing was changed. For a policy without rules, leave -rules out; `update` then needs -no-merge",
        ));
    }
    for warning in parsed.warnings {
        world.out.problem(format_args!("Warning: {warning}"));
    }
    Ok(text)
}

/// The parser of a service identity. Without datacenters it holds in all, which `web:$DC` must not mean.
fn service_identity(text: &str) -> Result<String, &'static str> {
    match text.split_once(':') {
        Some((_, datacenters)) if datacenters.trim_matches(',').is_empty() => {
            Err("no datacenter follows the colon; name one, or remove the colon")
        }
        _ => Ok(text.to_owned()),
    }
}

/// The parser of `-max-token-ttl`. The API takes an empty text for no limit.
fn lifetime_or_none(text: &str) -> Result<String, &'static str> {
    if text == "none" {
        return Ok(String::new());
    }
    lifetime(text).map_err(|_why| "give a time above zero, such as 8h, or `none` for no limit")
}

/// Replaces a list of links, unless `given` is empty. With `merges` it extends the list instead.
fn replace(object: &mut Object, field: &str, given: Vec<Value>, merges: bool) {
    if !merges && !given.is_empty() {
        object.remove(field);
    }
    append(object, field, given);
}

fn append(object: &mut Object, field: &str, added: Vec<Value>) {
    let stored = object.get(field).and_then(Value::as_array).cloned();
    let all = [stored.unwrap_or_default(), added].concat();
    object.insert(field.to_owned(), all.into());
}

fn by_id_and_name(ids: &[String], names: &[String]) -> Vec<Value> {
    let ids = ids.iter().map(|id| json!({ "ID": id }));
    ids.chain(names.iter().map(|name| json!({ "Name": name })))
        .collect()
}

fn services(given: &[String]) -> Vec<Value> {
    let one = |text: &String| {
        let (name, datacenters) = text.split_once(':').unwrap_or((text, ""));
        let datacenters: Vec<&str> = datacenters.split(',').filter(|it| !it.is_empty()).collect();
        json!({ "ServiceName": name, "Datacenters": datacenters })
    };
    given.iter().map(one).collect()
}

fn nodes(given: &[String]) -> Vec<Value> {
    let one = |text: &String| {
        let (name, datacenter) = text.rsplit_once(':').unwrap_or((text, ""));
        json!({ "NodeName": name, "Datacenter": datacenter })
    };
    given.iter().map(one).collect()
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct RoleFields {
    /// Link the policy with this id; may be repeated
    #[arg(long, value_name = "ID")]
    policy_id: Vec<String>,

    /// Link the policy with this name; may be repeated
    #[arg(long, value_name = "NAME")]
    policy_name: Vec<String>,

    /// Grant what this service needs; may be repeated
    #[arg(long, value_name = "NAME[:DATACENTER,...]", value_parser = service_identity)]
    service_identity: Vec<String>,

    /// Grant what the agent of this node needs; may be repeated
    #[arg(long, value_name = "NAME:DATACENTER")]
    node_identity: Vec<String>,

    /// Use this template instead of the stored ones
    #[arg(long, value_name = "NAME", visible_alias = "replace-templated-policy")]
    templated_policy: Option<String>,

    /// Use this template beside the stored ones
    #[arg(long, value_name = "NAME")]
    append_templated_policy: Option<String>,

    /// A variable of the template
    #[arg(long, value_name = "name:VALUE")]
    var: Vec<String>,
}

impl RoleFields {
    /// The given links replace the stored ones of their kind, unless that kind is among `merges`.
    fn link_all(self, object: &mut Object, merges: &Merges) -> Result<(), Failure> {
        let policies = by_id_and_name(&self.policy_id, &self.policy_name);
        let (services, nodes) = (services(&self.service_identity), nodes(&self.node_identity));
        replace(object, "Policies", policies, merges.policies);
        replace(object, "ServiceIdentities", services, merges.services);
        replace(object, "NodeIdentities", nodes, merges.nodes);
        let variables = variables(&self.var)?;
        let template = |name: Option<String>| {
            let link =
                name.map(|name| json!({ "TemplateName": name, "TemplateVariables": variables }));
            Vec::from_iter(link)
        };
        let field = "TemplatedPolicies";
        replace(object, field, template(self.templated_policy), false);
        append(object, field, template(self.append_templated_policy));
        Ok(())
    }
}

impl Fields for RoleFields {
    const KIND: Kind = Kind::Role;

    /// As in Consul, updating a role adds to its links, whereas updating a token replaces them.
    fn apply(self, object: &mut Object, mode: Mode, _: &mut World) -> Result<(), Failure> {
        let adds = mode == Mode::Merge;
        let merges = Merges {
            policies: adds,
            roles: adds,
            services: adds,
            nodes: adds,
        };
        self.link_all(object, &merges)
    }
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct TokenFields {
    /// The secret of a new token: a UUID, @FILE, or - for standard input [default: a random one]
    #[arg(long, value_name = "UUID")]
    secret: Option<Secret>,

    /// Mark a new token as local to this datacenter
    #[arg(long)]
    local: bool,

    /// The lifetime of a new token, at least 1m [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = lifetime)]
    expires_ttl: Option<String>,

    #[command(flatten)]
    links: RoleFields,

    /// Link the role with this id; may be repeated
    #[arg(long, value_name = "ID")]
    role_id: Vec<String>,

    /// Link the role with this name; may be repeated
    #[arg(long, value_name = "NAME")]
    role_name: Vec<String>,

    /// Like -policy-id, but keeps the stored policies
    #[arg(long, value_name = "ID")]
    append_policy_id: Vec<String>,

    /// Like -policy-name, but keeps the stored policies
    #[arg(long, value_name = "NAME")]
    append_policy_name: Vec<String>,

    /// Like -role-id, but keeps the stored roles
    #[arg(long, value_name = "ID")]
    append_role_id: Vec<String>,

    /// Like -role-name, but keeps the stored roles
    #[arg(long, value_name = "NAME")]
    append_role_name: Vec<String>,

    /// Like -service-identity, but keeps the stored ones
    #[arg(long, value_name = "NAME[:DATACENTER,...]", value_parser = service_identity)]
    append_service_identity: Vec<String>,

    /// Like -node-identity, but keeps the stored ones
    #[arg(long, value_name = "NAME:DATACENTER")]
    append_node_identity: Vec<String>,

    #[command(flatten)]
    merges: Merges,
}

/// Consul's former way to keep stored links.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "one for each flag")]
struct Merges {
    /// Keep the stored policies
    #[arg(long = "merge-policies")]
    policies: bool,

    /// Keep the stored roles
    #[arg(long = "merge-roles")]
    roles: bool,

    /// Keep the stored service identities
    #[arg(long = "merge-service-identities")]
    services: bool,

    /// Keep the stored node identities
    #[arg(long = "merge-node-identities")]
    nodes: bool,
}

impl Fields for TokenFields {
    const KIND: Kind = Kind::Token;

    fn apply(self, object: &mut Object, _: Mode, world: &mut World) -> Result<(), Failure> {
        let secret = self.secret.map(|given| read_secret(given.expose(), world));
        let secret = secret.transpose()?;
        if secret.as_ref().is_some_and(String::is_empty) {
            return Err(Failure::new(
                "Error! -secret is empty; for a random secret, leave the flag out",
            ));
        }
        set(object, "SecretID", secret);
        set(object, "Local", self.local.then_some(true));
        set(object, "ExpirationTTL", self.expires_ttl);
        self.links.link_all(object, &self.merges)?;
        let roles = by_id_and_name(&self.role_id, &self.role_name);
        replace(object, "Roles", roles, self.merges.roles);
        let roles = by_id_and_name(&self.append_role_id, &self.append_role_name);
        let policies = by_id_and_name(&self.append_policy_id, &self.append_policy_name);
        let services = services(&self.append_service_identity);
        append(object, "Roles", roles);
        append(object, "Policies", policies);
        append(object, "ServiceIdentities", services);
        append(object, "NodeIdentities", nodes(&self.append_node_identity));
        Ok(())
    }
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct AuthMethodFields {
    /// jwt, kubernetes or aws-iam
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,

    /// A name for user interfaces
    #[arg(long, value_name = "TEXT")]
    display_name: Option<String>,

    /// The lifetime of its tokens, at least 1m, or none [default: none]
    #[arg(long, value_name = "DURATION", value_parser = lifetime_or_none)]
    max_token_ttl: Option<String>,

    /// local or global [default: local]
    #[arg(long, value_name = "LOCALITY")]
    token_locality: Option<String>,

    /// Has no effect
    #[arg(long, value_name = "FORMAT")]
    token_name_format: Option<String>,

    /// The settings of the method as JSON, @FILE, or - for standard input
    #[arg(long, value_name = "JSON")]
    config: Option<Secret>,

    /// The URL of the Kubernetes API server
    #[arg(long, value_name = "URL")]
    kubernetes_host: Option<Secret>,

    /// The CA certificate of that server in PEM, or @FILE
    #[arg(long, value_name = "PEM")]
    kubernetes_ca_cert: Option<Secret>,

    /// A service account token that may review tokens, @FILE, or - for standard input
    #[arg(long, value_name = "JWT")]
    kubernetes_service_account_jwt: Option<Secret>,
}

impl Fields for AuthMethodFields {
    const KIND: Kind = Kind::AuthMethod;

    fn apply(self, object: &mut Object, _: Mode, world: &mut World) -> Result<(), Failure> {
        if self.token_name_format.is_some() {
            world
                .out
                .problem("Warning: -token-name-format has no effect: tokens have no names");
        }
        set(object, "Type", self.kind);
        set(object, "DisplayName", self.display_name);
        set(object, "MaxTokenTTL", self.max_token_ttl);
        set(object, "TokenLocality", self.token_locality);
        let mut read = |it: Option<Secret>| it.map(|it| read_text(it.expose(), world)).transpose();
        let mut config = match read(self.config)? {
            Some(text) => serde_json::from_str(&text).map_err(|error| {
                Failure::new(format!(
                    "-config is not a JSON object: see line {}",
                    error.line()
                ))
            })?,
            None => object
                .get("Config")
                .and_then(Value::as_object)
                .cloned()
                .unwrap_or_default(),
        };
        set(&mut config, "Host", read(self.kubernetes_host)?);
        set(&mut config, "CACert", read(self.kubernetes_ca_cert)?);
        set(
            &mut config,
            "ServiceAccountJWT",
            read(self.kubernetes_service_account_jwt)?,
        );
        set(object, "Config", Some(config));
        Ok(())
    }
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct BindingRuleFields {
    /// The auth method that the rule belongs to
    #[arg(long, value_name = "NAME")]
    method: Option<String>,

    /// Which identities it applies to, as a filter expression [default: all]
    #[arg(long, value_name = "EXPRESSION", value_parser = filled)]
    selector: Option<String>,

    /// service, node, role, policy or templated-policy [default: service]
    #[arg(long, value_name = "TYPE")]
    bind_type: Option<String>,

    /// What to bind; may hold claims such as ${serviceaccount.name}
    #[arg(long, value_name = "NAME")]
    bind_name: Option<String>,

    /// A variable of the templated policy; may hold claims
    #[arg(long, value_name = "name=VALUE")]
    bind_vars: Vec<String>,
}

impl Fields for BindingRuleFields {
    const KIND: Kind = Kind::BindingRule;

    fn apply(self, object: &mut Object, _: Mode, _: &mut World) -> Result<(), Failure> {
        set(object, "AuthMethod", self.method);
        set(object, "Selector", self.selector);
        set(object, "BindType", self.bind_type);
        object.entry("BindType").or_insert_with(|| "service".into());
        set(object, "BindName", self.bind_name);
        let variables = variables(&self.bind_vars)?;
        set(
            object,
            "BindVars",
            (!self.bind_vars.is_empty()).then_some(variables),
        );
        Ok(())
    }
}
