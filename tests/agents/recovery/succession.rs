//! Follows the manual's page on recovery, command by command, with three servers and five clients.

use std::time::Duration;

use super::lost_quorum::{data, has_data, three_with_data};
use crate::agents::tls::{Pki, flag};
use crate::support::{Agent, World, eventually, make_leader, quorate, throughout, vote};

const PAGE: &str = include_str!("../../../docs/recovery.md");
/// Longer than a client takes to follow: a look for a successor, and two for its own leader.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(7);

/// A cluster with data, and the commands of one section of the page.
struct Drill {
    world: World,
    servers: Vec<Agent>,
    clients: Vec<Agent>,
    old: String,
    commands: std::vec::IntoIter<&'static str>,
}

impl Drill {
    async fn new(heading: &str) -> Self {
        let world = World::new();
        let servers = three_with_data(&world).await;
        let list = world.list(1..=3);
        let list: Vec<&str> = list.iter().map(String::as_str).collect();
        let clients: Vec<Agent> = (4..=8).map(|n| world.agent(n, &list)).collect();
        for client in &clients {
            says(client, "Code", "ready").await;
            let registered = client.put("/v1/agent/service/register", r#"{"Name":"web"}"#);
            assert_eq!(registered.await.0, 200);
        }
        let (_, section) = PAGE.split_once(&format!("\n## {heading}\n")).unwrap();
        let lines = section.split("\n## ").next().unwrap().lines();
        let lines = lines.map(|line| line.trim_start_matches("sudo "));
        let commands = lines.filter_map(|line| line.strip_prefix("quorate ")?.split('#').next());
        Self {
            old: servers[0].cluster_id().await,
            world,
            servers,
            clients,
            commands: commands.collect::<Vec<_>>().into_iter(),
        }
    }

    /// Runs a command on the first server, checks its exit code, and returns its output.
    async fn run(&self, command: &str, code: i32) -> String {
        let command = command
            .replace("OLD_ID", &self.old)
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

    /// Runs the next command of the page.
    async fn next(&mut self, code: i32) -> String {
        let command = self.commands.next().unwrap();
        self.run(command, code).await
    }

    /// Loses all servers, and starts empty ones that each meet a client before the next starts.
    async fn lose_all(&mut self) {
        for (n, server) in (1..).zip(&mut self.servers) {
            server.kill().await;
            self.world.wipe(n);
        }
        for client in &self.clients {
            says(client, "Code", "no-servers").await;
        }
        for server in &mut self.servers {
            server.restart();
            says(server, "Cause", "cluster-gone").await;
        }
        let why = self.next(2).await;
        let command = format!("replace-cluster {}", self.old);
        assert!(
            why.contains(&command) && why.contains("belong to it: n"),
            "{why}"
        );
    }

    /// Checks that no command is left, and that every client serves with its service.
    async fn ends_with_all_clients(mut self) {
        assert_eq!(self.commands.next(), None);
        says(&self.servers[0], "Code", "ready").await;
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
async fn says(agent: &Agent, field: &str, value: &str) {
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

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_and_waiting_servers_follow_a_recovery_from_lost_quorum() {
    let mut drill = Drill::new("Most servers are lost").await;
    // The survivor still has its lease when the first replacement arrives.
    make_leader(&drill.servers[0]).await;
    for n in [2, 3] {
        drill.servers[usize::from(n) - 1].kill().await;
        drill.world.wipe(n);
    }
    // Their replacements arrive early, and wait to be added to the old cluster.
    for server in &mut drill.servers[1..] {
        server.restart();
        says(server, "Code", "joining").await;
    }
    let refused = drill.run("operator raft replace-cluster OLD_ID", 1).await;
    assert!(refused.contains("raft recover"), "{refused}");
    drill.servers[0].kill().await;
    drill.next(0).await;
    let apply = drill.commands.next().unwrap();
    assert!(drill.run(apply, 1).await.contains("add -force"));
    drill.run(&format!("{apply} -force"), 0).await;
    drill.servers[0].restart();
    drill.servers[0].led().await;
    has_data(&drill.servers[0]).await;
    drill.ends_with_all_clients().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_follow_once_the_backup_is_restored() {
    let mut drill = Drill::new("All servers are lost, and there is a backup").await;
    drill.run("snapshot save backup.snap", 0).await;
    drill.lose_all().await;
    drill.next(0).await;
    for server in &drill.servers {
        says(server, "Code", "ready").await;
    }
    drill.next(0).await;
    stays(&drill.clients[0], &drill.old).await;
    drill.next(0).await;
    has_data(&drill.servers[0]).await;
    drill.next(0).await;
    drill.ends_with_all_clients().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_follow_an_empty_cluster_with_their_services() {
    let mut drill = Drill::new("All servers are lost, and there is no backup").await;
    drill.lose_all().await;
    drill.next(0).await;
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
    says(&left, "Cause", "server-left").await;
    let join = format!("/v1/agent/join/{}", world.addr(1));
    assert_eq!(left.put(&join, "").await.0, 200);
    says(&left, "Code", "ready").await;
}

#[tokio::test]
async fn replacement_is_acknowledged_once_it_outlasts_the_server() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let old = "11111111-2222-4333-8444-555555555555";
    let path = format!("/v1/operator/raft/replace-cluster?id={old}");
    assert_eq!(servers[0].put(&path, "").await.0, 200);
    servers[0].kill().await;
    for server in &servers[1..] {
        server.logged(old).await;
    }
}

/// Names the server's cluster as the successor of the client's, and makes the two agents meet.
async fn invite(server: &Agent, client: &Agent) -> String {
    for agent in [server, client] {
        says(agent, "Code", "ready").await;
    }
    let old = client.cluster_id().await;
    let path = format!("/v1/operator/raft/replace-cluster?id={old}");
    assert_eq!(client.put(&path, "").await.0, 400);
    assert_eq!(server.put(&path, "").await.0, 200);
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
    let old = invite(&second, &client).await;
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
    let old = invite(&second, &client).await;
    first.kill().await;
    client.logged("outgoing TLS failed").await;
    stays(&client, &old).await;
    tls(2, "server");
    assert_eq!(second.put("/v1/agent/reload", "").await.0, 200);
    client.logged("following the successor").await;
}
