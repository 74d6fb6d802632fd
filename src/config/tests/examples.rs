//! Configuration files as people write them for Consul: by hand, or with configuration management,
//! charts, images and packages. Each must mean the same as in Consul.

use serde_json::{Value, json};

use super::{load_on, machine};
use crate::Loaded;

fn example(name: &str) -> Result<Loaded, String> {
    let path = format!(
        "--config-file={}/tests/examples/{name}",
        env!("CARGO_MANIFEST_DIR")
    );
    load_on(&machine(), &[&path]).map_err(|errors| errors.to_string())
}

/// Describes how `found` differs from `wanted`. Extra fields in `found` are ignored.
fn difference(found: &Value, wanted: &Value, at: &str) -> Option<String> {
    if let (Value::Object(found), Value::Object(wanted)) = (found, wanted) {
        return wanted.iter().find_map(|(key, wanted)| {
            let found = found.get(key).unwrap_or(&Value::Null);
            difference(found, wanted, &format!("{at}.{key}"))
        });
    }
    (found != wanted).then(|| format!("{at} is {found} and not {wanted}"))
}

/// The examples, the number of warnings, and the settings that Consul reports for them.
#[expect(clippy::too_many_lines, reason = "a table of expected values")]
fn rows() -> [(&'static str, usize, Value); 14] {
    [
        (
            "package.hcl",
            0,
            json!({"datacenter": "my-dc-1", "data_dir": "/opt/consul", "server": true,
                "bootstrap_expect": 3, "client_addr": "127.0.0.1", "advertise_addr": "10.0.0.7",
                "ui_config": {"enabled": false}, "retry_join": ["10.0.4.67"]}),
        ),
        (
            "ansible-server.json",
            0,
            json!({"addresses": {"http": "0.0.0.0", "dns": "127.0.0.1"}, "bootstrap": false,
                "advertise_addr": "10.0.0.7", "tagged_addresses": {"wan": "192.0.2.7"},
                "autopilot": {"cleanup_dead_servers": false}, "performance": {"raft_multiplier": 1},
                "limits": {"http_max_conns_per_client": 400}, "node_name": "server-1",
                "ports": {"https": -1, "http": 8500}, "log_file": "/var/log/consul/consul.log"}),
        ),
        (
            "chart-server.json",
            2,
            json!({"client_addr": "0.0.0.0", "autopilot": {"min_quorum": 2}, "log_level": "INFO",
                "retry_join": ["consul-server.default.svc:8301"], "skip_leave_on_interrupt": true}),
        ),
        (
            "user-data.hcl",
            2,
            json!({"advertise_addr": "10.0.0.7", "bootstrap_expect": 3, "datacenter": "eu-west-1",
                "leave_on_terminate": true, "node_name": "i-0123456789abcdef0",
                "ui_config": {"enabled": true}}),
        ),
        (
            "container.json",
            0,
            json!({"bind_addr": "10.0.0.7", "client_addr": "10.0.0.7 127.0.0.1", "server": false,
                "leave_on_terminate": false, "rejoin_after_leave": true}),
        ),
        (
            "scheduler-client.hcl",
            1,
            json!({"server": false, "leave_on_terminate": true, "skip_leave_on_interrupt": false}),
        ),
        (
            "old-tls.json",
            7,
            json!({"ports": {"http": -1, "https": 8501}, "tls": {
                "defaults": {"ca_file": "/etc/consul.d/ca.pem", "verify_outgoing": true,
                    "verify_incoming": false},
                "internal_rpc": {"verify_incoming": true, "verify_server_hostname": true}}}),
        ),
        (
            "service.hcl",
            0,
            json!({"services": ["redis"], "checks": ["Free space"],
                "enable_local_script_checks": true, "enable_script_checks": false}),
        ),
        (
            "resolver.json",
            0,
            json!({"ports": {"dns": 53}, "addresses": {"dns": "127.0.0.1 10.0.0.7"},
                "domain": "example.internal.", "alt_domain": "consul.",
                "recursors": ["192.0.2.53:53", "192.0.2.54:5353"],
                "dns_config": {"node_ttl": "30s", "service_ttl": {"*": "10s", "web": "0s"},
                    "only_passing": true, "enable_truncate": true, "udp_answer_limit": 5}}),
        ),
        (
            "hardened.hcl",
            0,
            json!({"addresses": {"http": "unix:///run/consul/consul.sock 127.0.0.1"},
                "unix_sockets": {"user": "998", "group": "998", "mode": "0660"},
                "http_config": {"allow_write_http_from": ["127.0.0.0/8"],
                    "response_headers": {"X-Frame-Options": "DENY"},
                    "block_endpoints": ["/v1/agent/leave", "/v1/agent/force-leave"]},
                "limits": {"http_max_conns_per_client": 50, "kv_max_value_size": 65536}}),
        ),
        (
            "monitored.json",
            0,
            json!({"enable_syslog": true, "syslog_facility": "LOCAL5", "log_json": true,
                "log_level": "WARN", "telemetry": {"dogstatsd_addr": "127.0.0.1:8125",
                    "dogstatsd_tags": ["env:prod", "team:infra"]}}),
        ),
        (
            "watching.json",
            0,
            json!({"watches": ["keyprefix", "checks"]}),
        ),
        (
            "two-datacenters.hcl",
            0,
            json!({"datacenter": "paris", "raft_snapshot_threshold": 8192,
                "raft_trailing_logs": 20480, "server_rejoin_age_max": "48h",
                "tagged_addresses": {"wan": "192.0.2.7", "wan_ipv4": "192.0.2.7"}}),
        ),
        (
            "generated.json",
            0,
            json!({"limits": {"rpc_rate": "100"}, "server": false, "node_meta": {"rack": "r1", "row": "7"}, "retry_max": 5,
                "retry_join": ["10.0.0.7"], "performance": {"raft_multiplier": 2},
                "default_query_time": "1m", "max_query_time": "2m", "discovery_max_stale": "5s"}),
        ),
    ]
}

#[test]
fn real_consul_files_load_with_same_meaning() {
    for (name, warnings, wanted) in rows() {
        let loaded = example(name).unwrap_or_else(|why| panic!("{name}: {why}"));
        let wrong = difference(&loaded.config.describe(), &wanted, name);
        assert_eq!(wrong, None);
        assert_eq!(
            loaded.warnings.len(),
            warnings,
            "{name}: {:?}",
            loaded.warnings
        );
    }
}

#[test]
fn zeros_empty_values_and_short_forms_of_generated_files_are_accepted() {
    let text = r#"--hcl=raft_snapshot_threshold = 0 session_ttl_min = "0s"
        retry_max = -1 limits { http_max_conns_per_client = -1 }
        check { id = "alive" ttl = "1m" } domain = ""
        client_addr = "10.0.0.7 {{ GetPrivateIP }}" telemetry { statsd_address = ":8125" }
        watches = [{ type = "connect_roots" args = ["/bin/true"] }]"#;
    let wanted = json!({"raft_snapshot_threshold": 16384, "session_ttl_min": "10s",
        "retry_max": 0, "limits": {"http_max_conns_per_client": 0},
        "checks": ["alive"], "domain": "consul.",
        "client_addr": "10.0.0.7", "telemetry": {"statsd_address": "127.0.0.1:8125"}, "watches": []});
    assert_eq!(
        difference(&super::config(&[text]).describe(), &wanted, ""),
        None
    );
}

#[test]
fn every_key_has_the_value_that_consul_reports() {
    let shown = example("every-key.hcl").unwrap().config.describe();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/every-key.tsv");
    let reported = std::fs::read_to_string(path).unwrap();
    for setting in crate::settings::all().filter(|setting| setting.is_used()) {
        let key = setting.key;
        let row = reported
            .lines()
            .find_map(|line| line.strip_prefix(key)?.strip_prefix('\t'));
        let (field, value) = row.expect(key).split_once('\t').unwrap();
        if field != "-" {
            let wanted: Value = serde_json::from_str(value).unwrap();
            let found = shown.pointer(&format!("/{}", key.replace('.', "/")));
            assert_eq!(found, Some(&wanted), "{key}");
        }
    }
}
