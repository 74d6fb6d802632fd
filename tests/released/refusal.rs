//! A live agent that is older than the previous release is refused by name, and harms nobody.
//!
//! `QUORATE_TOO_OLD` is the path of such a program, of version 0.8.

use serde_json::Value;

use crate::support::{Agent, SOON, World, eventually, our_program, ready, vote};

fn too_old() -> String {
    std::env::var("QUORATE_TOO_OLD").expect("the path of the program of version 0.8")
}

/// The line of an agent's warning with this code.
async fn warning(agent: &Agent, code: &str) -> Option<String> {
    let (_, why) = agent.try_get("/v1/agent/why").await?;
    let why: Value = serde_json::from_str(&why).ok()?;
    let mut warnings = why["Warnings"].as_array()?.iter();
    let found = warnings.find(|warning| warning["Code"] == code)?;
    Some(found["Line"].as_str()?.to_owned())
}

async fn warns(agent: &Agent, code: &str, name: &str) {
    eventually(&format!("{code} names {name}"), || async {
        let line = warning(agent, code).await?;
        line.contains(&format!("{name} (0.8.")).then_some(())
    })
    .await;
}

/// Waits until a read through this agent fails with these words.
async fn read_fails(agent: &Agent, words: &str) {
    eventually(&format!("a read fails with {words:?}"), || async {
        let (status, text) = agent.try_get("/v1/kv/k").await?;
        (status == 500 && text.contains(words)).then_some(())
    })
    .await;
}

async fn restart_as(agent: &mut Agent, program: &str) {
    agent.signal("TERM").await;
    agent.ended().await;
    agent.restart_as(program);
}

#[tokio::test]
#[ignore = "takes the program of version 0.8: just before-release"]
async fn old_server_and_client_are_refused_by_name_until_they_are_upgraded() {
    let (world, older) = (World::new(), World::of(&too_old()));
    let leader = world.agent(1, &["-server", "-bootstrap-expect=1", SOON]);
    leader.write("k", "1").await;
    let join = &world.list([1])[0];
    let mut old_server = older.agent(2, &["-server", SOON, join]);
    let mut old_client = older.agent(3, &[join]);
    warns(&leader, "agent-too-old", "n2").await;
    warns(&leader, "agent-too-old", "n3").await;
    let refusal = "but this server works only with 0.9 or later; upgrade n3";
    old_client.logged(refusal).await;

    // The leader considers all servers in each round, so it would have added the old one first.
    let server = world.agent(4, &["-server", SOON, join]);
    let peers = eventually("n4 is added", || async {
        let (_, peers) = leader.try_get("/v1/operator/raft/configuration").await?;
        peers.contains("\"n4\"").then_some(peers)
    })
    .await;
    assert!(!peers.contains("\"n2\""), "{peers}");
    let client = world.agent(5, &[join]);
    ready(&client).await;
    for _ in 0..20 {
        assert_eq!(client.put("/v1/kv/k", "2").await.0, 200);
    }
    assert_ne!(old_client.put("/v1/kv/k", "3").await.0, 200);
    assert_eq!(client.read("k").await, (200, "2".to_owned()));

    for old in [&mut old_server, &mut old_client] {
        restart_as(old, our_program()).await;
        old.write("k", "4").await;
    }
    vote(&[&leader, &old_server, &server]).await;
    eventually("the warning ends", || async {
        let warning = warning(&leader, "agent-too-old").await;
        warning.is_none().then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "takes the program of version 0.8: just before-release"]
async fn lone_new_server_takes_no_part_in_an_old_cluster_and_can_go_back() {
    let world = World::of(&too_old());
    let mut servers = world.servers(3, &[SOON]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[0].write("k", "1").await;

    restart_as(&mut servers[2], our_program()).await;
    warns(&servers[2], "agent-too-old", "n1").await;
    servers[0].write("k", "2").await;
    let term = servers[0].stat("raft", "term").await;
    let flags = [world.flags(4), world.list([1])].concat();
    let client = Agent::start(world.addr(4), flags);
    warns(&client, "agent-too-old", "n1").await;
    // It waits for a leader longer than an election takes.
    read_fails(&servers[2], "").await;
    assert_ne!(servers[2].get("/v1/kv/k?stale&raw").await.1, "2");
    assert_ne!(client.put("/v1/kv/k", "3").await.0, 200);
    assert_eq!(servers[0].stat("raft", "term").await, term);

    restart_as(&mut servers[2], &too_old()).await;
    ready(&servers[2]).await;
    assert_eq!(servers[2].read("k").await, (200, "2".to_owned()));
    read_fails(&client, "to 0.9 or later").await;
}
