//! A restart or a replacement costs no quorum, even with more servers than `bootstrap_expect`.

use crate::support::{Agent, SOON, STEADY, World, eventually, make_leader, ready, vote};

/// Starts `count` voters, of which the first leads. No new server would get a vote after that.
async fn voters(world: &World, count: u8, expect: u8) -> Vec<Agent> {
    let expect = format!("-bootstrap-expect={expect}");
    let join = format!("-retry-join={}", world.addr(1));
    let start = |number| world.agent(number, &["-server", &expect, &join, SOON, STEADY]);
    let servers: Vec<Agent> = (1..=count).map(start).collect();
    vote(&servers.iter().collect::<Vec<_>>()).await;
    make_leader(&servers[0]).await;
    configure(&servers[0], "", "1h").await;
    for server in &servers {
        server.sees(count.into()).await;
        ready(server).await;
    }
    servers
}

async fn stop(server: &mut Agent) {
    server.signal("TERM").await;
    server.ended().await;
}

async fn voter_count(server: &Agent) -> usize {
    let configuration = server.stat("raft", "latest_configuration").await;
    configuration.matches("Suffrage:Voter").count()
}

#[tokio::test]
async fn one_of_three_voters_keeps_its_vote_through_a_restart() {
    let world = World::new();
    let mut servers = voters(&world, 3, 2).await;
    stop(&mut servers[2]).await;
    assert_eq!(voter_count(&servers[0]).await, 3);
    servers[2].restart();
    ready(&servers[2]).await;
    servers[0].kill().await;
    servers[1].write("after", "1").await;
}

#[tokio::test]
async fn restarted_servers_vote_once_they_are_ready() {
    let world = World::new();
    let mut servers = voters(&world, 5, 3).await;
    // A follower, and then the leader.
    for at in [4, 0] {
        stop(&mut servers[at]).await;
        servers[at].restart();
        ready(&servers[at]).await;
        assert_eq!(voter_count(&servers[at]).await, 5);
    }
    servers[1].kill().await;
    servers[2].kill().await;
    servers[0].write("after", "1").await;
}

#[tokio::test]
async fn server_that_was_removed_while_it_was_off_gets_its_vote_from_the_next_leader() {
    let world = World::new();
    let mut servers = voters(&world, 4, 3).await;
    stop(&mut servers[3]).await;
    eventually("n4 is removed", || async {
        let (status, body) = servers[0]
            .try_get("/v1/operator/raft/configuration")
            .await?;
        (status == 200 && !body.contains("\"n4\"")).then_some(())
    })
    .await;
    make_leader(&servers[1]).await;
    servers[3].restart();
    ready(&servers[3]).await;
    assert_eq!(voter_count(&servers[3]).await, 4);
}

/// Checks that a new server is not ready while the leader withholds its vote, and is once it votes.
async fn is_ready_only_as_voter(new: &Agent, leader: &Agent, settings: &str) {
    eventually("the new server waits for its vote", || async {
        let (_, why) = new.try_get("/v1/agent/why").await?;
        why.contains("waiting to become a voter").then_some(())
    })
    .await;
    assert_eq!(new.get("/v1/status/ready").await.0, 503);
    configure(leader, settings, "100ms").await;
    ready(new).await;
    let own = format!("Suffrage:Voter ID:{}", new.stat("quorate", "raft_id").await);
    assert!(
        leader
            .stat("raft", "latest_configuration")
            .await
            .contains(&own)
    );
}

async fn configure(leader: &Agent, settings: &str, stabilization: &str) {
    let body = format!(
        r#"{{{settings} "ServerStabilizationTime": "{stabilization}", "LastContactThreshold": "10s"}}"#
    );
    let (status, body) = leader
        .put("/v1/operator/autopilot/configuration", &body)
        .await;
    assert_eq!(status, 200, "{body}");
}

#[tokio::test]
async fn server_with_a_new_disk_is_ready_only_once_it_votes() {
    let world = World::new();
    let mut servers = voters(&world, 3, 3).await;
    stop(&mut servers[2]).await;
    world.wipe(3);
    servers[2].restart();
    is_ready_only_as_voter(&servers[2], &servers[0], "").await;
    stop(&mut servers[1]).await;
    servers[0].write("after", "1").await;
}

#[tokio::test]
async fn new_server_is_ready_as_a_spare_unless_a_voter_is_down() {
    const ZONES: &str = r#""RedundancyZoneTag": "az","#;
    let world = World::new();
    let join = format!("-retry-join={}", world.addr(1));
    let start = |number: u8| {
        let zone = format!("-node-meta=az:{}", number % 3);
        world.agent(
            number,
            &["-server", "-bootstrap-expect=3", &join, &zone, SOON, STEADY],
        )
    };
    let mut servers = [1, 2, 3].map(start);
    vote(&servers.each_ref()).await;
    make_leader(&servers[0]).await;
    configure(&servers[0], ZONES, "1h").await;
    for server in &servers {
        ready(server).await;
    }
    let mut spare = start(4);
    ready(&spare).await;
    assert_eq!(voter_count(&spare).await, 3);

    spare.kill().await;
    servers[2].kill().await;
    eventually("n3 has failed", || async {
        servers[0]
            .members(4)
            .await
            .contains(&"n3".to_owned())
            .then_some(())
    })
    .await;
    is_ready_only_as_voter(&start(6), &servers[0], ZONES).await;
}
