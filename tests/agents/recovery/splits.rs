//! A recovery by hand beside servers that are only cut off, or that come back.
//!
//! Servers that restart at addresses which the others do not know are cut off from them, until a join
//! lets them meet again.

use std::time::Duration;

use super::backups::{Site, back_up, explains};
use super::lost_quorum::{copy, data, has_data, kill_with_one_behind, three_with_data};
use crate::support::{Agent, Output, World, make_leader, quorate, throughout, vote};

/// Longer than a first election takes, including the second for which a server asks its former peers.
const ELECTS_WITHIN: Duration = Duration::from_secs(4);

/// Starts these servers at new addresses, where they know only of each other.
fn start_apart(world: &World, numbers: &[u8], more: &[String]) -> Vec<Agent> {
    let list = world.list(numbers.iter().map(|n| n + 10));
    let mut flags = vec!["-server", "-bootstrap-expect=3", "-retry-interval=1s"];
    flags.extend(list.iter().chain(more).map(String::as_str));
    let start = |n: &u8| world.agent_at(n + 10, *n, &flags);
    numbers.iter().map(start).collect()
}

async fn kill(servers: &mut [Agent]) {
    for server in servers {
        server.kill().await;
    }
}

/// Lets two agents meet. Agents of different clusters refuse each other.
async fn meet(one: &Agent, other: &Agent) {
    one.put(&format!("/v1/agent/join/{}", other.addr()), "")
        .await;
}

async fn elects_nobody(servers: &[Agent]) {
    throughout(ELECTS_WITHIN, || async {
        for server in servers {
            assert_eq!(server.get_json("/v1/status/leader").await, "");
        }
    })
    .await;
}

async fn recover_stopped(world: &World, n: u8, flags: &str) -> Output {
    let line = format!(
        "operator raft recover -data-dir={} {flags}",
        data(world, n).display()
    );
    let output = quorate(&line.split(' ').collect::<Vec<_>>(), None).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    output
}

/// Three servers with a store, which are killed once all have `k`.
async fn stopped_with_store(site: &Site) -> String {
    let list = site.world.list(1..=3);
    let mut flags = vec!["-bootstrap-expect=3"];
    flags.extend(list.iter().map(String::as_str));
    let mut servers: Vec<_> = (1..=3).map(|n| site.server_with(n, &flags)).collect();
    back_up(&servers[0], "k", "1").await;
    for server in &servers {
        server.holds("k").await;
    }
    let id = servers[0].cluster_id().await;
    kill(&mut servers).await;
    id
}

/// The first server is recovered during a cut, both sides take a write, and the cut ends.
async fn split(world: &World) -> (Agent, Vec<Agent>) {
    kill(&mut three_with_data(world).await).await;
    let majority = start_apart(world, &[2, 3], &[]);
    let lone = start_apart(world, &[1], &[]).remove(0);
    world.recover(1, "").await;
    lone.write("of/lone", "1").await;
    majority[0].write("of/majority", "1").await;
    for server in &majority {
        meet(server, &lone).await;
    }
    (lone, majority)
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn leader_beyond_a_cut_objects_even_to_force_and_the_server_returns_to_it() {
    let site = Site::new();
    let old = stopped_with_store(&site).await;
    let majority = start_apart(&site.world, &[2, 3], &site.flags());
    let lone = start_apart(&site.world, &[1], &site.flags()).remove(0);
    back_up(&majority[0], "later", "1").await;

    // The first plan would restore the newer backup, and the second would continue from the disk.
    site.is_objected_to(1, "-force").await;
    site.is_objected_to(1, "-keep -force").await;
    meet(&lone, &majority[0]).await;
    lone.holds("later").await;
    assert_eq!(lone.cluster_id().await, old);
    assert!(!lone.log_text().contains("setting this server's data aside"));
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn store_stops_a_majority_that_returns_beyond_a_cut_with_default_settings() {
    let site = Site::new();
    stopped_with_store(&site).await;
    let lone = start_apart(&site.world, &[1], &site.flags()).remove(0);
    site.world.recover(1, "-keep").await;
    let majority = start_apart(&site.world, &[2, 3], &site.flags());
    for server in &majority {
        explains(server, &["restore-waiting"]).await;
    }
    elects_nobody(&majority).await;
    lone.write("after", "1").await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn majority_that_returns_elects_nobody_even_while_the_successor_restarts() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    kill_with_one_behind(&world, &mut servers, 1).await;
    servers[0].restart();
    world.recover(1, "").await;
    servers[0].write("after", "1").await;
    let successor = servers[0].cluster_id().await;
    servers[1..].iter_mut().for_each(Agent::restart);
    for server in &servers[1..] {
        explains(server, &["does not vote", &successor]).await;
    }

    kill(&mut servers).await;
    servers[1..].iter_mut().for_each(Agent::restart);
    explains(&servers[1], &["does not vote"]).await;
    explains(&servers[2], &["does not vote"]).await;
    elects_nobody(&servers[1..]).await;

    // The operator keeps the old side, and the server of the side that was given up returns later.
    world.recover(2, "-keep").await;
    servers[1].write("kept", "1").await;
    servers[0].restart();
    servers[0].holds("kept").await;
    assert_eq!(servers[0].read("late").await.0, 200);
    assert_eq!(servers[0].read("after").await.0, 404);
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn plan_shows_both_sides_and_the_old_side_can_be_kept() {
    let world = World::new();
    let (lone, majority) = split(&world).await;
    let (old, successor) = (majority[0].cluster_id().await, lone.cluster_id().await);
    for (n, flags) in [(1, ""), (2, ""), (2, "-force"), (2, "-keep")] {
        let shown = world.run_recover(n, flags).await;
        assert_eq!(shown.code, Some(1), "{shown:?}");
        for words in [
            "servers: n1;",
            "servers: n2, n3;",
            "writes since they parted: about",
        ] {
            assert!(shown.stdout.contains(words), "{shown:?}");
        }
        for id in [&old, &successor] {
            assert!(shown.stderr.contains(&format!("-keep={id}")), "{shown:?}");
        }
    }

    // The command runs on a follower, and the client must not join the discarded side on its way.
    let list = world.list([12, 13]);
    let client = world.agent(9, &[&list[0], &list[1], "-retry-interval=1s"]);
    client.write("by/client", "1").await;
    meet(&client, &lone).await;
    make_leader(&majority[0]).await;
    world.recover(3, &format!("-keep={old}")).await;
    lone.holds("of/majority").await;
    lone.write("after", "1").await;
    client.holds("after").await;
    let log = client.log_text();
    assert!(!log.contains(&format!("cluster_id={successor}")), "{log}");
    assert_eq!(lone.read("of/lone").await.0, 404);
    has_data(&lone).await;
    explains(&lone, &["writes-lost", &successor]).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn successor_that_is_kept_keeps_its_id_and_takes_the_other_servers() {
    let world = World::new();
    let (lone, majority) = split(&world).await;
    let successor = lone.cluster_id().await;
    world.recover(1, &format!("-keep={successor}")).await;
    // The discarded side acknowledges no further write.
    if majority[0].try_put("/v1/kv/late", "1").await == Some(200) {
        lone.holds("late").await;
    }
    for server in &majority {
        server.holds("of/lone").await;
        assert_eq!(server.cluster_id().await, successor);
    }
}

#[tokio::test]
async fn stored_plan_is_cancelled_if_the_others_have_come_back() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old = servers[0].cluster_id().await;
    kill(&mut servers).await;
    recover_stopped(&world, 1, "-force --apply").await;
    servers[1..].iter_mut().for_each(Agent::restart);
    servers[1].write("later", "1").await;

    servers[0].restart();
    servers[0].logged("cancelling the stored recovery").await;
    servers[0].write("after", "1").await;
    assert_eq!(servers[0].cluster_id().await, old);
    servers[0].kill().await;
    let left = recover_stopped(&world, 1, "-cancel").await;
    assert!(left.stdout.contains("no stored recovery"), "{left:?}");
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn plans_that_are_stored_on_two_survivors_make_one_cluster() {
    let world = World::new();
    let mut servers = world.servers(5, &[]);
    servers[0].write("k", "1").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;
    let old = servers[0].cluster_id().await;
    kill(&mut servers).await;
    for n in [1, 2] {
        recover_stopped(&world, n, "--apply").await;
    }
    servers[..2].iter_mut().for_each(Agent::restart);
    servers[0].write("after", "1").await;
    servers[1].holds("after").await;
    assert_ne!(servers[1].cluster_id().await, old);
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn stored_plan_waits_for_a_store_that_is_down_until_it_is_cancelled_or_forced() {
    let site = Site::new();
    let world = &site.world;
    let old = stopped_with_store(&site).await;
    std::fs::rename(world.path("store"), world.path("away")).unwrap();
    recover_stopped(world, 1, "--apply").await;
    let mut lone = start_apart(world, &[1], &site.flags()).remove(0);
    explains(
        &lone,
        &[
            "the old leader cannot object",
            "recover -force",
            "recover -cancel",
        ],
    )
    .await;
    let cancelled = world.run_recover(1, "-cancel").await;
    assert!(cancelled.stdout.contains("is cancelled"), "{cancelled:?}");
    lone.kill().await;
    assert!(!data(world, 1).join("stored-plan.record").exists());

    recover_stopped(world, 1, "-force --apply").await;
    lone.restart();
    lone.write("after", "1").await;
    assert_ne!(lone.cluster_id().await, old);
}

#[tokio::test]
async fn drill_on_a_copied_disk_starts_an_unrelated_cluster_beside_production() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let production = servers[0].cluster_id().await;
    servers[0].kill().await;
    copy(&data(&world, 1), &data(&world, 9));
    servers[0].restart();

    recover_stopped(&world, 9, "-drill --apply").await;
    let drill = world.agent(9, &["-server"]);
    has_data(&drill).await;
    let (_, lineage) = production.split_at(production.len() - 10);
    assert!(!drill.cluster_id().await.ends_with(lineage));
    let own = drill.get_json("/v1/agent/self").await;
    assert!(
        !own["Stats"]["quorate"].to_string().contains(&production),
        "{own}"
    );

    let log = drill.log_text();
    assert!(!log.contains(&format!("{}:", servers[1].addr())), "{log}");

    // Production elects a leader although it has met the copy.
    meet(&drill, &servers[1]).await;
    kill(&mut servers).await;
    servers.iter_mut().for_each(Agent::restart);
    servers[0].write("after", "1").await;
    assert_eq!(drill.read("after").await.0, 404);
}
