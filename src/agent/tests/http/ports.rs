//! Services with several ports over HTTP.

use serde_json::{Value, json};

use super::catalog::{json_of, write};
use crate::testing::DevAgent;

fn ports() -> Value {
    json!([
        {"Name": "grpc", "Port": 9090, "Default": false},
        {"Name": "http", "Port": 8080, "Default": true},
    ])
}

async fn put(agent: &DevAgent, path: &str, body: &Value) {
    let (status, response) = write(agent, &format!("PUT /v1/{path}"), body).await;
    assert_eq!(status, 200, "{path}: {response}");
}

async fn with_web() -> DevAgent {
    let agent = DevAgent::start().await;
    let web = json!({"Name": "web", "Ports": ports()});
    put(&agent, "agent/service/register", &web).await;
    agent
}

#[tokio::test]
async fn answers_have_the_list_and_the_default_port() {
    let agent = with_web().await;
    for (path, prefix) in [
        ("agent/service/web", "/"),
        ("agent/services", "/web/"),
        ("health/service/web", "/0/Service/"),
        ("catalog/service/web", "/0/Service"),
    ] {
        let answer = json_of(&agent, &format!("/v1/{path}")).await;
        let field = |name: &str| answer.pointer(&format!("{prefix}{name}")).cloned();
        assert_eq!(field("Ports"), Some(ports()), "{path}");
        assert_eq!(field("Port"), Some(json!(8080)), "{path}");
        assert_eq!(field("Connect/Ports"), None, "{path}");
    }
}

#[tokio::test]
async fn filters_select_by_any_port() {
    let agent = with_web().await;
    for (target, count) in [
        ("health/service/web?filter=Service.Ports.Name==grpc", 1),
        ("health/service/web?filter=Service.Ports.Name==ssh", 0),
        ("catalog/service/web?filter=ServicePorts.Port==9090", 1),
        ("catalog/service/web?filter=ServicePorts+is+empty", 0),
    ] {
        let found = json_of(&agent, &format!("/v1/{target}")).await;
        assert_eq!(found.as_array().unwrap().len(), count, "{target}");
    }
}

#[tokio::test]
async fn catalog_takes_back_a_service_that_it_has_shown() {
    let agent = with_web().await;
    let mut service = json_of(&agent, "/v1/health/service/web").await[0]["Service"].take();
    let external = json!({"Node": "ext", "Address": "10.0.0.7", "Service": service});
    put(&agent, "catalog/register", &external).await;
    service["ID"] = "web-2".into();
    let operation = json!({"Verb": "set", "Node": "ext", "Service": service});
    put(&agent, "txn", &json!([{"Service": operation}])).await;
    let node = json_of(&agent, "/v1/catalog/node/ext").await;
    for id in ["web", "web-2"] {
        assert_eq!(node["Services"][id]["Ports"], ports(), "{id}");
    }
}

#[tokio::test]
async fn change_of_another_port_than_the_default_reaches_the_catalog_and_the_hash() {
    let agent = with_web().await;
    let before = json_of(&agent, "/v1/agent/service/web").await;
    let mut changed = ports();
    changed[0]["Port"] = 9091.into();
    let web = json!({"Name": "web", "Ports": changed});
    put(&agent, "agent/service/register", &web).await;
    let after = json_of(&agent, "/v1/agent/service/web").await;
    assert_ne!(before["ContentHash"], after["ContentHash"]);
    let instances = json_of(&agent, "/v1/catalog/service/web").await;
    assert_eq!(instances[0]["ServicePorts"], changed);
}
