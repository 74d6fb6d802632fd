//! Decides what the holder of a token may do.
//!
//! 1. All rules of the token are merged. For the same name, `deny` > `write` > `list` > `read`.
//! 2. A rule for the exact name decides, or else the longest prefix, even over a shorter `deny`.
//! 3. Without a rule, the default policy decides. It never grants access to ACLs.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use aws_lc_rs::digest::{Context, SHA256};
use ecow::EcoString;
use serde::{Deserialize, Serialize};

use super::{ANONYMOUS_ID, DENIED, Level, Resource, Rule};
use crate::types::{Loose, Service};

/// What stands for the accessor of the servers' token in the secret file.
pub const SERVER_ACCESSOR: &str = "server";

/// `acl.default_policy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DefaultPolicy {
    #[default]
    Allow,
    Deny,
}

impl DefaultPolicy {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
        }
    }
}

/// Whose rights a [`Grant`] describes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holder {
    /// The token with this accessor.
    Token(Arc<str>),
    /// The agent's recovery token.
    Recovery,
    /// A token that no server could be asked about.
    Unresolved,
}

/// Some rules of a token, and where they come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// For example `policy "web" of role "ops"`.
    pub origin: String,
    pub rules: Arc<[Rule]>,
}

/// Everything that decides about the requests of one token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub(crate) holder: Holder,
    pub sources: Vec<Source>,
    /// `None` if ACLs are not enforced.
    pub default: Option<DefaultPolicy>,
    /// Nanoseconds since 1970.
    pub expires: Option<u64>,
    pub has_roles: bool,
    /// The raft index of the last change to any of this.
    pub index: u64,
}

impl Grant {
    /// The rights of the servers' token in the secret file. It is stored nowhere, so it needs no
    /// leader and outlasts a restore.
    pub fn of_server(default: DefaultPolicy) -> Self {
        let rules = [
            Rule::new(Resource::Node, "", Level::Write),
            Rule::new(Resource::Service, "", Level::Write),
            Rule::new(Resource::Query, "", Level::Read),
        ];
        let (origin, rules) = ("the secret file".to_owned(), rules.into());
        Self {
            sources: vec![Source { origin, rules }],
            ..Self::new(Holder::Token(SERVER_ACCESSOR.into()), Some(default))
        }
    }

    /// A grant without rules.
    pub const fn new(holder: Holder, default: Option<DefaultPolicy>) -> Self {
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
    pub fn origin_of(&self, rule: &Rule) -> Option<&str> {
        let source = self.sources.iter().find(|it| it.rules.contains(rule))?;
        Some(&source.origin)
    }
}

/// A missing permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    pub(crate) holder: Holder,
    /// The rule that would grant it.
    pub missing: Rule,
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

/// A rule after merging. A short name is stored inline.
#[derive(Debug)]
struct Merged {
    resource: Resource,
    is_prefix: bool,
    name: EcoString,
    level: Level,
}

/// Finds the longest of the sorted `prefixes` that `name` begins with.
fn longest_prefix<'a>(prefixes: &'a [Merged], name: &str) -> Option<&'a Merged> {
    let mut name = name.as_bytes();
    loop {
        let after = prefixes.partition_point(|it| it.name.as_bytes() <= name);
        let found = prefixes.get(after.checked_sub(1)?)?;
        let prefix = found.name.as_bytes();
        if name.starts_with(prefix) {
            return Some(found);
        }
        // A longer prefix of `name` would sort between `found` and `name`.
        let common = name.iter().zip(prefix).take_while(|(a, b)| a == b);
        name = name.get(..common.count())?;
    }
}

/// The rights of one token.
#[derive(Debug, Clone)]
pub struct Authorizer {
    holder: Holder,
    /// Sorted by resource, `is_prefix` and name. They lie in one allocation, because among
    /// thousands of tokens every further pointer is a cache miss.
    rules: Arc<[Merged]>,
    /// The resources that have a `deny` rule.
    denied: Vec<Resource>,
    digest: [u8; 32],
    default: Option<DefaultPolicy>,
    expires: Option<u64>,
    index: u64,
}

impl Authorizer {
    pub fn new(grant: &Grant) -> Self {
        let (mut levels, mut denied) = (BTreeMap::new(), Vec::new());
        let mut digest = Context::new(&SHA256);
        for rule in grant.sources.iter().flat_map(|source| &*source.rules) {
            if rule.level == Level::Deny && !denied.contains(&rule.resource) {
                denied.push(rule.resource);
            }
            let subject = (rule.resource, rule.is_prefix, rule.name.as_str());
            let level = levels.entry(subject).or_insert(rule.level);
            *level = rule.level.max(*level);
            // Encoding into a `Vec` cannot fail.
            digest.update(&postcard::to_allocvec(rule).unwrap_or_default());
        }
        let merged = |((resource, is_prefix, name), level)| Merged {
            resource,
            is_prefix,
            name: EcoString::from(name),
            level,
        };
        Self {
            holder: grant.holder.clone(),
            rules: levels.into_iter().map(merged).collect(),
            denied,
            digest: digest.finish().as_ref().try_into().unwrap_or_default(),
            default: grant.default,
            expires: grant.expires,
            index: grant.index,
        }
    }

    /// The rights of everyone while ACLs are not enforced.
    pub fn unrestricted() -> Arc<Self> {
        static ALL: LazyLock<Arc<Authorizer>> =
            LazyLock::new(|| Arc::new(Authorizer::new(&Grant::new(Holder::Unresolved, None))));
        Arc::clone(&ALL)
    }

    /// The accessor of the token.
    pub fn accessor(&self) -> Option<&str> {
        match &self.holder {
            Holder::Token(accessor) => Some(accessor),
            Holder::Recovery | Holder::Unresolved => None,
        }
    }

    /// Whether an enrolled node with these rights answers DNS with its own token.
    pub fn serves_dns(&self) -> bool {
        self.reads_all(Resource::Node) && self.reads_all(Resource::Query)
    }

    pub const fn is_enforced(&self) -> bool {
        self.default.is_some()
    }

    pub fn is_expired(&self, now_ms: impl FnOnce() -> u64) -> bool {
        self.expires.is_some_and(|at| at / 1_000_000 <= now_ms())
    }

    /// The raft index of the last change to these rights.
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// Equal only for authorizers that decide alike, so that their holders can share results.
    pub const fn fingerprint(&self) -> ([u8; 32], Option<DefaultPolicy>) {
        (self.digest, self.default)
    }

    /// Under the default policy `allow`, the rights that the token would have under `deny`.
    pub fn under_deny(&self) -> Option<Self> {
        (self.default == Some(DefaultPolicy::Allow)).then(|| Self {
            default: Some(DefaultPolicy::Deny),
            ..self.clone()
        })
    }

    /// The rules of a resource for exact names, and those for prefixes.
    fn rules(&self, resource: Resource) -> [&[Merged]; 2] {
        let group = |it: &Merged| (it.resource, it.is_prefix);
        [(resource, false), (resource, true)].map(|wanted| {
            let start = self.rules.partition_point(|it| group(it) < wanted);
            let end = self.rules.partition_point(|it| group(it) <= wanted);
            self.rules.get(start..end).unwrap_or_default()
        })
    }

    /// The rule that decides about a name.
    fn find(&self, resource: Resource, name: &str) -> Option<&Merged> {
        let [exact, prefixes] = self.rules(self.governing(resource));
        match exact.binary_search_by(|it| it.name.as_str().cmp(name)) {
            Ok(at) => exact.get(at),
            Err(_) => longest_prefix(prefixes, name),
        }
    }

    /// Without a rule of their own, `mesh` and `peering` follow `operator`.
    fn governing(&self, resource: Resource) -> Resource {
        match resource {
            Resource::Mesh | Resource::Peering if matches!(self.rules(resource), [[], []]) => {
                Resource::Operator
            }
            _ => resource,
        }
    }

    /// The rule that decides about a name; `None` if the default policy does.
    pub fn deciding_rule(&self, resource: Resource, name: &str) -> Option<Rule> {
        self.find(resource, name).map(|found| Rule {
            resource: found.resource,
            is_prefix: found.is_prefix,
            name: found.name.to_string(),
            level: found.level,
        })
    }

    fn allows_by_default(&self, resource: Resource) -> bool {
        let allows = |it| it == DefaultPolicy::Allow && resource != Resource::Acl;
        self.default.is_none_or(allows)
    }

    /// Decides one access. The name is empty for a resource that has none.
    pub fn allows(&self, resource: Resource, wanted: Level, name: &str) -> bool {
        match self.find(resource, name) {
            Some(found) => found.level.includes(wanted),
            None => self.allows_by_default(resource),
        }
    }

    /// Like [`Self::allows`], with the error.
    pub fn require(&self, resource: Resource, wanted: Level, name: &str) -> Result<(), Denial> {
        if self.allows(resource, wanted, name) {
            return Ok(());
        }
        Err(self.denial(Rule::new(resource, name, wanted)))
    }

    pub fn denial(&self, missing: Rule) -> Denial {
        let holder = self.holder.clone();
        Denial { holder, missing }
    }

    /// Decides one access to every key that could exist under a prefix.
    pub fn allows_tree(&self, wanted: Level, prefix: &str) -> bool {
        let [_, prefixes] = self.rules(Resource::Key);
        let covers = match longest_prefix(prefixes, prefix) {
            Some(found) => found.level.includes(wanted),
            None => self.allows_by_default(Resource::Key),
        };
        let mut below = self.key_rules_below(prefix);
        covers && below.all(|rule| rule.level.includes(wanted))
    }

    /// Requires write access to every key that could exist under a prefix.
    pub fn require_tree(&self, prefix: &str) -> Result<(), Denial> {
        if self.allows_tree(Level::Write, prefix) {
            return Ok(());
        }
        Err(self.denial(Rule {
            is_prefix: true,
            ..Rule::new(Resource::Key, prefix, Level::Write)
        }))
    }

    /// The rules for keys whose names begin with `prefix`.
    fn key_rules_below(&self, prefix: &str) -> impl Iterator<Item = &Merged> {
        self.rules(Resource::Key)
            .into_iter()
            .flat_map(move |rules| {
                let start = rules.partition_point(|it| it.name.as_str() < prefix);
                let after = rules.iter().skip(start);
                after.take_while(move |it| it.name.starts_with(prefix))
            })
    }

    /// Whether the same rule, or none, decides about every key that begins with `prefix`.
    pub fn treats_keys_alike(&self, prefix: &str) -> bool {
        let mut below = self.key_rules_below(prefix);
        below.all(|it| it.is_prefix && it.name.len() == prefix.len())
    }

    /// Requires what registering this instance takes. A proxy also speaks for its destination.
    pub fn require_service(&self, service: &Service) -> Result<(), Denial> {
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
    pub fn require_check(&self, node: &str, service: Option<&Service>) -> Result<(), Denial> {
        match service {
            Some(service) => self.require(Resource::Service, Level::Write, &service.name),
            None => self.require(Resource::Node, Level::Write, node),
        }
    }

    /// Whether every name of a resource can be read, so that lists need no filter.
    pub fn reads_all(&self, resource: Resource) -> bool {
        let [_, prefixes] = self.rules(resource);
        let is_covered = prefixes.first().is_some_and(|it| it.name.is_empty());
        !self.denied.contains(&resource) && (is_covered || self.allows_by_default(resource))
    }

    /// Whether anything at all can be written.
    pub fn writes_anything(&self) -> bool {
        let by_default = |resource| self.allows(resource, Level::Write, "");
        self.rules.iter().any(|rule| rule.level == Level::Write)
            || Resource::ALL.into_iter().any(by_default)
    }

    pub fn has_any_right(&self) -> bool {
        let mut resources = Resource::ALL.into_iter();
        resources.any(|resource| self.require_any(resource).is_ok())
    }

    /// Requires that at least one name of a resource can be read.
    pub fn require_any(&self, resource: Resource) -> Result<(), Denial> {
        let mut rules = self.rules(resource).into_iter().flatten();
        if rules.any(|it| it.level != Level::Deny) {
            return Ok(());
        }
        self.require(resource, Level::Read, "")
    }
}
