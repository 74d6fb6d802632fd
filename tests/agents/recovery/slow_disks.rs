//! Slow disks make writes slow, and nothing else. A leader whose disk hangs hands over.

use std::time::Duration;

use serde_json::Value;

use crate::support::{
    Agent, FaultyDisk, STEADY, World, eventually, leader_and_others, ready, vote,
};

const HEALTH: &str = "/v1/operator/autopilot/health";

/// Starts three servers on `disk`, without waiting.
fn servers(world: &World, disk: &FaultyDisk) -> Vec<Agent> {
    let list = world.list(1..=3);
    let mut flags = vec!["-server", "-bootstrap-expect=3", STEADY];
    flags.extend(list.iter().map(String::as_str));
    (1..=3).map(|n| world.agent_on(disk, n, &flags)).collect()
}

/// Waits until autopilot reports this many unhealthy servers. Returns the report.
async fn unhealthy(at: &Agent, count: usize) -> Value {
    eventually(&format!("{count} servers are unhealthy"), || async {
        let report: Value = serde_json::from_str(&at.try_get(HEALTH).await?.1).ok()?;
        let servers = report["Servers"].as_array()?;
        let unhealthy = servers
            .iter()
            .filter(|server| server["Healthy"] == false)
            .count();
        (servers.len() == 3 && unhealthy == count).then_some(report)
    })
    .await
}

/// Waits until `/v1/agent/why` contains `text`. It must never blame the network.
async fn explains(agent: &Agent, text: &str) {
    eventually(text, || async {
        let (_, why) = agent.try_get("/v1/agent/why").await?;
        assert!(
            !why.contains("MTU") && !why.contains("server-port"),
            "{why}"
        );
        why.contains(text).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "takes a minute"]
async fn cluster_forms_serves_and_elects_with_slow_fsyncs() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    disk.delay_syncs(Duration::from_millis(400), "data-");
    let mut servers = servers(&world, &disk);
    let client = world.agent(4, &[&world.list([1])[0]]);
    for agent in servers.iter().chain([&client]) {
        ready(agent).await;
    }
    let term = servers[0].stat("raft", "term").await;

    disk.delay_syncs(Duration::from_secs(2), "data-");
    let writer = async |key| {
        for _ in 0..3 {
            assert_eq!(client.put(key, "v").await.0, 200);
        }
    };
    let reader = async {
        for agent in servers.iter().chain([&client]).cycle() {
            assert_eq!(agent.get("/v1/catalog/nodes").await.0, 200);
            assert_eq!(agent.get("/v1/status/ready").await.0, 200);
        }
    };
    tokio::select! {
        _ = async { tokio::join!(writer("/v1/kv/a"), writer("/v1/kv/b")) } => {}
        () = reader => {}
    }
    assert_eq!(servers[0].stat("raft", "term").await, term);
    assert_eq!(unhealthy(&client, 0).await["FailureTolerance"], 1);
    explains(&servers[0], "data-1 has waited").await;

    let leader = leader_and_others(&servers).await.0.addr();
    let leader = servers
        .iter_mut()
        .find(|server| server.addr() == leader)
        .unwrap();
    leader.kill().await;
    client.write("after", "v").await;
    assert_eq!(client.read("a").await.0, 200);
}

#[tokio::test]
#[ignore = "takes half a minute"]
async fn leader_with_a_hung_disk_hands_over_and_keeps_serving() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let mut servers = servers(&world, &disk);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    unhealthy(&servers[0], 0).await;
    let old = leader_and_others(&servers).await.0.addr();
    let index = servers
        .iter()
        .position(|server| server.addr() == old)
        .unwrap();
    let old = servers.remove(index);

    disk.delay_syncs(Duration::from_hours(1), &format!("data-{}", index + 1));
    let name = old.leader().await;
    eventually("another server leads", || async {
        assert_eq!(old.put("/v1/kv/key", "v").await, (200, "true".to_owned()));
        (old.led().await != name).then_some(())
    })
    .await;
    old.logged("leadership handed over").await;
    assert_eq!(old.put("/v1/kv/after", "v").await.0, 200);
    assert_eq!(old.read("after").await.0, 200);
    assert_eq!(unhealthy(&old, 1).await["FailureTolerance"], 0);
    explains(&old, "disk-slow").await;
    ready(&old).await;
    old.sees(3).await;

    // The tolerance is true: one more failure stops the cluster, and it names the disk.
    let leader = leader_and_others(&servers).await.0.addr();
    let index = servers
        .iter()
        .position(|server| server.addr() != leader)
        .unwrap();
    servers.remove(index).kill().await;
    explains(&servers[0], "an fsync takes more than 1 s").await;
    disk.mend();
    old.write("mended", "v").await;
}

/// Starts a server, and makes it restart itself while the registration of `web` waits for the disk.
async fn server_waiting_to_restart(world: &World, disk: &FaultyDisk) -> Agent {
    disk.delay_syncs(Duration::from_hours(1), "services/");
    let server = world.agent_on(disk, 1, &["-server", "-bootstrap-expect=3"]);
    server.logged("agent running!").await;
    let writing = eventually("the service is being written", || async {
        world.path("data-1/services").read_dir().ok()?.next()?.ok()
    });
    tokio::select! {
        _ = writing => {}
        done = server.put("/v1/agent/service/register", r#"{"Name":"web"}"#) => panic!("{done:?}"),
    }

    // A server without a cluster restarts itself after this command.
    let old = "0f0e0d0c-0b0a-4908-8706-050403020100";
    world.recover(1, &format!("-empty -cluster={old}")).await;
    server.logged("still in use").await;
    server
}

#[tokio::test]
async fn restart_within_the_process_waits_for_a_slow_write() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let server = server_waiting_to_restart(&world, &disk).await;
    disk.mend();
    eventually("the server is back, with the service", || async {
        (server.try_get("/v1/agent/service/web").await?.0 == 200).then_some(())
    })
    .await;
}

#[tokio::test]
async fn restart_within_the_process_ends_on_a_signal_and_logs_it() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let mut server = server_waiting_to_restart(&world, &disk).await;
    server.signal("TERM").await;
    assert_eq!(server.ended().await, Some(1));
    server.logged("caught a signal during the restart").await;
}
