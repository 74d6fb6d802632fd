//! Definitions as real programs and files write them.

use std::time::Duration;

use quorate_base::types::{Health, Loose, Weights};
use serde_json::{Value, json};

use super::*;

fn service(body: Value) -> Result<ServiceDefinition, DefinitionError> {
    ServiceDefinition::read(Loose::new(body).unwrap())
}

fn check(body: Value) -> Result<CheckDefinition, DefinitionError> {
    CheckDefinition::read(Loose::new(body).unwrap())
}

#[test]
fn registration_keys_are_case_insensitive() {
    // The request body that Patroni sends.
    let body = json!({
        "id": "pg/a", "name": "pg", "port": 5432, "address": "10.0.0.5", "tags": ["master"],
        "enabletagoverride": true,
        "checks": [{"http": "http://10.0.0.5:8008/master", "interval": "1s",
                    "DeregisterCriticalServiceAfter": "100.0s"}],
    });
    let read = service(body).unwrap();
    assert_eq!(
        (read.service.id.as_str(), read.service.port),
        ("pg/a", 5432)
    );
    assert!(read.service.enable_tag_override && !read.wants_sidecar);
    assert_eq!(read.service.weights, Weights::default());
    let tagged: Vec<&String> = read.service.tagged_addresses.keys().collect();
    assert_eq!(tagged, ["lan_ipv4", "wan_ipv4"]);
    let [check] = read.checks.as_slice() else {
        panic!("{:?}", read.checks);
    };
    assert_eq!(check.id, "service:pg/a");
    assert_eq!(check.name, "Service 'pg' check");
    assert_eq!(check.service_id, "pg/a");
    assert_eq!(check.deregister_after, Duration::from_secs(100));
    let shown = check.check();
    assert_eq!(
        (shown.kind.as_str(), shown.interval.as_str()),
        ("http", "1s")
    );
    assert_eq!(shown.status, Health::Critical);
}

#[test]
fn checks_without_ids_are_numbered_and_empty_ones_do_not_count() {
    let ids = |body: Value| -> Vec<String> {
        let checks = service(body).unwrap().checks.into_iter();
        checks.map(|check| check.id).collect()
    };
    let ttl = json!({"TTL": "15s"});
    let rows = [
        (json!({"Name": "a", "Check": null, "Checks": null}), vec![]),
        (json!({"Name": "a", "Check": {"Interval": ""}}), vec![]),
        (json!({"Name": "a", "Check": ttl}), vec!["service:a"]),
        (
            json!({"ID": "x", "Name": "a", "Check": ttl, "Checks": [ttl, {"CheckID": "own", "TTL": "1s"}]}),
            vec!["service:x:1", "service:x:2", "own"],
        ),
    ];
    for (body, wanted) in rows {
        assert_eq!(ids(body.clone()), wanted, "{body}");
    }
}

#[test]
fn invalid_definition_gives_consul_error_text() {
    let rows = [
        (json!({"ID": "a"}), "Missing service name"),
        (
            json!({"Name": "a", "Address": "0.0.0.0"}),
            "Invalid service address",
        ),
        (
            json!({"Name": "a", "Nam": 1}),
            "json: unknown field \"Nam\"",
        ),
        (
            json!({"Name": "a", "Weights": {"Passing": 0, "Warning": 1}}),
            "Invalid Weights: Passing must be greater than 0",
        ),
        (
            json!({"Name": "a", "Meta": {"a b": "c"}}),
            "Invalid Service Meta: Couldn't load metadata pair ('a b', 'c'): Key contains invalid \
             characters",
        ),
        (
            json!({"Name": "a", "Check": {"HTTP": "http://a"}}),
            "Invalid check: Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService \
             checks",
        ),
        (
            json!({"Name": "a", "Check": {"TTL": "1s", "Status": "fine"}}),
            "Status for checks must 'passing', 'warning', 'critical'",
        ),
        (
            json!({"Name": "a", "TaggedAddresses": {"lan_ipv4": {"Address": "::1"}}}),
            "Service tagged address \"lan_ipv4\" must be a valid ipv4 address",
        ),
    ];
    for (body, wanted) in rows {
        let told = service(body.clone()).unwrap_err().to_string();
        assert_eq!(told, wanted, "{body}");
    }
    let rows = [
        (json!({"TTL": "1s"}), "Missing check name"),
        (
            json!({"Name": "a", "TTL": "1s", "Status": "x"}),
            "Bad check status",
        ),
        (
            json!({"Name": "a"}),
            "Invalid check: TTL must be > 0 for TTL checks",
        ),
        (
            json!({"Name": "a", "TTL": "1s", "Interval": "1s"}),
            "Invalid check: Interval and TTL cannot both be specified",
        ),
        (
            json!({"Name": "a", "TTL": "soon"}),
            "TTL: a duration such as 10s is expected, not an invalid duration",
        ),
    ];
    for (body, wanted) in rows {
        let told = check(body.clone()).unwrap_err().to_string();
        assert_eq!(told, wanted, "{body}");
    }
}

/// A request body for each type of check.
fn kinds() -> Vec<(&'static str, Value)> {
    vec![
        ("ttl", json!({"TTL": "10s", "Status": "passing"})),
        (
            "http",
            json!({"HTTP": "https://a/b", "Interval": "5s", "Timeout": 2_000_000_000_u64,
                   "Header": {"X-A": ["1", "2"]}, "Method": "POST", "Body": "x",
                   "TLSServerName": "b", "TLSSkipVerify": true, "DisableRedirects": true}),
        ),
        (
            "tcp",
            json!({"tcp": "a:1", "interval": "5s", "tcp_use_tls": true}),
        ),
        // Of several kinds, the one that Consul runs is chosen.
        (
            "tcp",
            json!({"grpc": "a:1", "tcp": "a:1", "interval": "5s"}),
        ),
        (
            "http",
            json!({"grpc": "a:1", "http": "http://a", "interval": "5s"}),
        ),
        ("udp", json!({"udp": "a:1", "interval": "5s"})),
        (
            "grpc",
            json!({"GRPC": "a:1/b", "Interval": "5s", "GRPCUseTLS": true}),
        ),
        ("h2ping", json!({"H2PING": "a:1", "Interval": "5s"})),
        (
            "h2ping",
            json!({"H2PING": "a:1", "Interval": "5s", "H2PingUseTLS": false}),
        ),
        ("alias", json!({"AliasNode": "n", "AliasService": "s"})),
        (
            "script",
            json!({"args": ["/bin/true", "-x"], "interval": "5s"}),
        ),
        (
            "docker",
            json!({"DockerContainerID": "c", "Args": ["true"], "Shell": "/bin/sh", "Interval": "5s"}),
        ),
        ("os_service", json!({"OSService": "cron", "Interval": "5s"})),
    ]
}

#[test]
fn every_check_kind_round_trips() {
    for (kind, mut body) in kinds() {
        body["Name"] = json!("it");
        body["ServiceID"] = json!("web");
        body["FailuresBeforeCritical"] = json!(3);
        body["DeregisterCriticalServiceAfter"] = json!("1s");
        let definition = check(body).unwrap();
        assert_eq!(definition.probe.kind(), kind);
        assert_eq!(definition.limits.before_warning, 3);
        assert_eq!(definition.deregister_after, Duration::from_mins(1));
        let registered = definition.check();
        let kept = read_check(encode_check(&registered, Some(&definition))).unwrap();
        assert_eq!(kept.check, registered);
        assert_eq!(kept.definition, Some(definition));
    }
}

#[test]
fn named_ports_are_stored_in_fields_that_every_release_has() {
    let ports =
        json!([{"name": "grpc", "port": 81}, {"name": "http", "port": 80, "default": true}]);
    let body = json!({"name": "web", "address": "10.0.0.1", "ports": ports});
    let service = service(body).unwrap().service;
    assert_eq!(service.port, 80);
    assert_eq!(service.tagged_addresses["lan_ipv4"].port, 80);
    assert_eq!(
        serde_json::from_str::<Value>(&service.connect).unwrap(),
        json!({"Ports": [
            {"Name": "grpc", "Port": 81, "Default": false},
            {"Name": "http", "Port": 80, "Default": true},
        ]})
    );
}

#[test]
fn invalid_ports_are_refused() {
    let http = json!({"Name": "http", "Port": 80, "Default": true});
    for (second, single_port, expected) in [
        (json!({"Port": 81}), 0, "needs a name"),
        (json!({"Name": "grpc"}), 0, "needs a port"),
        (json!({"Name": "grpc", "Port": 65_536}), 0, "Ports.Port"),
        (json!({"Name": "HTTP", "Port": 81}), 0, "occurs twice"),
        (json!({"Name": "admin.ui", "Port": 81}), 0, "has a dot"),
        (
            json!({"Name": "b", "Port": 81, "Default": true}),
            0,
            "exactly one",
        ),
        (
            json!({"Name": "b", "Port": 81, "Kind": "udp"}),
            0,
            "unknown field",
        ),
        (
            json!({"Name": "b", "Port": 81}),
            81,
            "remove the service's Port",
        ),
    ] {
        let body = json!({"Name": "web", "Port": single_port, "Ports": [http, second]});
        let error = service(body).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let without_default = json!({"Name": "web", "Ports": [{"Name": "http", "Port": 80}]});
    let error = service(without_default).unwrap_err().to_string();
    assert!(error.contains("exactly one"), "{error}");
}

#[test]
fn service_round_trips() {
    let body = json!({
        "Name": "web", "ID": "web-1", "Port": 80, "Address": "::1", "Meta": {"a": "b"},
        "Ports": [{"Name": "http", "Port": 80, "Default": true}, {"Name": "grpc", "Port": 81}],
        "Tags": ["x"], "Weights": {"Passing": 5, "Warning": 0}, "Connect": {"Native": true},
        "Locality": {"Region": "eu", "Zone": "a"}, "TaggedAddresses": {"lan": {"Address": "h"}},
    });
    let service = service(body).unwrap().service;
    assert_eq!(read_service(encode_service(&service)), Ok(service));
    assert!(read_service(json!({"Token": ""})).is_err());
}

#[test]
fn file_that_consul_wrote_is_read() {
    let service = json!({
        "Token": "", "Source": "remote",
        "Service": {
            "ID": "web", "Service": "web", "Tags": null, "Address": "", "Meta": null, "Port": 80,
            "Weights": {"Passing": 1, "Warning": 1}, "EnableTagOverride": false,
            "Proxy": {"Mode": "", "MeshGateway": {}, "Expose": {}}, "Connect": {}, "PeerName": "",
            "CreateIndex": 0, "ModifyIndex": 0,
        },
    });
    assert_eq!(read_service(service).unwrap().port, 80);
    let check = json!({
        "Check": {
            "Node": "n1", "CheckID": "service:web", "Name": "Service 'web' check",
            "Status": "critical", "Notes": "", "Output": "", "ServiceID": "web",
            "ServiceName": "web", "ServiceTags": null, "Type": "ttl", "Interval": "",
            "Timeout": "", "ExposedPort": 0, "Definition": {}, "CreateIndex": 0, "ModifyIndex": 0,
        },
        "ChkType": {
            "CheckID": "", "Name": "", "Status": "", "Notes": "", "ScriptArgs": null, "HTTP": "",
            "H2PING": "", "H2PingUseTLS": false, "Header": null, "Method": "", "Body": "",
            "DisableRedirects": false, "TCP": "", "TCPUseTLS": false, "UDP": "", "Interval": 0,
            "AliasNode": "", "AliasService": "", "DockerContainerID": "", "Shell": "", "GRPC": "",
            "GRPCUseTLS": false, "OSService": "", "TLSServerName": "", "TLSSkipVerify": false,
            "Timeout": 0, "TTL": 30_000_000_000_u64, "SuccessBeforePassing": 0,
            "FailuresBeforeWarning": 0, "FailuresBeforeCritical": 0, "ProxyHTTP": "",
            "ProxyGRPC": "", "DeregisterCriticalServiceAfter": 0, "OutputMaxSize": 0,
        },
        "Token": "", "Source": "remote",
    });
    let kept = read_check(check).unwrap();
    let definition = kept.definition.unwrap();
    assert_eq!(definition.probe, Probe::Ttl(Duration::from_secs(30)));
    assert_eq!(definition.id, "service:web");
}
