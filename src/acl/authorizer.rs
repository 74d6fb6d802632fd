//! Decides what the holder of a token may do.
//!
//! 1. All rules of the token are merged. For the same name, `deny` > `write` > `list` > `read`.
//! 2. A rule for the exact name decides, or else the longest prefix, even over a shorter `deny`.
//! 3. Without a rule, the default policy decides. It never grants access to ACLs.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, LazyLock};

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use super::{ANONYMOUS_ID, DENIED, Level, Resource, Rule};
use crate::types::{Loose, Service};

/// `acl.default_policy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DefaultPolicy {
    #[default]
    Allow,
    Deny,
}

impl DefaultPolicy {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
        }
    }
}

/// Whose rights a [`Grant`] describes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Holder {
    /// The token with this accessor.
    Token(Arc<str>),
    /// The agent's recovery token.
    Recovery,
    /// A token that no server could be asked about.
    Unresolved,
}

/// Some rules of a token, and where they come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
    /// For example `policy "web" of role "ops"`.
    pub(crate) origin: String,
    pub(crate) rules: Arc<[Rule]>,
}

/// Everything that decides about the requests of one token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) holder: Holder,
    pub(crate) sources: Vec<Source>,
    /// `None` if ACLs are not enforced.
    pub(crate) default: Option<DefaultPolicy>,
    /// Nanoseconds since 1970.
    pub(crate) expires: Option<u64>,
    pub(crate) has_roles: bool,
    /// The raft index of the last change to any of this.
    pub(crate) index: u64,
}

impl Grant {
    /// A grant without rules.
    pub(crate) const fn new(holder: Holder, default: Option<DefaultPolicy>) -> Self {
        Self {
            holder,
            sources: Vec::new(),
            default,
            expires: None,
            has_roles: false,
            index: 0,
        }
    }

    /// Where a rule comes from.
    pub(crate) fn origin_of(&self, rule: &Rule) -> Option<&str> {
        let source = self.sources.iter().find(|it| it.rules.contains(rule))?;
        Some(&source.origin)
    }
}

/// A missing permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Denial {
    pub(crate) holder: Holder,
    /// The rule that would grant it.
    pub(crate) missing: Rule,
}

impl fmt::Display for Denial {
    /// Uses Consul's words, which its clients look for.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (who, advice) = match &self.holder {
            Holder::Token(accessor) if **accessor == *ANONYMOUS_ID => (
                "anonymous token".to_owned(),
                ". The anonymous token is used implicitly when a request does not specify a token.",
            ),
            Holder::Token(accessor) => (format!("token with AccessorID '{accessor}'"), ""),
            Holder::Recovery => ("the agent recovery token".to_owned(), ""),
            Holder::Unresolved => (
                "no server could check the token, and acl.down_policy".to_owned(),
                ". The token acl.tokens.agent_recovery needs no server.",
            ),
        };
        let rule = &self.missing;
        let (resource, level) = (rule.resource.as_str(), rule.level.as_str());
        write!(f, "{DENIED}: {who} lacks permission '{resource}:{level}'")?;
        if !rule.name.is_empty() {
            write!(f, " on {:?}", rule.name)?;
        }
        f.write_str(advice)
    }
}

type Levels = BTreeMap<Vec<u8>, Level>;

/// The merged rules for one resource.
#[derive(Debug, Default)]
struct Rules {
    exact: Levels,
    prefixes: Levels,
    has_deny: bool,
}

impl Rules {
    fn longest_prefix<'a>(&'a self, mut name: &[u8]) -> Option<(&'a Vec<u8>, &'a Level)> {
        loop {
            let mut before = self.prefixes.range::<[u8], _>((Unbounded, Included(name)));
            let found = before.next_back()?;
            if name.starts_with(found.0) {
                return Some(found);
            }
            // A longer prefix of `name` would sort between `found` and `name`.
            let common = name.iter().zip(found.0).take_while(|(a, b)| a == b);
            name = name.get(..common.count())?;
        }
    }
}

/// The rights of one token.
#[derive(Debug, Clone)]
pub(crate) struct Authorizer {
    holder: Holder,
    rules: Arc<BTreeMap<Resource, Rules>>,
    digest: [u8; 32],
    default: Option<DefaultPolicy>,
    expires: Option<u64>,
    index: u64,
}

/// A rule as `(is_prefix, name, level)`.
type Found<'a> = (bool, &'a [u8], Level);

impl Authorizer {
    pub(crate) fn new(grant: &Grant) -> Self {
        let mut merged: BTreeMap<Resource, Rules> = BTreeMap::new();
        let mut digest = Context::new(&SHA256);
        for rule in grant.sources.iter().flat_map(|source| &*source.rules) {
            let rules = merged.entry(rule.resource).or_default();
            rules.has_deny |= rule.level == Level::Deny;
            let levels = if rule.is_prefix {
                &mut rules.prefixes
            } else {
                &mut rules.exact
            };
            let level = levels.entry(rule.name.clone().into()).or_insert(rule.level);
            *level = rule.level.max(*level);
            // Encoding into a `Vec` cannot fail.
            digest.update(&postcard::to_allocvec(rule).unwrap_or_default());
        }
        Self {
            holder: grant.holder.clone(),
            rules: Arc::new(merged),
            digest: digest.finish().as_ref().try_into().unwrap_or_default(),
            default: grant.default,
            expires: grant.expires,
            index: grant.index,
        }
    }

    /// The rights of everyone while ACLs are not enforced.
    pub(crate) fn unrestricted() -> Arc<Self> {
        static ALL: LazyLock<Arc<Authorizer>> =
            LazyLock::new(|| Arc::new(Authorizer::new(&Grant::new(Holder::Unresolved, None))));
        Arc::clone(&ALL)
    }

    /// The accessor of the token.
    pub(crate) fn accessor(&self) -> Option<&str> {
        match &self.holder {
            Holder::Token(accessor) => Some(accessor),
            Holder::Recovery | Holder::Unresolved => None,
        }
    }

    pub(crate) const fn is_enforced(&self) -> bool {
        self.default.is_some()
    }

    pub(crate) fn is_expired(&self, now_ms: u64) -> bool {
        self.expires.is_some_and(|at| at / 1_000_000 <= now_ms)
    }

    /// The raft index of the last change to these rights.
    pub(crate) const fn index(&self) -> u64 {
        self.index
    }

    /// Equal only for authorizers that decide alike, so that their holders can share results.
    pub(crate) const fn fingerprint(&self) -> ([u8; 32], Option<DefaultPolicy>) {
        (self.digest, self.default)
    }

    /// Under the default policy `allow`, the rights that the token would have under `deny`.
    pub(crate) fn under_deny(&self) -> Option<Self> {
        (self.default == Some(DefaultPolicy::Allow)).then(|| Self {
            default: Some(DefaultPolicy::Deny),
            ..self.clone()
        })
    }

    /// The rule that decides about a name.
    fn find(&self, resource: Resource, name: &str) -> Option<Found<'_>> {
        let rules = self.rules.get(&resource)?;
        let exact = rules.exact.get_key_value(name.as_bytes());
        let (name, level) = exact.or_else(|| rules.longest_prefix(name.as_bytes()))?;
        Some((exact.is_none(), name, *level))
    }

    /// Without a rule of their own, `mesh` and `peering` follow `operator`.
    fn governing(&self, resource: Resource) -> Resource {
        match resource {
            Resource::Mesh | Resource::Peering if !self.rules.contains_key(&resource) => {
                Resource::Operator
            }
            _ => resource,
        }
    }

    /// The rule that decides about a name; `None` if the default policy does.
    pub(crate) fn deciding_rule(&self, resource: Resource, name: &str) -> Option<Rule> {
        let resource = self.governing(resource);
        let (is_prefix, name, level) = self.find(resource, name)?;
        Some(Rule {
            resource,
            is_prefix,
            name: String::from_utf8_lossy(name).into_owned(),
            level,
        })
    }

    fn allows_by_default(&self, resource: Resource) -> bool {
        let allows = |it| it == DefaultPolicy::Allow && resource != Resource::Acl;
        self.default.is_none_or(allows)
    }

    /// Decides one access. The name is empty for a resource that has none.
    pub(crate) fn allows(&self, resource: Resource, wanted: Level, name: &str) -> bool {
        match self.find(self.governing(resource), name) {
            Some((.., level)) => level.includes(wanted),
            None => self.allows_by_default(resource),
        }
    }

    /// Like [`Self::allows`], with the error.
    pub(crate) fn require(
        &self,
        resource: Resource,
        wanted: Level,
        name: &str,
    ) -> Result<(), Denial> {
        if self.allows(resource, wanted, name) {
            return Ok(());
        }
        Err(self.denial(Rule::new(resource, name, wanted)))
    }

    fn denial(&self, missing: Rule) -> Denial {
        let holder = self.holder.clone();
        Denial { holder, missing }
    }

    /// Requires write access to every key that could exist under a prefix.
    pub(crate) fn require_tree(&self, prefix: &str) -> Result<(), Denial> {
        let (rules, start) = (self.rules.get(&Resource::Key), prefix.as_bytes());
        let covers = match rules.and_then(|rules| rules.longest_prefix(start)) {
            Some((_, level)) => *level == Level::Write,
            None => self.allows_by_default(Resource::Key),
        };
        let maps = rules.into_iter().flat_map(|it| [&it.exact, &it.prefixes]);
        let mut below = maps.flat_map(|levels| {
            let after = levels.range::<[u8], _>((Included(start), Unbounded));
            after.take_while(|(name, _)| name.starts_with(start))
        });
        if covers && below.all(|(_, level)| *level == Level::Write) {
            return Ok(());
        }
        Err(self.denial(Rule {
            is_prefix: true,
            ..Rule::new(Resource::Key, prefix, Level::Write)
        }))
    }

    /// Requires what registering this instance takes. A proxy also speaks for its destination.
    pub(crate) fn require_service(&self, service: &Service) -> Result<(), Denial> {
        self.require(Resource::Service, Level::Write, &service.name)?;
        if service.kind != "connect-proxy" {
            return Ok(());
        }
        let proxy = serde_json::from_str(&service.proxy).ok();
        let proxy = proxy.and_then(|proxy| Loose::new(proxy).ok());
        let destination = proxy.and_then(|mut it| it.text("DestinationServiceName").ok());
        let destination = destination.unwrap_or_default();
        self.require(Resource::Service, Level::Write, &destination)
    }

    /// Requires what changing a check takes: access to its service, or else to its node.
    pub(crate) fn require_check(
        &self,
        node: &str,
        service: Option<&Service>,
    ) -> Result<(), Denial> {
        match service {
            Some(service) => self.require(Resource::Service, Level::Write, &service.name),
            None => self.require(Resource::Node, Level::Write, node),
        }
    }

    /// Whether every name of a resource can be read, so that lists need no filter.
    pub(crate) fn reads_all(&self, resource: Resource) -> bool {
        let rules = self.rules.get(&resource);
        let is_covered = rules.is_some_and(|rules| rules.prefixes.contains_key([].as_slice()));
        !rules.is_some_and(|rules| rules.has_deny)
            && (is_covered || self.allows_by_default(resource))
    }

    /// Requires that at least one name of a resource can be read.
    pub(crate) fn require_any(&self, resource: Resource) -> Result<(), Denial> {
        let rules = self.rules.get(&resource).into_iter();
        let mut levels = rules.flat_map(|it| it.exact.values().chain(it.prefixes.values()));
        if levels.any(|level| *level != Level::Deny) {
            return Ok(());
        }
        self.require(resource, Level::Read, "")
    }
}
