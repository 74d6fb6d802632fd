//! Events that make a client query its join sources even though it knows live servers.

use super::*;

/// The address of an agent that only the source knows.
const ELSEWHERE: u8 = 31;

/// Starts a cluster with an idle client, then adds an agent to the client's join source without the
/// client noticing.
async fn unaware(world: &World) -> (Vec<Agent>, Agent, Agent, Source) {
    let source = Source::start(Kind::Api, world, &OLD, &[]).await;
    let servers = world.servers(3, &[]);
    let client = world.agent(FIRST_CLIENT, &[&source.flags(world)[0]]);
    is_ready(&client, true).await;
    client.sees(OLD.len() + 1).await;
    rests(&client).await;
    let other = world.agent(ELSEWHERE, &[]);
    other.get("/v1/agent/self").await;
    source.set(world, &[ELSEWHERE]);
    (servers, client, other, source)
}

#[tokio::test]
async fn reload_resolves_sources_again() {
    for by_signal in [true, false] {
        let world = World::new();
        let (_servers, client, other, source) = unaware(&world).await;
        let before = source.asked();
        if by_signal {
            client.signal("HUP").await;
        } else {
            assert_eq!(client.put("/v1/agent/reload", "").await.0, 200);
        }
        other.sees(OLD.len() + 2).await;
        // The source named a new agent. Once that has joined, the source is not asked again.
        assert_eq!(source.asked(), before + 1, "{by_signal}");
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn client_without_leader_resolves_sources_again() {
    let world = World::new();
    let (mut servers, client, other, source) = unaware(&world).await;
    let before = source.asked();
    for server in &mut servers[..2] {
        server.kill().await;
    }
    other.sees(3).await;
    assert!(source.asked() > before);
    // The server that reported this is alive all the time.
    let output = why(&client).await;
    assert_eq!(output["Code"], "quorum-lost", "{output}");
    let survivor = format!("n{}", OLD[2]);
    assert!(client.members(1).await.contains(&survivor));
}

#[tokio::test]
async fn server_missing_a_voter_resolves_sources_again() {
    let world = World::new();
    let source = Source::start(Kind::Api, &world, &OLD, &[]).await;
    let flags = ["-server", "-bootstrap-expect=3", &source.flags(&world)[0]];
    let mut servers: Vec<Agent> = OLD.iter().map(|n| world.agent(*n, &flags)).collect();
    for server in &servers {
        is_ready(server, true).await;
        server.sees(OLD.len()).await;
    }
    for server in &servers {
        rests(server).await;
    }
    let leader = servers[0].led().await;
    let leads = |server: &Agent| leader == format!("{}:8300", server.addr());
    let follower = servers.iter().position(|server| !leads(server)).unwrap();
    let mut dead = servers.remove(follower);
    let before = source.asked();
    dead.kill().await;
    eventually("both have looked", || async {
        (source.asked() >= before + 2).then_some(())
    })
    .await;
    for server in &servers {
        assert_eq!(server.leader().await, leader);
        is_ready(server, true).await;
    }
}
