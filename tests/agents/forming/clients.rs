//! Client agents: they join any member, learn the servers by gossip, and register themselves.

use serde_json::Value;

use crate::support::{Agent, World, eventually};

async fn in_catalog(at: &Agent, name: &str) {
    eventually(
        &format!("{name} is in the catalog of {}", at.addr()),
        || async {
            let (200, body) = at.try_get("/v1/catalog/nodes").await? else {
                return None;
            };
            let nodes: Vec<Value> = serde_json::from_str(&body).unwrap();
            nodes.iter().any(|node| node["Node"] == name).then_some(())
        },
    )
    .await;
}

#[tokio::test]
async fn client_that_joins_another_client_finds_the_servers() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    servers[0].write("probe", "x").await;
    let first = world.agent(4, &[&format!("-retry-join={}", world.addr(3))]);
    in_catalog(&servers[0], "n4").await;
    let second = world.agent(5, &[&format!("-join={}", world.addr(4))]);
    in_catalog(&first, "n5").await;
    second.write("through/client", "yes").await;
    assert_eq!(
        servers[1].read("through/client").await,
        (200, "yes".to_owned())
    );
    assert_eq!(second.led().await, servers[0].led().await);
    assert_eq!(second.stat("consul", "known_servers").await, "3");
}

#[tokio::test]
async fn client_started_before_the_servers_works_once_they_are_there() {
    let world = World::new();
    let client = world.agent(4, &[&format!("-retry-join={}", world.addr(2))]);
    let (status, body) = client.get("/v1/catalog/nodes").await;
    assert_eq!((status, body.as_str()), (500, "No known Consul servers"));
    let servers = world.servers(3, &[]);
    client.write("late", "1").await;
    in_catalog(&servers[0], "n4").await;
}

#[tokio::test]
async fn agent_is_in_catalog_before_reporting_leader() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    for (n, server) in (1..).zip(&servers) {
        server.led().await;
        let nodes = server.get_json("/v1/catalog/nodes").await;
        let named = nodes
            .as_array()
            .unwrap()
            .iter()
            .any(|node| node["Node"] == format!("n{n}"));
        assert!(named, "n{n}: {nodes}");
    }
}

#[tokio::test]
async fn client_that_leaves_goes_from_the_catalog_and_exits_0() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    let mut client = world.agent(2, &[&format!("-retry-join={}", world.addr(1))]);
    in_catalog(&server, "n2").await;
    assert_eq!(client.put("/v1/agent/leave", "").await.0, 200);
    assert_eq!(client.ended().await, Some(0));
    eventually("n2 has left the catalog", || async {
        let nodes = server.get_json("/v1/catalog/nodes").await;
        nodes
            .as_array()
            .unwrap()
            .iter()
            .all(|node| node["Node"] != "n2")
            .then_some(())
    })
    .await;
    assert_eq!(server.members(3).await, ["n2"]);
}

#[tokio::test]
async fn dead_client_is_failed_until_it_is_forced_to_leave() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    let mut client = world.agent(2, &[&format!("-retry-join={}", world.addr(1))]);
    in_catalog(&server, "n2").await;
    client.kill().await;
    eventually("n2 is failed", || async {
        (server.members(4).await == ["n2"]).then_some(())
    })
    .await;
    assert_eq!(server.put("/v1/agent/force-leave/n2", "").await.0, 200);
    eventually("n2 is left", || async {
        (server.members(3).await == ["n2"]).then_some(())
    })
    .await;
    let (status, text) = server.put("/v1/agent/force-leave/nobody", "").await;
    let told = "agent: No node found with name 'nobody'";
    assert_eq!((status, text.as_str()), (500, told));
}

/// The periodic comparison with the catalog would come only after a minute.
#[tokio::test]
async fn client_that_was_deregistered_while_paused_registers_its_service_again() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    let client = world.agent(2, &[&format!("-retry-join={}", world.addr(1))]);
    in_catalog(&server, "n2").await;
    let has_instances = async |count| {
        eventually(&format!("web has {count} instances"), || async {
            let instances = server.get_json("/v1/catalog/service/web").await;
            (instances.as_array()?.len() == count).then_some(())
        })
        .await;
    };
    let registered = client.put("/v1/agent/service/register", r#"{"Name": "web"}"#);
    assert_eq!(registered.await.0, 200);
    has_instances(1).await;

    client.signal("STOP").await;
    eventually("n2 is failed", || async {
        (server.members(4).await == ["n2"]).then_some(())
    })
    .await;
    assert_eq!(server.put("/v1/agent/force-leave/n2", "").await.0, 200);
    has_instances(0).await;
    client.signal("CONT").await;
    has_instances(1).await;
}
