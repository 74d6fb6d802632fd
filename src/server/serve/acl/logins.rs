//! Turns the proof of an identity into a token, by the binding rules of an auth method.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use quorate_api::login::{Claims, Failure, Verifier};
use quorate_api::{NodeError, overloaded};
use quorate_base::acl::{
    AuthMethod, BindingRule, Body, DENIED, Identity, Kind, Link, Links, NOT_FOUND, Object, Secret,
    Token, template,
};
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_base::types::NodeId;
use quorate_state::acl::Acls;
use tokio::sync::Semaphore;

/// How many logins may wait for the service of one auth method. A login needs no token. Each method
/// has its own room, so that a service which hangs keeps out no login of another.
const PENDING_MAX: usize = 256;

/// Maximum size of a login's `Meta`, which is stored in the token's description.
const META_BYTES_MAX: usize = 4_096;

/// A longer identity is cut, because the leader keeps it in its table of callers.
const IDENTITY_CHARS_MAX: usize = 200;

/// The verifier of each auth method, by the method's name. A verifier caches the issuer's keys.
type Verifiers = HashMap<String, Arc<Cached>>;

#[derive(Debug)]
struct Cached {
    modify_index: u64,
    verifier: Verifier,
    pending: Semaphore,
}

/// A login whose proof is valid.
pub(super) struct Login {
    pub(super) token: Object,
    /// See [`Claims::subject`].
    pub(super) identity: String,
}

/// The logins at the leader.
#[derive(Debug, Default)]
pub(crate) struct Logins {
    verifiers: Mutex<Verifiers>,
}

impl Logins {
    /// Verifies a bearer token, and returns the token to store. `now` is in nanoseconds since 1970.
    pub(super) async fn log_in(
        &self,
        acls: &Acls,
        name: &str,
        bearer: &Secret,
        meta: &BTreeMap<String, String>,
        datacenter: &str,
        now: u64,
    ) -> Result<Login, NodeError> {
        let (object, method) = method_of(acls, name).ok_or_else(|| {
            NodeError::Failed(format!("{NOT_FOUND}: auth method {name:?} not found"))
        })?;
        let mut description = "token created via login".to_owned();
        if !meta.is_empty() {
            description = format!("{description}: {}", serde_json::json!(meta));
        }
        if description.len() > META_BYTES_MAX {
            let text = format!("Meta is larger than {META_BYTES_MAX} bytes");
            return Err(NodeError::Invalid(text));
        }
        let cached = self
            .verifier(acls, object, method)
            .map_err(NodeError::Failed)?;
        let pending = cached.pending.try_acquire();
        let _pending = pending.map_err(|_full| overloaded("too many logins are in progress"))?;
        let claims = cached
            .verifier
            .verify(bearer.expose(), None)
            .await
            .map_err(|failure| {
                NodeError::Failed(match failure {
                    Failure::Refused(why) => format!("{DENIED}: {why}"),
                    Failure::Unavailable(why) | Failure::Throttled(why) => {
                        format!("cannot verify the login: {why}")
                    }
                })
            })?;
        let links = bind_all(acls, &object.id, &claims, datacenter);
        if links == Links::default() {
            let text =
                format!("{DENIED}: no binding rule of {name:?} gives this identity anything");
            return Err(NodeError::Failed(text));
        }
        let ttl = u64::try_from(method.max_ttl.as_nanos()).unwrap_or(u64::MAX);
        let token = Token {
            secret: uuid().as_str().into(),
            links,
            is_local: method.locality != "global",
            auth_method: object.id.clone(),
            created: now,
            expires: (ttl > 0).then(|| now.saturating_add(ttl)),
        };
        Ok(Login {
            token: Object::new(&uuid(), &description, Body::Token(token)),
            identity: claims.subject.chars().take(IDENTITY_CHARS_MAX).collect(),
        })
    }

    fn verifier(
        &self,
        acls: &Acls,
        object: &Object,
        method: &AuthMethod,
    ) -> Result<Arc<Cached>, String> {
        let mut verifiers = lock(&self.verifiers);
        verifiers.retain(|name, cached| {
            acls.get(Kind::AuthMethod, name)
                .is_some_and(|method| method.modify_index == cached.modify_index)
        });
        if let Some(cached) = verifiers.get(&object.id) {
            return Ok(Arc::clone(cached));
        }
        let cached = Arc::new(Cached {
            modify_index: object.modify_index,
            verifier: verifier_of(method)?,
            pending: Semaphore::new(PENDING_MAX),
        });
        verifiers.insert(object.id.clone(), Arc::clone(&cached));
        Ok(cached)
    }
}

pub(super) fn uuid() -> String {
    NodeId::random(rand::random()).to_string()
}

fn method_of<'a>(acls: &'a Acls, name: &str) -> Option<(&'a Object, &'a AuthMethod)> {
    let object = acls.get(Kind::AuthMethod, name)?;
    match &object.body {
        Body::AuthMethod(method) => Some((object, method)),
        _ => None,
    }
}

pub(super) fn verifier_of(method: &AuthMethod) -> Result<Verifier, String> {
    let config = serde_json::from_str(method.config.expose()).unwrap_or_default();
    Verifier::new(&method.kind, &config)
}

/// Adds up what the matching rules of a method bind.
fn bind_all(acls: &Acls, method: &str, claims: &Claims, datacenter: &str) -> Links {
    let mut links = Links::default();
    for object in acls.all(Kind::BindingRule) {
        if let Body::BindingRule(rule) = &object.body
            && rule.auth_method.eq_ignore_ascii_case(method)
            && let Err(error) = bind(acls, rule, claims, datacenter, &mut links)
        {
            warn!(target: "agent.acl", rule = object.id, error, "skipping binding rule");
        }
    }
    links
}

fn bind(
    acls: &Acls,
    rule: &BindingRule,
    claims: &Claims,
    datacenter: &str,
    links: &mut Links,
) -> Result<(), String> {
    if !claims.matches(&rule.selector)? {
        return Ok(());
    }
    let name = claims.interpolate(&rule.bind_name)?.to_lowercase();
    let mut identity = Identity {
        name,
        ..Identity::default()
    };
    let list = match rule.bind_type.as_str() {
        "role" => {
            link(acls.by_name(Kind::Role, &identity.name), &mut links.roles);
            return Ok(());
        }
        "policy" => {
            link(
                acls.by_name(Kind::Policy, &identity.name),
                &mut links.policies,
            );
            return Ok(());
        }
        "service" => {
            template::SERVICE.clone_into(&mut identity.template);
            &mut links.services
        }
        "node" => {
            template::NODE.clone_into(&mut identity.template);
            identity.datacenters.push(datacenter.to_owned());
            &mut links.nodes
        }
        _ => {
            rule.bind_name.clone_into(&mut identity.template);
            identity.name = claims.interpolate(&rule.bind_var)?.to_lowercase();
            &mut links.templates
        }
    };
    let template = template::find(&identity.template).ok_or("its template is unknown")?;
    let checked = template.check_name(&identity.name);
    checked.map_err(|why| format!("{:?} {why}", identity.name))?;
    if !list.contains(&identity) {
        list.push(identity);
    }
    Ok(())
}

/// Links a role or policy. One that does not exist is skipped.
fn link(target: Option<&Object>, links: &mut Vec<Link>) {
    let new = target.filter(|target| links.iter().all(|link| link.id != target.id));
    links.extend(new.map(|target| Link {
        id: target.id.clone(),
        name: String::new(),
    }));
}

/// Checks a binding rule against the claims that its method can give.
pub(super) fn check_binding(acls: &Acls, rule: &BindingRule) -> Result<(), String> {
    let name = &rule.auth_method;
    let (_, method) = method_of(acls, name).ok_or_else(|| match name.as_str() {
        "" => "Invalid Binding Rule: no AuthMethod is set".to_owned(),
        _ => format!("cannot find auth method with name {name:?}"),
    })?;
    let claims = verifier_of(method)?.blank_claims();
    let invalid = |what: &str, why: &str| format!("Invalid Binding Rule: invalid {what}: {why}");
    claims
        .matches(&rule.selector)
        .map_err(|why| invalid("Selector", &why))?;
    let (template, text) = match rule.bind_type.as_str() {
        _ if rule.bind_name.is_empty() => return Err(invalid("BindName", "it is empty")),
        "role" | "policy" => (None, &rule.bind_name),
        "service" => (Some(template::SERVICE), &rule.bind_name),
        "node" => (Some(template::NODE), &rule.bind_name),
        "templated-policy" => (Some(rule.bind_name.as_str()), &rule.bind_var),
        _ => {
            return Err(invalid(
                "BindType",
                "use service, node, role, policy or templated-policy",
            ));
        }
    };
    let fixed = claims
        .interpolate(text)
        .map_err(|why| invalid("BindName", &why))?;
    let Some(template) = template else {
        return Ok(());
    };
    let template =
        template::find(template).ok_or_else(|| invalid("BindName", "no such template"))?;
    // Variables are still empty, so let letters stand in for them.
    let sample = if fixed == *text {
        fixed
    } else {
        format!("a{fixed}a")
    };
    let checked = template.check_name(&sample.to_lowercase());
    checked.map_err(|why| invalid("BindName", &format!("{text:?} {why}")))
}

#[cfg(test)]
mod tests {
    use quorate_api::ErrorKind;
    use quorate_state::Import;

    use super::*;

    #[tokio::test]
    async fn logins_that_wait_for_one_method_leave_room_for_another() {
        let mut import = Import::default();
        for name in ["hung", "other"] {
            let method = AuthMethod {
                kind: "jwt".to_owned(),
                config: r#"{"JWKSURL": "https://issuer.invalid"}"#.into(),
                ..AuthMethod::default()
            };
            import.acl(Object::new(name, "", Body::AuthMethod(method)));
        }
        let (state, logins) = (import.finish(1).unwrap(), Logins::default());
        let (object, method) = method_of(state.acls(), "hung").unwrap();
        let hung = logins.verifier(state.acls(), object, method).unwrap();
        hung.pending.forget_permits(PENDING_MAX);
        // A malformed token is refused without asking its issuer.
        let (bearer, meta) = ("malformed".into(), BTreeMap::new());
        for (name, kind) in [
            ("hung", ErrorKind::Overloaded),
            ("other", ErrorKind::Denied),
        ] {
            let login = logins
                .log_in(state.acls(), name, &bearer, &meta, "dc1", 0)
                .await;
            assert_eq!(login.err().unwrap().kind(), kind);
        }
    }
}
