//! Entries of the catalog that no agent would write, and lists of absent features.

use serde_json::json;

use super::assert_rows;
use super::catalog::{ids, json_of, web, write};
use crate::testing::DevAgent;

const REGISTER: &str = "PUT /v1/catalog/register";

#[tokio::test]
async fn external_checks_keep_the_states_unknown_and_maintenance() {
    let agent = DevAgent::start().await;
    let states = ["maintenance", "unknown", "warning"];
    for state in states {
        let mut body = web("ext", state, state);
        if state == "maintenance" {
            body["check"]["Definition"].take();
        }
        assert_eq!(write(&agent, REGISTER, &body).await.0, 200);
    }
    for state in states {
        for query in ["", "?filter=Node==ext%20or%20Node==none"] {
            let listed = json_of(&agent, &format!("/v1/health/state/{state}{query}")).await;
            assert_eq!(ids(&listed, "/Status"), [state]);
        }
    }
    let unknown = json_of(&agent, "/v1/health/node/ext?filter=Status==unknown").await;
    let definition = json!({"HTTP": "http://10.0.0.7/", "Interval": "10s"});
    assert_eq!(unknown[0]["Definition"], definition);
    assert_rows(&agent, &[("GET /v1/health/service/web?passing", 200, "[]")]).await;
    assert_eq!(write(&agent, REGISTER, &web("ext", "w", "up")).await.0, 500);
}

#[tokio::test]
async fn peers_and_proxies_have_no_instances() {
    let agent = DevAgent::start().await;
    write(&agent, REGISTER, &web("ext", "w1", "passing")).await;
    let rows = [
        ("GET /v1/health/service/web?peer=other", 200, "[]"),
        ("GET /v1/catalog/service/web?peer=other", 200, "[]"),
        ("GET /v1/health/connect/web", 200, "[]"),
        ("GET /v1/health/ingress/web", 200, "[]"),
        ("GET /v1/catalog/connect/web", 200, "[]"),
    ];
    assert_rows(&agent, &rows).await;
    let local = json_of(&agent, "/v1/health/service/web?peer=").await;
    assert_eq!(ids(&local, "/Service/ID"), ["w1"]);
}

#[tokio::test]
async fn invalid_operation_is_a_conflict_with_its_position() {
    let agent = DevAgent::start().await;
    let service = json!({"Service": "web", "Address": "0.0.0.0"});
    let ops = json!([
        {"KV": {"Verb": "set", "Key": "new"}},
        {"Service": {"Verb": "set", "Node": "server", "Service": service}},
    ]);
    let (status, body) = write(&agent, "PUT /v1/txn", &ops).await;
    let errors = r#"[{"OpIndex":1,"What":"Invalid service address"}]"#;
    assert!(status == 409 && body.contains(errors), "{status} {body}");
    assert_rows(&agent, &[("GET /v1/kv/new", 404, "")]).await;
}
