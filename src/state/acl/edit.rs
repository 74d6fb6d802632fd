//! Checks an operator's edit against the stored objects, before it enters the log. The messages are
//! Consul's.

use std::time::Duration;

use quorate_base::acl::{Body, Identity, Kind, Link, Links, Object, Token, template};
use quorate_base::types::{NodeId, duration};

use super::{Acls, BUILTINS, Change, link_to};

/// The shortest lifetime of a token, as in Consul.
const TTL_MIN: Duration = Duration::from_mins(1);

/// UUIDs that start like this belong to built-in objects.
const RESERVED: &str = "00000000-0000-0000-0000-0000000000";

pub(super) const fn title(kind: Kind) -> &'static str {
    match kind {
        Kind::Policy => "Policy",
        Kind::Token => "Token",
        Kind::Role => "Role",
        Kind::AuthMethod => "Auth Method",
        Kind::BindingRule => "Binding Rule",
    }
}

fn ensure(holds: bool, error: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(error()) }
}

impl Acls {
    /// Checks an object and completes its links. `now` is in nanoseconds since 1970. The ids and
    /// the secret of a new object must be filled in.
    pub fn check_put(&self, mut object: Object, is_new: bool, now: u64) -> Result<Change, String> {
        let (kind, id) = (object.kind(), object.id.clone());
        let old = self.get(kind, &id);
        let old = old.filter(|it| !is_new && !it.is_expired(now / 1_000_000));
        ensure(is_new || old.is_some(), || match kind {
            Kind::Token => format!("Cannot find token {id:?}"),
            _ => format!("cannot find {} {id}", kind.as_str()),
        })?;
        if let Some(name) = object.name() {
            check_name(kind, name)?;
        }
        match (&mut object.body, old.map(|old| &old.body)) {
            (Body::Token(token), Some(Body::Token(old))) => keep_immutable(token, old, &id)?,
            (Body::Token(token), _) => {
                check_new_token(token, &id, now)?;
                self.check_secrecy(token, &id)?;
            }
            (Body::Policy(policy), Some(Body::Policy(old))) if id.starts_with(RESERVED) => {
                let is_same = policy.text == old.text && policy.datacenters.is_empty();
                let name = &old.name;
                ensure(is_same, || {
                    format!("Changing the Rules for the builtin {name} policy is not permitted")
                })?;
            }
            (Body::AuthMethod(method), _) => {
                check_name(kind, &id)?;
                let is_known = matches!(method.locality.as_str(), "" | "local" | "global");
                ensure(is_known, || {
                    "Invalid Auth Method: TokenLocality should be one of 'local' or 'global'".into()
                })?;
                ensure(
                    method.max_ttl.is_zero() || method.max_ttl >= TTL_MIN,
                    || "MaxTokenTTL cannot be less than 1m0s".to_owned(),
                )?;
            }
            _ => {}
        }
        let is_local = object.token().is_some_and(|token| token.is_local);
        if let Some(links) = object.links_mut() {
            self.complete(links, is_local)?;
        }
        Ok(match old {
            Some(old) => Change::Update(Object {
                id: old.id.clone(),
                ..object
            }),
            None => Change::Create(object),
        })
    }

    /// Accessors are public, so none may be the secret of another token.
    fn check_secrecy(&self, token: &Token, accessor: &str) -> Result<(), String> {
        ensure(
            self.get(Kind::Token, token.secret.expose()).is_none(),
            || "Invalid Token: SecretID is already in use".to_owned(),
        )?;
        let spellings = [
            accessor.into(),
            accessor.to_lowercase(),
            accessor.to_uppercase(),
        ];
        ensure(
            spellings.iter().all(|it| self.by_secret(it).is_none()),
            || "Invalid Token: AccessorID is already in use".to_owned(),
        )
    }

    /// Checks the deletion of an object that exists.
    pub fn check_delete(object: &Object) -> Result<Change, String> {
        let is_it = |it: &Object| it.kind() == object.kind() && it.id == object.id;
        ensure(!BUILTINS.iter().any(is_it), || {
            let what = object.name().map(|name| format!("builtin {name} policy"));
            let what = what.as_deref().unwrap_or("anonymous token");
            format!("Delete operation not permitted on the {what}")
        })?;
        Ok(Change::Delete(object.kind(), vec![object.id.clone()]))
    }

    /// Resolves links by id or name, checks identities, and drops duplicates.
    fn complete(&self, links: &mut Links, is_local: bool) -> Result<(), String> {
        let lists = [
            (Kind::Policy, &mut links.policies),
            (Kind::Role, &mut links.roles),
        ];
        for (kind, list) in lists {
            let mut seen = std::collections::BTreeSet::new();
            let targets = list.iter().map(|link| self.target(kind, link));
            *list = targets.collect::<Result<_, _>>()?;
            list.retain(|link| seen.insert(link.id.clone()));
        }
        links.templates.iter().try_for_each(check_has_name)?;
        let lists = [
            ("Service identity", &mut links.services),
            ("Node identity", &mut links.nodes),
            ("Templated policy", &mut links.templates),
        ];
        for (what, list) in lists {
            let mut seen = std::collections::BTreeSet::new();
            list.retain(|identity| seen.insert(identity.clone()));
            list.iter()
                .try_for_each(|identity| check_identity(what, identity))?;
        }
        ensure(
            links.nodes.iter().all(|it| !it.datacenters.is_empty()),
            || "Node identity is missing the datacenter field".to_owned(),
        )?;
        let mut scoped = links
            .services
            .iter()
            .filter(|it| !it.datacenters.is_empty());
        scoped.next().filter(|_| is_local).map_or(Ok(()), |it| {
            Err(format!(
                "Service identity {:?} cannot specify a list of datacenters on a local token",
                it.name
            ))
        })
    }

    /// Whether all linked policies and roles exist.
    pub fn has_targets(&self, links: &Links) -> bool {
        let exist = |kind, list: &[Link]| list.iter().all(|it| self.target(kind, it).is_ok());
        exist(Kind::Policy, &links.policies) && exist(Kind::Role, &links.roles)
    }

    fn target(&self, kind: Kind, link: &Link) -> Result<Link, String> {
        let (found, field, value) = if link.id.is_empty() {
            (self.by_name(kind, &link.name), "name", &link.name)
        } else {
            (self.get(kind, &link.id), "ID", &link.id)
        };
        let missing = || format!("No such ACL {} with {field} {value:?}", kind.as_str());
        found.map(link_to).ok_or_else(missing)
    }
}

/// Names the flag for a template that needs a name and has none.
fn check_has_name(Identity { template, name, .. }: &Identity) -> Result<(), String> {
    let needs_name = template::find(template).is_some_and(|found| found.check_name("").is_err());
    if needs_name && name.is_empty() {
        return Err(format!(
            "Templated policy {template:?} is missing the name; add -var=name:NAME"
        ));
    }
    Ok(())
}

fn check_identity(what: &str, Identity { template, name, .. }: &Identity) -> Result<(), String> {
    let unknown = || format!("no such ACL templated policy with Name {template:?}");
    let checked = template::find(template)
        .ok_or_else(unknown)?
        .check_name(name);
    checked.map_err(|why| format!("{what} {name:?} {why}"))
}

fn check_name(kind: Kind, name: &str) -> Result<(), String> {
    let (max, parts, slash) = match kind {
        Kind::Policy => (128, 2, " a single '/',"),
        Kind::Role => (256, 1, ""),
        _ => (128, 1, ""),
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let is_word = |part: &str| !part.is_empty() && part.chars().all(is_allowed);
    let why = if name.is_empty() {
        "no Name is set".to_owned()
    } else if name.len() > max {
        format!("invalid Name. Length must be greater than 0 and less than {max}")
    } else if !name.splitn(parts, '/').all(is_word) {
        format!("invalid Name. Only alphanumeric characters,{slash} '-' and '_' are allowed")
    } else if name.starts_with("builtin/") && !BUILTINS.iter().any(|it| it.name() == Some(name)) {
        "invalid Name. Names cannot be prefixed with 'builtin/'".to_owned()
    } else {
        return Ok(());
    };
    Err(format!("Invalid {}: {why}", title(kind)))
}

fn check_new_token(token: &mut Token, accessor: &str, now: u64) -> Result<(), String> {
    for (field, id) in [
        ("AccessorID", accessor),
        ("SecretID", token.secret.expose()),
    ] {
        ensure(id.parse::<NodeId>().is_ok(), || {
            format!("Invalid Token: {field} - not a valid UUID")
        })?;
        ensure(!id.starts_with(RESERVED), || {
            format!("Invalid Token: {field} - UUIDs with the prefix {RESERVED:?} are reserved")
        })?;
    }
    // An accessor is public, so it must not work as the secret.
    ensure(
        !accessor.eq_ignore_ascii_case(token.secret.expose()),
        || "Invalid Token: AccessorID and SecretID must differ".to_owned(),
    )?;
    ensure(token.auth_method.is_empty(), || {
        "AuthMethod field is disallowed outside of login".to_owned()
    })?;
    token.set_created(now, token.offset_minutes());
    let ttl = token.expires.map(|at| at.saturating_sub(now));
    let ttl = ttl.map_or(TTL_MIN, Duration::from_nanos);
    ensure(ttl >= TTL_MIN, || {
        let ttl = duration::format(ttl);
        format!("ExpirationTime cannot be less than 1m0s in the future (was {ttl})")
    })
}

/// An update may leave the immutable fields out, or repeat them.
fn keep_immutable(token: &mut Token, old: &Token, id: &str) -> Result<(), String> {
    let is_same = token.secret.expose().is_empty() || token.secret == old.secret;
    ensure(is_same, || {
        "Changing a token's SecretID is not permitted".into()
    })?;
    ensure(token.is_local == old.is_local, || {
        format!("Cannot toggle local mode of {id}")
    })?;
    let is_same = token.auth_method.is_empty() || token.auth_method == old.auth_method;
    ensure(is_same, || format!("Cannot change AuthMethod of {id}"))?;
    ensure(
        token.expires.is_none() || token.expires == old.expires,
        || format!("Cannot change expiration time of {id}"),
    )?;
    *token = Token {
        links: std::mem::take(&mut token.links),
        ..old.clone()
    };
    Ok(())
}
