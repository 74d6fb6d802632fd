//! Many services and locks while the leader is lost.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::support::{Agent, World, eventually, leader_and_others, throughout};

/// Registers passing services: every tenth with a TCP check that runs each second, the others with
/// a TTL check.
async fn register(at: &Agent, numbers: std::ops::Range<usize>) {
    for n in numbers {
        let check = match n % 10 {
            0 => json!({"TCP": format!("{}:8500", at.addr()), "Interval": "1s"}),
            _ => json!({"TTL": "10m", "Status": "passing"}),
        };
        let body = json!({"Name": format!("s{n}"), "Check": check}).to_string();
        assert_eq!(at.put("/v1/agent/service/register", &body).await.0, 200);
    }
}

/// Acquires a lock whose session is invalidated if the node or one of its checks fails even
/// briefly.
async fn lock(at: &Agent) -> String {
    let body = json!({"TTL": "15s", "ServiceChecks": [{"ID": "service:s0"}]});
    let (_, created) = at.put("/v1/session/create", &body.to_string()).await;
    let created: Value = serde_json::from_str(&created).unwrap();
    let id = created["ID"].as_str().unwrap();
    let acquire = format!("/v1/kv/locks/{}?acquire={id}", at.addr());
    assert_eq!(at.put(&acquire, "").await.1, "true");
    id.to_owned()
}

/// The modify index of each passing check of a service, once there are `count` of them. A check
/// that was gone or critical in between has a higher index.
async fn passing(at: &Agent, count: usize) -> BTreeMap<String, Value> {
    eventually("all checks pass", || async {
        let (_, body) = at.try_get("/v1/health/state/passing").await?;
        let mut checks: Vec<Value> = serde_json::from_str(&body).ok()?;
        checks.retain(|check| check["ServiceID"] != "");
        let row = |check: &Value| {
            (
                format!("{} {}", check["Node"], check["CheckID"]),
                check["ModifyIndex"].clone(),
            )
        };
        (checks.len() == count).then(|| checks.iter().map(row).collect())
    })
    .await
}

#[tokio::test]
#[ignore = "takes a minute: just long"]
async fn killed_leader_loses_no_service_or_lock() {
    let turn = super::turn().await;
    let world = World::new();
    let servers = world.servers(3, &[]);
    let join = format!("-retry-join={}", world.addr(1));
    let clients: Vec<Agent> = (4..14).map(|n| world.agent(n, &[&join])).collect();
    join_all(clients.iter().map(Agent::led)).await;
    join_all(clients.iter().map(|client| register(client, 0..100))).await;
    let before = passing(&clients[0], 1_000).await;
    let sessions = join_all(clients.iter().map(lock)).await;
    let locks = clients[0].get_json("/v1/kv/locks?recurse").await;

    // More registrations are under way when the leader dies.
    let (leader, _) = leader_and_others(&servers).await;
    let more = join_all(clients.iter().map(|client| register(client, 100..110)));
    tokio::join!(more, leader.signal("KILL"));
    drop(turn);
    // Outlast both the session TTL and gossip's detection of the dead leader.
    throughout(Duration::from_secs(35), || async {
        for (client, id) in clients.iter().zip(&sessions) {
            let (status, text) = client.put(&format!("/v1/session/renew/{id}"), "").await;
            assert_eq!(status, 200, "{text}");
        }
    })
    .await;

    let after = passing(&clients[0], 1_100).await;
    for (check, index) in &before {
        assert_eq!(after.get(check), Some(index), "{check}");
    }
    assert_eq!(clients[0].get_json("/v1/kv/locks?recurse").await, locks);
}
