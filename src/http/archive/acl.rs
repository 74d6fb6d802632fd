//! Converts the ACL objects of a Consul snapshot, with their ids and secrets.
//!
//! An object with a field that Quorate does not know, such as the `Rules` of a legacy token, is an
//! error. Without the field it might have other rights.

use quorate_api::login::Claims;
use quorate_base::acl::{Body, Kind, Links, MANAGEMENT_ID, Object};
use quorate_config::AclRules;
use quorate_state::State;
use rmpv::Value;

use super::consul::{Outcome, Reader, loose, text};
use super::records::{bytes, field};
use super::report::Report;
use crate::json::acl::{decode, id_field};

/// The seconds from the year 1, where Go's time begins, to 1970.
const SECONDS_TO_1970: i128 = 62_135_596_800;

impl Reader {
    pub(super) fn acl(&mut self, kind: Kind, record: &Value) -> Outcome {
        let id = text(record, id_field(kind));
        let named = |error| format!("the ACL {} {id:?}: {error}", kind.as_str());
        let mut object = object(kind, record).map_err(named)?;
        (object.create_index, object.modify_index) = self.indexes(record);
        self.import.acl(object);
        self.report.imported(match kind {
            Kind::Policy => "ACL policies",
            Kind::Token => "ACL tokens",
            Kind::Role => "ACL roles",
            Kind::AuthMethod => "ACL auth methods",
            Kind::BindingRule => "ACL binding rules",
        });
        Ok(())
    }
}

/// Names the binding rules that no login can match here.
pub(super) fn report_selectors(state: &State, report: &mut Report) {
    for object in state.acls().all(Kind::BindingRule) {
        if let Body::BindingRule(rule) = &object.body
            && let Some(method) = state.acls().get(Kind::AuthMethod, &rule.auth_method)
            && let Body::AuthMethod(method) = &method.body
            && let Some(claims) = Claims::of_method(&method.kind)
            && let Err(why) = claims.matches(&rule.selector)
        {
            let line = format!("{} never matches: {why}", object.id);
            report.different("ACL binding rules", &line);
        }
    }
}

/// Whether a token has rights beside its links. An older Consul gives its first token both the legacy
/// type and the policy that replaces it.
fn is_legacy(token: &Value) -> bool {
    let mut policies = field(token, "Policies").as_array().into_iter().flatten();
    let manages = policies.any(|link| text(link, "ID") == MANAGEMENT_ID);
    !(text(token, "Rules").is_empty() && (manages || text(token, "Type").is_empty()))
}

fn object(kind: Kind, record: &Value) -> Outcome<Object> {
    let mut body = loose(record)?;
    // The API has this time as text. The lifetime was already added to it.
    body.take("ExpirationTime");
    body.take("ExpirationTTL");
    if kind == Kind::Token {
        if is_legacy(record) {
            return Err("it is a legacy token; migrate it in Consul first".into());
        }
        body.take("Type");
    }
    let (mut object, _) = decode(kind, body)?;
    match &mut object.body {
        Body::Policy(policy) => policy.rules = AclRules::parse(&policy.text)?.rules.into(),
        Body::Token(token) if token.secret.expose().is_empty() => {
            return Err("it has no secret".into());
        }
        Body::Token(token) => {
            token.created = time(record, "CreateTime")?.unwrap_or_default();
            // Its last digits must not pass for an offset.
            token.created = token.created_at();
            token.expires = time(record, "ExpirationTime")?;
        }
        Body::Role(_) | Body::AuthMethod(_) | Body::BindingRule(_) => {}
    }
    let mut identities = object.links().into_iter().flat_map(Links::identities);
    if let Some(unknown) = identities.find(|it| it.policy().is_none()) {
        return Err(format!("the template {:?} is unknown", unknown.template).into());
    }
    drop(identities);
    Ok(object)
}

/// Reads a time of Go as nanoseconds since 1970; `None` if it is not set. It is a version byte,
/// big-endian seconds and nanoseconds, and a time zone that is only for display.
fn time(record: &Value, name: &str) -> Outcome<Option<u64>> {
    let value = field(record, name);
    let parts = || {
        let (seconds, rest) = bytes(value).get(1..)?.split_first_chunk()?;
        let nanos = u32::from_be_bytes(*rest.first_chunk()?);
        Some((i64::from_be_bytes(*seconds), nanos))
    };
    match parts() {
        None if !value.is_nil() => Err(format!("{name} is not a time").into()),
        None | Some((0, 0)) => Ok(None),
        Some((seconds, nanos)) => {
            let nanos = (i128::from(seconds) - SECONDS_TO_1970) * 1_000_000_000 + i128::from(nanos);
            Ok(Some(nanos.max(0).try_into().unwrap_or(u64::MAX)))
        }
    }
}
