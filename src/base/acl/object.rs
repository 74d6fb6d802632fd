//! The objects that operators manage: policies, tokens, roles, auth methods and binding rules.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Level, Resource, Rule, Secret, template};

/// The id of the policy `global-management`.
pub const MANAGEMENT_ID: &str = "00000000-0000-0000-0000-000000000001";
/// The accessor of the token for requests without one.
pub const ANONYMOUS_ID: &str = "00000000-0000-0000-0000-000000000002";
/// Its secret, which is the same in every cluster.
pub(super) const ANONYMOUS_SECRET: &str = "anonymous";

pub(super) fn builtin_id(number: u8) -> String {
    format!("00000000-0000-0000-0000-{number:012}")
}

/// The type of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    Policy,
    Token,
    Role,
    AuthMethod,
    BindingRule,
}

impl Kind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Policy => "policy",
            Self::Token => "token",
            Self::Role => "role",
            Self::AuthMethod => "auth method",
            Self::BindingRule => "binding rule",
        }
    }
}

/// An object of any kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// A UUID: for a token, its accessor. An auth method has its name instead. Case is ignored.
    pub id: String,
    pub description: String,
    pub body: Body,
    pub create_index: u64,
    pub modify_index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    Policy(Policy),
    Token(Token),
    Role(Role),
    AuthMethod(AuthMethod),
    BindingRule(BindingRule),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    pub name: String,
    /// The rules as the operator wrote them.
    pub text: String,
    /// The parsed rules. They are stored so that all servers agree, whatever their parser does.
    pub rules: Arc<[Rule]>,
    /// Where the policy applies; empty means everywhere.
    pub datacenters: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub secret: Secret,
    pub links: Links,
    pub is_local: bool,
    /// The method of the login that created it; empty for other tokens.
    pub auth_method: String,
    /// Nanoseconds since 1970. See [`Token::offset_minutes`] for the digits below a millisecond.
    pub created: u64,
    /// Nanoseconds since 1970.
    pub expires: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    pub name: String,
    /// Never has roles.
    pub links: Links,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthMethod {
    /// `jwt`, `kubernetes` or `aws-iam`.
    pub kind: String,
    pub display_name: String,
    /// The lifetime of its tokens; zero means no limit.
    pub max_ttl: Duration,
    /// `local`, `global`, or empty for the former.
    pub locality: String,
    /// A JSON object, which may hold credentials.
    pub config: Secret,
}

impl AuthMethod {
    /// Hides the token with which the servers call Kubernetes. It is the only credential in any `config`.
    pub fn hide_credentials(&mut self) {
        let mut config: serde_json::Map<_, _> =
            serde_json::from_str(self.config.expose()).unwrap_or_default();
        for (field, value) in &mut config {
            if crate::types::is_same_field(field, "ServiceAccountJWT") {
                *value = super::HIDDEN.into();
            }
        }
        self.config = serde_json::Value::Object(config)
            .to_string()
            .as_str()
            .into();
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingRule {
    pub auth_method: String,
    pub selector: String,
    /// `service`, `node`, `role`, `policy` or `templated-policy`.
    pub bind_type: String,
    pub bind_name: String,
    /// The variable `Name` of a templated policy.
    pub bind_var: String,
}

/// Where a token or role gets its rules from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Links {
    pub policies: Vec<Link>,
    pub roles: Vec<Link>,
    pub services: Vec<Identity>,
    pub nodes: Vec<Identity>,
    pub templates: Vec<Identity>,
}

/// Names a policy or role. Once stored, only the id counts, so renaming keeps the link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub id: String,
    pub name: String,
}

/// The use of a template.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    pub template: String,
    /// The variable `Name`; empty if the template has none.
    pub name: String,
    /// Where it applies; empty means everywhere.
    pub datacenters: Vec<String>,
}

impl Links {
    pub fn identities(&self) -> impl Iterator<Item = &Identity> {
        let services = self.services.iter();
        services.chain(&self.nodes).chain(&self.templates)
    }
}

impl Identity {
    /// The policy that it stands for; `None` if the template is unknown.
    pub fn policy(&self) -> Option<Object> {
        let rules = template::find(&self.template)?.rules(&self.name);
        let id = format!("{} {}", self.template, self.name);
        let id = id.trim_end();
        let policy = Policy {
            datacenters: self.datacenters.clone(),
            ..Policy::of(&format!("synthetic-policy-{id}"), rules)
        };
        let description = format!(
            "synthetic policy generated from templated policy: {}",
            self.template
        );
        Some(Object::new(id, &description, Body::Policy(policy)))
    }
}

/// Nanoseconds in a millisecond.
const MILLISECOND: u64 = 1_000_000;
/// The last digits of `created` that stand for an offset of zero.
const OFFSET_ZERO: i32 = 500_000;
/// An offset is less than a day.
const OFFSET_MINUTES_MAX: i32 = 24 * 60 - 1;

impl Token {
    /// The offset from UTC with which `expires` was given. Terraform compares the text, and would
    /// replace a token that comes back with another offset.
    ///
    /// The stored type cannot grow while earlier versions read it. So the offset is kept in the
    /// digits of `created` below a millisecond, which the clock leaves zero.
    pub fn offset_minutes(&self) -> i32 {
        let minutes = i32::try_from(self.created % MILLISECOND).unwrap_or(0) - OFFSET_ZERO;
        if minutes.abs() > OFFSET_MINUTES_MAX {
            return 0;
        }
        minutes
    }

    /// Sets the time of creation, to the millisecond, and the offset of `expires`.
    pub fn set_created(&mut self, nanos: u64, offset_minutes: i32) {
        let digits = u64::try_from(OFFSET_ZERO + offset_minutes).ok();
        let digits = digits.filter(|_| offset_minutes != 0).unwrap_or(0);
        self.created = (nanos - nanos % MILLISECOND).saturating_add(digits);
    }

    /// The time of creation in nanoseconds, without the digits of an offset.
    pub fn created_at(&self) -> u64 {
        match self.offset_minutes() {
            0 => self.created,
            _ => self.created - self.created % MILLISECOND,
        }
    }
}

impl Policy {
    fn of(name: &str, rules: Vec<Rule>) -> Self {
        let lines: Vec<String> = rules.iter().map(ToString::to_string).collect();
        Self {
            name: name.to_owned(),
            text: lines.join("\n"),
            rules: rules.into(),
            datacenters: Vec::new(),
        }
    }
}

impl Object {
    /// An object that is not stored yet.
    pub fn new(id: &str, description: &str, body: Body) -> Self {
        Self {
            id: id.to_owned(),
            description: description.to_owned(),
            body,
            create_index: 0,
            modify_index: 0,
        }
    }

    /// The objects that every cluster has without storing them.
    pub fn builtins() -> [Self; 3] {
        let policy = |number, name, description, level| {
            let rules = Resource::ALL.map(|resource| Rule::new(resource, "", level));
            let body = Body::Policy(Policy::of(name, rules.into()));
            Self::new(&builtin_id(number), description, body)
        };
        let anonymous = Token {
            secret: ANONYMOUS_SECRET.into(),
            ..Token::default()
        };
        let all = [
            policy(
                1,
                "global-management",
                "Read and write everything",
                Level::Write,
            ),
            policy(
                2,
                "builtin/global-read-only",
                "Read everything",
                Level::Read,
            ),
            Self::new(ANONYMOUS_ID, "Anonymous Token", Body::Token(anonymous)),
        ];
        all.map(|object| Self {
            create_index: 1,
            modify_index: 1,
            ..object
        })
    }

    pub const fn kind(&self) -> Kind {
        match self.body {
            Body::Policy(_) => Kind::Policy,
            Body::Token(_) => Kind::Token,
            Body::Role(_) => Kind::Role,
            Body::AuthMethod(_) => Kind::AuthMethod,
            Body::BindingRule(_) => Kind::BindingRule,
        }
    }

    /// The name of a policy or role.
    pub fn name(&self) -> Option<&str> {
        match &self.body {
            Body::Policy(Policy { name, .. }) | Body::Role(Role { name, .. }) => Some(name),
            Body::Token(_) | Body::AuthMethod(_) | Body::BindingRule(_) => None,
        }
    }

    pub const fn token(&self) -> Option<&Token> {
        match &self.body {
            Body::Token(token) => Some(token),
            _ => None,
        }
    }

    /// Whether it belongs to all datacenters: a policy, a role, or a token that is not local.
    pub const fn is_global(&self) -> bool {
        match &self.body {
            Body::Policy(_) | Body::Role(_) => true,
            Body::Token(token) => !token.is_local,
            Body::AuthMethod(_) | Body::BindingRule(_) => false,
        }
    }

    /// Whether it is a token or binding rule of the auth method with this name.
    pub fn is_of_method(&self, name: &str) -> bool {
        self.auth_method()
            .is_some_and(|it| it.eq_ignore_ascii_case(name))
    }

    /// Whether it is a token that has expired at this time, in milliseconds since 1970.
    pub fn is_expired(&self, now_ms: u64) -> bool {
        let expires = self.token().and_then(|token| token.expires);
        expires.is_some_and(|at| at / 1_000_000 <= now_ms)
    }

    /// The links of a token or role.
    pub const fn links(&self) -> Option<&Links> {
        match &self.body {
            Body::Token(Token { links, .. }) | Body::Role(Role { links, .. }) => Some(links),
            Body::Policy(_) | Body::AuthMethod(_) | Body::BindingRule(_) => None,
        }
    }

    pub const fn links_mut(&mut self) -> Option<&mut Links> {
        match &mut self.body {
            Body::Token(Token { links, .. }) | Body::Role(Role { links, .. }) => Some(links),
            Body::Policy(_) | Body::AuthMethod(_) | Body::BindingRule(_) => None,
        }
    }

    /// The auth method that a token or binding rule belongs to, and is deleted with.
    pub fn auth_method(&self) -> Option<&str> {
        match &self.body {
            Body::Token(Token { auth_method, .. })
            | Body::BindingRule(BindingRule { auth_method, .. }) => {
                Some(auth_method.as_str()).filter(|name| !name.is_empty())
            }
            Body::Policy(_) | Body::Role(_) | Body::AuthMethod(_) => None,
        }
    }
}
