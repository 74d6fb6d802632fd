//! A secured cluster in AWS loses all its servers, and three blank ones start.

use std::time::Duration;

use tokio::time::Instant;

use super::*;
use crate::agents::cloud::aws::{IN_AWS, env as on};
use crate::agents::recovery::backups::verified;
use crate::agents::recovery::lost_quorum::copy;
use crate::agents::serving::dns;
use crate::support::ec2::{Instance, StandIn};
use crate::support::imds::Imds;
use crate::support::{quorate_with, throughout, within};

const APPLICATION: &str = "0a0a0a0a-0b0a-4908-8706-050403020100";
const CLIENTS: [u8; 2] = [7, 8];

struct Region {
    servers: Vec<Agent>,
    clients: Vec<Agent>,
    instances: Vec<Instance>,
    ec2: StandIn,
    token: String,
    world: World,
}

impl Region {
    /// Starts three servers and two enrolled clients, and waits for a backup of a key and a token.
    async fn start() -> Self {
        let mut region = Self {
            servers: Vec::new(),
            clients: Vec::new(),
            instances: Vec::new(),
            ec2: StandIn::start(Vec::new()).await.unwrap(),
            token: String::new(),
            world: World::new(),
        };
        std::fs::create_dir(region.world.path("store")).unwrap();
        let secret = region.world.path("secret").display().to_string();
        region.run(&format!("secure-join init {secret}")).await;
        region.token = region
            .run(&format!("secure-join show management-token {secret}"))
            .await;
        region.launch([1, 2, 3]).await;
        for server in &region.servers {
            until_reported(server, "ready", "").await;
        }
        for n in CLIENTS {
            let token = region
                .run("secure-join token create -service=web -dns")
                .await;
            let (token, web) = (
                format!("-join-token={token}"),
                r#"-hcl=service { name = "web" }"#,
            );
            let client = region.agent(n, &[&token, web]).await;
            until_reported(&client, "ready", "").await;
            region.clients.push(client);
        }
        region.back_up_a_key_and_a_token().await;
        region
    }

    async fn back_up_a_key_and_a_token(&self) {
        let rules = self.world.write("rules", r#"key "k" { policy = "read" }"#);
        self.run(&format!(
            "acl policy create -name=k -rules=@{}",
            rules.display()
        ))
        .await;
        self.run(&format!(
            "acl token create -policy-name=k -secret={APPLICATION}"
        ))
        .await;
        self.back_up_the_key().await;
    }

    async fn back_up_the_key(&self) {
        // An equal value would not count as a write.
        self.run("kv delete k").await;
        self.run("kv put k kept").await;
        let key = self.servers[0]
            .get_json(&format!("/v1/kv/k?token={APPLICATION}"))
            .await;
        verified(
            &self.servers[0],
            &self.token,
            key[0]["ModifyIndex"].as_u64().unwrap(),
        )
        .await;
    }

    async fn run(&self, line: &str) -> String {
        let at = format!(
            "{}:8500",
            self.servers
                .first()
                .map_or_else(|| self.world.addr(1), Agent::addr)
        );
        let variables = [
            env("CONSUL_HTTP_ADDR", &at),
            env("CONSUL_HTTP_TOKEN", &self.token),
        ];
        let output = quorate_with(&line.split(' ').collect::<Vec<_>>(), variables.concat()).await;
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        output.stdout.trim().to_owned()
    }

    async fn agent(&self, n: u8, more: &[&str]) -> Agent {
        let imds = Imds::start(&format!("i-{n}"), "eu-west-1a").await.unwrap();
        let variables = [
            env("AWS_ENDPOINT_URL", &self.ec2.url()),
            env("AWS_ACCESS_KEY_ID", "a"),
            env("AWS_SECRET_ACCESS_KEY", "b"),
            on(&imds),
        ];
        let join = "-retry-join=provider=aws region=eu-west-1 tag_key=role tag_value=server";
        self.world
            .agent_in(n, &[&[join, IN_AWS], more].concat(), variables.concat())
    }

    async fn launch<const N: usize>(&mut self, numbers: [u8; N]) {
        let running = |n| Instance::running(&format!("i-{n}"), self.world.addr(n));
        self.instances
            .extend(numbers.map(|n| running(n).tag("role", "server")));
        self.ec2.set_instances(self.instances.clone());
        let settings = format!(
            r#"-hcl=secure_join {{ secret_file = "{0}secret" }}
            backup {{ url = "file://{0}store" interval = "1s" restore_at_bootstrap = true }}"#,
            self.world.path("").display()
        );
        for n in numbers {
            let flags = ["-server", "-bootstrap-expect=3", &settings];
            self.servers.push(self.agent(n, &flags).await);
        }
    }

    /// Ends the servers, and lets the cloud report their machines in this state.
    async fn lose_servers(&mut self, state: &str) {
        for mut server in std::mem::take(&mut self.servers) {
            server.kill().await;
        }
        for instance in &mut self.instances {
            state.clone_into(&mut instance.state);
        }
    }

    async fn is_back(&self) -> bool {
        for client in &self.clients {
            let read = client
                .try_get(&format!("/v1/kv/k?raw&token={APPLICATION}"))
                .await;
            let (status, body) = read.unwrap_or_default();
            assert!(![403, 404].contains(&status), "{status}: {body}");
            let web = dns::ask(client.addr(), "web.service.consul").await;
            if body != "kept" || web.is_none_or(|reply| reply.answers.len() < CLIENTS.len()) {
                return false;
            }
        }
        true
    }

    /// Waits until a client has these members, alive (1) or failed (4).
    async fn client_lists(&self, names: [&str; 3], status: u64) {
        let path = format!("/v1/agent/members?token={}", self.token);
        let what = format!("{names:?} have the status {status}");
        // The client needs servers to check the token, so the wait can include a whole restore.
        within(Duration::from_mins(2), &what, || async {
            let (_, known) = self.clients[0].try_get(&path).await?;
            let known: Vec<Value> = serde_json::from_str(&known).ok()?;
            let has = |name| {
                (known.iter()).any(|member| member["Name"] == name && member["Status"] == status)
            };
            names.into_iter().all(has).then_some(())
        })
        .await;
    }

    /// Checks that keys, tokens and DNS are back within this time from now.
    async fn returns_within(&self, limit: Duration) {
        let (started, mut tick) = (
            Instant::now(),
            tokio::time::interval(Duration::from_millis(250)),
        );
        while !self.is_back().await {
            let logs = || self.servers[0].log_text() + &self.clients[0].log_text();
            assert!(tick.tick().await < started + limit, "{}", logs());
        }
        println!("back after {:?}", started.elapsed());
    }

    /// Checks that the new servers wait for this reason, for longer than the cloud's confirmation takes.
    async fn waits(&self, words: &str) {
        until_reported(&self.servers[0], "founding-blocked", words).await;
        // Only the backup has this token, so the server must not call it unknown.
        let services = format!("/v1/agent/services?token={APPLICATION}");
        let (status, body) = self.servers[0].get(&services).await;
        assert_eq!((status, body.trim()), (500, "No cluster leader"));
        throughout(Duration::from_secs(16), || async {
            for server in &self.servers {
                assert_eq!(server.get("/v1/status/formed").await.0, 503);
            }
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "waits for the cloud's confirmation, and for the clients"]
async fn cluster_returns_within_a_minute_after_all_servers_are_terminated() {
    let mut region = Region::start().await;
    region.lose_servers("terminated").await;
    region.launch([4, 5, 6]).await;
    region.returns_within(Duration::from_mins(1)).await;
    let logs: String = region.servers.iter().map(Agent::log_text).collect();
    for code in ["other-cluster", "enrolment-refused"] {
        assert!(!logs.contains(code), "{logs}");
    }
    // A restored copy must not give away the token from which the backups' key comes.
    let list = format!("/v1/acl/tokens?token={}", region.token);
    let (_, tokens) = region.servers[0].get(&list).await;
    assert!(tokens.contains(APPLICATION) && !tokens.contains(&region.token));
}

#[tokio::test]
#[ignore = "waits for the cloud's confirmation, and for the clients"]
async fn revoked_clients_of_a_later_cluster_hold_up_no_restore() {
    let mut region = Region::start().await;
    let [store, earlier, revoked] =
        ["store", "earlier", "revoked"].map(|name| region.world.path(name));
    for agent in region.clients.iter_mut().chain(&mut region.servers) {
        agent.kill().await;
    }
    copy(&store, &earlier);
    region.servers.iter_mut().for_each(Agent::restart);
    until_reported(&region.servers[0], "ready", "").await;
    for n in CLIENTS {
        region.run(&format!("secure-join revoke n{n}")).await;
    }
    region.back_up_the_key().await;
    region.lose_servers("terminated").await;

    // The clients follow a successor that knows nothing of their revocation.
    std::fs::rename(&store, &revoked).unwrap();
    std::fs::rename(&earlier, &store).unwrap();
    region.launch([4, 5, 6]).await;
    region.clients.iter_mut().for_each(Agent::restart);
    region.returns_within(Duration::from_mins(2)).await;
    region.lose_servers("terminated").await;

    std::fs::rename(&store, &earlier).unwrap();
    std::fs::rename(&revoked, &store).unwrap();
    // One server cannot restore before it has met the clients.
    region.launch([9]).await;
    let (server, client) = (&region.servers[0], region.clients[0].addr());
    server.logged("restore-waiting").await;
    let join = format!("/v1/agent/join/{client}?token={}", region.token);
    // If the clients have already found the server, it restarts to ignore them.
    server.try_put(&join, "").await;
    server.logged("ignoring clients of other clusters").await;
}

#[tokio::test]
#[ignore = "waits twice for an objection, and for the clients"]
async fn enrolled_clients_hold_up_an_outdated_store_and_follow_once_they_are_overruled() {
    const PATIENCE: Duration = Duration::from_mins(5);
    let mut region = Region::start().await;
    let [store, outdated] = ["store", "outdated"].map(|name| region.world.path(name));
    region.lose_servers("terminated").await;
    copy(&store, &outdated);
    region.launch([4, 5, 6]).await;
    region.returns_within(PATIENCE).await;
    region.lose_servers("terminated").await;
    std::fs::remove_dir_all(&store).unwrap();
    std::fs::rename(&outdated, &store).unwrap();

    // One server cannot restore before it has met the clients.
    region.launch([9]).await;
    let (server, client) = (&region.servers[0], region.clients[0].addr());
    server.logged("restore-waiting").await;
    let join = format!("/v1/agent/join/{client}?token={}", region.token);
    server.put(&join, "").await;
    server.logged("is outdated").await;
    region.world.recover(9, "-force").await;
    region.launch([10, 11]).await;
    // Each client needs a certificate and a token that this successor accepts.
    region.returns_within(PATIENCE).await;
}

#[tokio::test]
#[ignore = "waits for the cloud's confirmation, and for the clients"]
async fn group_of_new_servers_that_is_lost_too_does_not_block_the_next() {
    let mut region = Region::start().await;
    region.lose_servers("terminated").await;
    region.launch([4, 5, 6]).await;
    region.client_lists(["n4", "n5", "n6"], 1).await;
    region.lose_servers("terminated").await;
    region.client_lists(["n4", "n5", "n6"], 4).await;
    // A server forgets its members when it restarts as the successor, unless a later one still has them.
    region.launch([9, 10]).await;
    region.servers[0].logged("restore-waiting").await;
    region.launch([11]).await;
    let (last, token) = (&region.servers[2], &region.token);
    last.logged("restore-waiting").await;
    let join = format!("/v1/agent/join/{}?token={token}", last.addr());
    assert_eq!(region.clients[0].put(&join, "").await.0, 200);
    region.returns_within(Duration::from_mins(2)).await;
}

#[tokio::test]
#[ignore = "waits for longer than a restore would take"]
async fn nothing_is_restored_while_the_old_machines_are_stopped_or_cut_off() {
    let mut region = Region::start().await;
    region.lose_servers("stopped").await;
    // To the new servers, a machine that is cut off runs and does not answer.
    "running".clone_into(&mut region.instances[0].state);
    region.launch([4, 5, 6]).await;
    region.waits("these machines still exist").await;
    let refusal = region.world.run_recover(4, "").await.stderr;
    assert!(refusal.contains("Add -force only if"), "{refusal}");
    until_reported(&region.clients[0], "no-leader", "are in no cluster yet").await;
}

#[tokio::test]
#[ignore = "waits for longer than a restore would take"]
async fn nothing_is_restored_while_a_stopped_server_is_missing_from_the_list() {
    let mut region = Region::start().await;
    region.lose_servers("terminated").await;
    region.instances.push(Instance {
        state: "stopped".to_owned(),
        ..Instance::running("i-9", region.world.addr(9)).tag("role", "server")
    });
    region.launch([4, 5, 6]).await;
    region.waits("do not answer, running or stopped: i-9").await;
}

#[tokio::test]
#[ignore = "waits for longer than a machine needs to boot"]
async fn healthy_leader_warns_of_a_stopped_machine_that_would_block_a_restore() {
    let mut region = Region::start().await;
    region.instances.push(Instance {
        state: "stopped".to_owned(),
        ..Instance::running("i-9", region.world.addr(9)).tag("role", "server")
    });
    region.ec2.set_instances(region.instances.clone());
    within(Duration::from_mins(5), "the leader warns", || async {
        let logs: String = region.servers.iter().map(Agent::log_text).collect();
        (logs.contains("restore-needs-operator") && logs.contains("stopped: i-9")).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for longer than a passing error of the cloud lasts"]
async fn healthy_leader_warns_if_no_cloud_could_confirm_a_loss() {
    let site = crate::agents::recovery::backups::Site::new();
    let settings = "-hcl=cloud { enabled = true }\nbackup { restore_at_bootstrap = true }";
    let server = site.server_with(1, &["-bootstrap-expect=1", settings]);
    within(Duration::from_mins(5), "the leader warns", || async {
        let (_, why) = server.try_get("/v1/agent/why").await?;
        (why.contains("restore-needs-operator") && why.contains("no cloud can confirm"))
            .then_some(())
    })
    .await;
}
