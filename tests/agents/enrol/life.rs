//! What happens to enrolled clients over the years. No step touches a client's files.

use super::platforms::Issuer;
use super::*;
use crate::agents::recovery::lost_quorum::on_disk;

const ACCOUNTS: [&str; 2] = ["web@shop", "db@shop"];

/// A cluster that admits join tokens, and the machines of two service accounts.
struct Fleet {
    cluster: Secured,
    issuer: Issuer,
}

fn rules(issuer: &Issuer, accounts: &[&str]) -> String {
    let rule = |account: &&str| {
        format!(
            "rules {{ platform = \"gce\" project = \"shop\" service_account = \"{account}\" \
             issuer = \"{}\" }}\n",
            issuer.url
        )
    };
    accounts.iter().map(rule).collect()
}

impl Fleet {
    async fn start(servers: u8, more: &str) -> Self {
        let issuer = Issuer::start().await;
        let rules = rules(&issuer, &ACCOUNTS);
        let settings = format!("secure_join {{ allow_tokens = true\n{more}\n{rules} }}");
        let cluster = Secured::start(World::new(), servers, &settings).await;
        Self { cluster, issuer }
    }

    /// Starts the n-th agent on the n-th machine, which has this service account.
    async fn machine(&self, n: u8, account: &str, more: &[&str]) -> Agent {
        let id = n.to_string();
        let engine = json!({"project_id": "shop", "instance_id": id, "instance_name": id});
        let claims = json!({"email": account, "google": {"compute_engine": engine}});
        let trust = self.cluster.trust();
        let flags = [
            &*trust,
            "-secure-join",
            "-hcl=secure_join { platform = \"gce\" }",
        ];
        let env = self.issuer.machine(claims).await;
        self.cluster.client(n, &[&flags[..], more].concat(), env)
    }

    /// Like [`Self::machine`] with the first account, and waits until it has registered itself.
    async fn admitted(&self, n: u8) -> Agent {
        let client = self.machine(n, ACCOUNTS[0], &[]).await;
        self.cluster.admits(&client, &format!("n{n}")).await;
        client
    }

    /// Puts a new join token into the file of the n-th agent, and returns the flag for that file.
    async fn give_token(&self, n: u8) -> String {
        let token = self.cluster.run(&["secure-join", "token", "create"]).await;
        let file = self.cluster.world.write(&format!("token-{n}"), &token);
        format!("-join-token-file={}", file.display())
    }

    async fn admitted_by_token(&self, n: u8) -> Agent {
        let token = self.give_token(n).await;
        let client = self.cluster.client(n, &[&token], Env::new());
        self.cluster.admits(&client, &format!("n{n}")).await;
        client
    }

    /// Waits until a read through the client succeeds.
    async fn serves(&self, client: &Agent) {
        let read = format!("/v1/catalog/nodes?token={ROOT}");
        eventually(&format!("{} is served", client.addr()), || async {
            (client.try_get(&read).await?.0 == 200).then_some(())
        })
        .await;
        until_reported(client, "ready", "").await;
    }

    async fn cluster_id(&self) -> String {
        let own = self.cluster.get("/v1/agent/self").await;
        let id = own["Stats"]["quorate"]["cluster_id"].as_str();
        id.unwrap().to_owned()
    }

    /// Waits until exactly these nodes are listed as lacking a CA.
    async fn lack_ca(&self, names: &[&str]) {
        eventually(&format!("{names:?} lack a CA"), || async {
            let records = self.cluster.records().await;
            let lacking = records.iter().filter(|record| record["LacksCA"] == true);
            let lacking = lacking.map(|record| record["Node"].as_str().unwrap());
            lacking.eq(names.iter().copied()).then_some(())
        })
        .await;
    }

    /// Kills and wipes all servers, and waits until the clients have noticed.
    async fn lose_servers(&mut self, clients: &[&Agent]) {
        for (n, server) in (1..).zip(&mut self.cluster.servers) {
            server.kill().await;
            self.cluster.world.wipe(n);
        }
        for client in clients {
            until_reported(client, "no-servers", "").await;
        }
    }
}

async fn leave(client: &mut Agent) {
    client.signal("INT").await;
    client.ended().await;
}

/// Waits until the agent's report, as a holder of `token` sees it, has these words.
async fn reports(agent: &Agent, token: &str, words: &[&str]) {
    let path = format!("/v1/agent/why?token={token}");
    eventually(&format!("{} reports {words:?}", agent.addr()), || async {
        let (_, body) = agent.try_get(&path).await?;
        words.iter().all(|word| body.contains(word)).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "starts seven agents in turn"]
async fn platform_client_gets_in_whatever_is_stored() {
    let fleet = Fleet::start(1, "").await;
    let (cluster, world) = (&fleet.cluster, &fleet.cluster.world);
    let mut first = fleet.admitted(2).await;
    // As after a long time off: it is a member by its stored gossip key, and has no record.
    cluster.run(&["secure-join", "forget", "n2"]).await;
    first.logged("certificate renewed").await;
    fleet.serves(&first).await;

    leave(&mut first).await;
    let mut copies = Vec::new();
    for n in [3, 4] {
        let to = world.path(&format!("data-{n}"));
        std::fs::create_dir(&to).unwrap();
        let files = std::fs::read_dir(world.path("data-2")).unwrap().flatten();
        for file in files.filter(|entry| entry.path().is_file()) {
            std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
        }
        copies.push(fleet.admitted(n).await);
    }
    let id = |n| std::fs::read_to_string(world.path(&format!("data-{n}/node-id"))).unwrap();
    assert!(id(2) != id(3) && id(3) != id(4));

    let mut renamed = fleet.machine(2, ACCOUNTS[0], &["-node=other"]).await;
    cluster.admits(&renamed, "other").await;
    assert_eq!(cluster.records().await.len(), 3, "n2 has made way");
    let heir = fleet.machine(5, ACCOUNTS[1], &["-node=other"]).await;
    until_reported(&heir, "credentials", "another node has this name").await;
    leave(&mut renamed).await;
    // The heir has met the owner, which might only be rebooting.
    cluster.run(&["secure-join", "forget", "other"]).await;
    cluster.admits(&heir, "other").await;
}

#[tokio::test]
#[ignore = "starts a client four times"]
async fn token_client_keeps_its_enrolment_through_wrong_starts_and_says_what_is_wrong() {
    let fleet = Fleet::start(1, "").await;
    let (cluster, token) = (&fleet.cluster, fleet.give_token(2).await);
    let start = |flags: &[&str]| cluster.client(2, flags, Env::new());
    let mut client = start(&[&token, "-server-port=8309"]);
    until_reported(
        &client,
        "peers-unreachable",
        "Enrolment uses the server port",
    )
    .await;
    client.kill().await;
    client = start(&[&token]);
    cluster.admits(&client, "n2").await;
    leave(&mut client).await;

    client = start(&[&token, "-node=localhost"]);
    until_reported(
        &client,
        "credentials",
        "enrolled as n2, but now named localhost",
    )
    .await;
    client.logged("set `node_name`").await;
    client.kill().await;
    client = start(&[]);
    let words = ["tls-mismatch", "\"Cause\":\"not-enrolled\"", "has enrolled"];
    reports(&client, "", &words).await;
    client.kill().await;
    fleet.serves(&start(&[&token])).await;
}

#[tokio::test]
#[ignore = "waits for a certificate to expire"]
async fn revocation_and_a_removed_rule_take_access_away() {
    let fleet = Fleet::start(1, "certificate_ttl = \"6s\"").await;
    let cluster = &fleet.cluster;
    let (mut revoked, kept) = (fleet.admitted(2).await, fleet.admitted(3).await);
    let dropped = fleet.machine(4, ACCOUNTS[1], &[]).await;
    cluster.admits(&dropped, "n4").await;
    let register = format!("/v1/agent/service/register?token={ROOT}");
    assert_eq!(revoked.put(&register, r#"{"Name": "web"}"#).await.0, 200);
    let instances = || cluster.get("/v1/health/service/web");
    eventually("web is in the catalog", || async {
        instances().await.get(0).map(drop)
    })
    .await;
    cluster.run(&["secure-join", "revoke", "n2"]).await;
    assert_eq!(instances().await, json!([]));
    revoked.kill().await;
    revoked.restart();
    until_reported(&revoked, "credentials", "the node is revoked").await;

    let file = cluster.world.path("common.hcl");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(
        file,
        text.replace(&rules(&fleet.issuer, &ACCOUNTS[1..]), ""),
    )
    .unwrap();
    cluster.run(&["reload"]).await;
    until_reported(&dropped, "credentials", "no rule admits").await;
    let write = format!("/v1/kv/a?token={ROOT}");
    // A refused agent restarts to leave the cluster, which may close this connection.
    let answer = dropped.http().put(dropped.url(&write)).send().await;
    assert!(!answer.is_ok_and(|reply| reply.status() == 200));
    // Its connection is older than a certificate's life, but it has renewed.
    assert_eq!(kept.put(&write, "1").await.0, 200);
    assert_eq!(cluster.get("/v1/catalog/node/n2").await, Value::Null);
}

#[tokio::test]
#[ignore = "restarts the server"]
async fn clients_learn_a_new_ca_and_a_new_token_repairs_one_that_was_off() {
    let mut fleet = Fleet::start(1, "").await;
    let running = [fleet.admitted(2).await, fleet.admitted_by_token(3).await];
    let mut off = fleet.admitted_by_token(4).await;
    leave(&mut off).await;

    let world = &fleet.cluster.world;
    let (next, path) = (Pki::new(world, "next"), world.path("tls.hcl"));
    let read = |path: &PathBuf| std::fs::read_to_string(path).unwrap();
    let old = fleet.cluster.ca();
    let both = read(&old) + &read(&world.path("next/consul-agent-ca.pem"));
    let both = world.write("both.pem", &both);
    let settings = read(&path).replace(old.to_str().unwrap(), both.to_str().unwrap());
    std::fs::write(path, settings).unwrap();
    fleet.cluster.run(&["reload"]).await;
    fleet.lack_ca(&["n4"]).await;
    eventually("a node that is off raises no warning", || async {
        let why = fleet.cluster.get("/v1/agent/why").await;
        (!why.to_string().contains("nodes-lack-ca")).then_some(())
    })
    .await;

    next.mutual(world, "tls.hcl", "server");
    fleet.cluster.servers[0].kill().await;
    fleet.cluster.servers[0].restart();
    for client in &running {
        fleet.serves(client).await;
    }
    off.restart();
    until_reported(&off, "tls-mismatch", "secure-join token create").await;
    fleet.give_token(4).await;
    fleet.serves(&off).await;
    fleet.lack_ca(&[]).await;
}

#[tokio::test]
#[ignore = "waits for servers to fail"]
async fn enrolled_clients_follow_a_successor_that_has_no_backup() {
    let mut fleet = Fleet::start(3, "").await;
    let (platform, token) = (fleet.admitted(4).await, fleet.admitted_by_token(5).await);
    let old = fleet.cluster_id().await;
    fleet.lose_servers(&[&platform, &token]).await;
    for (n, server) in (1..).zip(&mut fleet.cluster.servers) {
        server.restart();
        until_reported(server, "joining", "").await;
        let file = fleet
            .cluster
            .world
            .path(&format!("data-{n}/agent-recovery-token"));
        let own = std::fs::read_to_string(file).unwrap();
        reports(server, &own, &["cluster-gone", &old]).await;
    }
    fleet.cluster.world.recover(1, "-empty").await;
    token.logged("needs a new proof").await;
    fleet.give_token(5).await;
    for client in [&platform, &token] {
        client.logged("following the successor").await;
        fleet.serves(client).await;
    }
    assert_eq!(fleet.cluster.records().await.len(), 2);
}

#[tokio::test]
#[ignore = "waits for a server to fail"]
async fn enrolled_clients_follow_a_successor_that_restores_an_older_backup() {
    let mut fleet = Fleet::start(1, "").await;
    let early = fleet.admitted_by_token(2).await;
    let backup = fleet.cluster.world.path("backup.snap");
    let backup = backup.to_str().unwrap();
    fleet.cluster.run(&["snapshot", "save", backup]).await;
    let (late, old) = (fleet.admitted(3).await, fleet.cluster_id().await);
    fleet.lose_servers(&[&early, &late]).await;
    fleet.cluster.servers[0].restart();
    let cluster = &fleet.cluster;
    eventually("the server has started", || async {
        cluster.servers[0].try_get("/v1/agent/why").await
    })
    .await;
    cluster.world.hold_clients(1, &old).await;
    // A scaling group launches a machine before the restore, which gives the cluster a node CA.
    let newcomer = fleet.admitted(4).await;
    cluster.run(&["snapshot", "restore", backup]).await;
    for client in [&early, &late] {
        client.logged("following the successor").await;
    }
    for client in [&early, &late, &newcomer] {
        fleet.serves(client).await;
    }
}

#[tokio::test]
#[ignore = "waits for servers to fail"]
async fn enrolled_clients_follow_a_recovery_from_one_disk() {
    let mut fleet = Fleet::start(3, "").await;
    let clients = [fleet.admitted(4).await, fleet.admitted_by_token(5).await];
    let marker = format!("after-both-records?token={ROOT}");
    fleet.cluster.servers[0].write(&marker, "1").await;
    on_disk(&fleet.cluster.world, 1, "after-both-records").await;
    for server in &mut fleet.cluster.servers {
        server.kill().await;
    }
    let dir = format!("-data-dir={}", fleet.cluster.world.path("data-1").display());
    let recover = ["operator", "raft", "recover", &dir, "--apply"];
    fleet.cluster.run(&recover).await;
    fleet.cluster.servers[0].restart();
    for client in &clients {
        client.logged("following the successor").await;
        fleet.serves(client).await;
    }
}

#[tokio::test]
#[ignore = "waits until a frozen client has failed"]
async fn replaced_machine_that_returns_leaves_its_name_to_its_successor() {
    let fleet = Fleet::start(1, "").await;
    let (cluster, former) = (&fleet.cluster, fleet.admitted_by_token(2).await);
    former.signal("STOP").await;
    let flags = [
        &*fleet.give_token(3).await,
        "-node=n2",
        "-retry-interval=1s",
    ];
    let mut next = cluster.client(3, &flags, Env::new());
    cluster.admits(&next, "n2").await;
    // The former machine finds the name free in gossip.
    leave(&mut next).await;
    former.signal("CONT").await;
    former.logged("leaves the cluster until it can enrol").await;
    next.restart();
    cluster.admits(&next, "n2").await;
    until_reported(&former, "credentials", "refused").await;
    let node = cluster.get("/v1/catalog/node/n2").await;
    assert_eq!(node["Node"]["Address"], next.addr().to_string());
}
