//! Definitions of services and checks in several files.

use serde_json::json;

use super::{Files, config, load};
use crate::ScriptChecks;

#[test]
fn singular_and_plural_definitions_merge() {
    let files = Files::new(&[
        (
            "a.hcl",
            "service { name = \"a\" check { ttl = \"1s\" } }\nservices { name = \"b\" }\n\
             services { name = \"c\" }\ncheck { name = \"x\" ttl = \"1s\" }",
        ),
        (
            "b.json",
            r#"{"service": {"name": "d", "port": 80}, "checks": [{"name": "y", "ttl": "1s"}, {"name": "z", "ttl": "1s"}],
                "watches": [{"type": "nodes", "args": "a"}]}"#,
        ),
    ]);
    let found = config(&[&files.flag("")]).definitions;
    let services = json!([
        { "name": "a", "check": { "ttl": "1s" } }, { "name": "b" }, { "name": "c" },
        { "name": "d", "port": 80 },
    ]);
    assert_eq!(json!(found.services), services);
    assert_eq!(
        json!(found.checks),
        json!([
            { "name": "x", "ttl": "1s" }, { "name": "y", "ttl": "1s" }, { "name": "z", "ttl": "1s" },
        ])
    );
    assert_eq!(
        json!(found.watches),
        json!([{ "type": "nodes", "args": "a" }])
    );
}

#[test]
fn script_check_flags_select_mode() {
    let rows = [
        (&[][..], ScriptChecks::Off),
        (&["--enable-local-script-checks"], ScriptChecks::Local),
        (&["--enable-script-checks"], ScriptChecks::All),
        (
            &[
                "--enable-script-checks",
                "--enable-local-script-checks=false",
            ],
            ScriptChecks::All,
        ),
    ];
    for (words, wanted) in rows {
        assert_eq!(config(words).script_checks, wanted, "{words:?}");
    }
}

#[test]
fn ui_dir_enables_built_in_page() {
    let told = load(&["--data-dir=/data", "--hcl=ui_dir = \"/old\""]).unwrap();
    assert!(told.config.ui.enabled);
    assert_eq!(told.warnings.len(), 2, "{:?}", told.warnings);
    assert!(config(&["--hcl=ui = true"]).ui.enabled && !config(&[]).ui.enabled);
    assert!(load(&["--dev"]).unwrap().config.ui.enabled);
}

#[test]
fn recursors_are_addresses_templates_or_names() {
    let text = "--hcl=recursors = [\"10.0.0.2\", \"[::1]:5353\", \"10.0.0.2:53\", \
                \"localhost:54\", \"{{ GetPrivateIP }}\", \"localhost:x\"]";
    let told = load(&["--data-dir=/data", text]).unwrap();
    let found = told.config.dns.recursors.iter().map(ToString::to_string);
    assert_eq!(
        found.collect::<Vec<_>>(),
        ["10.0.0.2:53", "[::1]:5353", "127.0.0.1:54", "10.0.0.7:53"]
    );
    assert!(
        told.warnings[0].contains("\"localhost:x\" is ignored"),
        "{:?}",
        told.warnings
    );
}

#[test]
fn invalid_definition_is_explained() {
    let rows = [
        ("service { port = 80 }", "Missing service name"),
        (
            "service { name = \"a\" prot = 80 }",
            "unknown field \"prot\"",
        ),
        (
            "check { name = \"a\" http = \"http://a\" }",
            "Interval must be > 0",
        ),
        (
            "check { name = \"a\" args = [\"true\"] interval = \"5s\" }",
            "scripts are disabled on this agent; to enable, configure 'enable_local_script_checks'",
        ),
    ];
    for (text, why) in rows {
        let told = load(&["--data-dir=/data", &format!("--hcl={text}")]).unwrap_err();
        assert!(told.to_string().contains(why), "{text}: {told}");
    }
    let script = "--hcl=check { name = \"a\" args = [\"true\"] interval = \"5s\" }";
    let found = config(&["--enable-local-script-checks", script]).definitions;
    assert_eq!(found.checks.len(), 1);
}
