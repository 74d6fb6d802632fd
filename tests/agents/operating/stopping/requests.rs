//! Requests that are in progress when servers stop or hang: they wait for another server that can
//! answer.

use futures_util::future::{join, join_all};
use serde_json::Value;

use crate::support::{Agent, World, eventually, leader_and_others};

#[tokio::test]
async fn requests_during_an_election_wait_for_the_new_leader_and_succeed() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    let client = world.agent(4, &[&world.list([1])[0]]);
    client.write("before", "1").await;
    let leader = servers[0].led().await;
    let leads = |server: &Agent| leader == format!("{}:8300", server.addr());
    let at = servers.iter().position(leads).unwrap();
    let mut dead = servers.remove(at);
    dead.kill().await;
    let asked = servers.iter().chain([&client]).flat_map(|through| {
        let write = async move {
            let path = format!("/v1/kv/by/{}", through.addr());
            let answer = through.put(&path, "1").await;
            // The request was sent just before the agent noticed that the connection was dead. It
            // is unknown whether the write was done, and the error says so.
            let doubt = "the write may or may not have been done: ";
            if answer.1.starts_with(doubt) {
                return through.put(&path, "1").await;
            }
            answer
        };
        let read = async move {
            let (status, body) = through.try_get("/v1/kv/before?raw").await.unwrap();
            (status, if body == "1" { "true".to_owned() } else { body })
        };
        [
            futures_util::future::Either::Left(write),
            futures_util::future::Either::Right(read),
        ]
    });
    for answer in join_all(asked).await {
        assert_eq!(answer, (200, "true".to_owned()));
    }
}

#[tokio::test]
async fn reads_at_hung_leader_move_to_next_leader() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    let client = world.agent(4, &[&world.list([1])[0]]);
    client.write("kept", "1").await;
    for server in &servers {
        server.holds("kept").await;
    }
    let (leader, others) = leader_and_others(&servers).await;
    leader.signal("STOP").await;
    let asked = others.into_iter().chain([&client]);
    let reads = asked.map(|through| through.try_get("/v1/kv/kept?raw"));
    for answer in join_all(reads).await {
        assert_eq!(answer, Some((200, "1".to_owned())));
    }
}

#[tokio::test]
async fn consistent_reads_wait_for_quorum() {
    let world = World::new();
    let patient = "-hcl=performance { rpc_hold_timeout = \"1m\" }";
    let mut servers = world.servers(3, &[patient]);
    let client = world.agent(4, &[&world.list([1])[0], patient]);
    client.write("kept", "1").await;
    let leader = servers[0].led().await;
    let leads = |server: &Agent| leader == format!("{}:8300", server.addr());
    let at = servers.iter().position(leads).unwrap();
    let leader = servers.remove(at);
    for follower in &servers {
        follower.signal("STOP").await;
    }
    let go_on = async {
        // This takes longer than a leader waits for its quorum.
        eventually("the others are failed", || async {
            (leader.members(4).await.len() == servers.len()).then_some(())
        })
        .await;
        for follower in &servers {
            follower.signal("CONT").await;
        }
    };
    let reads = [&leader, &client].map(|through| through.try_get("/v1/kv/kept?raw&consistent"));
    let (answers, ()) = join(join_all(reads), go_on).await;
    for answer in answers {
        assert_eq!(answer, Some((200, "1".to_owned())));
    }
}

#[tokio::test]
async fn blocking_read_survives_server_restarts() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    let client = world.agent(4, &[&world.list([1])[0]]);
    client.write("watched", "old").await;
    let entry = client.get_json("/v1/kv/watched").await;
    let index = entry[0]["ModifyIndex"].as_u64().unwrap();
    let path = format!("/v1/kv/watched?index={index}&wait=2m");
    let change = async {
        for at in 0..3 {
            servers[at].kill().await;
            servers[(at + 1) % 3].write("other", "x").await;
            servers[at].restart();
            servers[at].holds("watched").await;
        }
        servers[0].write("watched", "new").await;
    };
    let (answer, ()) = join(client.try_get(&path), change).await;
    let (status, body) = answer.unwrap();
    let changed: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(status, 200);
    assert_eq!(changed[0]["Value"], "bmV3", "{changed}");
}
