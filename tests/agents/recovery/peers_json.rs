//! Consul's `raft/peers.json`, written by an operator on the remaining servers.

use std::path::PathBuf;

use serde_json::{Value, json};

use super::lost_quorum::on_disk;
use crate::support::{Agent, World, eventually};

fn raft_file(world: &World, n: u8, name: &str) -> PathBuf {
    world.path(&format!("data-{n}/raft/{name}"))
}

/// The servers of the raft configuration, as `list-peers` shows them.
async fn servers_of(agent: &Agent) -> Vec<Value> {
    let path = "/v1/operator/raft/configuration?stale";
    let configuration = agent.get_json(path).await;
    configuration["Servers"].as_array().unwrap().clone()
}

async fn voted_by(agent: &Agent, count: usize) {
    eventually(&format!("{count} voters"), || async {
        let servers = servers_of(agent).await;
        let voters = servers.iter().filter(|server| server["Voter"] == true);
        (voters.count() == count && servers.len() == count).then_some(())
    })
    .await;
}

/// The entry of `peers.json` for a server, from the output of `list-peers`.
fn entry(shown: &[Value], name: &str) -> Value {
    let server = shown.iter().find(|server| server["Node"] == name).unwrap();
    json!({"id": server["ID"], "address": server["Address"]})
}

async fn three(world: &World) -> (Vec<Agent>, Vec<Value>, String) {
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    for (n, server) in (1..).zip(&servers) {
        server.cluster_id().await;
        on_disk(world, n, &format!("by/{}", world.addr(3))).await;
    }
    voted_by(&servers[0], 3).await;
    let shown = servers_of(&servers[0]).await;
    let cluster = servers[0].cluster_id().await;
    for server in &mut servers {
        server.kill().await;
    }
    (servers, shown, cluster)
}

async fn has_data(agent: &Agent, world: &World) {
    for n in 1..=3 {
        let key = format!("by/{}", world.addr(n));
        assert_eq!(agent.read(&key).await.0, 200, "{key}");
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn peers_json_of_majority_keeps_cluster_id() {
    let world = World::new();
    let (mut servers, shown, cluster) = three(&world).await;
    std::fs::remove_dir_all(world.path("data-3")).unwrap();
    let text = json!([entry(&shown, "n1"), entry(&shown, "n2")]).to_string();
    for n in [1, 2] {
        assert!(raft_file(&world, n, "peers.info").exists());
        std::fs::write(raft_file(&world, n, "peers.json"), &text).unwrap();
    }
    for server in &mut servers[..2] {
        server.restart();
    }
    for server in &servers[..2] {
        server.led().await;
        server
            .logged("found peers.json file, recovering Raft configuration...")
            .await;
        server
            .logged("deleted peers.json file after successful recovery")
            .await;
        has_data(server, &world).await;
        assert_eq!(server.cluster_id().await, cluster);
    }
    assert!(!raft_file(&world, 1, "peers.json").exists());
    voted_by(&servers[0], 2).await;
    // Later starts are normal.
    for server in &mut servers[..2] {
        server.kill().await;
        server.restart();
    }
    servers[0].led().await;
    servers[0].write("after", "1").await;
    assert!(!servers[0].log_text().contains("peers.json"));
    // A server with a new disk and its old name can join.
    servers[2].restart();
    voted_by(&servers[0], 3).await;
    has_data(&servers[2], &world).await;
}

#[tokio::test]
async fn peers_json_of_minority_is_dropped_beside_a_running_majority() {
    let world = World::new();
    let (mut servers, shown, cluster) = three(&world).await;
    let text = json!([entry(&shown, "n2")]).to_string();
    // A `peers.json` that omits the local server must change nothing.
    let misplaced = raft_file(&world, 1, "peers.json");
    std::fs::write(&misplaced, &text).unwrap();
    servers[0].restart();
    assert_eq!(servers[0].ended().await, Some(1));
    servers[0].logged("it leaves out this server").await;
    std::fs::remove_file(misplaced).unwrap();
    // The majority that is left out goes on as the old cluster.
    for at in [0, 2] {
        servers[at].restart();
    }
    for at in [0, 2] {
        servers[at].write("before", "1").await;
    }
    let file = raft_file(&world, 2, "peers.json");
    std::fs::write(&file, text).unwrap();
    servers[1].restart();
    servers[1].logged("the cluster has a leader").await;
    servers[1].write("after", "1").await;
    servers[0].holds("after").await;
    assert_eq!(servers[1].cluster_id().await, cluster);
    assert!(!file.exists());
}

#[tokio::test]
async fn invalid_peers_json_fails_start_without_changes() {
    let world = World::new();
    let mut server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("kept", "1").await;
    server.kill().await;
    let rows = [
        ("not json", "recovery failed to parse peers.json: "),
        (
            r#"["192.0.2.1:8300"]"#,
            "recovery failed to parse peers.json: ",
        ),
        (
            r#"[{"id": "8a0c4f7e-1111-2222-3333-444455556666", "address": "192.0.2.1:8300"}]"#,
            "n1 at",
        ),
    ];
    let file = raft_file(&world, 1, "peers.json");
    for (text, output) in rows {
        std::fs::write(&file, text).unwrap();
        server.restart();
        assert_eq!(server.ended().await, Some(1));
        server.logged(output).await;
        assert!(file.exists());
    }
    std::fs::remove_file(&file).unwrap();
    server.restart();
    server.led().await;
    assert_eq!(server.read("kept").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn blank_server_rejects_peers_json() {
    let world = World::new();
    let early = raft_file(&world, 1, "peers.json");
    std::fs::create_dir_all(early.parent().unwrap()).unwrap();
    std::fs::write(&early, "[]").unwrap();
    let mut server = world.agent(1, &["-server", "-bootstrap-expect=3"]);
    server
        .logged("deleted peers.json file (see peers.info for details)")
        .await;
    server.logged("waiting-for-servers").await;
    assert!(!early.exists() && raft_file(&world, 1, "peers.info").exists());
    server.kill().await;
    let text = r#"[{"id": "8a0c4f7e-1111-2222-3333-444455556666", "address": "192.0.2.1:8300"}]"#;
    std::fs::write(&early, text).unwrap();
    server.restart();
    assert_eq!(server.ended().await, Some(1));
    server
        .logged("refused to recover cluster with no initial state")
        .await;
}

#[tokio::test]
async fn peers_json_of_minority_creates_a_successor_with_a_new_id() {
    let world = World::new();
    let (mut servers, shown, cluster) = three(&world).await;
    let text = json!([entry(&shown, "n1")]).to_string();
    std::fs::write(raft_file(&world, 1, "peers.json"), text).unwrap();
    servers[0].restart();
    servers[0].led().await;
    has_data(&servers[0], &world).await;
    assert_ne!(servers[0].cluster_id().await, cluster);
    assert_eq!(servers[0].stat("quorate", "replaces").await, cluster);
}
