//! Servers whose node id, raft id and log have come apart: machines from one image, new node ids,
//! and a deleted `raft/`.

use std::process::Command;

use serde_json::Value;

use crate::support::{Agent, Cluster, SOON, World, eventually, vote};

/// Runs a shell command in the folder that has the data directories.
fn shell(world: &World, command: &str) {
    let mut shell = Command::new("sh");
    let ran = shell.args(["-ec", command]).current_dir(world.path(""));
    assert!(ran.status().unwrap().success(), "{command}");
}

async fn raft_id(server: &Agent) -> String {
    server.stat("quorate", "raft_id").await
}

async fn all_vote(servers: &[Agent]) {
    vote(&servers.iter().collect::<Vec<_>>()).await;
}

async fn three(world: &World) -> (Vec<Agent>, Cluster) {
    let servers = world.servers(3, &[SOON]);
    let cluster = Cluster::filled(&servers, 3).await;
    all_vote(&servers).await;
    (servers, cluster)
}

#[tokio::test]
async fn servers_from_one_image_bootstrap() {
    // An empty log, a used one, and both as the releases left them.
    for (flag, also) in [
        ("-bootstrap-expect=3", ""),
        ("-bootstrap", ""),
        ("-bootstrap-expect=3", "data-9/raft-owner.record"),
        ("-bootstrap", "data-9/raft-owner.record"),
    ] {
        let world = World::new();
        let mut image = world.agent(9, &["-server", flag]);
        image.logged("agent running").await;
        if flag == "-bootstrap" {
            image.write("of/image", "1").await;
        }
        image.kill().await;
        let copy = "for n in 1 2 3; do cp -a data-9 data-$n; done";
        shell(&world, &format!("rm data-9/node-id {also}; {copy}"));
        let servers = world.servers(3, &[]);
        all_vote(&servers).await;
        assert_eq!(servers[0].read("of/image").await.0, 404);
    }
}

#[tokio::test]
async fn member_with_new_node_id_or_without_log_returns_as_new_voter() {
    let world = World::new();
    let (mut servers, cluster) = three(&world).await;
    let changes = ["rm data-1/node-id", "rm -r data-2/raft"];
    for (at, change) in changes.into_iter().enumerate() {
        let former = raft_id(&servers[at]).await;
        servers[at].kill().await;
        shell(&world, change);
        servers[at].restart();
        assert_ne!(raft_id(&servers[at]).await, former, "{change}");
        all_vote(&servers).await;
        cluster.holds(&servers[at]).await;
    }
    // A node id that is configured anew, in a directory of the releases.
    let former = raft_id(&servers[2]).await;
    servers[2].kill().await;
    shell(&world, "rm data-3/raft-owner.record");
    let id = "-node-id=eeeeeeee-0000-0000-0000-000000000000";
    servers[2] = world.agent(3, &["-server", id, &world.list([1])[0]]);
    assert_ne!(raft_id(&servers[2]).await, former);
    all_vote(&servers).await;
    cluster.holds(&servers[2]).await;
}

#[tokio::test]
async fn only_server_keeps_its_data_under_a_new_node_id_and_starts_anew_without_log() {
    let world = World::new();
    let mut server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("before", "1").await;
    for (change, status) in [("rm data-1/node-id", 200), ("rm -r data-1/raft", 404)] {
        server.kill().await;
        shell(&world, change);
        server.restart();
        server.write("after", "2").await;
        assert_eq!(server.read("before").await.0, status, "{change}");
    }
}

#[tokio::test]
async fn servers_that_all_lost_their_data_wait_for_the_operator() {
    let world = World::new();
    let (mut servers, cluster) = three(&world).await;
    let change_all = async |servers: &mut [Agent], change: &str| {
        for server in &mut *servers {
            server.kill().await;
        }
        let each = format!("for n in 1 2 3; do (cd data-$n; {change}); done");
        shell(&world, &each);
        servers.iter_mut().for_each(Agent::restart);
    };
    let command = "operator raft recover";
    // It remembers the servers under their former node ids.
    let client = world.agent(4, &[&world.list([1])[0]]);
    client.sees(4).await;
    change_all(&mut servers, "rm node-id").await;
    for server in &servers {
        until_reported(server, command).await;
    }
    let refused = world.run_recover(1, "").await;
    assert!(refused.stderr.contains("-keep takes back"), "{refused:?}");
    // The third server is added as a new one, once these two have a quorum.
    for n in [1, 2] {
        world.recover(n, "-keep").await;
    }
    cluster.holds(&servers[0]).await;
    eventually("the former node ids are forgotten", || async {
        let members = client.get_json("/v1/agent/members").await;
        let members = members.as_array()?;
        (members.len() == 4 && members.iter().all(|member| member["Status"] == 1)).then_some(())
    })
    .await;
    drop(client);

    change_all(&mut servers, "rm -r raft").await;
    until_reported(&servers[0], command).await;
    assert!(world.recover(1, "-empty").await.contains(&cluster.id));
    servers[0].write("after", "1").await;
}

#[tokio::test]
async fn live_copy_with_the_same_raft_id_is_named_and_ignored() {
    let world = World::new();
    let (mut servers, cluster) = three(&world).await;
    servers[2].kill().await;
    // As after a release has run on the copy: it has a node id of its own, and no owner on record.
    let own_id = "echo eeeeeeee-0000-0000-0000-000000000000 >node-id; rm raft-owner.record";
    shell(&world, &format!("cp -a data-3 data-4; cd data-4; {own_id}"));
    servers[2].restart();
    servers[2].write("back", "1").await;
    servers[0].sees(3).await;
    let copy = world.newcomer(4, &[1]);
    let line = format!("n4 has the raft id {} of n3", raft_id(&servers[2]).await);
    until_reported(&servers[0], &line).await;
    until_reported(&copy, "\"node-id-conflict\"").await;
    servers[2].write("after", "2").await;
    cluster.holds(&servers[2]).await;
    let logs: String = servers.iter().map(Agent::log_text).collect();
    assert!(!logs.contains("new address"), "{logs}");
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn dead_voter_that_stays_is_reported_with_the_command_that_removes_it() {
    let world = World::new();
    let (mut servers, _) = three(&world).await;
    servers.pop().unwrap().kill().await;
    until_reported(&servers[0], "`quorate force-leave n3`").await;
    assert_eq!(servers[0].put("/v1/agent/force-leave/n3", "").await.0, 200);
    all_vote(&servers).await;
    eventually("the warning ends", || async {
        let why: Value = servers[0].get_json("/v1/agent/why").await;
        (!why.to_string().contains("failed servers still count")).then_some(())
    })
    .await;
}

/// Waits until the agent's status has these words.
async fn until_reported(agent: &Agent, words: &str) {
    eventually(&format!("{} says {words}", agent.addr()), || async {
        let (_, why) = agent.try_get("/v1/agent/why").await?;
        why.contains(words).then_some(())
    })
    .await;
}
