//! The agent's service and check endpoints, called as common clients call them.

use serde_json::{Value, json};

use super::{assert_rows, get, send, serve_fake};
use crate::testing::Served;

async fn put(served: &Served, target: &str, body: &Value) {
    let seen = send(served, &format!("PUT {target}"), &body.to_string()).await;
    assert_eq!((seen.status, seen.body.as_str()), (200, ""), "{target}");
}

async fn json(served: &Served, target: &str) -> Value {
    let seen = get(served, target).await;
    assert_eq!(seen.status, 200, "{target}: {}", seen.body);
    serde_json::from_str(&seen.body).unwrap()
}

#[tokio::test]
async fn registered_service_reads_back_unchanged() {
    let served = serve_fake().await;
    let body = json!({
        "ID": "host:web-1:80", "Name": "web", "Port": 80, "Address": "192.0.2.9", "Tags": null,
        "Meta": {"a": "b"}, "Checks": null, "Check": {"TTL": "30s"},
    });
    put(&served, "/v1/agent/service/register", &body).await;
    let address = json!({"Address": "192.0.2.9", "Port": 80});
    let shown = json!({
        "ID": "host:web-1:80", "Service": "web", "Tags": [], "Meta": {"a": "b"}, "Port": 80,
        "Address": "192.0.2.9", "TaggedAddresses": {"lan_ipv4": address, "wan_ipv4": address},
        "Weights": {"Passing": 1, "Warning": 1}, "EnableTagOverride": false, "Datacenter": "dc1",
    });
    let all = json(&served, "/v1/agent/services").await;
    assert_eq!(all, json!({"host:web-1:80": shown}));
    let checks = json(&served, "/v1/agent/checks").await;
    let check = &checks["service:host:web-1:80"];
    assert_eq!(
        (&check["Node"], &check["Type"]),
        (&json!("s1"), &json!("ttl"))
    );
    assert_eq!(check["ServiceName"], "web");
    for (filter, count) in [("Service==web", 1), ("Service==db", 0)] {
        let target = format!("/v1/agent/services?filter={filter}");
        let taken = json(&served, &target).await;
        assert_eq!(taken.as_object().unwrap().len(), count, "{filter}");
    }
}

#[tokio::test]
async fn service_supports_hash_blocking() {
    let served = serve_fake().await;
    put(
        &served,
        "/v1/agent/service/register",
        &json!({"Name": "pg/a"}),
    )
    .await;
    let first = get(&served, "/v1/agent/service/pg/a").await;
    let hash = first.header("x-consul-contenthash").to_owned();
    assert!(
        first.body.contains(&format!("\"ContentHash\":\"{hash}\"")),
        "{}",
        first.body
    );
    let target = format!("/v1/agent/service/pg/a?hash={hash}");
    let same = get(&served, &format!("{target}&wait=1ms")).await;
    assert_eq!(same.body, first.body);
    let (changed, ()) = tokio::join!(get(&served, &target), async {
        put(
            &served,
            "/v1/agent/service/register",
            &json!({"Name": "pg/a", "Port": 1}),
        )
        .await;
    });
    assert_ne!(changed.header("x-consul-contenthash"), hash);
    put(&served, "/v1/agent/service/deregister/pg/a", &Value::Null).await;
    let rows = [
        (
            "GET /v1/agent/service/pg/a",
            404,
            "unknown service ID: pg/a",
        ),
        (
            "PUT /v1/agent/service/deregister/pg/a",
            404,
            "Unknown service ID \"pg/a\". Ensure that the service ID is passed, not the service name.",
        ),
    ];
    assert_rows(&served, &rows).await;
}

#[tokio::test]
async fn service_health_maps_to_http_status() {
    let served = serve_fake().await;
    let body = json!({"name": "web", "id": "web-1", "check": {"ttl": "30s"}});
    put(&served, "/v1/agent/service/register", &body).await;
    let by_id = "GET /v1/agent/health/service/id/web-1?format=text";
    let by_name = "GET /v1/agent/health/service/name/web?format=text";
    for (how, status, word) in [
        ("fail", 503, "critical"),
        ("warn", 429, "warning"),
        ("pass", 200, "passing"),
    ] {
        let target = format!("/v1/agent/check/{how}/service:web-1?note=it+says");
        put(&served, &target, &Value::Null).await;
        assert_rows(&served, &[(by_id, status, word), (by_name, status, word)]).await;
    }
    put(
        &served,
        "/v1/agent/maintenance?enable=true&reason=work",
        &Value::Null,
    )
    .await;
    assert_rows(&served, &[(by_id, 503, "maintenance")]).await;
    put(&served, "/v1/agent/maintenance?enable=0", &Value::Null).await;
    let shown = json(&served, "/v1/agent/health/service/id/web-1").await;
    assert_eq!(shown["AggregatedStatus"], "passing");
    assert_eq!(shown["Checks"][0]["Output"], "it says");
    assert_eq!(shown["Service"]["ID"], "web-1");
    let nothing = r#"{"AggregatedStatus":"critical","Service":null,"Checks":null}"#;
    let rows = [
        ("GET /v1/agent/health/service/id/x", 404, nothing),
        ("GET /v1/agent/health/service/name/x", 404, "[]"),
        (
            "GET /v1/agent/health/service/name/x?format=text",
            404,
            "ServiceName x Not Found",
        ),
    ];
    assert_rows(&served, &rows).await;
}

#[tokio::test]
async fn service_errors_use_consul_texts() {
    let served = serve_fake().await;
    put(
        &served,
        "/v1/agent/check/register",
        &json!({"Name": "run", "TCP": "a:1", "Interval": "1h"}),
    )
    .await;
    let unknown = "Unknown check ID \"x\". Ensure that the check ID is passed, not the check name.";
    let rows = [
        ("PUT /v1/agent/check/pass/x", 404, unknown),
        ("PUT /v1/agent/check/deregister/x", 404, unknown),
        (
            "PUT /v1/agent/check/pass/run",
            500,
            "CheckID \"run\" does not have associated TTL",
        ),
        (
            "PUT /v1/agent/service/maintenance/?enable=true",
            400,
            "Missing service ID",
        ),
        ("PUT /v1/agent/maintenance", 400, "Missing value for enable"),
        (
            "PUT /v1/agent/maintenance?enable=maybe",
            400,
            "Invalid value for enable: \"maybe\"",
        ),
    ];
    assert_rows(&served, &rows).await;
    let rows = [
        ("service/register", "{", 400, "Request decode failed: "),
        ("service/register", "{}", 400, "Missing service name"),
        (
            "service/register",
            r#"{"Name":"a","Connect":{"SidecarService":{}}}"#,
            400,
            "Invalid SidecarService: ",
        ),
        (
            "check/register",
            r#"{"Name":"a","ServiceID":"x","TTL":"1s"}"#,
            404,
            "ServiceID \"x\" does not exist",
        ),
        (
            "check/update/run",
            r#"{"Status":"fine"}"#,
            400,
            "Invalid check status: 'fine'",
        ),
    ];
    for (target, body, status, text) in rows {
        let seen = send(&served, &format!("PUT /v1/agent/{target}"), body).await;
        assert_eq!(seen.status, status, "{target} {body}: {}", seen.body);
        assert!(
            seen.body.starts_with(text),
            "{target} {body}: {}",
            seen.body
        );
    }
}
