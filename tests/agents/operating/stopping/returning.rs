//! Agents that left, were forgotten or were away for long: which of them may return, and how.

use crate::support::{Agent, Clock, SOON, World, eventually, vote};

/// Waits until the member list of an agent and the catalog have exactly these nodes, all alive.
async fn only_these(at: &Agent, names: &[&str]) {
    eventually(&format!("{} knows {names:?} only", at.addr()), || async {
        let alive = at.members(1).await;
        let gone = [at.members(3).await, at.members(4).await].concat();
        let is_so = alive == names && gone.is_empty() && at.catalog().await == names;
        is_so.then_some(())
    })
    .await;
}

#[tokio::test]
async fn left_server_returns_as_voter_without_stale_entry() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON]);
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    let all: Vec<&Agent> = servers.iter().collect();
    vote(&all).await;
    assert_eq!(servers[2].put("/v1/agent/leave", "").await.0, 200);
    assert_eq!(servers[2].ended().await, Some(0));
    vote(&[&servers[0], &servers[1]]).await;
    eventually("n3 has left", || async {
        let is_gone = servers[0].catalog().await == ["n1", "n2"];
        (is_gone && servers[0].members(3).await == ["n3"]).then_some(())
    })
    .await;
    servers[1].write("while/away", "2").await;
    servers[2].restart();
    let all: Vec<&Agent> = servers.iter().collect();
    vote(&all).await;
    for server in all {
        only_these(server, &["n1", "n2", "n3"]).await;
        assert_eq!(server.read("while/away").await, (200, "2".to_owned()));
    }
}

#[tokio::test]
async fn member_that_is_pruned_is_gone_for_good() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    let mut client = world.agent(2, &[&world.list([1])[0]]);
    eventually("n2 is in the catalog", || async {
        (server.catalog().await == ["n1", "n2"]).then_some(())
    })
    .await;
    client.kill().await;
    // Gossip has not noticed the failure yet.
    let (status, body) = server.put("/v1/agent/force-leave/n2?prune", "").await;
    assert_eq!(status, 200, "{body}");
    assert_eq!(server.members(1).await, ["n1"]);
    only_these(&server, &["n1"]).await;
    // A node that is merely missing from the list would be "reaped", 15 s later.
    let line = server.logged("deregistering member").await;
    assert!(line.contains("reason=left"), "{line}");
    client.restart();
    only_these(&server, &["n1", "n2"]).await;
}

#[tokio::test]
async fn pruned_server_loses_its_vote() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[0].sees(3).await;
    servers[2].kill().await;
    let (status, body) = servers[0].put("/v1/agent/force-leave/n3?prune", "").await;
    assert_eq!(status, 200, "{body}");
    vote(&[&servers[0], &servers[1]]).await;
    only_these(&servers[1], &["n1", "n2"]).await;
}

#[tokio::test]
async fn left_agent_rejoins_only_with_rejoin_flag() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    // Dropping an agent kills it.
    let mut rejoined = Vec::new();
    for (n, flags) in [(2, &[][..]), (3, &["-rejoin"][..])] {
        let mut client = world.agent(n, flags);
        client.get("/v1/agent/self").await;
        let join = format!("/v1/agent/join/{}", world.addr(1));
        assert_eq!(client.put(&join, "").await.0, 200);
        client.write(&format!("by/{n}"), "1").await;
        assert_eq!(client.put("/v1/agent/leave", "").await.0, 200);
        assert_eq!(client.ended().await, Some(0));
        client.restart();
        if n == 3 {
            client.write("rejoined", "1").await;
            rejoined.push(client);
            continue;
        }
        eventually("n2 goes to nobody", || async {
            let (_, output) = client.try_get("/v1/agent/why").await?;
            output.contains("\"Code\":\"no-sources\"").then_some(())
        })
        .await;
        let (status, body) = client.get("/v1/catalog/nodes").await;
        assert_eq!((status, body.as_str()), (500, "No known Consul servers"));
        assert_eq!(client.members(1).await, ["n2"]);
        client.kill().await;
        let told_later = world.agent(n, &["-rejoin"]);
        told_later.write("rejoined/later", "1").await;
        rejoined.push(told_later);
    }
    server.sees(1 + rejoined.len()).await;
}

/// Changes the record of a stopped server, as if it had last run eight days ago.
fn age(world: &World, n: u8) {
    let dir = quorate_base::datadir::DataDir::open(quorate_base::host::Location::real(
        world.path(&format!("data-{n}")),
    ))
    .unwrap();
    let eight_days_ms = 8 * 24 * 3_600_000;
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap();
    let noted: Option<u64> = dir.load("last-seen").unwrap();
    assert!(noted.is_some(), "nothing was noted");
    let then = u64::try_from(now.as_millis()).unwrap() - eight_days_ms;
    dir.store("last-seen", &then).unwrap();
}

#[tokio::test]
async fn server_past_rejoin_age_exits() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        server.write("before", "1").await;
    }
    vote(&servers.iter().collect::<Vec<_>>()).await;
    let mut server = servers.pop().unwrap();
    server.kill().await;
    age(&world, 3);
    server.restart();
    assert_eq!(server.ended().await, Some(1));
    let line = server
        .logged("refusing to rejoin cluster because server has been offline")
        .await;
    assert!(line.contains("server_rejoin_age_max (168h0m0s)"), "{line}");
    assert!(line.contains("192 hours ago"), "{line}");
    let keep = line.find("raise the setting if the other servers were offline too");
    let reset =
        line.find("only if the others are running and healthy, stop the agent, run `quorate reset");
    assert!(keep.is_some() && keep < reset, "{line}");
    let flags = ["-server", "-hcl=server_rejoin_age_max = \"200h\""];
    let server = world.agent(3, &flags);
    assert_eq!(server.read("before").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn only_server_of_a_cluster_starts_however_long_it_was_away() {
    let world = World::new();
    let mut server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("before", "1").await;
    server.kill().await;
    age(&world, 1);
    server.restart();
    assert_eq!(server.read("before").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn clock_change_does_not_trigger_rejoin_age() {
    let world = World::new();
    let clock = Clock::new(&world);
    let mut servers = world.servers(2, &[]);
    for server in &servers {
        server.write("before", "1").await;
    }
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[1].signal("TERM").await;
    servers[1].ended().await;
    // Like a machine without a clock battery, whose clock is set soon after the start.
    let flags = ["-server", "-bootstrap-expect=2", &world.list([1])[0]];
    let is_wrong = world.path("clock-is-wrong");
    let env = clock.env_while(-14 * 24 * 3_600, &is_wrong);
    let mut server = world.agent_in(2, &flags, env);
    server.write("booted", "1").await;
    std::fs::remove_file(&is_wrong).unwrap();
    server.signal("TERM").await;
    assert_eq!(server.ended().await, Some(1));
    server.restart();
    assert_eq!(server.read("before").await, (200, "1".to_owned()));
    // Now it stops while the clock is wrong.
    std::fs::write(&is_wrong, "").unwrap();
    server.signal("TERM").await;
    assert_eq!(server.ended().await, Some(1));
    std::fs::remove_file(is_wrong).unwrap();
    server.restart();
    assert_eq!(server.read("before").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn corrupt_last_seen_record_can_be_removed() {
    let world = World::new();
    let mut server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("before", "1").await;
    server.kill().await;
    let note = world.path("data-1/last-seen.record");
    std::fs::write(&note, [0; 39]).unwrap();
    server.restart();
    assert_eq!(server.ended().await, Some(1));
    let line = server.logged("last-seen.record is damaged").await;
    assert!(
        line.contains("remove it, and the agent recreates it"),
        "{line}"
    );
    std::fs::remove_file(note).unwrap();
    server.restart();
    assert_eq!(server.read("before").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn diskless_client_is_listed_once() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    let mut client = world.agent(2, &[&world.list([1])[0]]);
    for _ in 0..3 {
        server.sees(2).await;
        client.kill().await;
        eventually("n2 failed, once", || async {
            (server.members(4).await == ["n2"]).then_some(())
        })
        .await;
        world.wipe(2);
        client.restart();
    }
    only_these(&server, &["n1", "n2"]).await;
}
