//! Settings that have no effect for lack of another.

use super::{Files, config};

const BACKUP_KEY: &str = r#"backup.key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=""#;

/// A setting of a server, and the setting that it lacks.
const ON_SERVERS: &[(&str, &str)] = &[
    (r#"cloud.provider = "aws""#, "cloud.enabled = true"),
    ("dns_config.prefer_zone = true", "cloud.enabled = true"),
    ("dns_config.prefer_zone = true", r#"locality.zone = "a""#),
    (
        r#"autopilot.redundancy_zone_tag = "quorate-zone""#,
        "cloud.enabled = true",
    ),
    (
        r#"autopilot.redundancy_zone_tag = "rack""#,
        r#"node_meta = { rack = "a" }"#,
    ),
    ("retry_max = 3", r#"retry_join = ["a"]"#),
    (
        r#"acl.tokens.initial_management = "hush""#,
        r#"acl.enabled = true acl.default_policy = "deny""#,
    ),
    (r#"ui_config.label = "a""#, "ui_config.enabled = true"),
    (
        r#"unix_sockets.mode = "0660""#,
        r#"addresses.http = "unix:///a""#,
    ),
    (
        r#"dns_config.cache_max_age = "1m""#,
        "dns_config.use_cache = true",
    ),
    (
        r#"dns_config.recursor_timeout = "1s""#,
        r#"recursors = ["192.0.2.1"]"#,
    ),
    (BACKUP_KEY, r#"backup.url = "file:///a""#),
    ("log_rotate_bytes = 1000", r#"log_file = "/a""#),
    (r#"syslog_facility = "USER""#, "enable_syslog = true"),
    (
        r#"telemetry.dogstatsd_tags = ["a:b"]"#,
        r#"telemetry.dogstatsd_addr = "a:1""#,
    ),
];

fn without_effect(settings: &[&str]) -> Vec<String> {
    let flags: Vec<String> = settings
        .iter()
        .map(|text| format!("--hcl={text}"))
        .collect();
    config(&flags.iter().map(String::as_str).collect::<Vec<_>>()).without_effect
}

#[test]
fn warning_names_both_settings_and_ends_when_the_missing_one_is_added() {
    for &(setting, missing) in ON_SERVERS {
        let warning = without_effect(&["server = true", setting]).concat();
        for text in [setting, missing] {
            let (key, _value) = text.split_once(" = ").unwrap();
            assert!(warning.contains(key), "{key}: {warning}");
        }
        assert!(!warning.contains("hush"), "{warning}");
        assert_eq!(
            without_effect(&["server = true", setting, missing]),
            [""; 0]
        );
    }
}

#[test]
fn restore_at_bootstrap_asks_for_a_decision_about_the_cloud() {
    let backup = r#"server = true backup { url = "file:///a" restore_at_bootstrap = true }"#;
    assert!(
        without_effect(&[backup, BACKUP_KEY])
            .concat()
            .contains("cloud.enabled")
    );
    for decision in ["cloud.enabled = true", "cloud.enabled = false"] {
        assert_eq!(without_effect(&[backup, BACKUP_KEY, decision]), [""; 0]);
    }
}

#[test]
fn settings_that_lack_the_same_thing_share_a_warning() {
    assert_eq!(
        without_effect(&["audit.enabled = true", r#"backup.url = "file:///a""#]),
        ["backup.url, audit.enabled have no effect on a client"]
    );
}

#[test]
fn defaults_and_features_that_are_off_on_purpose_cause_no_warning() {
    for text in [
        r#"log_rotate_duration = "1440m""#,
        r#"syslog_facility = "local0""#,
        "retry_join_wan = []",
        r#"retry_join_wan = [""]"#,
        "tls.https.verify_incoming = false",
        "acl { enabled = false enable_token_persistence = true }",
        "auto_config { authorization { enabled = false } }",
        "performance.raft_multiplier = 1",
    ] {
        assert_eq!(without_effect(&[text]), [""; 0], "{text}");
    }
}

#[test]
fn skipped_file_is_a_lasting_warning_only_if_it_looks_like_settings() {
    let files = Files::new(&[("server.conf", "server = true"), ("consul.env", "")]);
    let warning = config(&[&files.flag("")]).without_effect.concat();
    assert!(
        warning.contains("server.conf") && !warning.contains("consul.env"),
        "{warning}"
    );
}

#[test]
fn service_in_a_subfolder_is_a_lasting_warning_unless_that_is_read() {
    let files = Files::new(&[]);
    for (folder, text) in [
        ("web", r#"service { name = "web" }"#),
        ("..data", r#"service { name = "web" }"#),
        ("rules", r#"service "web" { policy = "read" }"#),
    ] {
        std::fs::create_dir(files.path(folder)).unwrap();
        std::fs::write(files.path(folder).join("a.hcl"), text).unwrap();
    }
    let warning = config(&[&files.flag("")]).without_effect.concat();
    assert!(warning.contains("web/a.hcl") && warning.matches("a.hcl").count() == 1);
    let both = config(&[&files.flag(""), &files.flag("web")]);
    assert_eq!(both.without_effect, [""; 0]);
}

#[test]
fn service_that_another_one_replaces_is_without_effect() {
    let first = r#"service { name = "web" port = 80 }"#;
    for (second, is_replaced) in [
        (r#"service { name = "web" port = 81 }"#, true),
        (r#"service { name = "web" port = 81 id = "web-2" }"#, false),
        (first, false),
    ] {
        let warning = without_effect(&[first, second]).concat();
        assert_eq!(warning.contains("the id `web`"), is_replaced, "{second}");
    }
}
