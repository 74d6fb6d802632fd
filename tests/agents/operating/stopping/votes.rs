//! A restart costs no quorum, even with more servers than `bootstrap_expect`.

use crate::support::{Agent, SOON, STEADY, World, eventually, make_leader, ready, vote};

/// Starts `count` voters, of which the first leads. No new server would get a vote after that.
async fn voters(world: &World, count: u8, expect: u8) -> Vec<Agent> {
    let expect = format!("-bootstrap-expect={expect}");
    let join = format!("-retry-join={}", world.addr(1));
    let start = |number| world.agent(number, &["-server", &expect, &join, SOON, STEADY]);
    let servers: Vec<Agent> = (1..=count).map(start).collect();
    vote(&servers.iter().collect::<Vec<_>>()).await;
    make_leader(&servers[0]).await;
    let settings = r#"{"ServerStabilizationTime": "1h", "LastContactThreshold": "10s"}"#;
    let (status, body) = servers[0]
        .put("/v1/operator/autopilot/configuration", settings)
        .await;
    assert_eq!(status, 200, "{body}");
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
