//! `operator raft recover` on running servers that have lost their quorum, and its refusals.

use std::time::Duration;

use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, INDEX_GAP};

use super::backups::{explains, first_answer};
use super::lost_quorum::{data, has_data, kill_with_one_behind, three_with_data};
use crate::support::{Agent, World, eventually, lead, quorate, ready, throughout, vote};

fn has_kept_its_data(world: &World, n: u8) -> bool {
    let mut entries = data(world, n).read_dir().unwrap();
    entries.any(|entry| entry.unwrap().path().join("raft/log").is_dir())
}

async fn index_at(agent: &Agent) -> u64 {
    let index = agent.header("/v1/kv/k/0", "x-consul-index").await;
    index.parse().unwrap()
}

async fn kill(servers: &mut [Agent]) {
    for server in servers {
        server.kill().await;
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn best_survivor_continues_and_the_other_rejoins_by_itself() {
    let world = World::new();
    let mut servers = world.servers(5, &[]);
    servers[0].write("early", "1").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;
    // A leader that survived would send its log to the other survivor, also without a quorum.
    lead(&servers[4]).await;
    let old = servers[0].cluster_id().await;
    servers[0].kill().await;
    servers[1].write("late", "2").await;
    servers[1].holds("late").await;
    kill(&mut servers[2..]).await;
    explains(&servers[1], &["quorum-lost", "operator raft recover`"]).await;
    // Without a leader, it stays behind.
    servers[0].restart();
    explains(&servers[0], &["quorum-lost"]).await;

    let output = world.recover(1, "").await;
    for words in ["No answer from: n3, n4, n5", "continue from n2"] {
        assert!(output.contains(words), "{output}");
    }
    // Until its restart, it answers stale reads from its own data, which lacks the late write.
    eventually("n1 has left the old cluster", || async {
        let (_, own) = servers[0].try_get("/v1/agent/self").await?;
        let own: serde_json::Value = serde_json::from_str(&own).ok()?;
        (own["Stats"]["quorate"]["cluster_id"] != old).then_some(())
    })
    .await;
    for server in &servers[..2] {
        assert_eq!(first_answer(server, "late").await, "2");
    }
    servers[0].write("after", "3").await;
    assert_ne!(servers[0].cluster_id().await, old);
    assert!(has_kept_its_data(&world, 1) && has_kept_its_data(&world, 2));
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn old_server_with_later_writes_joins_the_successor_after_one_command() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old = servers[0].cluster_id().await;
    kill_with_one_behind(&world, &mut servers, 1).await;
    servers[0].restart();
    world.recover(1, "").await;
    servers[0].write("after", "1").await;
    has_data(&servers[0]).await;

    servers[1].restart();
    explains(&servers[1], &["cluster-conflict"]).await;
    assert_eq!(servers[1].cluster_id().await, old);
    // The bare flag of a script must not give up a successor that runs.
    for flags in ["", "-keep -force"] {
        let refused = world.run_recover(2, flags).await;
        assert!(refused.stderr.contains("choose the side"), "{refused:?}");
    }
    let successor = servers[0].cluster_id().await;
    let output = world.recover(2, &format!("-keep={successor}")).await;
    assert!(output.contains("set their data aside"), "{output}");
    servers[1].holds("after").await;
    assert!(has_kept_its_data(&world, 2));
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn server_is_not_recovered_beside_a_fork_and_joins_it_as_advised() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    kill_with_one_behind(&world, &mut servers, 1).await;
    servers[0].restart();
    world.recover(1, "").await;
    servers[0].write("given-up", "1").await;
    let mut newcomer = world.newcomer(4, &[1]);
    ready(&newcomer).await;
    vote(&[&servers[0], &newcomer]).await;
    let given_up = servers[0].cluster_id().await;
    let issued = index_at(&servers[0]).await;
    newcomer.kill().await;
    servers[0].kill().await;

    servers[1].restart();
    world.recover(2, "").await;
    servers[1].write("kept", "1").await;
    servers[0].restart();
    explains(&servers[0], &["continued the same history"]).await;
    let advice = format!("-keep={}", servers[1].cluster_id().await);
    let refused = world.run_recover(1, "-force").await;
    assert!(refused.stderr.contains(&advice), "{refused:?}");

    world.recover(2, &format!("-cluster={given_up}")).await;
    assert!(index_at(&servers[1]).await > issued + INDEX_GAP / 2);
    servers[0].holds("kept").await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn kept_server_replaces_the_successor_whose_client_it_meets() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    kill_with_one_behind(&world, &mut servers, 1).await;
    servers[0].restart();
    world.recover(1, "").await;
    let list = world.list(1..=2);
    let client = world.agent(9, &[&list[0], &list[1], "-retry-interval=1s"]);
    for count in 0..50 {
        client.write("given-up", &count.to_string()).await;
    }
    client.write("k/0", "0").await;
    let (given_up, issued) = (servers[0].cluster_id().await, index_at(&client).await);
    servers[0].kill().await;

    servers[1].restart();
    eventually("the plan needs the operator's choice", || async {
        let refused = world.run_recover(2, "").await;
        refused.stderr.contains(&given_up).then_some(())
    })
    .await;
    let output = world.recover(2, "-keep").await;
    assert!(
        output.contains(&format!("clients of cluster {given_up} follow")),
        "{output}"
    );
    client.logged("following the successor").await;
    client.led().await;
    assert_eq!(client.read("late").await.0, 200);
    assert!(index_at(&client).await > issued);

    servers[0].restart();
    servers[0].holds("late").await;
}

#[tokio::test]
async fn no_lock_is_granted_within_the_longest_lock_delay_after_a_recovery() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let created = servers[0].put("/v1/session/create", r#"{"LockDelay": "60s"}"#);
    let created: serde_json::Value = serde_json::from_str(&created.await.1).unwrap();
    let acquire = format!("/v1/kv/lock?acquire={}", created["ID"].as_str().unwrap());
    servers[0].write("later", "1").await;
    servers[0].holds("later").await;
    kill(&mut servers[1..]).await;
    world.recover(1, "").await;
    servers[0].write("after", "1").await;
    let (status, granted) = servers[0].put(&acquire, "").await;
    assert_eq!((status, granted.trim()), (200, "false"));
}

#[tokio::test]
async fn plan_is_applied_only_through_the_socket_and_while_its_facts_hold() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old = servers[0].cluster_id().await;
    let healthy = world.run_recover(1, "").await;
    assert!(healthy.stdout.contains("nothing to recover"), "{healthy:?}");
    kill(&mut servers[1..]).await;
    let plan = world.recovery_plan(1, "").await;

    let digest = plan.split_whitespace().last().unwrap();
    let words = ["operator", "raft", "recover", "--apply", digest];
    let remote = quorate(&words, Some(servers[0].url(""))).await;
    assert!(remote.stderr.contains("server's socket"), "{remote:?}");
    let mistyped = world.run_recover(1, "--apply 0").await;
    assert!(mistyped.stderr.contains("have changed"), "{mistyped:?}");

    servers[1].restart();
    ready(&servers[1]).await;
    assert_eq!(world.apply_plan(1, &plan).await.code, Some(1));
    servers[0].write("after", "1").await;
    assert_eq!(servers[0].cluster_id().await, old);
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn survivor_of_an_interrupted_recovery_makes_no_quorum_until_it_is_released() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old: ClusterId = servers[0].cluster_id().await.parse().unwrap();
    kill(&mut servers).await;
    let dir = DataDir::open(Location::real(data(&world, 1).as_path())).unwrap();
    dir.store("survivor-held", &old).unwrap();
    drop(dir);

    servers[..2].iter_mut().for_each(Agent::restart);
    explains(&servers[0], &["the recovery was interrupted"]).await;
    explains(&servers[1], &["\"Code\""]).await;
    throughout(Duration::from_secs(5), || async {
        for server in &servers[..2] {
            assert_eq!(server.get_json("/v1/status/leader").await, "");
        }
    })
    .await;
    let output = world.recover(2, "").await;
    assert!(output.contains("take part again"), "{output}");
    servers[0].write("after", "1").await;
    assert_eq!(servers[0].cluster_id().await, old.to_string());
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn survivor_gives_its_data_up_for_a_file_only_if_that_can_be_read() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let file = world.path("backup.snap").display().to_string();
    let saved = quorate(&["snapshot", "save", &file], Some(servers[0].url(""))).await;
    assert_eq!(saved.code, Some(0), "{saved:?}");
    servers[0].write("later", "1").await;
    kill(&mut servers[1..]).await;
    for (n, server) in (2..).zip(&mut servers[1..]) {
        world.wipe(n);
        server.restart();
    }
    let damaged = format!("-from={}", world.write("damaged.snap", "no").display());
    world.recovery_plan(1, "").await;
    assert_eq!(world.run_recover(1, &damaged).await.code, Some(1));

    world.recover(1, &format!("-from={file}")).await;
    has_data(&servers[0]).await;
    assert_eq!(servers[0].read("later").await.0, 404);
    assert!(has_kept_its_data(&world, 1));
}
