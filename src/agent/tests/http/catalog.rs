//! Nodes, services, checks, sessions, transactions and events over HTTP.

use serde_json::{Value, json};

use super::{assert_rows, get, send};
use crate::testing::DevAgent;

pub(super) async fn write(agent: &DevAgent, request: &str, body: &Value) -> (u16, String) {
    let seen = send(agent, request, &body.to_string()).await;
    (seen.status, seen.body)
}

pub(super) async fn json_of(agent: &DevAgent, target: &str) -> Value {
    let seen = get(agent, target).await;
    assert_eq!(seen.status, 200, "{target}: {}", seen.body);
    serde_json::from_str(&seen.body).unwrap()
}

pub(super) fn web(node: &str, id: &str, status: &str) -> Value {
    json!({
        "Node": node, "Address": "10.0.0.7", "NodeMeta": {"rack": "a"},
        "Service": {"ID": id, "Service": "web", "Port": 8080, "Tags": ["v1", id]},
        "check": {"CheckID": format!("c-{id}"), "name": "alive", "Status": status, "ServiceID": id,
            "Definition": {"HTTP": "http://10.0.0.7/", "Interval": "10s"}},
    })
}

pub(super) fn ids(list: &Value, pointer: &str) -> Vec<String> {
    let list = list.as_array().unwrap();
    let id = |one: &Value| one.pointer(pointer).unwrap().as_str().unwrap().to_owned();
    list.iter().map(id).collect()
}

async fn with_two_instances() -> DevAgent {
    let agent = DevAgent::start().await;
    for (id, status) in [("w1", "passing"), ("w2", "critical")] {
        let answer = write(&agent, "PUT /v1/catalog/register", &web("ext", id, status)).await;
        assert_eq!(answer, (200, "true".to_owned()));
    }
    agent
}

#[tokio::test]
async fn registered_service_is_found_in_every_list() {
    let agent = with_two_instances().await;
    let services = json_of(&agent, "/v1/catalog/services").await;
    assert_eq!(services, json!({"consul": [], "web": ["v1", "w1", "w2"]}));
    for (target, pointer, wanted) in [
        ("/v1/catalog/service/WEB", "/ServiceID", vec!["w1", "w2"]),
        (
            "/v1/catalog/service/web?tag=v1&tag=w2",
            "/ServiceID",
            vec!["w2"],
        ),
        (
            "/v1/catalog/service/web?node-meta=rack:b",
            "/ServiceID",
            vec![],
        ),
        ("/v1/health/service/web", "/Service/ID", vec!["w1", "w2"]),
        ("/v1/health/service/web?passing", "/Service/ID", vec!["w1"]),
        (
            "/v1/health/service/web?passing=0",
            "/Service/ID",
            vec!["w1", "w2"],
        ),
        (
            "/v1/health/service/web?filter=%22w2%22%20in%20Service.Tags",
            "/Service/ID",
            vec!["w2"],
        ),
        ("/v1/health/state/critical", "/CheckID", vec!["c-w2"]),
        (
            "/v1/health/state/any",
            "/CheckID",
            vec!["c-w1", "c-w2", "serfHealth"],
        ),
        ("/v1/health/state/odd", "/CheckID", vec![]),
        ("/v1/health/node/EXT", "/CheckID", vec!["c-w1", "c-w2"]),
        ("/v1/health/checks/web", "/CheckID", vec!["c-w1", "c-w2"]),
        (
            "/v1/catalog/nodes?filter=Node%20==%20ext",
            "/Node",
            vec!["ext"],
        ),
        (
            "/v1/catalog/nodes?node-meta=rack:a",
            "/Node",
            vec!["ext", "server"],
        ),
    ] {
        assert_eq!(
            ids(&json_of(&agent, target).await, pointer),
            wanted,
            "{target}"
        );
    }
}

#[tokio::test]
async fn deregistering_instance_removes_its_checks() {
    let agent = with_two_instances().await;
    let instance = &json_of(&agent, "/v1/health/service/web").await[0];
    assert_eq!(
        instance["Node"]["ID"], "",
        "a node without an agent has no id, and no null"
    );
    assert_eq!(instance["Checks"][0]["Type"], "http");
    assert_eq!(instance["Checks"][0]["ServiceName"], "web");
    let node = json_of(&agent, "/v1/catalog/node/ext").await;
    assert_eq!(node["Services"]["w1"]["Port"], 8080);
    assert_eq!(json_of(&agent, "/v1/catalog/node/none").await, Value::Null);
    let gone = json!({"Node": "ext", "ServiceID": "w1"});
    write(&agent, "PUT /v1/catalog/deregister", &gone).await;
    let left = json_of(&agent, "/v1/health/node/ext").await;
    assert_eq!(ids(&left, "/CheckID"), ["c-w2"]);
}

#[tokio::test]
async fn invalid_body_error_names_field() {
    let agent = DevAgent::start().await;
    for (request, body, status, text) in [
        (
            "PUT /v1/catalog/register",
            "{",
            400,
            "Request decode failed: ",
        ),
        ("PUT /v1/catalog/register", "{}", 500, "Must provide node"),
        (
            "PUT /v1/catalog/register",
            r#"{"Node":"n"}"#,
            500,
            "Must provide address if",
        ),
        (
            "PUT /v1/catalog/register",
            r#"{"Node":"n","Address":"a","Service":{"ID":"x"}}"#,
            500,
            "Must provide service name (Service.Service) when service ID is provided",
        ),
        (
            "PUT /v1/catalog/register",
            r#"{"Node":"n","Address":"a","Service":{"Service":"x","Port":"y"}}"#,
            400,
            "Request decode failed: Service.Port: an integer",
        ),
        ("PUT /v1/catalog/deregister", "", 500, "Must provide node"),
        (
            "PUT /v1/session/create",
            r#"{"TTL":"25h"}"#,
            500,
            "Invalid Session TTL '90000000000000', must be between [",
        ),
        (
            "PUT /v1/session/create",
            r#"{"Behavior":"x"}"#,
            500,
            "Invalid Behavior setting 'x'",
        ),
        (
            "PUT /v1/txn",
            r#"[{"KV":{"Verb":"x"}}]"#,
            400,
            "unknown verb \"x\"",
        ),
        ("PUT /v1/txn", "{}", 400, "Failed to parse body"),
    ] {
        let seen = send(&agent, request, body).await;
        assert_eq!(seen.status, status, "{request} {body}: {}", seen.body);
        assert!(
            seen.body.starts_with(text),
            "{request} {body}: {}",
            seen.body
        );
    }
    let nodes = json_of(&agent, "/v1/catalog/nodes").await;
    assert_eq!(ids(&nodes, "/Node"), ["server"]);
}

#[tokio::test]
async fn session_locks_key_and_unknown_renewal_is_404() {
    let agent = DevAgent::start().await;
    let body = json!({"name": "job", "checks": [], "lockdelay": "0.001s", "ttl": "10.0s"});
    let (status, made) = write(&agent, "PUT /v1/session/create", &body).await;
    assert_eq!(status, 200, "{made}");
    let made: Value = serde_json::from_str(&made).unwrap();
    let id = made["ID"].as_str().unwrap();
    let session = &json_of(&agent, &format!("/v1/session/info/{id}")).await[0];
    assert_eq!(
        (&session["LockDelay"], &session["TTL"]),
        (&json!(1_000_000), &json!("10.0s"))
    );
    assert_eq!(
        (&session["Node"], &session["NodeChecks"]),
        (&json!("server"), &json!([]))
    );
    let locked = write(
        &agent,
        &format!("PUT /v1/kv/leader?acquire={id}"),
        &json!(1),
    )
    .await;
    assert_eq!(locked, (200, "true".to_owned()));
    let key = &json_of(&agent, "/v1/kv/leader").await[0];
    assert_eq!(
        (&key["Session"], &key["LockIndex"]),
        (&json!(id), &json!(1))
    );
    let renewed = send(&agent, &format!("PUT /v1/session/renew/{id}"), "").await;
    assert_eq!(renewed.status, 200);
    write(
        &agent,
        &format!("PUT /v1/session/destroy/{id}"),
        &Value::Null,
    )
    .await;
    let text = format!("Session id '{id}' not found");
    assert_rows(
        &agent,
        &[(&format!("PUT /v1/session/renew/{id}"), 404, &text)],
    )
    .await;
    assert_eq!(
        json_of(&agent, "/v1/kv/leader").await[0].get("Session"),
        None
    );
    let rows = [
        ("PUT /v1/kv/a?acquire=x", 500, "invalid session \"x\""),
        ("PUT /v1/kv/leader?release=x", 200, "false"),
        (
            "PUT /v1/kv/a?acquire=x&cas=1",
            400,
            "Conflicting flags: acquire=x&cas=1",
        ),
    ];
    assert_rows(&agent, &rows).await;
}

#[tokio::test]
async fn failed_transaction_is_409_with_all_errors() {
    let agent = DevAgent::start().await;
    let set = json!({"KV": {"Verb": "set", "Key": "a", "Value": "MQ==", "Flags": 7}});
    let (status, body) = write(&agent, "PUT /v1/txn", &json!([set])).await;
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((status, &body["Errors"]), (200, &Value::Null));
    assert_eq!(body["Results"][0]["KV"]["Value"], Value::Null);
    let get = |key: &str| json!({"KV": {"Verb": "get", "Key": key}});
    let (status, body) = write(&agent, "PUT /v1/txn", &json!([get("a"), get("x")])).await;
    assert_eq!(status, 409);
    assert_eq!(
        body,
        r#"{"Results":null,"Errors":[{"OpIndex":1,"What":"key \"x\" doesn't exist"}]}"#
    );
    let many = vec![get("a"); 129];
    let (status, text) = write(&agent, "PUT /v1/txn", &json!(many)).await;
    let wanted = "Transaction contains too many operations (129 > 128)";
    assert_eq!((status, text.as_str()), (413, wanted));
}

#[tokio::test]
async fn event_index_derives_from_id() {
    let agent = DevAgent::start().await;
    let (status, fired) = write(&agent, "PUT /v1/event/fire/deploy?node=server", &json!(1)).await;
    assert_eq!(status, 200, "{fired}");
    let fired: Value = serde_json::from_str(&fired).unwrap();
    let seen = get(&agent, "/v1/event/list?name=deploy").await;
    let listed: Value = serde_json::from_str(&seen.body).unwrap();
    assert_eq!(
        (&listed[0]["ID"], &listed[0]["Payload"]),
        (&fired["ID"], &json!("MQ=="))
    );
    let plain = fired["ID"].as_str().unwrap().replace('-', "");
    let (high, low) = plain.split_at(16);
    let half = |hex: &str| u64::from_str_radix(hex, 16).unwrap();
    assert_eq!(
        seen.header("x-consul-index"),
        (half(high) ^ half(low)).to_string()
    );
    assert_rows(&agent, &[("GET /v1/event/list?name=other", 200, "[]")]).await;
}

#[tokio::test]
async fn ui_endpoints_summarise_services_and_nodes() {
    let agent = DevAgent::start().await;
    for (id, status) in [("w1", "passing"), ("w2", "critical"), ("w3", "passing")] {
        write(&agent, "PUT /v1/catalog/register", &web("ext", id, status)).await;
    }
    let services = json_of(&agent, "/v1/internal/ui/services").await;
    let expected = json!({
        "Name": "web", "Datacenter": "dc1", "Tags": ["v1", "w1", "w2", "w3"], "Nodes": ["ext"],
        "InstanceCount": 3, "ChecksPassing": 2, "ChecksWarning": 0, "ChecksCritical": 1,
    });
    assert_eq!(ids(&services, "/Name"), ["consul", "web"]);
    assert_eq!(services[1], expected);
    let node = json_of(&agent, "/v1/internal/ui/node/ext").await;
    assert_eq!(
        (&node["Node"], &node["Meta"]["rack"]),
        (&"ext".into(), &"a".into())
    );
    let [services, checks] = ["Services", "Checks"].map(|list| node[list].as_array().unwrap());
    assert_eq!(
        (services[0]["ID"].as_str(), services.len()),
        (Some("w1"), 3)
    );
    assert_eq!(
        (checks[1]["Status"].as_str(), checks.len()),
        (Some("critical"), 3)
    );
    assert_rows(&agent, &[("GET /v1/internal/ui/node/none", 404, "")]).await;
}

#[tokio::test]
async fn filters_reach_into_lists_and_omitted_fields_and_node_meta_selects_checks() {
    let agent = with_two_instances().await;
    for (target, count) in [
        ("health/service/web?filter=Checks.Status==passing", 1),
        ("health/service/web?filter=Service.Kind==``", 2),
        (
            "catalog/service/web?filter=ServiceTaggedAddresses.lan.Port==1",
            0,
        ),
        ("health/checks/web?node-meta=rack:a", 2),
        ("health/checks/web?node-meta=rack:b", 0),
        ("health/state/any?node-meta=rack:b", 0),
    ] {
        let found = json_of(&agent, &format!("/v1/{target}")).await;
        assert_eq!(found.as_array().unwrap().len(), count, "{target}");
    }
}

#[tokio::test]
async fn event_list_applies_event_filters() {
    let agent = DevAgent::start().await;
    let service = json!({"Name": "web", "Tags": ["v1"]});
    write(&agent, "PUT /v1/agent/service/register", &service).await;
    for (target, status) in [
        ("a?node=s.", 200),
        ("b?node=other", 200),
        ("c?service=web&tag=v1", 200),
        ("d?service=web&tag=v2", 200),
        ("e?service=db", 200),
        ("f?node=(", 500),
    ] {
        let seen = send(&agent, &format!("PUT /v1/event/fire/{target}"), "").await;
        assert_eq!(seen.status, status, "{target}");
    }
    let events = json_of(&agent, "/v1/event/list").await;
    let names: Vec<_> = events
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["Name"])
        .collect();
    assert_eq!(names, ["a", "c"]);
}

#[tokio::test]
async fn read_only_transaction_may_be_stale_and_empty_key_is_rejected() {
    let agent = DevAgent::start().await;
    let ops = json!([{"KV": {"Verb": "get-or-empty", "Key": "a"}}]).to_string();
    let seen = send(&agent, "PUT /v1/txn?max_stale=1h", &ops).await;
    assert_eq!(
        (seen.status, seen.header("x-consul-effective-consistency")),
        (200, "stale")
    );
    let refused = write(&agent, "PUT /v1/txn", &json!([{"KV": {"Verb": "set"}}])).await;
    assert_eq!(refused, (400, "Must provide key".to_owned()));
}

#[tokio::test]
async fn warning_weight_of_zero_is_kept_unless_the_passing_weight_is_zero_too() {
    let agent = DevAgent::start().await;
    for (passing, stored) in [(5, [5, 0]), (0, [1, 1])] {
        let mut body = web("ext", "w1", "passing");
        body["Service"]["Weights"] = json!({"Passing": passing, "Warning": 0});
        write(&agent, "PUT /v1/catalog/register", &body).await;
        let node = json_of(&agent, "/v1/catalog/node/ext").await;
        assert_eq!(
            node["Services"]["w1"]["Weights"],
            json!({"Passing": stored[0], "Warning": stored[1]})
        );
    }
}

#[tokio::test]
async fn prepared_query_is_created_run_replaced_and_deleted() {
    let agent = DevAgent::start().await;
    let call = async |request: &str, body: &str| {
        let seen = send(&agent, request, body).await;
        let body: Value = serde_json::from_str(&seen.body).unwrap_or_default();
        (seen.status, body)
    };
    for node in ["a", "b"] {
        let body = format!(r#"{{"Node":"{node}","Address":"h","Service":{{"Service":"db"}}}}"#);
        call("PUT /v1/catalog/register", &body).await;
    }
    assert_eq!(call("POST /v1/query", r#"{"Name":"q"}"#).await.0, 500);
    for misplaced in [
        r#"{"Name":"q","Near":"_agent","Service":{"Service":"db"}}"#,
        r#"{"Name":"q","Service":{"Service":"db","NearestN":2}}"#,
    ] {
        assert_eq!(call("POST /v1/query", misplaced).await.0, 400);
    }
    let (_, made) = call(
        "POST /v1/query",
        r#"{"name":"q","service":{"service":"db"}}"#,
    )
    .await;
    let path = format!("/v1/query/{}", made["ID"].as_str().unwrap());
    assert_eq!(call(&format!("GET {path}"), "").await.1[0]["Name"], "q");
    let (_, run) = call("GET /v1/query/q/execute?near=b&limit=1&index=99", "").await;
    assert_eq!(run["Nodes"].as_array().unwrap().len(), 1);
    assert_eq!(run["Nodes"][0]["Node"]["Node"], "b");

    let template = r#"{"Template":{"Type":"name_prefix_match"},
        "Service":{"Service":"${name.full}"}}"#;
    assert_eq!(call(&format!("PUT {path}"), template).await.0, 200);
    let (_, explained) = call("GET /v1/query/web/explain", "").await;
    assert_eq!(explained["Query"]["Service"]["Service"], "web");
    assert_eq!(call("GET /v1/query", "").await.1[0]["ID"], made["ID"]);

    assert_eq!(call(&format!("DELETE {path}/execute"), "").await.0, 405);
    assert_eq!(call(&format!("DELETE {path}"), "").await.0, 200);
    assert_eq!(call("GET /v1/query/web/execute", "").await.0, 404);
    assert_eq!(call(&format!("PUT {path}"), template).await.0, 500);
}

#[tokio::test]
async fn malformed_session_in_a_transaction_holds_no_lock() {
    let agent = DevAgent::start().await;
    for (verb, status) in [("set", 200), ("unlock", 409), ("check-session", 409)] {
        let body = json!([{"KV": {"Verb": verb, "Key": "a", "Session": "x"}}]);
        assert_eq!(
            write(&agent, "PUT /v1/txn", &body).await.0,
            status,
            "{verb}"
        );
    }
}

#[tokio::test]
async fn usage_says_whether_a_leader_is_known() {
    let agent = DevAgent::start().await;
    for target in ["/v1/operator/usage", "/v1/operator/usage?global"] {
        let found = json_of(&agent, target).await;
        assert_eq!(found["KnownLeader"], true);
        assert_eq!(found["Usage"]["dc1"]["Nodes"], 1);
    }
}

#[tokio::test]
async fn session_in_another_datacenter_needs_a_node() {
    let (agent, request) = (DevAgent::start().await, "PUT /v1/session/create?dc=dc2");
    let (status, text) = write(&agent, request, &json!({})).await;
    assert!(
        status == 400 && text.contains("Must provide Node"),
        "{text}"
    );
    let (_, text) = write(&agent, request, &json!({"Node": "far"})).await;
    assert_eq!(text, "No path to datacenter");
}
