//! Follows the manual's page on recovery with three servers and five clients.

use std::time::Duration;

use quorate_base::types::INDEX_GAP;

use super::backups::explains;
use super::lost_quorum::{data, has_data, three_with_data};
use crate::agents::tls::{Pki, flag};
use crate::support::{Agent, World, eventually, make_leader, quorate, throughout, vote};

const PAGE: &str = include_str!("../../../docs/recovery.md");
/// Longer than a client takes to follow: a look for a successor, and two for its own leader.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(7);

/// A cluster with data.
struct Drill {
    world: World,
    servers: Vec<Agent>,
    clients: Vec<Agent>,
    old: String,
}

impl Drill {
    async fn new() -> Self {
        let world = World::new();
        let servers = three_with_data(&world).await;
        let list = world.list(1..=3);
        let list: Vec<&str> = list.iter().map(String::as_str).collect();
        let clients: Vec<Agent> = (4..=8).map(|n| world.agent(n, &list)).collect();
        for client in &clients {
            until_reported(client, "Code", "ready").await;
            let registered = client.put("/v1/agent/service/register", r#"{"Name":"web"}"#);
            assert_eq!(registered.await.0, 200);
        }
        Self {
            old: servers[0].cluster_id().await,
            world,
            servers,
            clients,
        }
    }

    /// Runs a command on the first server, checks its exit code, and returns its output.
    async fn run(&self, command: &str, code: i32) -> String {
        let command = command
            .replace("/opt/consul", data(&self.world, 1).to_str().unwrap())
            .replace(
                "backup.snap",
                self.world.path("backup.snap").to_str().unwrap(),
            );
        let words: Vec<&str> = command.split_whitespace().collect();
        let output = quorate(&words, Some(format!("{}:8500", self.world.addr(1)))).await;
        assert_eq!(output.code, Some(code), "{command}: {output:?}");
        output.stdout + &output.stderr
    }

    /// Runs a command that the page shows.
    async fn follow(&self, command: &str, code: i32) -> String {
        assert!(PAGE.contains(&format!("quorate {command}\n")), "{command}");
        self.run(command, code).await
    }

    /// Loses all servers, and starts empty ones that each meet a client before the next starts.
    async fn lose_all(&mut self) {
        for (n, server) in (1..).zip(&mut self.servers) {
            server.kill().await;
            self.world.wipe(n);
        }
        for client in &self.clients {
            until_reported(client, "Code", "no-servers").await;
        }
        for server in &mut self.servers {
            server.restart();
            until_reported(server, "Cause", "cluster-gone").await;
        }
        let why = self.run("info -why", 2).await;
        assert!(
            why.contains("operator raft recover`") && why.contains("belong to it: n"),
            "{why}"
        );
        let unclear = self.follow("operator raft recover", 1).await;
        assert!(unclear.contains("-from=FILE"), "{unclear}");
    }

    /// Checks that every client serves with its service.
    async fn ends_with_all_clients(self) {
        until_reported(&self.servers[0], "Code", "ready").await;
        let new = self.servers[0].cluster_id().await;
        assert_ne!(new, self.old);
        for client in &self.clients {
            client.logged("following the successor").await;
            client.write("after", "1").await;
            assert_eq!(client.cluster_id().await, new);
        }
        eventually("five instances are in the catalog", || async {
            let instances = self.servers[0].get_json("/v1/catalog/service/web").await;
            (instances.as_array()?.len() == 5).then_some(())
        })
        .await;
        vote(&self.servers.iter().collect::<Vec<_>>()).await;
    }
}

/// Waits until a field of the agent's report has a value.
async fn until_reported(agent: &Agent, field: &str, value: &str) {
    eventually(&format!("{} says {value}", agent.addr()), || async {
        let (_, body) = agent.try_get("/v1/agent/why").await?;
        let report: serde_json::Value = serde_json::from_str(&body).ok()?;
        (report[field] == value).then_some(())
    })
    .await;
}

async fn stays(client: &Agent, cluster: &str) {
    throughout(FOLLOWS_WITHIN, || async {
        assert_eq!(client.cluster_id().await, cluster);
    })
    .await;
}

/// Loses two servers, whose replacements arrive early and wait to be added to the old cluster.
async fn lost_quorum() -> Drill {
    let mut drill = Drill::new().await;
    // The survivor still has its lease when the first replacement arrives.
    make_leader(&drill.servers[0]).await;
    for n in [2, 3] {
        drill.servers[usize::from(n) - 1].kill().await;
        drill.world.wipe(n);
    }
    for server in &mut drill.servers[1..] {
        server.restart();
        until_reported(server, "Code", "joining").await;
    }
    drill
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_and_waiting_servers_follow_a_recovery_from_lost_quorum() {
    let drill = lost_quorum().await;
    let refused = drill.world.run_recover(2, "-empty").await;
    assert!(refused.stderr.contains("still run: n1"), "{refused:?}");
    drill.world.recover(1, "").await;
    drill.servers[0].led().await;
    has_data(&drill.servers[0]).await;
    drill.ends_with_all_clients().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_and_waiting_servers_follow_the_recovery_of_a_stopped_server() {
    let mut drill = lost_quorum().await;
    drill.servers[0].kill().await;
    let command = "operator raft recover -data-dir=/opt/consul";
    drill.follow(&format!("{command} --plan"), 0).await;
    let apply = format!("{command} --apply");
    assert!(drill.follow(&apply, 1).await.contains("add -force"));
    drill.run(&format!("{apply} -force"), 0).await;
    drill.servers[0].restart();
    drill.servers[0].led().await;
    has_data(&drill.servers[0]).await;
    drill.ends_with_all_clients().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_follow_a_restored_file() {
    let mut drill = Drill::new().await;
    drill.run("snapshot save backup.snap", 0).await;
    drill.lose_all().await;
    let from = format!("-from={}", drill.world.path("backup.snap").display());
    let output = drill.world.recover(1, &from).await;
    assert!(output.contains("Restored snapshot"), "{output}");
    has_data(&drill.servers[0]).await;
    drill.ends_with_all_clients().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_wait_until_an_interrupted_restore_is_repeated() {
    let mut drill = Drill::new().await;
    drill.run("snapshot save backup.snap", 0).await;
    drill.lose_all().await;
    drill.world.hold_clients(1, &drill.old).await;
    for server in &drill.servers {
        until_reported(server, "Code", "ready").await;
    }
    stays(&drill.clients[0], &drill.old).await;
    drill.run("snapshot restore backup.snap", 0).await;
    has_data(&drill.servers[0]).await;
    drill.ends_with_all_clients().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_follow_an_empty_cluster_with_their_services() {
    let mut drill = Drill::new().await;
    let index_at = async |server: &Agent| -> u64 {
        let index = server.header("/v1/catalog/nodes", "x-consul-index").await;
        index.parse().unwrap()
    };
    let issued = index_at(&drill.servers[0]).await;
    drill.lose_all().await;
    drill.world.recover(1, "-empty").await;
    for server in &drill.servers {
        explains(server, &["writes-lost", "with an empty one"]).await;
    }
    assert!(index_at(&drill.servers[0]).await > issued + INDEX_GAP / 2);

    drill.run("operator raft acknowledge-loss", 0).await;
    for server in &drill.servers {
        eventually("the warning has ended", || async {
            let (_, why) = server.try_get("/v1/agent/why").await?;
            (!why.contains("writes-lost")).then_some(())
        })
        .await;
    }
    drill.ends_with_all_clients().await;
}

#[tokio::test]
async fn server_that_has_left_does_not_report_its_cluster_as_lost() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    assert_eq!(servers[2].put("/v1/agent/leave", "").await.0, 200);
    servers[2].ended().await;
    let dir = format!("-data-dir={}", data(&world, 3).display());
    let plan = quorate(&["operator", "raft", "recover", &dir, "--plan"], None).await;
    assert!(plan.stdout.contains("has left its cluster"), "{plan:?}");
    let left = world.agent(3, &["-server"]);
    until_reported(&left, "Cause", "server-left").await;
    let join = format!("/v1/agent/join/{}", world.addr(1));
    assert_eq!(left.put(&join, "").await.0, 200);
    until_reported(&left, "Code", "ready").await;
}

#[tokio::test]
async fn replacement_is_acknowledged_once_it_outlasts_the_server() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old = "11111111-2222-4333-8444-555555555555";
    world.recover(1, &format!("-cluster={old}")).await;
    servers[0].kill().await;
    for server in &servers[1..] {
        server.logged(old).await;
    }
}

/// Names the cluster of server 2 as the successor of that of client 3, and makes the two agents meet.
async fn invite(world: &World, server: &Agent, client: &Agent) -> String {
    for agent in [server, client] {
        until_reported(agent, "Code", "ready").await;
    }
    let old = client.cluster_id().await;
    let refused = world.run_recover(3, "").await;
    assert!(refused.stderr.contains("is a client"), "{refused:?}");
    world.recover(2, &format!("-empty -cluster={old}")).await;
    let join = format!("/v1/agent/join/{}", client.addr());
    assert_eq!(server.put(&join, "").await.0, 500);
    old
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn client_follows_successor_only_after_losing_its_leader() {
    let world = World::new();
    let mut first = world.agent(1, &["-server", "-bootstrap"]);
    let second = world.agent(2, &["-server", "-bootstrap"]);
    first.led().await;
    let client = world.agent(3, &[&format!("-join={}", first.addr())]);
    let old = invite(&world, &second, &client).await;
    stays(&client, &old).await;
    client.logged("follows once its own has no leader").await;
    assert_eq!(second.members(1).await, ["n2"]);
    first.kill().await;
    client.logged("following the successor").await;
    client.write("after", "1").await;
    assert_eq!(second.read("after").await.0, 200);
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn client_refuses_a_successor_without_a_server_certificate() {
    let world = World::new();
    let pki = Pki::new(&world, "pki");
    let tls = |n: u8, role| flag(&pki.mutual(&world, &format!("{n}.hcl"), role));
    let mut first = world.agent(1, &["-server", "-bootstrap", &tls(1, "server")]);
    let second = world.agent(2, &["-server", "-bootstrap", &tls(2, "client")]);
    let client = world.agent(3, &[&world.list([1])[0], &tls(3, "client")]);
    let old = invite(&world, &second, &client).await;
    first.kill().await;
    client.logged("outgoing TLS failed").await;
    stays(&client, &old).await;
    tls(2, "server");
    assert_eq!(second.put("/v1/agent/reload", "").await.0, 200);
    client.logged("following the successor").await;
}
