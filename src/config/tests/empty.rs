//! An empty value, as a template writes for an unset variable, never gives more access.

use super::{config, load};
use crate::{Kind, SETTINGS, Setting};

const SERVER: [&str; 2] = ["--data-dir=/data", "--server"];
const KEY: &str = "--hcl=encrypt = \"MDEyMzQ1Njc4OWFiY2RlZg==\"";
const EMPTY: [&str; 5] = ["\"\"", "\" \"", "[]", "[\"\"]", "[\" \"]"];

/// The sections whose settings all protect something.
const GUARDING_SECTIONS: [&str; 3] = ["TLS between agents", "Access control", "Secure join"];

/// The settings in other sections that protect something.
const OTHER_GUARDS: [&str; 5] = [
    "encrypt",
    "unix_sockets.",
    "addresses.",
    "http_config.block_endpoints",
    "http_config.allow_write_http_from",
];

/// Without these, an agent or its clients can do less, or the same.
const HARMLESS: [&str; 21] = [
    "acl.tokens.default",
    "acl.tokens.agent",
    "acl.tokens.agent_master",
    "acl.tokens.agent_recovery",
    "acl.tokens.config_file_service_registration",
    "acl.tokens.dns",
    "acl.tokens.replication",
    "auto_config.authorization",
    "auto_config.dns_sans",
    "auto_config.intro_token",
    "auto_config.intro_token_file",
    "auto_config.ip_sans",
    "auto_config.server_addresses",
    "auto_encrypt.dns_san",
    "auto_encrypt.ip_san",
    "encrypt_accept",
    "secure_join.rules",
    "tls.https.cert_file",
    "tls.https.key_file",
    "tls.internal_rpc.cert_file",
    "tls.internal_rpc.key_file",
];

fn is_guard(setting: &Setting) -> bool {
    GUARDING_SECTIONS.contains(&setting.heading)
        || OTHER_GUARDS
            .iter()
            .any(|prefix| setting.key.starts_with(prefix))
}

/// `a.b` and `1` become `a { b = 1 }`.
pub(super) fn hcl(key: &str, value: &str) -> String {
    let ends = " }".repeat(key.matches('.').count());
    format!("--hcl={} = {value}{ends}", key.replace('.', " { "))
}

/// The warnings of a server with these flags, or its errors.
pub(super) fn told(flags: &[&str]) -> Result<String, String> {
    let loaded = load(&[&SERVER, flags].concat());
    loaded
        .map(|it| it.warnings.join("\n"))
        .map_err(|it| it.to_string())
}

#[test]
fn no_empty_security_setting_goes_unnoticed() {
    let guards = SETTINGS.iter().filter(|it| is_guard(it));
    for setting in guards.filter(|it| !HARMLESS.contains(&it.key)) {
        let key = setting.key;
        let must_fail = key.starts_with("secure_join.") || key.ends_with("_policy");
        let mut forms = EMPTY.map(|value| hcl(key, value)).to_vec();
        forms.extend(setting.flag.map(|flag| format!("--{flag}=")));
        for form in forms {
            match told(&[&form]) {
                Ok(warnings) => {
                    assert!(!must_fail, "{form}");
                    assert!(warnings.contains(&format!("{key} is empty")), "{form}");
                }
                Err(errors) => assert!(errors.contains(key), "{form}: {errors}"),
            }
        }
    }
}

#[test]
fn empty_value_replaces_no_protection() {
    let guards = SETTINGS.iter().filter(|it| is_guard(it));
    for setting in guards.filter(|it| !HARMLESS.contains(&it.key) && it.kind == Kind::Text) {
        let flags = ["\"a\"", "\"\""].map(|value| hcl(setting.key, value));
        let errors = told(&[&flags[0], &flags[1]]).unwrap_err();
        assert!(
            errors.contains(&format!("{} = \"\" is empty", setting.key)),
            "{errors}"
        );
    }
    told(&["--allow-write-http-from="]).unwrap_err();
}

#[test]
fn spaces_are_no_secret() {
    for setting in SETTINGS.iter().filter(|it| it.is_secret) {
        told(&[KEY, &hcl(setting.key, "\" \"")]).expect_err(setting.key);
    }
}

#[test]
fn empty_secret_is_refused_where_protection_is_asked_for() {
    let (acl, tls) = (
        "--hcl=acl { enabled = true }",
        "--hcl=ca_file = \"a\" verify_outgoing = true",
    );
    for (key, asks) in [
        ("encrypt", acl),
        ("encrypt", tls),
        ("encrypt", "--hcl=encrypt_verify_incoming = true"),
        ("acl.tokens.master", acl),
        ("acl.tokens.initial_management", acl),
    ] {
        let empty = hcl(key, "\"\"");
        let errors = told(&[&empty, asks]).unwrap_err();
        assert!(
            errors.contains(&format!("{key} cannot be empty")),
            "{errors}"
        );
        told(&[&empty]).unwrap();
        told(&[&empty, asks, "--secret-file=a"]).unwrap();
    }
}

#[test]
fn empty_field_of_a_rule_is_refused() {
    for (platform, required, optional) in [
        ("aws", "account role", "partition sts_endpoint"),
        (
            "azure",
            "tenant subscription object_id audience",
            "issuer ca_file",
        ),
        (
            "gce",
            "project service_account",
            "audience issuer public_key_file",
        ),
        (
            "k8s",
            "namespace service_account audience",
            "host ca_file token_file",
        ),
    ] {
        let rule = |more: &str| {
            let fields = required.replace(' ', " = \"a\" ");
            let rule = format!("{{ platform = \"{platform}\" {fields} = \"a\" {more} }}");
            told(&["--secret-file=a", &hcl("secure_join.rules", &rule)])
        };
        rule("").unwrap();
        for field in format!("{required} {optional} platform name name_prefix").split(' ') {
            for value in EMPTY {
                let errors = rule(&format!("{field} = {value}")).expect_err(field);
                assert!(errors.contains(field), "{errors}");
            }
        }
    }
}

#[test]
fn authorization_with_an_empty_condition_admits_nobody() {
    let admits = |fields: &str| {
        let block = format!("{{ enabled = true static {{ {fields} }} }}");
        let block = hcl("auto_config.authorization", &block);
        let config = config(&["--server", "--secret-file=a", &block]);
        config.enrolment.auto_config.authorization.is_some()
    };
    let keys = "jwt_validation_pub_keys = [\"a\"]";
    assert!(admits(keys));
    assert!(!admits(
        "jwt_validation_pub_keys = [] jwks_url = \"https://a\""
    ));
    for field in ["claim_assertions", "bound_issuer", "bound_audiences"] {
        for value in EMPTY {
            assert!(
                !admits(&format!("{keys} {field} = {value}")),
                "{field} = {value}"
            );
        }
    }
}
