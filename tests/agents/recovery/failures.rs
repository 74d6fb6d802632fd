//! Members that fail, and how they return.

use std::time::{Duration, Instant};

use crate::support::{Agent, Clock, World, assert_time_with_slack, eventually, vote};

/// Waits until a node's `serfHealth` has this status.
pub(crate) async fn has_health(at: &Agent, node: &str, status: &str) {
    eventually(&format!("{node} is {status}"), || async {
        let (200, body) = at.try_get(&format!("/v1/health/node/{node}")).await? else {
            return None;
        };
        let checks: serde_json::Value = serde_json::from_str(&body).unwrap();
        (checks[0]["Status"] == status).then_some(())
    })
    .await;
}

/// Waits until the catalog lists the agent under its present node id.
async fn is_registered(at: &Agent, agent: &Agent) {
    let id = agent.node_id().await;
    eventually(&format!("{id} is in the catalog"), || async {
        let (_, nodes) = at.try_get("/v1/catalog/nodes").await?;
        nodes.contains(&id).then_some(())
    })
    .await;
}

#[tokio::test]
async fn killed_client_is_critical_within_5_s() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    let mut client = world.agent(4, &[&world.list([1])[0]]);
    has_health(&servers[0], "n4", "passing").await;
    for server in &servers {
        server.sees(4).await;
    }
    client.kill().await;
    let killed = Instant::now();
    has_health(&servers[0], "n4", "critical").await;
    let took = killed.elapsed();
    println!("critical after {took:?}");
    assert_time_with_slack(took, Duration::from_secs(5), Duration::from_secs(5));
}

#[tokio::test]
async fn session_of_a_killed_client_ends_after_3_to_5_s() {
    let world = World::new();
    let servers = world.servers(1, &[]);
    let mut client = world.agent(2, &[&world.list([1])[0]]);
    has_health(&servers[0], "n2", "passing").await;
    // The client is known to answer after this moment, however slow the machine is.
    let alive = Instant::now();
    assert_eq!(client.put("/v1/session/create", "{}").await.0, 200);
    client.kill().await;
    has_health(&servers[0], "n2", "critical").await;
    let took = alive.elapsed();
    assert!(took >= Duration::from_secs(3), "{took:?}");
    assert_time_with_slack(took, Duration::from_secs(5), Duration::from_secs(5));
    assert_eq!(servers[0].get("/v1/session/list").await.1, "[]");
}

#[tokio::test]
async fn wiped_agent_replaces_its_entry_from_a_fast_clock() {
    let world = World::new();
    let servers = world.servers(1, &[]);
    let join = world.list([1]).remove(0);
    let flags = [&join, "-node-id=8a0c4f7e-1111-2222-3333-444455556666"];
    // It returns at its old address, and then at another one.
    for (at, hours) in [(2, 2), (3, 4)] {
        let mut fast = world.agent_in(2, &flags, Clock::new(&world).env(hours * 3_600));
        fast.led().await;
        fast.kill().await;
        has_health(&servers[0], "n2", "critical").await;
        world.wipe(2);
        let mut correct = world.agent_at(at, 2, &flags);
        correct.logged("restarting to replace it").await;
        correct.write("back", "yes").await;
        has_health(&servers[0], "n2", "passing").await;
        correct.kill().await;
    }
}

#[tokio::test]
async fn wiped_server_is_listed_once() {
    let world = World::new();
    let mut servers = [1, 2, 3].map(|n| world.newcomer(n, &[1, 2, 3]));
    vote(&servers.each_ref()).await;
    is_registered(&servers[0], &servers[2]).await;
    servers[2].kill().await;
    world.wipe(3);
    servers[2].restart();
    vote(&servers.each_ref()).await;
    is_registered(&servers[0], &servers[2]).await;
    for server in &servers {
        eventually("three lines", || async {
            let members = server.get_json("/v1/agent/members").await;
            (members.as_array()?.len() == 3).then_some(())
        })
        .await;
        server.sees(3).await;
    }
}
