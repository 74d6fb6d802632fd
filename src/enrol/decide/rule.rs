//! One kind of rule, whether it comes from a file, a stored group, a join token or Consul's settings.

use quorate_base::acl::NodeRights;
use quorate_config::{EnrolmentConfig, JoinRule, PlatformRule, TokenRule};
use quorate_state::enrolment::{Digest, Method, Record};

/// Who may enrol, and what it may do then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The id in `method`. Only a rule from a file or a group has one.
    id: Option<String>,
    /// The proof, as the records of its nodes name it.
    pub method: Method,
    /// Where the machine must call from, and what it may be named.
    pub conditions: Option<TokenRule>,
    /// The cloud identity that is the proof, if it is one.
    identity: Option<PlatformRule>,
    pub rights: NodeRights,
    /// The key under which the state keeps the rule's remaining uses and its expiry, if it has any.
    pub uses: Option<Digest>,
}

impl Rule {
    /// A rule that only has a proof.
    pub fn of_method(method: Method) -> Self {
        Self {
            id: None,
            method,
            conditions: None,
            identity: None,
            rights: NodeRights::default(),
            uses: None,
        }
    }

    pub fn of_join_token(key: Digest, rights: NodeRights) -> Self {
        Self {
            rights,
            uses: Some(key),
            ..Self::of_method(Method::JoinToken)
        }
    }

    fn of_setting(rule: &JoinRule) -> Self {
        let id = rule.id();
        Self {
            method: Method::of_rule(&rule.describe(), &id),
            id: Some(id),
            conditions: rule.of_token().cloned(),
            identity: rule.of_platform().cloned(),
            rights: rule.rights().clone(),
            uses: None,
        }
    }

    /// Whether each renewal needs the proof again. An operator can withdraw such a proof elsewhere.
    pub fn demands_proof(&self) -> bool {
        self.identity.is_some() || self.method == Method::AutoEncrypt
    }
}

/// All rules that last. The nodes of spent join tokens share one of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RuleSet(Vec<Rule>);

impl RuleSet {
    pub fn new(settings: &EnrolmentConfig) -> Self {
        let has_jwt = settings.auto_config.authorization.is_some();
        let methods = [
            (Method::JoinToken, settings.secure_join.allow_tokens),
            (Method::AutoConfig, has_jwt),
            (Method::AutoEncrypt, settings.auto_encrypt.allow_tls),
        ];
        let methods = methods.into_iter().filter(|(_, is_on)| *is_on);
        let built_in = methods.map(|(method, _)| Rule::of_method(method));
        let written = settings.secure_join.rules.iter().map(Rule::of_setting);
        Self(written.chain(built_in).collect())
    }

    /// The rule that has admitted a node, unless that was changed or removed since.
    pub fn of(&self, method: &Method) -> Option<&Rule> {
        match method.rule() {
            Some((_, id)) => self.with_id(id?),
            None => self.0.iter().find(|rule| rule.method == *method),
        }
    }

    /// The name of a group is the id of its rule.
    pub fn with_id(&self, id: &str) -> Option<&Rule> {
        self.0.iter().find(|rule| rule.id.as_deref() == Some(id))
    }

    /// The rule that has the lasting token with this digest.
    pub fn of_token(&self, digest: &Digest) -> Option<&Rule> {
        let has_token = |conditions: &TokenRule| conditions.digests.contains(digest);
        let mut rules = self.0.iter();
        rules.find(|rule| rule.conditions.as_ref().is_some_and(has_token))
    }

    /// Whether a rule has admitted the node, and none can do so again.
    pub fn lacks_rule(&self, record: &Record) -> bool {
        record.method.rule().is_some()
            && self.of(&record.method).is_none()
            && self.successors(record).next().is_none()
    }

    /// The rules that may admit a node whose own rule is gone. Only a new proof can tell which one does.
    pub fn successors(&self, record: &Record) -> impl Iterator<Item = &Rule> {
        let fits = |identity: &PlatformRule| {
            identity.describe() == record.method.describe()
                && identity.may_name(record.name.as_str())
        };
        let rules = self.0.iter();
        rules.filter(move |rule| rule.identity.as_ref().is_some_and(fits))
    }
}
