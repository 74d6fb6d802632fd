//! The settings by which a client gets its certificate, and by which servers admit it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_base::acl::{NodeRights, Secret};
use quorate_base::types::{JoinTokenText, Loose, LooseError};
use serde_json::Value;

use super::macros::words;
use super::{Texts, TokenRule};

/// The blocks `auto_encrypt`, `auto_config` and `secure_join`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EnrolmentConfig {
    pub auto_encrypt: AutoEncrypt,
    pub auto_config: AutoConfig,
    pub secure_join: SecureJoin,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AutoEncrypt {
    pub(crate) tls: bool,
    pub allow_tls: bool,
    pub dns_san: Vec<String>,
    pub ip_san: Vec<IpAddr>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AutoConfig {
    pub enabled: bool,
    pub intro_token: Option<Secret>,
    pub intro_token_file: Option<PathBuf>,
    pub server_addresses: Texts,
    pub dns_sans: Vec<String>,
    pub ip_sans: Vec<IpAddr>,
    pub authorization: Option<Authorization>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct SecureJoin {
    pub(crate) enabled: bool,
    pub ca_digests: CaDigests,
    /// Whether the client has no `node_name`, and so takes the name that the servers offer.
    pub takes_name: bool,
    pub platform: Option<Platform>,
    pub audience: Option<String>,
    pub azure_client_id: Option<String>,
    pub aws_instance_role: bool,
    pub kubernetes_token_file: Option<PathBuf>,
    pub token: Option<JoinTokenText>,
    pub token_file: Option<PathBuf>,
    pub allow_tokens: bool,
    pub rules: Vec<JoinRule>,
    pub certificate_ttl: Option<Duration>,
}

/// The SHA-256 digests of the certificates of the servers' CAs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CaDigests(pub Vec<[u8; 32]>);

/// Parses SHA-256 digests that are separated by commas.
pub(super) fn parse_digests(text: &str) -> Option<Vec<[u8; 32]>> {
    let digest = |word: &str| {
        let digits = word.trim().strip_prefix("sha256:")?;
        let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes());
        <[u8; 32]>::try_from(bytes.ok()?).ok()
    };
    text.split(',').map(digest).collect()
}

impl CaDigests {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        parse_digests(text).map(Self).ok_or(
            "is not sha256: and 64 hex digits; `quorate secure-join show ca-digest` prints it",
        )
    }
}

/// How a client proves that it may enrol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProofKind {
    AclToken,
    IntroToken,
    JoinToken,
    Platform,
}

impl EnrolmentConfig {
    /// `None` if this agent does not enrol.
    pub fn proof_kind(&self) -> Option<ProofKind> {
        let it = &self.secure_join;
        let kinds = [
            (
                it.token.is_some() || it.token_file.is_some(),
                ProofKind::JoinToken,
            ),
            (it.enabled, ProofKind::Platform),
            (self.auto_config.enabled, ProofKind::IntroToken),
            (self.auto_encrypt.tls, ProofKind::AclToken),
            (!it.ca_digests.0.is_empty(), ProofKind::Platform),
        ];
        kinds
            .into_iter()
            .find_map(|(is_on, kind)| is_on.then_some(kind))
    }

    /// Whether this agent admits others by some method.
    pub const fn admits_nodes(&self) -> bool {
        self.auto_encrypt.allow_tls
            || self.auto_config.authorization.is_some()
            || self.secure_join.admits_nodes()
    }
}

/// The longest life of a node certificate, and the default, as in Consul. A replaced CA is trusted
/// for this long.
pub(super) const CERTIFICATE_TTL_MAX: Duration = Duration::from_hours(72);

impl SecureJoin {
    pub fn certificate_ttl(&self) -> Duration {
        self.certificate_ttl.unwrap_or(CERTIFICATE_TTL_MAX)
    }

    pub const fn admits_nodes(&self) -> bool {
        self.allow_tokens || !self.rules.is_empty()
    }

    pub fn platform_rules(&self) -> impl Iterator<Item = &PlatformRule> {
        self.rules.iter().filter_map(JoinRule::of_platform)
    }

    pub fn token_rules(&self) -> impl Iterator<Item = &TokenRule> {
        self.rules.iter().filter_map(JoinRule::of_token)
    }

    /// Whether a rule admits the machines of a provider's list.
    pub fn lists_machines(&self) -> bool {
        self.token_rules().any(|rule| rule.machines.is_some())
    }
}

/// The block `auto_config.authorization.static`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authorization {
    /// The settings of a `jwt` auth method.
    pub jwt: Value,
    pub assertions: Vec<String>,
    pub allow_reuse: bool,
    /// A condition that is given but empty, so that every JWT would meet it.
    pub(super) empty_condition: Option<&'static str>,
}

impl Authorization {
    /// Parses `auto_config.authorization`; `None` if it is not enabled.
    pub(super) fn parse(block: Value) -> Result<Option<Self>, LooseError> {
        let mut block = Loose::new(block)?;
        let mut it = block.object("static")?.unwrap_or_default();
        let is_empty = |name: &&str| {
            let texts = it.clone().texts(name).unwrap_or_default();
            it.has(name) && (texts.is_empty() || texts.iter().any(|it| it.trim().is_empty()))
        };
        let conditions = ["claim_assertions", "bound_issuer", "bound_audiences"];
        let empty_condition = conditions.into_iter().find(is_empty);
        let (assertions, allow_reuse) = (it.texts("claim_assertions")?, it.flag("allow_reuse")?);
        let jwt = it.remaining().map(|(name, value)| (name, value.clone()));
        Ok(block.flag("enabled")?.then(|| Self {
            jwt: jwt.collect(),
            assertions,
            allow_reuse,
            empty_condition,
        }))
    }
}

words! {
    /// A platform that gives its machines an identity. The words are those of the providers.
    Platform {
        Aws = "aws",
        Azure = "azure",
        Gce = "gce",
        Kubernetes = "k8s",
    }
}

impl Platform {
    pub fn parse(word: &str) -> Result<Self, &'static str> {
        let found = Self::from_word(word).filter(|platform| platform.as_str() == word);
        found.ok_or("is not one of the platforms aws, azure, gce and k8s")
    }

    /// The claims that a rule must name. With fewer, it would admit strangers.
    pub const fn claims(self) -> &'static [&'static str] {
        match self {
            Self::Aws => &["account", "role"],
            Self::Azure => &["tenant", "subscription", "object_id"],
            Self::Gce => &["project", "service_account"],
            Self::Kubernetes => &["namespace", "service_account"],
        }
    }

    pub(super) const fn options(self) -> &'static [&'static str] {
        match self {
            Self::Aws => &["partition", "sts_endpoint"],
            // Rules of version 0.3 have the last two, and must not keep a server from starting.
            Self::Azure => &[
                "audience",
                "issuer",
                "ca_file",
                "resource_group",
                "scale_set",
            ],
            Self::Gce => &["audience", "issuer", "public_key_file"],
            Self::Kubernetes => &["audience", "host", "ca_file", "token_file"],
        }
    }
}

/// Whether tokens for this audience give rights at the platform itself, or are held by every pod.
pub(crate) fn is_platform_audience(audience: &str) -> bool {
    let host = audience.trim_start_matches("https://").split('/').next();
    let host = host.unwrap_or_default().to_ascii_lowercase();
    let domains = [
        ".azure.com",
        ".azure.net",
        ".windows.net",
        ".microsoft.com",
        ".usgovcloudapi.net",
        ".chinacloudapi.cn",
    ];
    // The application id of Azure Resource Manager, which is an audience too.
    host == "797f4846-ba00-4fd7-ba43-dac1f8f63013"
        || host.starts_with("kubernetes.default")
        || domains.iter().any(|it| host.ends_with(it))
}

/// An entry of `secure_join.rules`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JoinRule {
    Platform(PlatformRule),
    Token(TokenRule),
}

impl JoinRule {
    pub fn parse(block: Value) -> Result<Self, String> {
        let block = Loose::new(block).map_err(|error| error.to_string())?;
        if !block.has("platform") && TokenRule::FIELDS.iter().any(|name| block.has(name)) {
            return TokenRule::parse(block).map(Self::Token);
        }
        PlatformRule::parse(block).map(Self::Platform)
    }

    pub const fn of_platform(&self) -> Option<&PlatformRule> {
        match self {
            Self::Platform(rule) => Some(rule),
            Self::Token(_) => None,
        }
    }

    pub const fn of_token(&self) -> Option<&TokenRule> {
        match self {
            Self::Platform(_) => None,
            Self::Token(rule) => Some(rule),
        }
    }

    pub const fn rights(&self) -> &NodeRights {
        match self {
            Self::Platform(rule) => &rule.rights,
            Self::Token(rule) => &rule.rights,
        }
    }

    /// What the records of the rule's nodes know it by.
    pub fn id(&self) -> String {
        match self {
            Self::Platform(rule) => rule.id(),
            Self::Token(rule) => rule.group.clone(),
        }
    }

    /// Stands for all fields except the grants, so that servers can compare their rules.
    pub fn conditions(&self) -> String {
        match self {
            Self::Platform(rule) => rule.id(),
            Self::Token(rule) => rule.conditions(),
        }
    }

    /// Whether one machine could belong to either rule.
    pub fn clashes_with(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Token(one), Self::Token(other)) => one.clashes_with(other),
            (Self::Platform(one), Self::Platform(other)) => {
                let [own, theirs] = [one, other].map(PlatformRule::name_start);
                one.describe() == other.describe()
                    && (own.starts_with(&theirs) || theirs.starts_with(&own))
            }
            _ => false,
        }
    }

    /// What the rule demands of a machine, for people. It has no credentials.
    pub fn demands(&self) -> String {
        match self {
            Self::Platform(rule) => {
                let named = |field| Some(format!(" {field}={}", rule.get(field)?));
                let name = named("name").or_else(|| named("name_prefix"));
                rule.describe() + &name.unwrap_or_default()
            }
            Self::Token(rule) => rule.demands(),
        }
    }

    pub fn describe(&self) -> String {
        match self {
            Self::Platform(rule) => rule.describe(),
            Self::Token(rule) => format!("lasting token group={}", rule.group),
        }
    }
}

/// Takes a text out of a rule. An empty one would lift its condition, or choose another issuer.
pub(super) fn rule_field(block: &mut Loose, name: &str) -> Result<String, String> {
    match (block.has(name), block.text(name)) {
        (true, Ok(text)) if text.trim().is_empty() => {
            Err(format!("`{name}` is empty; give it a value, or remove it"))
        }
        (_, text) => text.map_err(|error| error.to_string()),
    }
}

/// A rule that admits the machines with a cloud identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlatformRule {
    pub platform: Platform,
    pub rights: NodeRights,
    fields: BTreeMap<&'static str, String>,
}

impl PlatformRule {
    fn parse(mut block: Loose) -> Result<Self, String> {
        let rights = NodeRights::take_from(&mut block)?;
        let mut text = |name| rule_field(&mut block, name);
        let platform = Platform::parse(&text("platform")?);
        let platform = platform.map_err(|reason| format!("`platform` {reason}"))?;
        let names = [
            platform.claims(),
            platform.options(),
            &["name", "name_prefix"],
        ];
        let fields = names
            .concat()
            .into_iter()
            .map(|name| Ok((name, text(name)?)));
        let fields = fields.collect::<Result<_, String>>()?;
        if let Some(name) = block.left().next() {
            return Err(format!("`{name}` is unknown for {}", platform.as_str()));
        }
        let rule = Self {
            platform,
            rights,
            fields,
        };
        rule.check().map(|()| rule)
    }

    fn check(&self) -> Result<(), String> {
        // It admits nobody: see `flaw`.
        if self.get("resource_group").is_some() {
            return Ok(());
        }
        let is_open = |name: &&&str| self.get(name).is_none_or(|it| it.contains('*'));
        if let Some(name) = self.platform.claims().iter().find(is_open) {
            return Err(format!(
                "without an exact `{name}` it would admit strangers"
            ));
        }
        let needs_audience = matches!(self.platform, Platform::Azure | Platform::Kubernetes);
        let has = |name| self.get(name).is_some();
        let problem = if self
            .get("audience")
            .map_or(needs_audience, is_platform_audience)
        {
            "it needs an `audience` that only this cluster uses"
        } else if has("name") && has("name_prefix") {
            "`name` and `name_prefix` exclude each other"
        } else {
            return Ok(());
        };
        Err(problem.to_owned())
    }

    /// The value of a field; `None` if it is empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        let value = self.fields.get(name).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    /// The name that the rule gives to a machine, as a template.
    pub fn name_template(&self) -> String {
        let prefixed = || {
            format!(
                "{}${{instance_name}}",
                self.get("name_prefix").unwrap_or_default()
            )
        };
        self.get("name").map_or_else(prefixed, str::to_owned)
    }

    /// How all names of the rule begin, in lower case.
    fn name_start(&self) -> String {
        let template = self.name_template().to_lowercase();
        template.split("${").next().unwrap_or_default().to_owned()
    }

    /// Whether a node name has the beginning and the end that the rule demands.
    pub fn may_name(&self, name: &str) -> bool {
        let (template, name) = (self.name_template().to_lowercase(), name.to_lowercase());
        name.starts_with(&self.name_start())
            && name.ends_with(template.rsplit('}').next().unwrap_or_default())
    }

    /// Identifies what the rule demands of a machine: all fields except the grants. Records store it,
    /// so the encoding must not change.
    pub fn id(&self) -> String {
        let given = self.fields.iter().filter(|(_, value)| !value.is_empty());
        let text = given.fold(self.platform.as_str().to_owned(), |text, (name, value)| {
            format!("{text} {name} {} {value}", value.len())
        });
        data_encoding::HEXLOWER.encode(&quorate_base::tls::sha256(text.as_bytes()))
    }

    /// Names the rule by its claims, as in `aws account=1 role=web`.
    pub fn describe(&self) -> String {
        let claim = |text, name| format!("{text} {name}={}", self.get(name).unwrap_or_default());
        let claims = self.platform.claims().iter().copied();
        claims.fold(self.platform.as_str().to_owned(), claim)
    }
}
