//! Settings of Consul without effect here: warnings, and errors if ignoring them would be unsafe.

use super::{config, load, mistakes};
use crate::settings::{self, Verdict};
use crate::{Kind, command};

const DATA: &str = "--data-dir=/data";

fn warnings(text: &str) -> Vec<String> {
    load(&[DATA, &format!("--hcl={text}")]).unwrap().warnings
}

#[test]
fn deny_policy_never_yields_open_api() {
    let rows = [
        ("acl { default_policy = \"deny\" }", true),
        ("acl { enabled = true default_policy = \"deny\" }", true),
        ("acl_default_policy = \"deny\"", true),
        (
            "acl_datacenter = \"dc1\" acl_default_policy = \"deny\" acl { enabled = false }",
            true,
        ),
        ("acl { enabled = false default_policy = \"deny\" }", false),
        ("acl { enabled = true default_policy = \"allow\" }", false),
        ("acl { enabled = true }", false),
    ];
    for (text, denies) in rows {
        let flags = [DATA, &format!("--hcl={text}")];
        let policy = config(&flags).acl.default_policy();
        assert_eq!(
            policy == Some(quorate_base::acl::DefaultPolicy::Deny),
            denies,
            "{text}"
        );
        let matches =
            command().get_matches_from([&["agent", "--bind=127.0.0.1"], &flags[..]].concat());
        let embedded = crate::load(&matches, |_| Ok(())).unwrap().config;
        assert_eq!(embedded.acl.default_policy(), policy, "{text}");
    }
}

#[test]
fn unsupported_settings_warn_once() {
    let told = warnings("ports { grpc = 8502 grpc_tls = 8503 } disable_remote_exec = false");
    let wanted = [
        "disable_remote_exec has no effect: there is no `exec`",
        "ports.grpc, ports.grpc_tls have no effect: there is no gRPC, so no Envoy proxy can be \
         attached",
    ];
    assert_eq!(told, wanted);
    let held = "raft_protocol = 3 connect { enabled = true } ports { grpc = -1 serf_wan = -1 } \
                disable_remote_exec = true datacenter = \"Home\" primary_datacenter = \"home\" \
                license_path = \"/l\" segments = [] segment = \"\" limits { rpc_rate = -1 }";
    assert_eq!(warnings(held), Vec::<String>::new());
}

#[test]
fn wan_settings_that_earlier_versions_ignored_still_let_the_agent_start() {
    let text = "server = true retry_interval_wan = \"0s\" reconnect_timeout_wan = \"1s\" \
                retry_max_wan = 1 retry_join_wan = [\"a:b:c d\", \"\", \"192.0.2.1\"]";
    let told = warnings(text);
    assert!(
        told.len() == 1 && told[0].contains("is ignored"),
        "{told:?}"
    );
    let told = warnings("retry_join_wan = [\"provider=aws secret_access_key=hunter2\"]");
    assert!(told[0].contains("on a client") && !told[0].contains("hunter2"));
}

#[test]
fn unsupported_security_setting_is_rejected() {
    let told = mistakes(&[DATA, "--hcl=auto_config { enabled = true }"]);
    assert_eq!(told.len(), 1, "{told:?}");
}

#[test]
fn consul_test_harness_config_is_accepted() {
    let text = r#"{
        "node_name": "node-1", "node_id": "8a0c4f7e-1111-2222-3333-444455556666",
        "performance": {"raft_multiplier": 1}, "bootstrap": true, "server": true,
        "data_dir": "/data", "segments": null, "disable_update_check": true,
        "log_level": "debug", "bind_addr": "127.0.0.1", "addresses": {},
        "ports": {
            "dns": 1, "http": 2, "https": 3, "serf_lan": 4, "serf_wan": 5, "server": 6, "grpc": 7,
            "grpc_tls": 8
        },
        "acl": {"tokens": {}},
        "connect": {"enabled": true, "ca_config": {"cluster_id": "11111111"}},
        "skip_leave_on_interrupt": true, "peering": {"enabled": true}, "version": "1.21.4"
    }"#;
    let files = super::Files::new(&[("config.json", text)]);
    let config = config(&[&files.flag("config.json")]);
    assert_eq!((config.ports.http, config.dns.port), (Some(2), Some(1)));
    assert!(config.founds_alone() && config.skip_leave_on_interrupt);
}

#[test]
fn secrets_of_unused_settings_are_hidden() {
    let loaded = load(&[
        DATA,
        "--hcl=acl { tokens { agent = \"hunter2\" } } cloud { client_secret = \"hunter2\" }\n\
         services { name = \"web\" token = \"hunter2\" }",
    ]);
    let loaded = loaded.unwrap();
    let shown = format!("{:?} {}", loaded.warnings, loaded.config.describe());
    assert!(!shown.contains("hunter2"), "{shown}");
    assert_eq!(loaded.config.describe()["services"][0], "web");
}

#[test]
fn every_key_and_flag_of_consul_is_known() {
    let agent = command();
    // The names that Consul 2.1.1 declares for files and for the agent's command line.
    let names = include_str!("examples/consul-names.txt").lines();
    let (flags, keys): (Vec<_>, Vec<_>) = names.partition(|name| name.starts_with('-'));
    for flag in flags {
        assert!(
            agent
                .get_arguments()
                .any(|arg| arg.get_long() == flag.strip_prefix('-')),
            "{flag}"
        );
    }
    let fragment = |key: &&str| {
        let json = key.rsplit('.').fold("null".to_owned(), |inner, name| {
            format!("{{\"{name}\": {inner}}}")
        });
        format!("--hcl={json}")
    };
    let words: Vec<String> = keys.iter().map(fragment).collect();
    assert_eq!(
        config(&words.iter().map(String::as_str).collect::<Vec<_>>()),
        config(&[])
    );
}

#[test]
fn removed_setting_of_deployment_scripts_only_warns() {
    let word = r#"--hcl={"telemetry": {"disable_compat_1.9": true}}"#;
    let warnings = load(&["--data-dir=/d", word]).unwrap().warnings;
    assert!(warnings.concat().contains("has no effect"), "{warnings:?}");
}

#[test]
fn unused_settings_warn_or_fail_as_declared() {
    for setting in settings::all().filter(|setting| !setting.is_used()) {
        let value = match setting.kind {
            Kind::Switch if setting.harmless.contains(&"true") => "false",
            Kind::Switch => "true",
            Kind::Integer => "7",
            Kind::Text | Kind::Duration | Kind::List => "\"7s\"",
            Kind::Map => "{ a = 1 }",
        };
        let (key, text) = (setting.key, format!("{} = {value}", setting.key));
        match setting.verdict {
            Verdict::Works => panic!("{key} is not used"),
            Verdict::Idle(_) => assert_eq!(warnings(&text), [""; 0]),
            Verdict::Missing(what) => {
                assert_eq!(warnings(&text), [format!("{key} has no effect: {what}")]);
            }
            Verdict::Refused(why) => {
                let told = mistakes(&[DATA, &format!("--hcl={text}")]);
                assert!(told.len() == 1 && told[0].ends_with(why), "{told:?}");
            }
        }
    }
}
