//! Nodes that a restore brings back, although their agents are gone.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

use super::{WEB, web_at};
use crate::support::{Agent, SOON, World, eventually, quorate, vote};

/// Starts a Kubernetes API in which every pod exists, except for `old` once `is_deleted`.
async fn kubernetes(world: &World, is_deleted: Arc<AtomicBool>) {
    let handler = move |uri: Uri| async move {
        let name = uri.path().rsplit('/').next().unwrap();
        if name == "old" && is_deleted.load(Ordering::Relaxed) {
            return (
                StatusCode::NOT_FOUND,
                json!({"reason": "NotFound"}).to_string(),
            );
        }
        (
            StatusCode::OK,
            json!({"metadata": {"uid": name}}).to_string(),
        )
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
    let cluster = json!({
        "server": format!("http://{}", listener.local_addr().unwrap()),
        "certificate-authority": world.write("ca.crt", &ca.cert.pem()),
    });
    let config = json!({
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {}}],
    });
    world.write("kubeconfig", &config.to_string());
    tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(handler)).await });
}

/// Starts a server that forms a cluster alone, and waits until the catalog has its pod.
async fn server_in_pod(world: &World, n: u8, pod: &str, more: &[&str]) -> Agent {
    let kubeconfig = world.path("kubeconfig").display().to_string();
    let env = vec![
        ("KUBECONFIG".to_owned(), kubeconfig),
        ("POD_NAME".to_owned(), pod.to_owned()),
    ];
    let cloud = r#"-hcl=cloud { enabled = true provider = "k8s" }"#;
    let server = world.agent_in(
        n,
        &[&["-server", "-bootstrap", SOON, cloud], more].concat(),
        env,
    );
    shows(&server, "/v1/catalog/nodes", "quorate-instance").await;
    server
}

async fn shows(agent: &Agent, path: &str, words: &str) {
    eventually(&format!("{path} shows {words}"), || async {
        agent.try_get(path).await?.1.contains(words).then_some(())
    })
    .await;
}

async fn snapshot(world: &World, server: &Agent, verb: &str) {
    let file = world.path("backup.snap").display().to_string();
    let output = quorate(&["snapshot", verb, &file], Some(server.url(""))).await;
    assert_eq!(output.code, Some(0), "{output:?}");
}

/// Restores the backup of the lost server `n1`, which had the service `web` and held a lock.
async fn successor(world: &World, is_deleted: Arc<AtomicBool>) -> Agent {
    kubernetes(world, is_deleted).await;
    let mut old = server_in_pod(world, 1, "old", &[WEB]).await;
    shows(&old, "/v1/health/service/web", "serfHealth").await;
    let (_, session) = old.put("/v1/session/create", r#"{"TTL": "1h"}"#).await;
    let session: Value = serde_json::from_str(&session).unwrap();
    let acquire = format!("/v1/kv/lock?acquire={}", session["ID"].as_str().unwrap());
    assert_eq!(old.put(&acquire, "").await.0, 200);
    snapshot(world, &old, "save").await;
    old.kill().await;
    let new = server_in_pod(world, 2, "new", &[]).await;
    snapshot(world, &new, "restore").await;
    new
}

#[tokio::test]
#[ignore = "waits for the node to join, and for the cloud's second answer"]
async fn restored_node_leaves_dns_and_keeps_its_lock_until_its_machine_is_gone() {
    let world = World::new();
    let is_deleted = Arc::<AtomicBool>::default();
    let server = successor(&world, Arc::clone(&is_deleted)).await;
    eventually("the service has no address", || async {
        web_at(&server).await?.is_empty().then_some(())
    })
    .await;
    assert!(server.get_json("/v1/kv/lock").await[0]["Session"].is_string());

    is_deleted.store(true, Ordering::Relaxed);
    server.logged("member=n1 reason=terminated").await;
    eventually("the lock is free", || async {
        let lock = server.get_json("/v1/kv/lock").await;
        lock[0]["Session"].is_null().then_some(())
    })
    .await;
}

#[tokio::test]
async fn server_says_that_it_waits_for_the_name_of_a_restored_node() {
    let world = World::new();
    let leader = successor(&world, Arc::default()).await;
    world.wipe(1);
    let namesake = world.agent(1, &["-server", &world.list([2])[0]]);
    shows(&namesake, "/v1/status/ready", "waiting for the name n1").await;
    shows(&namesake, "/v1/agent/why", "PUT /v1/catalog/deregister").await;
    let removal = leader.put("/v1/catalog/deregister", r#"{"Node": "n1"}"#);
    assert_eq!(removal.await.0, 200);
    eventually("the server is ready and does not warn", || async {
        let why = namesake.get_json("/v1/agent/why").await;
        (why["Code"] == "ready" && !why.to_string().contains("node-name-held")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn server_does_not_inherit_the_notice_of_a_restored_node_with_its_name() {
    let world = World::new();
    let leader = successor(&world, Arc::default()).await;
    let notice = json!({
        "Node": "n1", "SkipNodeUpdate": true,
        "Check": {"CheckID": "_cloud_notice", "Name": "Cloud Notice", "Status": "critical"},
    });
    let (status, _) = leader
        .put("/v1/catalog/register", &notice.to_string())
        .await;
    assert_eq!(status, 200);
    world.wipe(1);
    let [namesake, third] = [1, 3].map(|n| world.agent(n, &["-server", &world.list([2])[0]]));
    vote(&[&leader, &namesake, &third]).await;
    let (_, checks) = leader.get("/v1/health/node/n1").await;
    assert!(checks.contains("_cloud_notice"), "{checks}");
}
