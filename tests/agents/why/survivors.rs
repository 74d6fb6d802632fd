//! The reasons that a server reports after its cluster has lost the majority: dead servers, and
//! hanging ones.

use std::time::Instant;

use super::{all_miss, all_say, listed, probes, ready};
use crate::support::{World, eventually, leader_and_others};

#[tokio::test]
async fn survivor_names_dead_majority_and_stays_live() {
    let world = World::new();
    let mut three = world.servers(3, &[]);
    let client = world.agent(7, &[&world.list([1])[0], "-hcl=leave_on_terminate = false"]);
    for agent in three.iter().chain([&client]) {
        ready(agent).await;
    }
    for server in &mut three[..2] {
        server.kill().await;
    }
    let fault = Instant::now();
    let output = all_say(fault, "quorum-lost", &[&three[2], &client]).await;
    assert_eq!(listed(&output[0], "Missing"), ["n1", "n2"]);
    assert_eq!(probes(&three[2]).await, [200, 503, 200]);
    let cured = Instant::now();
    three[0].restart();
    for agent in [&three[0], &three[2], &client] {
        ready(agent).await;
        println!("ready on {} after {:.1?}", agent.addr(), cured.elapsed());
    }
}

#[tokio::test]
async fn survivor_names_hung_majority_before_gossip_does() {
    let world = World::new();
    let three = world.servers(3, &[]);
    let client = world.agent(7, &[&world.list([1])[0]]);
    for agent in three.iter().chain([&client]) {
        ready(agent).await;
    }
    // The survivor probes only servers whose gossip has named its cluster.
    eventually("the survivor knows the others' cluster", || async {
        let members = three[2].get_json("/v1/agent/members").await;
        let mut members = members.as_array()?.iter();
        let has_cluster = members.all(|member| member["Tags"]["cluster"].is_string());
        has_cluster.then_some(())
    })
    .await;
    for server in &three[..2] {
        server.signal("STOP").await;
    }
    let (fault, code) = (Instant::now(), "quorum-lost");
    let missing = Some(&["n1", "n2"][..]);
    let output = all_miss(fault, code, missing, &[&three[2], &client]).await;
    let line = output[0]["Line"].as_str().unwrap();
    let told = "n1 (is alive, but its server port does not answer)";
    assert!(line.contains(told), "{line}");
    for server in &three[..2] {
        server.signal("CONT").await;
    }
    for agent in three.iter().chain([&client]) {
        ready(agent).await;
    }
}

#[tokio::test]
async fn follower_of_leader_without_quorum_is_not_ready() {
    let world = World::new();
    let five = world.servers(5, &[]);
    let client = world.agent(7, &[&world.list([1])[0]]);
    for agent in five.iter().chain([&client]) {
        ready(agent).await;
    }
    let (leader, others) = leader_and_others(&five).await;
    let (follower, hang) = others.split_first().unwrap();
    for server in hang {
        server.signal("STOP").await;
    }
    let fault = Instant::now();
    let left = [leader, *follower, &client];
    let output = all_say(fault, "quorum-lost", &left).await;
    assert_eq!(listed(&output[1], "Missing").len(), 3);
    for agent in left {
        assert_eq!(agent.get("/v1/status/ready").await.0, 503);
    }
    for server in hang {
        server.signal("CONT").await;
    }
    for agent in five.iter().chain([&client]) {
        ready(agent).await;
    }
}
