//! Where settings come from, in which order, and how they are merged.

use quorate_base::telemetry::Level;
use serde_json::Value;

use super::{Files, config, load};
use crate::{ConfigErrors, check_files};

#[test]
#[expect(clippy::too_many_lines, reason = "a table of expected values")]
fn empty_command_line_gives_defaults() {
    let shown = config(&[]).describe();
    let wanted = r#"{
        "node_name": "host-1", "node_id": null, "datacenter": "dc1", "node_meta": {},
        "data_dir": "/data", "pid_file": null, "disable_host_node_id": true, "auto_reload_config": false,
        "server": false, "bootstrap_expect": 0, "bootstrap": false, "bootstrap_safety": "majority",
        "retry_join": [], "retry_interval": "30s", "retry_max": 0, "start_join": [],
        "rejoin_after_leave": false, "reconnect_timeout": "72h", "encrypt": null, "encrypt_accept": [],
        "encrypt_verify_incoming": true, "encrypt_verify_outgoing": true,
        "serf_lan_allowed_cidrs": [], "serf_wan_allowed_cidrs": [],
        "disable_keyring_file": false, "disable_coordinates": false,
        "retry_join_wan": [], "start_join_wan": [], "retry_interval_wan": "30s",
        "reconnect_timeout_wan": "72h", "translate_wan_addrs": false,
        "cloud": { "enabled": false, "provider": null, "azure_scheduled_events": false },
        "locality": { "region": null, "zone": null },
        "advertise_reconnect_timeout": null, "provider_dir": null,
        "gossip_lan": {
            "probe_interval": "1s", "probe_timeout": "500ms", "suspicion_mult": 4,
            "gossip_interval": "200ms", "gossip_nodes": 3, "retransmit_mult": 4
        },
        "secure_join": {
            "secret_file": null, "secret_command": null, "secret": null, "ca_digest": null,
            "enabled": false, "platform": null, "audience": null, "kubernetes_token_file": null,
            "azure_client_id": null, "aws_instance_role": false,
            "token": null, "token_file": null, "allow_tokens": false, "rules": [], "certificate_ttl": null
        },
        "auto_encrypt": { "tls": false, "dns_san": [], "ip_san": [], "allow_tls": false },
        "auto_config": {
            "enabled": false, "intro_token": null, "intro_token_file": null, "server_addresses": [],
            "dns_sans": [], "ip_sans": [], "authorization": null
        },
        "tls": {
            "defaults": {
                "ca_file": null, "ca_path": null, "cert_file": null, "key_file": null,
                "tls_min_version": "TLSv1_2",
                "verify_incoming": false, "verify_outgoing": false, "verify_server_hostname": false
            },
            "internal_rpc": {
                "ca_file": null, "ca_path": null, "cert_file": null, "key_file": null,
                "tls_min_version": null,
                "verify_incoming": null, "verify_outgoing": null, "verify_server_hostname": null
            },
            "https": {
                "ca_file": null, "ca_path": null, "cert_file": null, "key_file": null,
                "tls_min_version": null, "verify_incoming": null
            }
        },
        "primary_datacenter": null,
        "acl": {
            "enabled": false, "default_policy": "allow", "down_policy": "extend-cache",
            "token_ttl": "30s", "policy_ttl": "30s", "role_ttl": "0s",
            "enable_key_list_policy": false, "enable_token_persistence": null,
            "enable_token_replication": false,
            "tokens": {
                "master": null, "initial_management": null, "default": null, "agent": null, "dns": null,
                "agent_master": null, "agent_recovery": null, "config_file_service_registration": null,
                "replication": null
            }
        },
        "bind_addr": "0.0.0.0", "advertise_addr": "10.0.0.7",
        "advertise_addr_ipv4": null, "advertise_addr_ipv6": null, "advertise_addr_wan": null,
        "advertise_addr_wan_ipv4": null, "advertise_addr_wan_ipv6": null, "tagged_addresses": {},
        "client_addr": "127.0.0.1",
        "serf_lan": "0.0.0.0",
        "ports": { "server": 8300, "serf_lan": 8301, "serf_wan": 8302, "http": 8500, "https": -1, "dns": 8600 },
        "addresses": { "http": "127.0.0.1", "https": "127.0.0.1", "dns": "127.0.0.1" },
        "ui_config": { "enabled": false, "content_path": "/ui/", "label": null },
        "http_config": {
            "response_headers": {}, "block_endpoints": [], "allow_write_http_from": [], "use_cache": true,
            "allowed_hosts": [], "read_header_timeout": "10s", "read_timeout": "30s", "write_timeout": "30s",
            "idle_timeout": "2m"
        },
        "backup": {
            "url": null, "interval": "1h", "retain": 30, "key": null, "old_keys": [],
            "restore_at_bootstrap": null
        },
        "snapshot_agent": null,
        "audit": {"enabled": false, "sink": null},
        "limits": {
            "rpc_rate": null, "rpc_max_burst": 1000,
            "request_limits": {"mode": "disabled", "read_rate": null, "write_rate": null},
            "http_max_request_body_size": 524288,
            "http_max_conns_per_client": 200, "https_handshake_timeout": "5s", "kv_max_value_size": 524288, "txn_max_req_len": 524288
        },
        "default_query_time": "5m", "max_query_time": "10m", "discovery_max_stale": "0s", "enable_debug": false,
        "unix_sockets": { "user": null, "group": null, "mode": null },
        "domain": "consul.", "alt_domain": null, "recursors": [],
        "dns_config": {
            "trusted_cidrs": [], "allow_stale": true, "max_stale": "87600h", "node_ttl": "0s", "service_ttl": {},
            "prefer_zone": false, "prefer_zone_min": 2, "use_cache": false, "cache_max_age": "0s",
            "only_passing": false, "udp_answer_limit": 3, "a_record_limit": 0,
            "enable_truncate": false, "disable_compression": false, "recursor_timeout": "2s",
            "recursor_strategy": "sequential", "enable_additional_node_meta_txt": true,
            "soa": { "refresh": 3600, "retry": 600, "expire": 86400, "min_ttl": 0 }
        },
        "services": [], "checks": [], "watches": [],
        "enable_script_checks": false, "enable_local_script_checks": false,
        "check_update_interval": "5m", "check_output_max_size": 4096,
        "discard_check_output": false, "session_ttl_min": "10s", "enable_agent_tls_for_checks": false,
        "performance": {
            "raft_multiplier": 5, "rpc_hold_timeout": "7s", "leave_drain_time": "5s"
        },
        "raft_snapshot_threshold": 16384, "raft_trailing_logs": 10240,
        "autopilot": {
            "cleanup_dead_servers": true, "last_contact_threshold": "200ms",
            "max_trailing_logs": 250, "min_quorum": 0, "redundancy_zone_tag": "", "server_stabilization_time": "10s"
        },
        "server_rejoin_age_max": "168h",
        "leave_on_terminate": true, "skip_leave_on_interrupt": false,
        "log_level": "INFO", "log_json": false, "log_file": null, "log_rotate_bytes": 0,
        "log_rotate_duration": "24h", "log_rotate_max_files": 0, "enable_syslog": false,
        "syslog_facility": "LOCAL0",
        "telemetry": {
            "statsd_address": null, "dogstatsd_addr": null, "dogstatsd_tags": [], "metrics_prefix": "consul",
            "disable_hostname": false, "prefix_filter": [], "filter_default": true
        }
    }"#;
    assert_eq!(shown, serde_json::from_str::<Value>(wanted).unwrap());
}

#[test]
fn public_load_keeps_default_deny() {
    let acl = r#"--hcl=acl { enabled = true default_policy = "deny" }"#;
    let matches = crate::command().get_matches_from(["agent", "--dev", acl]);
    let config = crate::load(&matches, |_| Ok(())).unwrap().config;
    assert_eq!(
        config.acl.default_policy(),
        Some(quorate_base::acl::DefaultPolicy::Deny)
    );
}

#[test]
fn dev_mode_changes_defaults_only() {
    let dev = load(&["--dev"]).unwrap().config;
    assert!(dev.founds_alone() && dev.dev && dev.data_dir.is_none());
    assert_eq!(dev.bind_addr.to_string(), "127.0.0.1");
    assert_eq!(dev.advertise_addr.to_string(), "127.0.0.1");
    assert_eq!((dev.raft_multiplier, dev.log_level), (1, Level::Debug));
    let given = load(&["--dev", "--bind=10.0.0.9", "--server=false"])
        .unwrap()
        .config;
    assert_eq!(given.bind_addr.to_string(), "10.0.0.9");
    assert!(!given.founds_alone());
}

#[test]
fn only_clients_leave_on_stop_by_default() {
    let server = config(&["--server"]);
    assert!(!server.leave_on_terminate && server.skip_leave_on_interrupt);
    let told = config(&[
        "--server",
        "--hcl=leave_on_terminate = true skip_leave_on_interrupt = false",
    ]);
    assert!(told.leave_on_terminate && !told.skip_leave_on_interrupt);
    let client = config(&["--hcl=leave_on_terminate = false skip_leave_on_interrupt = true"]);
    assert!(!client.leave_on_terminate && client.skip_leave_on_interrupt);
}

#[test]
fn last_scalar_wins_in_the_order_files_then_flags_then_hcl() {
    let files = Files::new(&[
        (
            "a.hcl",
            "datacenter = \"a\" node_name = \"a\" log_level = \"WARN\"",
        ),
        ("b.json", r#"{"datacenter": "b", "log_level": "ERR"}"#),
        ("c.toml", "log_level = \"TRACE\""),
    ]);
    let (a, b, c) = (
        files.flag("a.hcl"),
        files.flag("b.json"),
        files.flag("c.toml"),
    );
    let shown = |words: &[&str]| {
        let config = config(words);
        let names = (config.node_name.to_string(), config.datacenter.to_string());
        (names.0, names.1, config.log_level)
    };
    let owned = |a: &str, b: &str, level| (a.to_owned(), b.to_owned(), level);
    assert_eq!(shown(&[&a, &b]), owned("a", "b", Level::Error));
    assert_eq!(shown(&[&b, &a]), owned("a", "a", Level::Warn));
    assert_eq!(
        shown(&["--node=flag", &a, &b, &c, "--hcl=log_level = \"debug\""]),
        owned("flag", "b", Level::Debug)
    );
    assert_eq!(
        shown(&["--node=x", "--node=y", "--hcl=node_name = \"z\""]).0,
        "z"
    );
}

#[test]
fn lists_append_and_those_of_flags_come_first() {
    let files = Files::new(&[
        (
            "a.hcl",
            "retry_join = [\"10.0.0.1\", \"10.0.0.2\"]\nretry_join = \"10.0.0.3\"",
        ),
        (
            "b.json",
            r#"{"retry_join": ["provider=aws tag_key=role", "name.example"]}"#,
        ),
    ]);
    let config = config(&[
        &files.flag("a.hcl"),
        "--hcl=retry_join = [\"10.0.0.9\"]",
        &files.flag("b.json"),
        "--retry-join=10.0.0.4",
        "--retry-join=10.0.0.5:99",
    ]);
    let texts: Vec<&str> = config.retry_join.iter().collect();
    let wanted = [
        "10.0.0.4",
        "10.0.0.5:99",
        "10.0.0.1",
        "10.0.0.2",
        "10.0.0.3",
        "provider=aws tag_key=role",
        "name.example",
        "10.0.0.9",
    ];
    assert_eq!(texts, wanted);
}

#[test]
fn blocks_and_maps_merge_with_flags_winning() {
    let files = Files::new(&[
        (
            "a.hcl",
            "ports { http = 1 server = 2 } ports { http = 3 } node_meta { a = \"1\" b = 2 }",
        ),
        (
            "b.json",
            r#"{"ports": [{"serf_lan": "0x10"}], "node_meta": {"b": "x", "c": "y"}}"#,
        ),
    ]);
    let config = config(&[
        "--node-meta=c:flag:with:colons",
        "--node-meta=d",
        "--server-port=4",
        &files.flag("a.hcl"),
        &files.flag("b.json"),
    ]);
    let ports = config.ports;
    assert_eq!((ports.http, ports.serf_lan, ports.server), (Some(3), 16, 4));
    let meta: Vec<_> = config
        .node_meta
        .iter()
        .map(|(k, v)| format!("{k}={v}"))
        .collect();
    assert_eq!(meta, ["a=1", "b=x", "c=flag:with:colons", "d="]);
}

#[test]
fn hcl_json_and_toml_are_equivalent() {
    let files = Files::new(&[
        (
            "a.hcl",
            "server = true\nbootstrap_expect = 3\nretry_join = [\"a\", \"b\"]\nretry_interval = \"5s\"\n\
             ports {\n  http = -1\n}\nnode_meta {\n  rack = \"r1\"\n}\n",
        ),
        (
            "a.json",
            r#"{"server": true, "bootstrap_expect": 3, "retry_join": ["a", "b"],
               "retry_interval": "5s", "ports": {"http": -1}, "node_meta": {"rack": "r1"}}"#,
        ),
        (
            "a.toml",
            "server = true\nbootstrap_expect = 3\nretry_join = [\"a\", \"b\"]\n\
             retry_interval = \"5s\"\nports.http = -1\n[node_meta]\nrack = \"r1\"\n",
        ),
    ]);
    let [hcl, json, toml] = ["a.hcl", "a.json", "a.toml"].map(|name| config(&[&files.flag(name)]));
    assert_eq!(hcl, json);
    assert_eq!(hcl, toml);
    assert_eq!(hcl.bootstrap_expect, Some(3));
    assert_eq!(hcl.http_binds(), Vec::new());
}

#[test]
fn described_config_round_trips() {
    let config = config(&[
        "--server",
        "--bootstrap-expect=3",
        "--retry-join=a",
        "--retry-interval=1m30s",
        "--node-meta=a:b",
        "--client=127.0.0.1 ::1",
    ]);
    let files = Files::new(&[("all.json", &config.describe().to_string())]);
    let mut again = load(&[&files.flag("all.json")]).unwrap().config;
    // The description spells out the addresses that were inherited.
    assert_eq!(again.serf_lan_addr.take(), Some(config.bind_addr));
    assert_eq!(again.http_addrs.take(), Some(config.api_addrs(false)));
    assert_eq!(again.https_addrs.take(), Some(config.api_addrs(true)));
    assert!(std::mem::take(&mut again.acl.is_stated));
    assert_eq!(again, config);
}

#[test]
fn directory_loads_known_formats_in_name_order() {
    let files = Files::new(&[
        ("b.hcl", "datacenter = \"b\""),
        ("a.json", r#"{"datacenter": "a", "node_name": "a"}"#),
        ("c.toml", ""),
        ("notes.txt", "not a setting"),
    ]);
    std::fs::create_dir(files.path("d.hcl")).unwrap();
    std::fs::write(files.path("d.hcl").join("x.hcl"), "datacenter = \"d\"").unwrap();
    let dir = format!("--config-dir={}", files.path("").display());
    let loaded = load(&["--data-dir=/data", &dir]).unwrap();
    assert_eq!(loaded.config.datacenter.as_str(), "b");
    assert_eq!(loaded.config.node_name.as_str(), "a");
    let warnings: Vec<_> = loaded
        .warnings
        .iter()
        .map(|text| files.relative(text))
        .collect();
    assert_eq!(
        warnings,
        [
            "skipping file notes.txt, extension must be .hcl, .json or .toml, or config format must \
          be set"
        ]
    );
}

#[test]
fn file_that_a_setting_names_is_skipped_without_a_warning() {
    let files = Files::new(&[("join.token", "")]);
    let dir = format!("--config-dir={}", files.path("").display());
    let token = format!("--join-token-file={}", files.path("join.token").display());
    let is_warned = |words: &[&str]| {
        let warnings = load(words).unwrap().warnings;
        warnings.concat().contains("skipping file")
    };
    assert!(is_warned(&["--data-dir=/data", &dir]));
    assert!(!is_warned(&["--data-dir=/data", &dir, &token]));
}

#[test]
fn files_and_directories_are_read_in_the_order_given() {
    let files = Files::new(&[("a.hcl", "datacenter = \"file\"")]);
    let others = Files::new(&[("a.hcl", "datacenter = \"dir\"")]);
    let file = files.flag("a.hcl");
    let dir = format!("--config-dir={}", others.path("").display());
    let datacenter = |words: &[&str]| config(words).datacenter.to_string();
    assert_eq!(datacenter(&[&file, &dir]), "dir");
    assert_eq!(datacenter(&[&dir, &file]), "file");
}

#[test]
fn config_format_overrides_extension() {
    let files = Files::new(&[("plain", r#"{"datacenter": "x"}"#)]);
    let config = config(&["--config-format=json", &files.flag("plain")]);
    assert_eq!(config.datacenter.as_str(), "x");
}

#[test]
fn files_that_are_empty_or_begin_with_a_byte_order_mark_are_read() {
    let files = Files::new(&[
        ("a.hcl", ""),
        ("b.json", " \n"),
        ("c.toml", "\u{feff}datacenter = \"c\""),
        ("d.hcl", "\u{feff}node_name = \"d\""),
        ("e.json", "\u{feff}{\"log_json\": true}"),
    ]);
    let config = config(&[&files.flag("")]);
    assert_eq!(config.datacenter.as_str(), "c");
    assert_eq!(config.node_name.as_str(), "d");
    assert!(config.log_json);
}

#[test]
fn validation_is_machine_independent_and_needs_path() {
    let files = Files::new(&[
        (
            "good.hcl",
            "data_dir = \"/data\" server = true bootstrap_expect = 2",
        ),
        ("bad.hcl", "data_dir = \"/data\" bootstrap = true"),
    ]);
    let check = |name: &str| check_files(&[files.path(name)], None, super::check_query);
    assert_eq!(check("good.hcl").unwrap().1.len(), 1);
    assert!(check("bad.hcl").is_err());
    let text = |errors: ConfigErrors| errors.to_string();
    assert_eq!(
        check_files(&[], None, super::check_query).map_err(text),
        Err("Must specify at least one config file or directory".to_owned())
    );
}

#[test]
fn all_file_encodings_are_equivalent() {
    let text = "datacenter = \"é1\"\nnode_meta {\n  a = \"ü\"\n}\n".replace("é1", "dc9");
    let utf16 = |unit: fn(u16) -> [u8; 2], mark: [u8; 2]| {
        let units = text.encode_utf16().flat_map(unit);
        mark.into_iter().chain(units).collect::<Vec<u8>>()
    };
    let saved = [
        text.clone().into_bytes(),
        text.replace('\n', "\r\n").into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        utf16(u16::to_le_bytes, [0xff, 0xfe]),
        utf16(u16::to_be_bytes, [0xfe, 0xff]),
    ];
    for bytes in saved {
        let files = Files::new(&[]);
        std::fs::write(files.path("A.HCL"), &bytes).unwrap();
        for flag in [files.flag("A.HCL"), files.flag("")] {
            let config = config(&[&flag]);
            assert_eq!(config.datacenter.as_str(), "dc9");
            assert_eq!(config.node_meta["a"], "ü");
        }
    }
}

#[test]
fn explain_shows_source_of_each_setting() {
    let files = Files::new(&[(
        "a.hcl",
        "datacenter = \"a\"\nretry_join = [\"a\",\n  \"b\"]\ntelemetry { statsite_address = \"c\" }",
    )]);
    let words = [
        "agent",
        "--dev",
        "--encrypt=MDEyMzQ1Njc4OWFiY2RlZg==",
        &files.flag("a.hcl"),
    ];
    let matches = crate::command().try_get_matches_from(words).unwrap();
    let told = crate::explain(&matches, super::check_query).unwrap();
    let of = |key: &str| {
        let one = told.iter().find(|one| one.key == key).unwrap();
        let note = one.note.as_deref().unwrap_or_default();
        let from = files.relative(&one.from.join(", "));
        format!("{} {from} {note}", one.value).trim_end().to_owned()
    };
    assert_eq!(of("datacenter"), "\"a\" a.hcl:1:1");
    assert_eq!(of("retry_join"), "[\"a\",\"b\"] a.hcl:2:15, a.hcl:3:3");
    assert_eq!(of("log_level"), "\"DEBUG\" -dev");
    assert_eq!(of("ports.http"), "8500 default");
    assert_eq!(of("encrypt"), "\"hidden\" -encrypt");
    assert_eq!(of("pid_file"), "null");
    assert!(of("telemetry.statsite_address").starts_with("\"c\" a.hcl:4:13 no effect: "));
}

#[test]
fn retry_interval_counts_as_set_even_with_its_default_value() {
    assert!(!config(&[]).has_retry_interval);
    for set in ["--retry-interval=30s", "--hcl=retry_interval = \"30s\""] {
        assert!(config(&[set]).has_retry_interval, "{set}");
    }
}
