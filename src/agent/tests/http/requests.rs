//! Requests that are slightly wrong: what is refused, and what is forgiven.

use std::time::Duration;

use quorate_base::types::{Check, EventId};
use quorate_http::testing::serve_fake;
use quorate_state::{Command, TxnOp, TxnVerb, UserEvent};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{assert_rows, get, send};
use crate::testing::DevAgent;

async fn put(agent: &DevAgent, path: &str, body: &Value) -> (u16, String) {
    let seen = send(agent, &format!("PUT /v1/{path}"), &body.to_string()).await;
    (seen.status, seen.body)
}

async fn accepted(agent: &DevAgent, path: &str, body: &Value) -> Value {
    let (status, text) = put(agent, path, body).await;
    assert_eq!(status, 200, "{body}: {text}");
    serde_json::from_str(&text).unwrap_or_default()
}

async fn read(agent: &impl AsRef<std::net::SocketAddr>, path: &str) -> Value {
    serde_json::from_str(&get(agent, &format!("/v1/{path}")).await.body).unwrap()
}

/// A registration of the node `x` with these further fields.
fn registration(mut body: Value) -> Value {
    (body["Node"], body["Address"]) = (json!("x"), json!("192.0.2.9"));
    body
}

#[tokio::test]
async fn unknown_field_that_would_lose_data_is_refused() {
    let agent = DevAgent::start().await;
    let deregister = |body| ("catalog/deregister", registration(body));
    let register = |body| ("catalog/register", registration(body));
    let txn = |op: Value| ("txn", json!([op]));
    let (node, service) = (
        json!({"Node": "x", "NodeMeta": {}}),
        json!({"Service": "y"}),
    );
    for (field, (path, body)) in [
        ("ServiceName", deregister(json!({"ServiceName": "web"}))),
        ("Service", deregister(json!({"Service": {"ID": "web"}}))),
        ("PeerName", deregister(json!({"PeerName": "other"}))),
        (
            "Val",
            txn(json!({"KV": {"Verb": "set", "Key": "k", "Val": "eA=="}})),
        ),
        (
            "Prefix",
            txn(json!({"KV": {"Verb": "delete-tree", "Prefix": "a"}})),
        ),
        (
            "Node",
            txn(json!({"KV": {"Verb": "get", "Key": "k"}, "Node": {"Verb": "get"}})),
        ),
        (
            "NodeMeta",
            txn(json!({"Node": {"Verb": "set", "Node": node}})),
        ),
        (
            "Tags",
            txn(json!({"Service": {"Verb": "set", "Service": service, "Tags": ["a"]}})),
        ),
        (
            "State",
            txn(json!({"Check": {"Verb": "set", "Check": {"State": "passing"}}})),
        ),
        (
            "Check",
            register(json!({"Service": {"Service": "y", "Check": {"TTL": "9s"}}})),
        ),
        (
            "Tag",
            register(json!({"Service": {"Service": "y", "Tag": ["a"]}})),
        ),
        ("Services", register(json!({"Services": [service]}))),
        ("Meta", register(json!({"Meta": {"a": "b"}}))),
        (
            "HTTP",
            register(json!({"Check": {"Name": "c", "HTTP": "http://a"}})),
        ),
    ] {
        let text = format!("Request decode failed: json: unknown field {field:?}");
        assert_eq!(put(&agent, path, &body).await, (400, text), "{body}");
    }
    assert_eq!(read(&agent, "catalog/node/x").await, Value::Null);
}

#[tokio::test]
async fn misspelt_or_misplaced_field_is_refused() {
    let agent = DevAgent::start().await;
    let (query, register) = (
        "query/00000000-0000-4000-8000-000000000001",
        "catalog/register",
    );
    for (field, path, body) in [
        ("Tag", query, json!({"Service": {"Tag": ["a"]}})),
        (
            "OnlyPasing",
            query,
            json!({"Service": {"OnlyPasing": true}}),
        ),
        ("Tags", query, json!({"Tags": ["a"]})),
        ("Labels", register, json!({"Service": {"Labels": ["a"]}})),
        ("State", register, json!({"Check": {"State": "passing"}})),
    ] {
        let text = format!("Request decode failed: json: unknown field {field:?}");
        assert_eq!(put(&agent, path, &body).await, (400, text));
    }
}

#[tokio::test]
async fn harmless_fields_and_entries_that_were_read_are_accepted() {
    let agent = DevAgent::start().await;
    let body = registration(json!({
        "Comment": "x", "Service": {"Service": "s", "Name": "s", "Checks": null},
        "Check": {"Name": "c", "ServiceID": "s"},
    }));
    accepted(&agent, "catalog/register", &body).await;
    let instance = &read(&agent, "health/service/s").await[0];
    let (service, check) = (&instance["Service"], &instance["Checks"][0]);
    let again = registration(json!({"Service": service, "Check": check}));
    accepted(&agent, "catalog/register", &again).await;
    let ops = json!([
        {"KV": null, "Node": {"Verb": "set", "Node": instance["Node"]}},
        {"Service": {"Verb": "set", "Node": "x", "Service": service}},
        {"Check": {"Verb": "set", "Check": check}},
        {"KV": {"Verb": "set", "Key": "k", "Value": "eHh4\neHh4\n", "Namespace": ""}},
        {"Service": {"Verb": "delete", "Node": "x", "Service": {"Service": "s"}}},
    ]);
    let done = accepted(&agent, "txn", &ops).await;
    assert_eq!(done["Results"][0]["Node"]["TaggedAddresses"], Value::Null);
    assert_eq!(read(&agent, "health/service/s").await, json!([]));
    let body = registration(json!({"Datacenter": "dc1", "WriteRequest": {"Token": "t"}}));
    accepted(&agent, "catalog/deregister", &body).await;
}

#[tokio::test]
async fn definition_and_proxy_are_validated_and_stored_in_one_form() {
    let agent = DevAgent::start().await;
    let check = |given| registration(json!({"Check": {"Name": "c", "Definition": given}}));
    let proxy = json!({"Upstreams": "x"});
    for body in [
        check(json!({"Interval": "30"})),
        check(json!({"Header": {"a": "b"}})),
        check(json!({"TLSSkipVerify": "true"})),
        check(json!("x")),
        registration(json!({"Service": {"Service": "s", "Proxy": proxy}})),
        registration(json!({"Service": {"Service": "s", "Connect": {"Native": 1}}})),
    ] {
        assert_eq!(put(&agent, "catalog/register", &body).await.0, 400);
    }
    let local = json!({"Name": "s", "Proxy": proxy});
    assert_eq!(put(&agent, "agent/service/register", &local).await.0, 400);
    let given = json!({"http": "u", "interval": "60s", "Timeout": 1e10, "TCP": ""});
    accepted(&agent, "catalog/register", &check(given)).await;
    let shown = json!({"HTTP": "u", "Interval": "1m0s", "Timeout": "10s"});
    assert_eq!(read(&agent, "health/node/x").await[0]["Definition"], shown);

    agent
        .apply(Command::Txn(vec![TxnOp::Check {
            verb: TxnVerb::Set,
            node: "x".to_owned(),
            check: Check {
                id: "c".to_owned(),
                definition: json!({"TCP": "a:1", "Interval": "30"}).to_string(),
                ..Check::default()
            },
            index: 0,
        }]))
        .await;
    let shown = json!({"TCP": "a:1"});
    assert_eq!(read(&agent, "health/node/x").await[0]["Definition"], shown);
}

#[tokio::test]
async fn omitted_and_null_fields_have_consul_s_defaults() {
    let agent = DevAgent::start().await;
    let id = "00000000-0000-0000-0000-000000000099";
    let service = json!({"Service": "s", "Weights": {"Passing": 5}});
    let body = registration(json!({"ID": id, "Service": service}));
    accepted(&agent, "catalog/register", &body).await;
    let local = json!({"Name": "s", "Weights": {"Passing": 5}});
    accepted(&agent, "agent/service/register", &local).await;
    let instance = &read(&agent, "health/service/s?filter=Node.Node==x").await[0];
    for service in [&instance["Service"], &read(&agent, "agent/service/s").await] {
        assert_eq!(service["Weights"], json!({"Passing": 5, "Warning": 0}));
    }
    assert_eq!(instance["Node"]["TaggedAddresses"], json!({}));
    let ops = json!([{"Node": {"Verb": "get", "Node": {"ID": id}}}]);
    let found = accepted(&agent, "txn", &ops).await;
    assert_eq!(found["Results"][0]["Node"]["Node"], "x");
    for field in ["Checks", "NodeChecks"] {
        let body = json!({"Node": "x", field: null, "LockDelay": 1.5e10});
        accepted(&agent, "session/create", &body).await;
    }
}

#[tokio::test]
async fn extra_slashes_are_ignored_in_reads_and_never_widen_delete() {
    let agent =
        DevAgent::with(&[r#"--hcl=http_config { block_endpoints = ["/v1/kv/secret"] }"#]).await;
    for key in ["p/a", "p/b", "p//b", "secret"] {
        agent.set(key, key.as_bytes()).await;
    }
    let rows = [
        ("DELETE /v1/kv//?recurse", 200, "true"),
        ("DELETE /v1//kv//p?recurse", 200, "true"),
        ("DELETE /v1/kv/p//a", 200, "true"),
        ("GET /v1/kv//p//a?raw", 200, "p/a"),
        ("GET /v1//kv/p//b?raw", 200, "p//b"),
        ("GET /v1/kv/p%2F%2Fa?raw", 404, ""),
        ("GET /v1/kv//p/?keys", 200, r#"["p//b","p/a","p/b"]"#),
        ("GET /v1//catalog//services", 200, r#"{"consul":[]}"#),
        ("GET /v1/kv//secret", 404, ""),
    ];
    assert_rows(&agent, &rows).await;
    assert_eq!(get(&agent, "/v1//kv/secret").await.status, 403);
    assert_eq!(send(&agent, "DELETE /v1/kv?recurse", "").await.status, 404);
    let all = read(&agent, "kv/?recurse").await;
    assert_eq!(read(&agent, "kv?recurse").await, all);
    assert_eq!(read(&agent, "kv//?recurse").await, all);
}

#[tokio::test]
async fn unencoded_quotes_in_a_url_are_accepted() {
    let agent = DevAgent::start().await;
    let mut stream = tokio::net::TcpStream::connect(agent.addr).await.unwrap();
    let request = b"GET /v1/catalog/nodes?filter=Node==\"server\" HTTP/1.0\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.contains(r#""Node":"server""#), "{response}");
}

#[tokio::test]
async fn events_from_before_the_start_are_not_listed() {
    let agent = DevAgent::start().await;
    let fire_elsewhere = |name: &str| {
        agent.apply(Command::FireEvent(UserEvent {
            id: EventId::new(0x7 << 76),
            name: name.to_owned(),
            payload: bytes::Bytes::new(),
            node_filter: String::new(),
            service_filter: String::new(),
            tag_filter: String::new(),
        }))
    };
    fire_elsewhere("old").await;
    accepted(&agent, "event/fire/since-start", &Value::Null).await;
    assert_eq!(read(&agent, "event/list?name=old").await, json!([]));
    fire_elsewhere("with-slow-clock").await;
    let events = read(&agent, "event/list").await;
    let events = events.as_array().unwrap().iter();
    let names: Vec<&Value> = events.map(|event| &event["Name"]).collect();
    assert_eq!(names, ["since-start", "with-slow-clock"]);
}

#[tokio::test]
async fn event_is_listed_by_its_name_after_a_loop_of_others() {
    let agent = DevAgent::start().await;
    accepted(&agent, "event/fire/deploy?token=a", &Value::Null).await;
    for n in 0..700 {
        accepted(&agent, &format!("event/fire/{n}?token=b"), &Value::Null).await;
    }
    for (path, count) in [("event/list?name=deploy", 1), ("event/list", 256)] {
        assert_eq!(read(&agent, path).await.as_array().unwrap().len(), count);
    }
}

#[tokio::test]
async fn lists_of_absent_features_are_empty_and_block() {
    let served = serve_fake().await;
    for path in [
        "query",
        "peerings",
        "config/service-defaults",
        "connect/intentions",
        "exported-services",
        "imported-services",
        "catalog/gateway-services/web",
    ] {
        assert_eq!(read(&served, path).await, json!([]));
    }
    let one = get(&served, "/v1/config/service-defaults/web").await;
    assert_eq!(one.status, 404);
    let started = std::time::Instant::now();
    assert_eq!(read(&served, "peerings?index=1&wait=50ms").await, json!([]));
    assert!(started.elapsed() >= Duration::from_millis(50));
    let servers = read(&served, "agent/members?wan=1").await;
    let servers = servers.as_array().unwrap().iter();
    let names: Vec<&Value> = servers.map(|server| &server["Name"]).collect();
    assert_eq!(names, ["s1.dc1", "s3.dc1", "s2.dc1"]);
}
