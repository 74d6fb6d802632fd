//! The reason codes of agents that encounter another cluster.

use std::time::Instant;

use super::{all_say, listening, probes, ready, server, why};
use crate::support::World;

#[tokio::test]
async fn agents_of_another_cluster_name_both_clusters() {
    let world = World::new();
    let mut old = world.servers(3, &[]);
    let mut client = world.agent(7, &[&world.list([1])[0]]);
    for agent in old.iter().chain([&client]) {
        ready(agent).await;
    }
    let former = old[0].cluster_id().await;
    for server in &mut old {
        server.kill().await;
    }
    client.kill().await;
    let listed = [1, 4, 5, 6];
    let new = [4, 5, 6].map(|n| server(&world, n, &listed, &[]));
    for server in &new {
        ready(server).await;
    }
    let current = new[0].cluster_id().await;
    let list = world.list([4, 5, 6]);
    let list: Vec<&str> = list.iter().map(String::as_str).collect();
    // Start them one at a time, because together they would restore the old cluster's quorum.
    for n in [1, 7] {
        let fault = Instant::now();
        let mut strayed = if n == 1 {
            server(&world, n, &[4, 5, 6], &[])
        } else {
            world.agent(n, &list)
        };
        for output in all_say(fault, "cluster-conflict", &[&strayed]).await {
            let line = output["Line"].as_str().unwrap();
            assert!(line.contains(&former) && line.contains(&current), "{line}");
        }
        strayed.kill().await;
    }
    // Healthy agents are not affected.
    assert_eq!(why(&new[0]).await["Code"], "ready");
}

#[tokio::test]
async fn agents_between_two_clusters_name_both_and_join_neither() {
    let world = World::new();
    let two = [1, 2].map(|n| world.agent(n, &["-server", "-bootstrap"]));
    let mut ids = Vec::new();
    for server in &two {
        ready(server).await;
        ids.push(server.cluster_id().await);
    }
    let list = world.list([1, 2]);
    let blank = server(&world, 3, &[1, 2], &[]);
    let client = world.agent(7, &[&list[0], &list[1]]);
    let fault = listening(&[&blank, &client]).await;
    for output in all_say(fault, "ambiguous-cluster", &[&blank, &client]).await {
        let line = output["Line"].as_str().unwrap();
        assert!(ids.iter().all(|id| line.contains(id)), "{line}");
    }
    assert_eq!(probes(&two[0]).await, [200, 200, 200]);
}

#[tokio::test]
async fn client_between_two_clusters_joins_the_one_that_stays_listed() {
    let world = World::new();
    let servers = [1, 2].map(|n| world.agent(n, &["-server", "-bootstrap"]));
    for server in &servers {
        server.led().await;
    }
    for (n, server) in (3..).zip(&servers) {
        let name = format!("list-{n}");
        let list = world.write(&name, &format!("{}\n{}\n", world.addr(1), world.addr(2)));
        let client = world.agent(
            n,
            &[&format!(
                "-retry-join=provider=file path={}",
                list.display()
            )],
        );
        client.logged("ambiguous-cluster").await;
        world.write(&name, &format!("{}\n", server.addr()));
        client.logged("joined cluster").await;
        assert_eq!(client.cluster_id().await, server.cluster_id().await);
    }
}
