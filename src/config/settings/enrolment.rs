//! Settings with which clients get their certificates from the servers.

use std::net::IpAddr;
use std::time::Duration;

use quorate_base::types::{JoinTokenText, NodeId};
use serde_json::{Value, json};

use super::Kind;
use super::field::Field;
use super::joining::sources;
use super::needs::{
    ADMISSION, AUTO_CONFIG, CLIENT, CLOUD_IDENTITY, ENROLMENT, SERVER, SERVER_CERTIFICATE,
    SERVERS_CA,
};
use super::reader::{Reader, duration};
use crate::enrolment::{
    Authorization, CERTIFICATE_TTL_MAX, CaDigests, JoinRule, Platform, ProofKind,
    is_platform_audience,
};
use crate::{Mode, mask};

/// The shortest life of a node certificate. A client looks at its certificate once a second.
const CERTIFICATE_TTL_MIN: Duration = Duration::from_secs(4);

settings! {
    /// On a client: enrol with this machine's cloud identity, and get a certificate, the gossip
    /// keys and an agent token. Needs ca_digest or ca_file.
    "secure_join.enabled" => enrolment.secure_join.enabled, flag("secure-join"), default("false");

    /// On a client: the digest of the servers' CA, as printed by `quorate secure-join init`.
    /// Separate several digests with commas. A digest is not secret, and replaces ca_file. The
    /// client enrols with its cloud identity unless you configure another method, such as a join
    /// token.
    "secure_join.ca_digest" => enrolment.secure_join.ca_digests = |it| it.parse(CaDigests::parse),
        flag("ca-digest"), never_empty;

    /// The platform whose identity is used: aws, azure, gce or k8s. By default it is detected.
    "secure_join.platform" => enrolment.secure_join.platform = |it| it.parse(Platform::parse),
        never_empty, needs(&[CLIENT, CLOUD_IDENTITY]);

    /// The audience for which a client requests its cloud identity token. It must match the
    /// audience in the servers' secure_join.rules. Required in Azure; in Google Cloud it defaults
    /// to quorate.
    "secure_join.audience" => enrolment.secure_join.audience = |it| it.parse(audience), never_empty,
        needs(&[CLIENT, CLOUD_IDENTITY]);

    /// In Azure: the client id of the managed identity to use, if the VM has several. Defaults to
    /// the variable AZURE_CLIENT_ID.
    "secure_join.azure_client_id" => enrolment.secure_join.azure_client_id = |it| it.parse(client_id),
        never_empty, needs(&[CLIENT, CLOUD_IDENTITY]);

    /// In AWS: enrol with the role of the instance, even if the process has other credentials.
    "secure_join.aws_instance_role" => enrolment.secure_join.aws_instance_role, default("false"),
        needs(&[CLIENT, CLOUD_IDENTITY]);

    /// The projected token of the pod's service account, by default
    /// /var/run/secrets/quorate/token. It is read at each attempt.
    "secure_join.kubernetes_token_file" => enrolment.secure_join.kubernetes_token_file, never_empty,
        needs(&[CLIENT, CLOUD_IDENTITY]);

    /// On a client: join with this token from `quorate secure-join token create`. Needs no ca_file.
    /// Flags are visible in `ps`, so prefer secure_join.token_file for a token that can be used
    /// more than once.
    "secure_join.token" => enrolment.secure_join.token = |it| it.parse(str::parse::<JoinTokenText>),
        flag("join-token"), secret, never_empty;

    /// File with a join token or a lasting token. A new token in it takes effect without a restart.
    "secure_join.token_file" => enrolment.secure_join.token_file, flag("join-token-file"),
        never_empty;

    /// On servers: admit clients that have a join token.
    "secure_join.allow_tokens" => enrolment.secure_join.allow_tokens, default("false"), reloaded;

    /// On servers: who may join. A rule names a cloud identity, such as { platform = "aws", account =
    /// "123456789012", role = "web" }, or is printed by `quorate secure-join lasting-token`. It may
    /// also list the services that its clients may register and the ACL policies that they get, and
    /// allow their DNS lookups with dns.
    "secure_join.rules" => enrolment.secure_join.rules = rules, reloaded, nested;

    /// On servers: how long the certificates of clients are valid. The default and maximum is 72h.
    "secure_join.certificate_ttl" => enrolment.secure_join.certificate_ttl = certificate_ttl, reloaded,
        needs(&[SERVER, ADMISSION]);

    /// On a client: get a certificate from the servers, with the agent token. Needs ca_file.
    "auto_encrypt.tls" => enrolment.auto_encrypt.tls, default("false"),
        needs(&[CLIENT, SERVERS_CA]);

    /// Additional DNS names for the client's certificate, which also serves ports.https.
    "auto_encrypt.dns_san" => enrolment.auto_encrypt.dns_san, needs(&[ENROLMENT]);

    /// Additional IP addresses for the client's certificate.
    "auto_encrypt.ip_san" => enrolment.auto_encrypt.ip_san = addresses, needs(&[ENROLMENT]);

    /// On servers: issue a certificate to every client whose token may write its node.
    "auto_encrypt.allow_tls" => enrolment.auto_encrypt.allow_tls, default("false"), reloaded,
        needs(&[SERVER, SERVER_CERTIFICATE]);

    /// On a client: get a certificate, the gossip keys and an agent token from the servers, with a
    /// JWT. Needs ca_file.
    "auto_config.enabled" => enrolment.auto_config.enabled, default("false");

    /// The JWT for auto_config. The variable CONSUL_INTRO_TOKEN overrides it.
    "auto_config.intro_token" => enrolment.auto_config.intro_token, secret, needs(&[AUTO_CONFIG]);

    /// File with the JWT for auto_config.
    "auto_config.intro_token_file" => enrolment.auto_config.intro_token_file,
        needs(&[AUTO_CONFIG]);

    /// Servers to enrol at and to join, as in retry_join. A port is their server port.
    "auto_config.server_addresses" => enrolment.auto_config.server_addresses = sources,
        needs(&[ENROLMENT]);

    /// More DNS names for the certificate.
    "auto_config.dns_sans" => enrolment.auto_config.dns_sans, needs(&[ENROLMENT]);

    /// More IP addresses for the certificate.
    "auto_config.ip_sans" => enrolment.auto_config.ip_sans = addresses, needs(&[ENROLMENT]);

    /// On servers: { enabled = true, static { ... } } admits clients with a JWT. The `static` block
    /// takes the settings of a jwt auth method. It also takes claim_assertions (conditions that the
    /// JWT must meet) and allow_reuse (accept a JWT more than once).
    "auto_config.authorization" => enrolment.auto_config.authorization = authorization, reloaded, nested,
        needs(&[SERVER, SERVER_CERTIFICATE]);
}

impl Field for CaDigests {
    const KIND: Kind = Kind::Text;

    fn show(&self) -> Value {
        let show = |it: &[u8; 32]| format!("sha256:{}", data_encoding::HEXLOWER.encode(it));
        let shown = self.0.iter().map(show).collect::<Vec<_>>().join(",");
        (!shown.is_empty()).then_some(shown).into()
    }
}

impl Field for JoinRule {
    const KIND: Kind = Kind::Map;

    fn show(&self) -> Value {
        self.describe().into()
    }
}

impl Field for Authorization {
    const KIND: Kind = Kind::Map;

    fn show(&self) -> Value {
        json!({ "claim_assertions": self.assertions, "allow_reuse": self.allow_reuse })
    }
}

fn audience(text: &str) -> Result<String, &'static str> {
    if is_platform_audience(text) {
        return Err("would hand this machine's rights to the servers; use this cluster's audience");
    }
    Ok(text.to_owned())
}

fn client_id(text: &str) -> Result<String, &'static str> {
    let id = text.parse::<NodeId>().map(|_| text.to_owned());
    id.map_err(|_invalid| "is not a UUID")
}

fn addresses(it: &mut Reader<'_>) -> Option<Vec<IpAddr>> {
    let (key, texts) = (it.setting.key, it.list(str::parse::<String>)?);
    let parsed = texts.iter().filter_map(|text| {
        let ignore = |_: &_| {
            it.report
                .warn(format!("{key}: {text:?} is no IP address and is ignored"));
        };
        text.parse().inspect_err(ignore).ok()
    });
    Some(parsed.collect())
}

fn certificate_ttl(it: &mut Reader<'_>) -> Option<Duration> {
    it.parse_required(|text| match duration(text)? {
        ttl if (CERTIFICATE_TTL_MIN..=CERTIFICATE_TTL_MAX).contains(&ttl) => Ok(ttl),
        _ => Err("is out of range; use 4s to 72h".to_owned()),
    })
}

fn rules(it: &mut Reader<'_>) -> Option<Vec<JoinRule>> {
    let mut rules = Vec::new();
    for block in it.elements()? {
        let rule = rule(it, serde_json::to_value(block).unwrap_or_default(), &rules);
        rules.extend(it.accept(block, rule.map_err(|why| format!("is invalid: {why}"))));
    }
    Some(rules)
}

fn rule(reader: &mut Reader<'_>, block: Value, earlier: &[JoinRule]) -> Result<JoinRule, String> {
    let parsed = JoinRule::parse(block)?;
    if let Some(rule) = parsed.of_token() {
        let mut earlier = earlier.iter().filter_map(JoinRule::of_token);
        if let Some(other) = earlier.find(|other| other.clashes_with(rule)) {
            return Err(format!(
                "it repeats the name or a token of the group {}; to replace a token, put both \
                 digests into one `token_digest`, with a comma between them",
                other.group
            ));
        }
        // An empty filter is reported by itself, and keeps no server from starting.
        if let Some(machines) = rule
            .machines
            .as_ref()
            .filter(|_| rule.empty_filter().is_none())
        {
            super::cloud::check_query(reader, machines.expose())
                .map_err(|why| format!("`machines`: {}", mask::phrase(&why, machines.expose())))?;
        }
    }
    Ok(parsed)
}

fn authorization(it: &mut Reader<'_>) -> Option<Authorization> {
    let block = it.value()?;
    let mut json = serde_json::to_value(block).unwrap_or_default();
    // JSON that was converted from HCL wraps each block in a list.
    if let Some(only) = json.get_mut(0) {
        json = only.take();
    }
    let parsed = Authorization::parse(json);
    it.accept(
        block,
        parsed.map_err(|reason| format!("is invalid: {reason}")),
    )?
}

/// Refuses settings that cannot work.
pub(super) fn check(it: &mut Reader<'_>) {
    ignore_unusable(it);
    let (tls, is_server) = (it.config.tls_of_rpc(), it.config.mode == Mode::Server);
    let settings = &mut it.config.enrolment;
    let kind = settings.proof_kind();
    settings.secure_join.takes_name =
        matches!(kind, Some(ProofKind::Platform | ProofKind::JoinToken))
            && it.merged.text("node_name").is_none();
    let settings = &it.config.enrolment;
    let has_ca = tls.ca_file.is_some() || !settings.secure_join.ca_digests.0.is_empty();
    for (text, instead) in settings.secure_join.flaws() {
        it.report.warn_without_effect(format!("{text}: {instead}"));
    }
    let denies = it.config.acl.default_policy() == Some(quorate_base::acl::DefaultPolicy::Deny);
    let admits = settings.secure_join.admits_nodes();
    let has_two_methods = settings.auto_config.enabled && kind != Some(ProofKind::IntroToken);
    let conflicts = [
        (
            is_server && kind.is_some(),
            "only a client can enrol: auto_config.enabled, secure_join.enabled and join tokens \
             are not for servers",
            "give servers secure_join.secret_file",
        ),
        (
            kind.is_some_and(|it| it != ProofKind::JoinToken) && !has_ca,
            "this agent cannot authenticate the servers before it enrols",
            "set secure_join.ca_digest, or ca_file in tls.defaults, or use a join token",
        ),
        (
            settings.auto_encrypt.allow_tls && !denies,
            "auto_encrypt.allow_tls gives a certificate to everyone who reaches the server port, so \
             only ACLs can protect the data",
            "set acl.enabled and acl.default_policy = \"deny\", or use secure_join.secret_file instead",
        ),
        (
            has_two_methods,
            "auto_config and secure_join are both enabled",
            "use one of them",
        ),
        (
            admits && !(is_server && tls.verify_incoming),
            "secure_join.rules and secure_join.allow_tokens need a server that verifies clients",
            "set server, and secure_join.secret_file or secret_command; with certificates of your \
             own, set verify_incoming in tls.defaults or tls.internal_rpc",
        ),
    ];
    it.report.conflicts(conflicts);
}

/// Turns off Consul's settings where they cannot work. Earlier versions started with them, so they
/// cause only a warning.
pub(super) fn ignore_unusable(it: &mut Reader<'_>) {
    let is_server = it.config.mode == Mode::Server;
    let can_enrol = !is_server && (SERVERS_CA.is_met)(&it.config);
    let can_admit = is_server && (SERVER_CERTIFICATE.is_met)(&it.config);
    let (settings, report) = (&mut it.config.enrolment, &mut *it.report);
    settings.auto_encrypt.tls &= can_enrol;
    settings.auto_encrypt.allow_tls &= can_admit;
    let authorization = &mut settings.auto_config.authorization;
    if !can_admit {
        *authorization = None;
    }
    let has_own_keys = |it: &Authorization| {
        let keys = quorate_base::types::Loose::new(it.jwt.clone());
        let keys = keys.and_then(|mut jwt| jwt.texts("jwt_validation_pub_keys"));
        keys.is_ok_and(|keys| !keys.is_empty())
    };
    let is_open = |it: &mut Authorization| it.assertions.is_empty() && !has_own_keys(it);
    if authorization.take_if(is_open).is_some() {
        report.warn_without_effect(
            "auto_config.authorization has no effect: without claim_assertions it would admit \
             every customer of the issuer",
        );
    }
    if let Some(name) = authorization.as_ref().and_then(|it| it.empty_condition) {
        *authorization = None;
        report.warn_without_effect(format!(
            "auto_config.authorization has no effect: {name} is empty; give it a value, or remove it"
        ));
    }
}
