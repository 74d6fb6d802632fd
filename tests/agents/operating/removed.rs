//! A server that an operator removed does not come back with the same disk. The same with a cut
//! network is tested in `partition`.

use crate::support::{Agent, SOON, STEADY, World, eventually, follow_reset, quorate, vote};

/// Removes the server at an address through another agent, and waits until the raft configuration
/// no longer has it.
async fn take_out(world: &World, n: u8, through: &Agent) {
    let http = format!("{}:8500", through.addr());
    let flag = format!("-address={}:8300", world.addr(n));
    let output = quorate(&["operator", "raft", "remove-peer", &flag], Some(http)).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(!configuration(through).await.contains(&format!("n{n}")));
}

async fn configuration(at: &Agent) -> Vec<String> {
    let found = at.get_json("/v1/operator/raft/configuration").await;
    let servers = found["Servers"].as_array().unwrap();
    let name = |server: &serde_json::Value| server["Node"].as_str().unwrap().to_owned();
    servers.iter().map(name).collect()
}

#[tokio::test]
async fn server_removed_while_down_stops_until_it_is_reset() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON, STEADY]);
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    vote(&servers.iter().collect::<Vec<_>>()).await;
    let cluster = servers[0].cluster_id().await;
    servers[2].kill().await;
    // If n3 was the leader, the others first elect another one.
    servers[0].write("while/it/is/down", "1").await;
    take_out(&world, 3, &servers[0]).await;

    // The removal is remembered even after all other servers have restarted.
    for server in &mut servers[..2] {
        server.kill().await;
        server.restart();
    }
    let leader = servers[0].led().await;
    servers[0].write("after/the/restart", "1").await;
    let term = servers[0].stat("raft", "term").await;

    servers[2].restart();
    assert_eq!(servers[2].ended().await, Some(1));
    let line = servers[2]
        .logged("removed: an operator removed this server")
        .await;
    for part in ["through n1", &cluster] {
        assert!(line.contains(part), "{part}: {line}");
    }
    eventually("it left", || async {
        (servers[0].members(3).await == ["n3"]).then_some(())
    })
    .await;
    assert_eq!(configuration(&servers[0]).await, ["n1", "n2"]);
    assert_eq!(servers[0].leader().await, leader);
    assert_eq!(servers[0].stat("raft", "term").await, term);

    // At the second start it refuses at once, and changes no file.
    servers[2].restart();
    assert_eq!(servers[2].ended().await, Some(1));
    servers[2].logged("removed: an operator").await;
    assert!(!servers[2].log_text().contains("agent running"));
    assert!(world.path("data-3/raft-id").exists());

    follow_reset(&line).await;
    servers[2].restart();
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[2].holds("after/the/restart").await;
}

#[tokio::test]
async fn removed_dead_server_is_listed_as_left() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[2].kill().await;
    servers[0].write("while/it/is/down", "1").await;
    take_out(&world, 3, &servers[0]).await;
    for server in &servers[..2] {
        eventually("n3 has left", || async {
            (server.members(3).await == ["n3"]).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn server_removed_while_running_stops() {
    let world = World::new();
    let mut servers = world.servers(3, &[STEADY]);
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    let leader = servers[0].led().await;
    let follower = (1..=3)
        .rev()
        .find(|n| leader != format!("{}:8300", world.addr(*n)));
    let n = follower.unwrap();
    let term = servers[0].stat("raft", "term").await;
    take_out(&world, n, &servers[0]).await;
    let mut out = servers.remove(usize::from(n) - 1);
    assert_eq!(out.ended().await, Some(1));
    out.logged("removed: an operator removed this server").await;
    for server in &servers {
        eventually("two members", || async {
            (server.members(1).await.len() == 2).then_some(())
        })
        .await;
        assert_eq!(server.leader().await, leader);
        assert_eq!(server.stat("raft", "term").await, term);
    }
}
