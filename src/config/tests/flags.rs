//! The flags, which are generated from the table. Each has the same effect as its setting in a
//! file.

use std::collections::BTreeSet;

use clap::error::ErrorKind;

use super::{config, load};
use crate::{Kind, Setting, command, settings};

/// For each setting a value that is not its default, as it is written in a file and as a flag.
pub(super) const SAMPLES: &[(&str, &str, &str)] = &[
    ("node_name", "\"server-1\"", "server-1"),
    (
        "node_id",
        "\"8a0c4f7e-1111-2222-3333-444455556666\"",
        "8A0C4F7E-1111-2222-3333-444455556666",
    ),
    ("datacenter", "\"DC2\"", "dc2"),
    ("node_meta", "{ rack = \"r1\" }", "rack:r1"),
    ("data_dir", "\"/var/lib/quorate\"", "/var/lib/quorate"),
    ("pid_file", "\"/run/quorate.pid\"", "/run/quorate.pid"),
    ("disable_host_node_id", "false", "false"),
    ("auto_reload_config", "true", "true"),
    ("server", "true", "true"),
    ("bootstrap_expect", "3", "3"),
    ("bootstrap", "true", "true"),
    ("bootstrap_safety", "\"strict\"", "STRICT"),
    ("provider_dir", "\"/usr/local/lib/quorate/providers\"", ""),
    ("cloud.enabled", "true", ""),
    ("cloud.provider", "\"aws\"", ""),
    ("cloud.azure_scheduled_events", "true", ""),
    ("locality.region", "\"eu-west-1\"", ""),
    ("locality.zone", "\"eu-west-1a\"", ""),
    ("advertise_reconnect_timeout", "\"5m\"", ""),
    ("retry_join", "[\"10.0.0.5\"]", "10.0.0.5"),
    ("retry_interval", "\"1m30s\"", "90s"),
    ("retry_max", "7", "7"),
    ("start_join", "[\"10.0.0.6\"]", "10.0.0.6"),
    ("rejoin_after_leave", "true", "1"),
    ("reconnect_timeout", "\"8h\"", ""),
    (
        "encrypt",
        "\"AAAAAAAAAAAAAAAAAAAAAA==\"",
        "AAAAAAAAAAAAAAAAAAAAAA==",
    ),
    ("encrypt_accept", "[\"AAAAAAAAAAAAAAAAAAAAAA==\"]", ""),
    ("encrypt_verify_incoming", "false", ""),
    ("encrypt_verify_outgoing", "false", ""),
    ("serf_lan_allowed_cidrs", "[\"10.0.0.0/8\"]", "10.0.0.0/8"),
    ("disable_keyring_file", "true", "true"),
    ("disable_coordinates", "true", ""),
    ("gossip_lan.probe_interval", "\"2s\"", ""),
    ("gossip_lan.probe_timeout", "\"700ms\"", ""),
    ("gossip_lan.suspicion_mult", "6", ""),
    ("gossip_lan.gossip_interval", "\"300ms\"", ""),
    ("gossip_lan.gossip_nodes", "4", ""),
    ("gossip_lan.retransmit_mult", "5", ""),
    ("ports.serf_wan", "-1", "-1"),
    ("retry_join_wan", "[\"192.0.2.1\"]", "192.0.2.1"),
    ("start_join_wan", "[\"192.0.2.1\"]", "192.0.2.1"),
    ("retry_interval_wan", "\"5s\"", "5s"),
    ("reconnect_timeout_wan", "\"9h\"", ""),
    ("serf_wan_allowed_cidrs", "[\"10.0.0.0/8\"]", "10.0.0.0/8"),
    ("translate_wan_addrs", "true", ""),
    ("tls.defaults.ca_file", "\"/etc/quorate/ca.pem\"", ""),
    ("tls.defaults.ca_path", "\"/etc/quorate/ca\"", ""),
    ("tls.defaults.cert_file", "\"/etc/quorate/own.pem\"", ""),
    ("tls.defaults.key_file", "\"/etc/quorate/own-key.pem\"", ""),
    ("tls.defaults.tls_min_version", "\"TLSv1_3\"", ""),
    ("tls.defaults.verify_incoming", "true", ""),
    ("tls.defaults.verify_outgoing", "true", ""),
    ("tls.defaults.verify_server_hostname", "true", ""),
    ("tls.internal_rpc.ca_file", "\"/etc/quorate/ca.pem\"", ""),
    ("tls.internal_rpc.ca_path", "\"/etc/quorate/ca\"", ""),
    ("tls.internal_rpc.cert_file", "\"/etc/quorate/own.pem\"", ""),
    (
        "tls.internal_rpc.key_file",
        "\"/etc/quorate/own-key.pem\"",
        "",
    ),
    ("tls.internal_rpc.tls_min_version", "\"TLSv1_3\"", ""),
    ("tls.internal_rpc.verify_incoming", "true", ""),
    ("tls.internal_rpc.verify_outgoing", "true", ""),
    ("tls.internal_rpc.verify_server_hostname", "true", ""),
    ("tls.https.ca_file", "\"/etc/quorate/ca.pem\"", ""),
    ("tls.https.ca_path", "\"/etc/quorate/ca\"", ""),
    ("tls.https.cert_file", "\"/etc/quorate/own.pem\"", ""),
    ("tls.https.key_file", "\"/etc/quorate/own-key.pem\"", ""),
    ("tls.https.tls_min_version", "\"TLSv1_3\"", ""),
    ("tls.https.verify_incoming", "true", ""),
    ("acl.enabled", "true", ""),
    ("acl.default_policy", "\"deny\"", ""),
    ("acl.down_policy", "\"deny\"", ""),
    ("acl.token_ttl", "\"1m\"", ""),
    ("acl.policy_ttl", "\"1m\"", ""),
    ("acl.role_ttl", "\"1m\"", ""),
    ("acl.enable_key_list_policy", "true", ""),
    ("acl.enable_token_persistence", "true", ""),
    ("primary_datacenter", "\"dc2\"", ""),
    ("acl.enable_token_replication", "true", ""),
    ("acl.tokens.master", "\"t\"", ""),
    ("acl.tokens.initial_management", "\"t\"", ""),
    ("acl.tokens.default", "\"t\"", ""),
    ("acl.tokens.agent", "\"t\"", ""),
    ("acl.tokens.agent_master", "\"t\"", ""),
    ("acl.tokens.agent_recovery", "\"t\"", ""),
    ("acl.tokens.config_file_service_registration", "\"t\"", ""),
    ("acl.tokens.dns", "\"t\"", ""),
    ("acl.tokens.replication", "\"t\"", ""),
    ("secure_join.secret_file", "\"s\"", "s"),
    ("secure_join.secret_command", "[\"s\"]", ""),
    // `sample` generates its value.
    ("secure_join.secret", "", ""),
    ("secure_join.enabled", "true", "true"),
    (
        "secure_join.ca_digest",
        "\"sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\"",
        "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
    ),
    ("secure_join.platform", "\"gce\"", ""),
    ("secure_join.audience", "\"api://a\"", ""),
    (
        "secure_join.azure_client_id",
        "\"6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60\"",
        "",
    ),
    ("secure_join.aws_instance_role", "true", ""),
    ("secure_join.kubernetes_token_file", "\"t\"", ""),
    (
        "secure_join.token",
        "\"quorate-join-1.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\"",
        "quorate-join-1.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA",
    ),
    ("secure_join.token_file", "\"t\"", "t"),
    ("secure_join.allow_tokens", "true", ""),
    (
        "secure_join.rules",
        "[{ platform = \"aws\" account = 123456789012 role = \"a\" }]",
        "",
    ),
    ("secure_join.certificate_ttl", "\"1h\"", ""),
    ("auto_encrypt.tls", "true", ""),
    ("auto_encrypt.dns_san", "[\"a\"]", ""),
    ("auto_encrypt.ip_san", "[\"10.0.0.1\"]", ""),
    ("auto_encrypt.allow_tls", "true", ""),
    ("auto_config.enabled", "true", ""),
    ("auto_config.intro_token", "\"t\"", ""),
    ("auto_config.intro_token_file", "\"t\"", ""),
    ("auto_config.server_addresses", "[\"a:8300\"]", ""),
    ("auto_config.dns_sans", "[\"a\"]", ""),
    ("auto_config.ip_sans", "[\"10.0.0.1\"]", ""),
    (
        "auto_config.authorization",
        "{ enabled = true static { claim_assertions = [\"a\"] } }",
        "",
    ),
    ("bind_addr", "\"10.0.0.8\"", "10.0.0.8"),
    ("advertise_addr", "\"10.0.0.5\"", "10.0.0.5"),
    ("advertise_addr_ipv4", "\"10.0.0.9\"", ""),
    ("advertise_addr_ipv6", "\"2a01::9\"", ""),
    ("advertise_addr_wan", "\"192.0.2.5\"", "192.0.2.5"),
    ("advertise_addr_wan_ipv4", "\"192.0.2.5\"", ""),
    ("advertise_addr_wan_ipv6", "\"2a01::5\"", ""),
    ("tagged_addresses", "{ home = \"192.0.2.9\" }", ""),
    ("client_addr", "\"0.0.0.0\"", "0.0.0.0"),
    ("serf_lan", "\"10.0.0.8\"", "10.0.0.8"),
    ("ports.server", "1", "1"),
    ("ports.serf_lan", "2", "2"),
    ("ports.http", "-1", "-1"),
    ("ports.https", "8501", "8501"),
    ("ports.dns", "53", "53"),
    ("addresses.http", "\"10.0.0.8\"", ""),
    ("addresses.https", "\"10.0.0.8\"", ""),
    ("addresses.dns", "\"10.0.0.8 ::1\"", ""),
    ("ui_config.enabled", "true", "true"),
    ("ui_config.content_path", "\"/web/\"", "web"),
    ("ui_config.label", "\"production\"", ""),
    (
        "http_config.response_headers",
        "{ Access-Control-Allow-Origin = \"*\" }",
        "",
    ),
    ("http_config.block_endpoints", "[\"/v1/agent/self\"]", ""),
    (
        "http_config.allow_write_http_from",
        "[\"127.0.0.0/8\"]",
        "127.0.0.0/8",
    ),
    ("http_config.allowed_hosts", "[\"consul.example.org\"]", ""),
    ("http_config.use_cache", "false", ""),
    ("http_config.read_header_timeout", "\"5s\"", ""),
    ("http_config.read_timeout", "\"15m\"", ""),
    ("http_config.write_timeout", "\"15m\"", ""),
    ("http_config.idle_timeout", "\"5m\"", ""),
    ("limits.http_max_request_body_size", "1048576", ""),
    ("limits.http_max_conns_per_client", "100", ""),
    ("limits.https_handshake_timeout", "\"10s\"", ""),
    ("limits.kv_max_value_size", "100", ""),
    ("limits.txn_max_req_len", "100", ""),
    ("default_query_time", "\"10s\"", "10s"),
    ("max_query_time", "\"20s\"", "20s"),
    ("enable_debug", "true", ""),
    ("discovery_max_stale", "\"10s\"", ""),
    ("unix_sockets.user", "\"1000\"", ""),
    ("unix_sockets.group", "\"1000\"", ""),
    ("unix_sockets.mode", "\"0660\"", ""),
    ("domain", "\"example.org\"", "Example.org."),
    ("alt_domain", "\"corp\"", "corp."),
    ("recursors", "[\"10.0.0.2\"]", "10.0.0.2:53"),
    ("dns_config.trusted_cidrs", "[\"10.0.0.0/8\"]", ""),
    ("dns_config.allow_stale", "false", ""),
    ("dns_config.max_stale", "\"1m\"", ""),
    ("dns_config.use_cache", "true", ""),
    ("dns_config.cache_max_age", "\"1m\"", ""),
    ("dns_config.node_ttl", "\"1s\"", ""),
    ("dns_config.service_ttl", "{ \"*\" = \"1s\" }", ""),
    ("dns_config.only_passing", "true", ""),
    ("dns_config.prefer_zone", "true", ""),
    ("dns_config.prefer_zone_min", "3", ""),
    ("dns_config.udp_answer_limit", "5", ""),
    ("dns_config.a_record_limit", "1", ""),
    ("dns_config.enable_truncate", "true", ""),
    ("dns_config.disable_compression", "true", ""),
    ("dns_config.recursor_timeout", "\"1s\"", ""),
    ("dns_config.recursor_strategy", "\"random\"", ""),
    ("dns_config.enable_additional_node_meta_txt", "false", ""),
    ("dns_config.soa.refresh", "1", ""),
    ("dns_config.soa.retry", "1", ""),
    ("dns_config.soa.expire", "1", ""),
    ("dns_config.soa.min_ttl", "1", ""),
    ("services", "[{ name = \"web\" port = 80 }]", ""),
    (
        "checks",
        "[{ name = \"ssh\" tcp = \"127.0.0.1:22\" interval = \"10s\" }]",
        "",
    ),
    (
        "watches",
        "[{ type = \"nodes\" args = [\"/usr/local/bin/nodes\"] }]",
        "",
    ),
    ("enable_script_checks", "true", "true"),
    ("enable_local_script_checks", "true", "true"),
    ("check_update_interval", "\"1m\"", ""),
    ("check_output_max_size", "100", "100"),
    ("discard_check_output", "true", ""),
    ("session_ttl_min", "\"20s\"", ""),
    ("enable_agent_tls_for_checks", "true", ""),
    ("raft_snapshot_threshold", "\"100\"", ""),
    ("raft_trailing_logs", "100", ""),
    ("performance.raft_multiplier", "1", ""),
    ("performance.rpc_hold_timeout", "\"1s\"", ""),
    ("autopilot.cleanup_dead_servers", "false", ""),
    ("autopilot.last_contact_threshold", "\"1s\"", ""),
    ("autopilot.max_trailing_logs", "10", ""),
    ("autopilot.min_quorum", "3", ""),
    ("autopilot.server_stabilization_time", "\"0s\"", ""),
    ("autopilot.redundancy_zone_tag", "\"rack\"", ""),
    (
        "backup.url",
        "\"s3://example-backups/quorate\"",
        "s3://example-backups/quorate",
    ),
    ("backup.interval", "\"15m\"", ""),
    ("backup.retain", "5", ""),
    ("backup.key", "\"MDEyMzQ1Njc4OWFiY2RlZg==\"", ""),
    ("backup.old_keys", "[\"MDEyMzQ1Njc4OWFiY2RlZg==\"]", ""),
    ("backup.restore_at_bootstrap", "true", ""),
    (
        "snapshot_agent",
        "{ backup_destinations = { local_storage = [{ path = \"/var/backups\" }] } }",
        "",
    ),
    ("performance.leave_drain_time", "\"1s\"", ""),
    ("leave_on_terminate", "false", ""),
    ("skip_leave_on_interrupt", "true", ""),
    ("server_rejoin_age_max", "\"24h\"", ""),
    ("log_level", "\"warn\"", "Warn"),
    ("log_json", "true", "T"),
    (
        "log_file",
        "\"/var/log/quorate.log\"",
        "/var/log/quorate.log",
    ),
    ("log_rotate_bytes", "1000", "1000"),
    ("log_rotate_duration", "\"1h\"", "1h"),
    ("log_rotate_max_files", "-1", "-1"),
    ("enable_syslog", "true", "true"),
    ("syslog_facility", "\"DAEMON\"", ""),
    ("limits.rpc_rate", "100", ""),
    ("limits.rpc_max_burst", "50", ""),
    ("limits.request_limits.mode", "\"enforcing\"", ""),
    ("limits.request_limits.read_rate", "500", ""),
    ("limits.request_limits.write_rate", "0.5", ""),
    ("audit.enabled", "true", ""),
    (
        "audit.sink",
        "{ file = { path = \"/var/log/quorate/audit.json\" } }",
        "",
    ),
    ("telemetry.statsd_address", "\"127.0.0.1:8125\"", ""),
    ("telemetry.dogstatsd_addr", "\"127.0.0.1:8125\"", ""),
    ("telemetry.dogstatsd_tags", "[\"env:prod\"]", ""),
    ("telemetry.metrics_prefix", "\"c\"", ""),
    ("telemetry.disable_hostname", "true", ""),
    ("telemetry.prefix_filter", "[\"-consul.raft\"]", ""),
    ("telemetry.filter_default", "false", ""),
];

/// The value of a sample in a file. A secret file is generated, so that no key is in the sources.
pub(super) fn sample(key: &str, in_file: &str) -> String {
    match key {
        "secure_join.secret" => {
            format!("{:?}", quorate_pki::ClusterSecret::new().unwrap().reveal())
        }
        _ => in_file.to_owned(),
    }
}

pub(super) const BACKUP_KEY: &str = "--hcl=backup { key = \"MDEyMzQ1Njc4OWFiY2RlZg==\" }";

/// Other flags that a sample needs to be valid.
pub(super) fn company(key: &str) -> &'static [&'static str] {
    match key {
        "bootstrap" | "bootstrap_expect" | "retry_join_wan" | "start_join_wan" => &["--server"],
        _ if key.starts_with("secure_join.secret") => &["--server"],
        "backup.url" | "snapshot_agent" => &["--server", BACKUP_KEY],
        "backup.restore_at_bootstrap" => &["--server", BACKUP_KEY, "--backup-url=gs://b"],
        "limits.request_limits.read_rate" | "limits.request_limits.write_rate" => {
            &["--hcl=limits { request_limits { mode = \"enforcing\" } }"]
        }
        "audit.enabled" => &["--server"],
        "audit.sink" => &["--server", "--hcl=audit { enabled = true }"],
        "encrypt_accept" => &["--encrypt=MDEyMzQ1Njc4OWFiY2RlZg=="],
        "secure_join.enabled" | "auto_encrypt.tls" | "auto_config.enabled" => {
            &["--hcl=tls { defaults { ca_file = \"a\" } }"]
        }
        "secure_join.allow_tokens"
        | "secure_join.rules"
        | "auto_encrypt.allow_tls"
        | "auto_config.authorization" => &[
            "--server",
            "--hcl=tls { defaults { ca_file = \"a\" cert_file = \"b\" key_file = \"c\" } }",
            "--hcl=tls { defaults { verify_incoming = true } }",
            "--hcl=acl { enabled = true default_policy = \"deny\" }",
        ],
        _ if key.starts_with("tls.") => {
            &["--hcl=tls { defaults { ca_file = \"a\"\n cert_file = \"b\"\n key_file = \"c\" } }"]
        }
        _ => &[],
    }
}

#[test]
fn every_setting_has_effect_and_matches_its_flag() {
    let sampled: Vec<&str> = SAMPLES.iter().map(|(key, ..)| *key).collect();
    let used = || settings::all().filter(|setting| setting.is_used());
    let table: Vec<&str> = used().map(|setting| setting.key).collect();
    assert_eq!(sampled, table);
    for (setting, (key, in_file, in_flag)) in used().zip(SAMPLES) {
        // A warning must not count as the setting's effect.
        let loaded = |words: &[&str]| crate::Config {
            without_effect: Vec::new(),
            ..config(words)
        };
        let with = |word: &str| loaded(&[company(key), &[word]].concat());
        let by_file = with(&format!("--hcl={key} = {}", sample(key, in_file)));
        assert_ne!(by_file, loaded(company(key)), "{key}");
        if let Some(flag) = setting.flag {
            assert_eq!(with(&format!("--{flag}={in_flag}")), by_file, "{key}");
        }
    }
}

#[test]
fn boolean_flag_does_not_consume_next_argument() {
    let config = config(&["--server", "--node=a", "--log-json=false"]);
    assert!(config.mode == crate::Mode::Server && !config.log_json);
    assert!(load(&["--server", "false"]).is_err());
}

#[test]
fn help_lists_every_flag_with_default() {
    let help = command().render_long_help().to_string();
    for setting in settings::all() {
        let Some(flag) = setting.flag else { continue };
        if !setting.is_used() {
            assert!(!help.contains(&format!("--{flag} ")), "{flag}");
            continue;
        }
        assert!(help.contains(&format!("--{flag}")), "{flag}");
        assert!(help.contains(&format!("{}:", setting.heading)), "{flag}");
        if let Some(default) = setting.default {
            assert!(help.contains(&format!("[default: {default}]")), "{flag}");
        }
    }
    let shown = command()
        .try_get_matches_from(["agent", "--help"])
        .unwrap_err();
    assert_eq!(shown.kind(), ErrorKind::DisplayHelp);
}

#[test]
fn setting_names_are_unique_and_lists_have_no_default() {
    let keys = settings::all().map(|setting| setting.key);
    let former = settings::all().flat_map(|setting| setting.former.iter().copied());
    let flags = settings::all().filter_map(|setting| setting.flag);
    let in_files: Vec<&str> = keys.chain(former).collect();
    for names in [in_files, flags.collect()] {
        let unique: BTreeSet<&str> = names.iter().copied().collect();
        assert_eq!(unique.len(), names.len());
    }
    let is_plain = |kind| !matches!(kind, Kind::List | Kind::Map);
    assert!(settings::all().all(|s| s.default.is_none() || is_plain(s.kind)));
    let has_doc = |setting: &Setting| setting.doc.ends_with('.') == setting.is_used();
    assert!(settings::all().all(has_doc));
}
