//! Verifies a proof, and matches its claims and the requested name with the servers' rules.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use quorate_api::login::{Claims, Failure, Verifier};
use quorate_base::log::error;
use quorate_base::tls::sha256;
use quorate_base::types::NodeName;
use quorate_config::{
    Authorization, Config, EnrolmentConfig, JoinRule, Platform, PlatformRule, azure_application,
};
use quorate_state::enrolment::{Digest, Method};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::decide::Admitted;
use super::inventory::Inventory;
use super::proof::AUDIENCE;
use super::remedy;

/// Where a pod finds the credentials of its service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Why a joiner is not admitted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Denial {
    /// What the joiner learns.
    pub(super) failure: Failure,
    /// What only the log shows: the content of the rules.
    pub(super) detail: Box<str>,
    /// A name under which a rule would admit the joiner.
    pub(super) other_name: Option<NodeName>,
    /// Whether the proof was not the problem: the servers could not commit the enrolment.
    pub(super) lacks_quorum: bool,
    /// What heals it, if the cause is known.
    pub(super) remedy: Option<String>,
    /// Whether nothing is wrong, and the joiner only waits for the next list of its group.
    #[serde(skip)]
    pub(super) is_waiting: bool,
    /// When the joiner should come back.
    #[serde(skip)]
    pub(super) retry_after: Option<Duration>,
}

impl Denial {
    pub(super) fn with_remedy(mut self, remedy: impl Into<String>) -> Self {
        self.remedy = Some(remedy.into());
        self
    }
}

impl From<Failure> for Denial {
    fn from(failure: Failure) -> Self {
        Self {
            failure,
            detail: Box::default(),
            other_name: None,
            lacks_quorum: false,
            remedy: None,
            is_waiting: false,
            retry_after: None,
        }
    }
}

pub(super) fn refused(reason: impl Into<String>) -> Denial {
    Failure::Refused(reason.into()).into()
}

#[derive(Debug, Clone)]
pub struct Rules {
    /// Rules with equal settings share a verifier, so that a proof is verified once.
    pub(super) groups: Vec<Group>,
    pub(super) intro: Option<(Arc<Verifier>, Authorization)>,
    pub(super) token_groups: Vec<Arc<Inventory>>,
}

#[derive(Debug, Clone)]
pub(super) struct Group {
    pub(super) platform: Platform,
    config: Value,
    pub(super) verifier: Arc<Verifier>,
    rules: Vec<PlatformRule>,
}

impl Group {
    /// What a proof that this group has verified shows for a rule's field.
    fn shown(&self, identity: &Identity, field: &str) -> String {
        let is_of_verifier = ["audience", "sts_endpoint", "issuer"].contains(&field);
        let rule = self.rules.first().filter(|_| is_of_verifier);
        // The joiner gets this text too, and a URL may hold a password.
        let is_public = |value: &&str| field == "audience" || !value.contains('@');
        let own = rule.and_then(|rule| rule.get(field)).filter(is_public);
        own.unwrap_or_else(|| identity.claims.get(field)).to_owned()
    }
}

impl Rules {
    /// # Errors
    /// A rule of `secure_join` cannot be used.
    pub fn new(config: &Config) -> Result<Self, String> {
        let settings = &config.enrolment;
        let authorization = settings.auto_config.authorization.clone();
        let mut rules = Self {
            groups: Vec::new(),
            intro: authorization.and_then(with_verifier),
            token_groups: Vec::new(),
        };
        for rule in &settings.secure_join.rules {
            rules.add(rule, config, None)?;
        }
        Ok(rules)
    }

    /// Adds a rule after the others. If `earlier` has it too, its lookups keep their pace.
    pub(super) fn add(
        &mut self,
        rule: &JoinRule,
        config: &Config,
        earlier: Option<&Self>,
    ) -> Result<(), String> {
        match rule {
            JoinRule::Token(rule) => {
                let mut known = earlier.iter().flat_map(|rules| &rules.token_groups);
                let known = known.find(|inventory| inventory.rule == *rule).cloned();
                let new = || Inventory::new(rule.clone(), config.cloud.provider_dir.clone()).into();
                self.token_groups.push(known.unwrap_or_else(new));
            }
            // Loading the configuration has warned about it.
            JoinRule::Platform(rule)
                if rule.platform == Platform::Azure && rule.flaw().is_some() => {}
            JoinRule::Platform(rule) => {
                let config = verifier_config(rule).map_err(|why| invalid(rule, &why))?;
                let (verifier, config) = (verifier(rule, &config)?, config.1);
                match self.groups.iter_mut().find(|group| group.config == config) {
                    Some(group) => group.rules.push(rule.clone()),
                    None => self.groups.push(Group {
                        platform: rule.platform,
                        config,
                        verifier: Arc::new(verifier),
                        rules: vec![rule.clone()],
                    }),
                }
            }
        }
        Ok(())
    }

    pub(super) fn token_group(&self, name: &str) -> Option<&Inventory> {
        let mut groups = self.token_groups.iter().map(Arc::as_ref);
        groups.find(|group| group.rule.group == name)
    }

    /// Like [`Self::new`], but skips the rules whose files only a server may have.
    pub fn validate(settings: &EnrolmentConfig) -> Result<(), String> {
        settings.secure_join.platform_rules().try_for_each(|rule| {
            verifier_config(rule).map_or(Ok(()), |config| verifier(rule, &config).map(drop))
        })
    }

    /// Checks the JWT of `auto_config`. `name` must have no characters that end a quoted string.
    pub(super) async fn check_intro(&self, jwt: &str, name: &str) -> Result<Admitted, Denial> {
        let rule = self.intro.as_ref();
        let (verifier, rule) = rule.ok_or_else(|| refused("auto_config is not enabled"))?;
        let claims = verifier.verify(jwt, None).await?;
        for assertion in &rule.assertions {
            let selector = assertion.replace("${segment}", "");
            let selector = selector
                .replace("${partition}", "default")
                .replace("${node}", name);
            let verdict = claims.matches(&selector);
            if verdict != Ok(true) {
                let why = verdict.err().unwrap_or_else(|| "false".to_owned());
                return Err(Denial {
                    detail: format!("{selector}: {why}").into(),
                    ..refused("the JWT fails a claim assertion")
                });
            }
        }
        let proof = (!rule.allow_reuse).then(|| digest_of(jwt));
        let instance = proof.map(|digest| format!("jwt {}", HEXLOWER.encode(&digest)));
        Ok(Admitted {
            method: Method::AutoConfig,
            instance: instance.unwrap_or_default(),
            proof,
        })
    }

    /// Checks the proof of a platform. The first rule that matches admits.
    pub(super) async fn check_platform(
        &self,
        (platform, bearer): (Platform, &str),
        challenge: &str,
        name: &str,
    ) -> Result<Admitted, Denial> {
        let challenge = (platform != Platform::Kubernetes).then_some(challenge);
        let mut denial = refused(format!("no rule is for {}", platform.as_str()))
            .with_remedy(remedy::add_rule(platform, |_| String::new()));
        let (mut unavailable, mut mismatches) = (None, Vec::new());
        let mut other_name = None;
        for group in self.groups.iter().filter(|it| it.platform == platform) {
            let claims = group.verifier.verify(bearer, challenge).await;
            let identity = match claims.and_then(|claims| Identity::new(platform, claims)) {
                Ok(identity) => identity,
                Err(failure) => {
                    if !failure.is_refusal() {
                        unavailable = Some(remedy::unverified(platform, failure));
                    } else if mismatches.is_empty() {
                        denial = failure.into();
                    }
                    continue;
                }
            };
            for rule in &group.rules {
                let Some(mismatch) = identity.mismatch(rule, name) else {
                    return Ok(Admitted {
                        method: Method::of_rule(&rule.describe(), &rule.id()),
                        instance: identity.instance,
                        proof: challenge.is_none().then(|| digest_of(bearer)),
                    });
                };
                other_name = other_name.or_else(|| identity.name_by(rule));
                mismatches.push(format!("{}: {mismatch}", rule.describe()));
            }
            let remedy = other_name.as_ref().map_or_else(
                || remedy::add_rule(platform, |field| group.shown(&identity, field)),
                |admitted: &NodeName| remedy::rename(name, admitted.as_str()),
            );
            denial = refused(format!("no rule admits {} as {name}", identity.describe()))
                .with_remedy(remedy);
        }
        (denial.detail, denial.other_name) = (mismatches.join("; ").into(), other_name);
        Err(unavailable.unwrap_or(denial))
    }
}

/// Earlier versions ignored `auto_config.authorization`, so it must not keep a server from starting.
fn with_verifier(authorization: Authorization) -> Option<(Arc<Verifier>, Authorization)> {
    let verifier = Verifier::for_enrolment("jwt", &authorization.jwt).inspect_err(|error| {
        error!(
            error,
            "auto_config.authorization is invalid and admits nobody"
        );
    });
    Some((Arc::new(verifier.ok()?), authorization))
}

/// Leaves out the signature, of which some algorithms allow several forms.
fn digest_of(jwt: &str) -> Digest {
    let (signed, _) = jwt.trim().rsplit_once('.').unwrap_or_default();
    sha256(signed.as_bytes())
}

fn invalid(rule: &PlatformRule, reason: &str) -> String {
    format!("secure_join.rules: {}: {reason}", rule.describe())
}

/// Creates a rule's verifier, and checks that the rule's `name` uses only its claims.
fn verifier(rule: &PlatformRule, (kind, config): &(&str, Value)) -> Result<Verifier, String> {
    let verifier = Verifier::for_enrolment(kind, config).map_err(|it| invalid(rule, &it))?;
    let mut blank = verifier.blank_claims();
    for claim in rule.platform.claims().iter().chain(&["instance_name"]) {
        blank.set(claim, "");
    }
    let name = blank.interpolate(rule.get("name").unwrap_or_default());
    name.map(|_| verifier).map_err(|it| invalid(rule, &it))
}

fn read(path: &str) -> Result<String, String> {
    match std::fs::read_to_string(path) {
        // Without a CA of its own, a verifier trusts the system's.
        Ok(text) if text.trim().is_empty() => Err(format!("read {path}: the file is empty")),
        read => read.map_err(|error| format!("read {path}: {error}")),
    }
}

/// Accepts tokens of version 1 and 2. The latter have only the application's id as their audience.
fn azure_config(rule: &PlatformRule, audience: &str) -> Result<Value, String> {
    let tenant = rule.get("tenant").unwrap_or_default().to_lowercase();
    let public = [
        format!("https://sts.windows.net/{tenant}/"),
        format!("https://login.microsoftonline.com/{tenant}/v2.0"),
    ];
    Ok(json!({
        "Issuers": rule.get("issuer").map_or_else(|| json!(public), |it| json!([it])),
        "Audiences": [audience, azure_application(audience).unwrap_or(audience).to_lowercase()],
        "CACert": rule.get("ca_file").map(read).transpose()?,
    }))
}

/// The type and configuration of the auth method that verifies proofs for a rule.
fn verifier_config(rule: &PlatformRule) -> Result<(&'static str, Value), String> {
    let audience = rule.get("audience").unwrap_or(AUDIENCE);
    let jwt = |issuer: &str, mappings: Value| {
        json!({
            "OIDCDiscoveryURL": rule.get("issuer").unwrap_or(issuer),
            "BoundAudiences": [audience],
            "ClaimMappings": mappings,
        })
    };
    Ok(match rule.platform {
        Platform::Aws => (
            "aws-iam",
            json!({ "STSEndpoint": rule.get("sts_endpoint") }),
        ),
        Platform::Azure => ("azure", azure_config(rule, audience)?),
        Platform::Gce => {
            let mappings = json!({
                "email": "service_account",
                "/google/compute_engine/project_id": "project",
                "/google/compute_engine/instance_id": "id",
                "/google/compute_engine/instance_name": "name",
            });
            let mut config = jwt("https://accounts.google.com", mappings);
            if let (Some(path), Some(fields)) =
                (rule.get("public_key_file"), config.as_object_mut())
            {
                let issuer = fields.remove("OIDCDiscoveryURL");
                fields.insert("BoundIssuer".to_owned(), issuer.into());
                fields.insert("JWTValidationPubKeys".to_owned(), json!([read(path)?]));
            }
            ("jwt", config)
        }
        Platform::Kubernetes => {
            let path = |name, file| {
                let own = rule.get(name);
                own.map_or_else(|| format!("{SERVICE_ACCOUNT}/{file}"), str::to_owned)
            };
            let config = json!({
                "Host": rule.get("host").unwrap_or("https://kubernetes.default.svc"),
                "CACert": read(&path("ca_file", "ca.crt"))?,
                "TokenFile": path("token_file", "token"),
                "Audience": audience,
            });
            ("kubernetes", config)
        }
    })
}

/// Verified claims, in the terms of the rules.
struct Identity {
    platform: Platform,
    /// Also has the claims that a rule names, and `instance_name`.
    claims: Claims,
    instance: String,
}

impl Identity {
    fn new(platform: Platform, mut claims: Claims) -> Result<Self, Failure> {
        if platform == Platform::Aws && claims.get("session_name").is_empty() {
            return Err(Failure::Refused(format!(
                "the proof is that of the IAM user {}, and only roles can enrol; remove its key, \
                 or set secure_join.aws_instance_role",
                claims.get("entity_name")
            )));
        }
        let get = |names: &[&str]| -> Vec<String> {
            let values = names.iter().map(|name| claims.get(name).to_owned());
            values.collect()
        };
        // The claims of the platform's rules, then the machine's id and its name.
        let values = match platform {
            Platform::Aws => get(&["account_id", "entity_name", "session_name", "session_name"]),
            Platform::Gce => get(&[
                "value.project",
                "value.service_account",
                "value.id",
                "value.name",
            ]),
            Platform::Kubernetes => get(&[
                "serviceaccount.namespace",
                "serviceaccount.name",
                "pod.uid",
                "pod.name",
            ]),
            Platform::Azure => get(&[
                "value.tenant",
                "value.subscription",
                "value.object_id",
                "value.id",
                "value.id",
            ]),
        };
        let ([.., id, name], false) = (&values[..], values.iter().any(String::is_empty)) else {
            let reason = "the proof names no instance, VM or pod";
            return Err(Failure::Refused(reason.to_owned()));
        };
        for (claim, value) in platform.claims().iter().zip(&values) {
            claims.set(claim, value);
        }
        claims.set("instance_name", name);
        let scope = values.first().map_or("", String::as_str);
        Ok(Self {
            platform,
            claims,
            instance: format!("{} {scope} {id}", platform.as_str()),
        })
    }

    fn describe(&self) -> String {
        let names = self.platform.claims().iter().chain(&["instance_name"]);
        let claim = |text, name: &&str| format!("{text} {name}={}", self.claims.get(name));
        names.fold(self.platform.as_str().to_owned(), claim)
    }

    /// The name that `rule` gives to this identity, if it admits it.
    fn name_by(&self, rule: &PlatformRule) -> Option<NodeName> {
        let name = self.claims.interpolate(&rule.name_template()).ok()?;
        let name = self.mismatch(rule, &name).is_none().then_some(name)?;
        name.parse().ok()
    }

    /// Says what keeps `rule` from admitting this identity as the node `name`.
    fn mismatch(&self, rule: &PlatformRule, name: &str) -> Option<String> {
        let differs = |claim: &str, wanted: Option<&str>| {
            let (own, wanted) = (self.claims.get(claim), wanted.unwrap_or_default());
            let is_azure = self.platform == Platform::Azure;
            let is_equal = own == wanted || is_azure && own.eq_ignore_ascii_case(wanted);
            (!is_equal).then(|| format!("the claim {claim} is {own:?}"))
        };
        let mut claims = self.platform.claims().iter();
        let claim = claims.find_map(|claim| differs(claim, rule.get(claim)));
        let other = match self.platform {
            Platform::Aws => differs("partition", rule.get("partition").or(Some("aws"))),
            _ => None,
        };
        let is_allowed = if let Some(template) = rule.get("name") {
            let wanted = self.claims.interpolate(template);
            wanted.is_ok_and(|wanted| wanted.eq_ignore_ascii_case(name))
        } else {
            let prefix = rule.get("name_prefix").unwrap_or_default();
            name.to_lowercase().starts_with(&prefix.to_lowercase())
        };
        let name = (!is_allowed).then(|| "the node name is outside the rule".to_owned());
        claim.or(other).or(name)
    }
}
