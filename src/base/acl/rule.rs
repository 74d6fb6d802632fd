//! One rule of a policy.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What a rule is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Resource {
    Acl,
    Agent,
    Event,
    Key,
    Keyring,
    Mesh,
    Node,
    Operator,
    Peering,
    Query,
    Service,
    Session,
}

impl Resource {
    pub const ALL: [Self; 12] = [
        Self::Acl,
        Self::Agent,
        Self::Event,
        Self::Key,
        Self::Keyring,
        Self::Mesh,
        Self::Node,
        Self::Operator,
        Self::Peering,
        Self::Query,
        Self::Service,
        Self::Session,
    ];

    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.as_str() == word)
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Acl => "acl",
            Self::Agent => "agent",
            Self::Event => "event",
            Self::Key => "key",
            Self::Keyring => "keyring",
            Self::Mesh => "mesh",
            Self::Node => "node",
            Self::Operator => "operator",
            Self::Peering => "peering",
            Self::Query => "query",
            Self::Service => "service",
            Self::Session => "session",
        }
    }

    /// Whether its rules have a name, as in `key "a" { ... }`, unlike `operator = "read"`.
    pub const fn is_named(self) -> bool {
        !matches!(
            self,
            Self::Acl | Self::Keyring | Self::Mesh | Self::Operator | Self::Peering
        )
    }
}

/// What a rule allows. Of two rules for the same name, the greater level counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Level {
    Read,
    /// For keys only.
    List,
    Write,
    Deny,
}

impl Level {
    pub fn parse(word: &str) -> Option<Self> {
        let all = [Self::Read, Self::List, Self::Write, Self::Deny];
        let is_it = |it: &Self| it.as_str().eq_ignore_ascii_case(word);
        all.into_iter().find(is_it)
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::List => "list",
            Self::Write => "write",
            Self::Deny => "deny",
        }
    }

    pub(crate) fn includes(self, wanted: Self) -> bool {
        self != Self::Deny && self >= wanted
    }
}

/// A rule. One without a name, such as `operator = "read"`, is a prefix rule for the empty name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub resource: Resource,
    pub is_prefix: bool,
    pub name: String,
    pub level: Level,
}

impl Rule {
    /// The rule for one name. If the name is empty, the rule for all names.
    pub fn new(resource: Resource, name: &str, level: Level) -> Self {
        Self {
            resource,
            is_prefix: name.is_empty(),
            name: name.to_owned(),
            level,
        }
    }
}

impl fmt::Display for Rule {
    /// Writes the rule in HCL, on one line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (resource, level) = (self.resource.as_str(), self.level.as_str());
        if !self.resource.is_named() {
            return write!(f, "{resource} = \"{level}\"");
        }
        let suffix = if self.is_prefix { "_prefix" } else { "" };
        let name = serde_json::Value::from(self.name.as_str());
        write!(f, "{resource}{suffix} {name} {{ policy = \"{level}\" }}")
    }
}
