//! Servers that start from one secret file, as on the manual's page on deployment.

use std::os::unix::fs::PermissionsExt as _;

use super::platforms::Issuer;
use super::*;
use crate::agents::serving::dns;
use crate::support::manual::{SETUP, SUDO_SOCKET, Shell, Step, steps};
use crate::support::{Clock, SOON, our_program};

pub(crate) const FILE: &str = "/etc/consul.d/cluster.secret";

pub(crate) fn page(name: &str) -> String {
    std::fs::read_to_string(format!("{}/docs/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The page's cluster: servers 1 to 3, and client 4 with the service `web`. The servers also have a
/// rule for machines of a mock Google Cloud.
pub(crate) struct Deployment {
    pub(crate) servers: Vec<Agent>,
    pub(crate) clients: Vec<Agent>,
    pub(crate) shell: Shell,
    /// The flags that the page gives its servers.
    pub(super) server_flags: Vec<String>,
    issuer: Issuer,
    pub(crate) world: World,
}

impl Deployment {
    /// Follows the page, command by command.
    pub(crate) async fn start() -> Self {
        let world = World::new();
        let [a, b, c, _] = world.addr(1).octets();
        let shell = Shell {
            program: our_program().into(),
            dir: world.path(""),
            env: [
                env("QUORATE_HTTP_ADDR", &format!("{}:8500", world.addr(1))),
                env(SUDO_SOCKET, "data-1/admin.sock"),
            ]
            .concat(),
            replacements: vec![
                ("/etc/consul.d/", world.path("").display().to_string()),
                ("/opt/consul", world.path("data-1").display().to_string()),
                ("10.0.0.", format!("{a}.{b}.{c}.")),
            ],
        };
        let mut deployment = Self {
            servers: Vec::new(),
            clients: Vec::new(),
            shell,
            server_flags: Vec::new(),
            issuer: Issuer::start().await,
            world,
        };
        deployment.grant("services = [\"api\"] dns = true");
        let mut commands = 0;
        for step in steps(&page("deploy.md")) {
            match step {
                Step::File(text) => panic!("the page has a new file: {text}"),
                Step::Command(line) if line.contains(SETUP) => {
                    deployment.start_agents(&line).await;
                }
                Step::Command(line) if line.starts_with("getent ") => {
                    deployment
                        .resolves(4, line.rsplit(' ').next().unwrap(), 4)
                        .await;
                }
                Step::Command(line) if line.contains(" admit ") => {
                    deployment.shell.admit(&line).await.unwrap();
                }
                Step::Command(line) => {
                    deployment.run(&line).await;
                    commands += 1;
                }
            }
        }
        assert_eq!((commands, deployment.clients.len()), (2, 1));
        deployment.take_management_token().await;
        deployment
    }

    /// For the test's own requests, and commands without `sudo`.
    pub(crate) async fn take_management_token(&mut self) {
        self.run(&format!(
            "export QUORATE_HTTP_TOKEN=$(quorate secure-join show management-token {FILE})"
        ))
        .await;
    }

    async fn start_agents(&mut self, setup: &str) {
        let flags = self.shell.agent_flags(setup).await.unwrap();
        if self.servers.is_empty() {
            self.server_flags = flags;
            self.servers = (1..=3).map(|n| self.server(n)).collect();
            self.are_ready().await;
        } else {
            let flags: Vec<&str> = flags.iter().map(String::as_str).chain([EAGER]).collect();
            self.clients.push(self.world.agent(4, &flags));
        }
    }

    /// Writes the servers' rule with these grants.
    fn grant(&self, grants: &str) {
        let rule = format!(
            "secure_join {{ rules {{ platform = \"gce\" project = \"shop\" service_account = \"a@shop\" \
             name = \"${{instance_name}}\" issuer = \"{}\" {grants} }} }}",
            self.issuer.url
        );
        self.world.write("rule.hcl", &rule);
    }

    /// Starts a server. A replacement needs nothing else.
    pub(crate) fn server(&self, n: u8) -> Agent {
        let rule = flag(&self.world.path("rule.hcl"));
        let mut flags = vec![rule.as_str(), STEADY, SOON, EAGER];
        flags.extend(self.server_flags.iter().map(String::as_str));
        self.world.agent(n, &flags)
    }

    /// Starts a client with the service `api`, whose configuration is public and has no node name.
    pub(crate) async fn add_platform_client(&mut self, n: u8) {
        let digest = format!("quorate secure-join show ca-digest {FILE}");
        let digest = self.run(&digest).await;
        let mut flags = self.world.flags(n);
        flags.retain(|flag| !flag.starts_with("-node="));
        flags.extend(self.world.list(1..=3));
        flags.extend([
            format!("-ca-digest={digest}"),
            "-hcl=secure_join { platform = \"gce\" } services { name = \"api\" }".to_owned(),
            EAGER.to_owned(),
        ]);
        let engine = json!({
            "project_id": "shop", "instance_id": n.to_string(), "instance_name": format!("vm-{n}"),
        });
        let claims = json!({"email": "a@shop", "google": {"compute_engine": engine}});
        let machine = self.issuer.machine(claims).await;
        let client = Agent::start_with(self.world.addr(n), flags, machine);
        self.clients.push(client);
        self.resolves(n, "api.service.consul", n).await;
    }

    pub(crate) async fn run(&mut self, line: &str) -> String {
        self.shell.run(line).await.unwrap()
    }

    /// The management token that the shell has.
    pub(crate) fn token(&self) -> &str {
        let mut variables = self.shell.env.iter();
        &variables
            .rfind(|variable| variable.0 == "QUORATE_HTTP_TOKEN")
            .unwrap()
            .1
    }

    pub(crate) async fn are_ready(&self) {
        for server in &self.servers {
            until_reported(server, "ready", "").await;
        }
    }

    /// Waits until agent `at` resolves the name to the address of agent `to`.
    pub(crate) async fn resolves(&self, at: u8, name: &str, to: u8) {
        let wanted = self.world.addr(to).to_string();
        eventually(&format!("agent {at} resolves {name}"), || async {
            let answer = dns::ask(self.world.addr(at), name).await?;
            let mut addresses = answer.answers.iter();
            addresses
                .any(|record| record.data.to_string() == wanted)
                .then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn enrolled_client_resolves_names_in_a_datacenter_with_the_same_secret_file() {
    let deployment = Deployment::start().await;
    let secret = deployment.world.path("cluster.secret");
    let secret = format!(
        "-hcl=secure_join {{ secret_file = \"{}\" }}",
        secret.display()
    );
    let link = format!("-retry-join-wan={}", deployment.world.addr(1));
    let flags = [
        "-server",
        "-bootstrap-expect=1",
        "-datacenter=dc2",
        &secret,
        &link,
    ];
    let _other = deployment.world.agent(5, &flags);
    deployment.resolves(4, "n5.node.dc2.consul", 5).await;
    let anonymous = deployment.clients[0]
        .get_json("/v1/catalog/nodes?dc=dc2")
        .await;
    assert_eq!(anonymous, json!([]));
}

#[tokio::test]
async fn page_leads_from_one_secret_to_a_service_in_dns() {
    let mut deployment = Deployment::start().await;
    let path = deployment.world.path("cluster.secret");
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let secret = std::fs::read_to_string(&path).unwrap();
    let again = format!("quorate secure-join init {FILE}");
    deployment.shell.run(&again).await.unwrap();
    assert_eq!(std::fs::read_to_string(&path).unwrap(), secret);

    // Servers register themselves and answer DNS queries without a token of their own.
    deployment.resolves(2, "web.service.consul", 4).await;
    let path = format!("/v1/catalog/node/n3?token={}", deployment.token());
    eventually("a server has registered itself", || async {
        let node = deployment.servers[0].get_json(&path).await;
        node["Node"]["Meta"].get("consul-version").map(drop)
    })
    .await;
    deployment.run("quorate keyring -list").await;
    for agent in [&deployment.servers[0], &deployment.clients[0]] {
        for path in ["agent/leave", "agent/maintenance?enable=true", "kv/a"] {
            assert_eq!(agent.put(&format!("/v1/{path}"), "").await.0, 403, "{path}");
        }
    }
    let deregister = deployment.clients[0].put("/v1/agent/service/deregister/web", "");
    assert_ne!(deregister.await.0, 200);

    deployment.add_platform_client(5).await;
    deployment.resolves(4, "vm-5.node.consul", 5).await;
    // A rule may name a policy before that exists, and a reload reaches enrolled machines.
    deployment.grant("policies = [\"db\"]");
    for n in 1..=3 {
        let reload = format!("quorate reload -http-addr=10.0.0.{n}:8500");
        deployment.run(&reload).await;
    }
    deployment
        .run("quorate acl policy create -name=db -rules='service \"db\" { policy = \"write\" }'")
        .await;
    let path = format!("/v1/acl/tokens?token={}", deployment.token());
    eventually("the node's token has only the policy", || async {
        let tokens = deployment.servers[0].get_json(&path).await;
        let mut tokens = tokens.as_array()?.iter();
        let token = tokens.find(|token| token["Policies"][0]["Name"] == "db")?;
        token["ServiceIdentities"][0].is_null().then_some(())
    })
    .await;

    let parts: Value = serde_json::from_str(&secret).unwrap();
    for part in ["gossip_key", "management_token", "server_token"] {
        let part = parts["active"][part].as_str().unwrap();
        let own = format!("/v1/agent/self?token={}", deployment.token());
        assert!(!deployment.servers[0].get(&own).await.1.contains(part));
        assert!(!deployment.servers[0].log_text().contains(part));
    }
    // Without servers, the client's API stays closed across a restart.
    deployment.servers.clear();
    deployment.clients[0].kill().await;
    deployment.clients[0].restart();
    deployment.clients[0].logged("agent running").await;
    assert_eq!(
        deployment.clients[0].put("/v1/agent/leave", "").await.0,
        403
    );
}

#[tokio::test]
async fn client_that_was_open_before_takes_the_servers_policy() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let token = cluster.run(&["secure-join", "token", "create"]).await;
    let mut client = cluster.client(2, &[&format!("-join-token={token}")], Env::new());
    cluster.admits(&client, "n2").await;
    assert_eq!(client.get("/v1/agent/self").await.0, 403);
    client.kill().await;
    // Version 0.3 wrote none of these.
    for name in [
        "inherited.record",
        "api-closed.record",
        "agent-recovery-token",
    ] {
        std::fs::remove_file(cluster.world.path("data-2").join(name)).unwrap();
    }
    client.restart();
    eventually("the API needs a token", || async {
        (client.try_get("/v1/agent/self").await?.0 == 403).then_some(())
    })
    .await;
}

/// Creates a secret file, and returns its path and the digest of its CA.
pub(super) async fn init(world: &World, name: &str) -> (String, String) {
    let path = world.path(name).display().to_string();
    let output = quorate(&["secure-join", "init", &path], None).await;
    (path, output.stdout.trim().to_owned())
}

#[tokio::test]
async fn datacenters_share_the_secret_file_but_no_node() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let show = ["secure-join", "show", "management-token", &path];
    let root = quorate(&show, None).await.stdout;
    let command = format!("-hcl=secure_join {{ secret_command = [\"/bin/cat\", {path:?}] }}");
    let server = |n, dc| world.agent(n, &["-server", "-bootstrap", &command, dc]);
    let servers = [server(1, "-datacenter=dc1"), server(2, "-datacenter=dc2")];
    let mut cas = Vec::new();
    for server in &servers {
        until_reported(server, "ready", "").await;
        let roots = server.get_json("/v1/agent/connect/ca/roots").await;
        cas.push(roots["ActiveRootID"].clone());
    }
    assert_ne!(cas[0], cas[1]);
    let create = format!("/v1/secure-join/tokens?token={}", root.trim());
    let (_, token) = servers[0].put(&create, "{\"Uses\": 3}").await;
    let token: Value = serde_json::from_str(&token).unwrap();
    let token = format!("-join-token={}", token["Token"].as_str().unwrap());
    let client = |n, dc, at: u8| world.agent(n, &[&token, dc, &world.list([at])[0]]);
    until_reported(&client(3, "-datacenter=dc1", 1), "ready", "").await;
    until_reported(&client(4, "-datacenter=dc1", 2), "tls-mismatch", "").await;
    client(5, "-datacenter=dc2", 2)
        .logged("the join token is unknown")
        .await;
}

#[tokio::test]
async fn server_with_another_secret_file_is_told_to_compare_the_files() {
    let world = World::new();
    let join = world.list([1, 2]);
    let server = |n, (path, _): (String, String)| {
        let file = format!("-secret-file={path}");
        world.agent(
            n,
            &["-server", "-bootstrap-expect=2", &file, &join[0], &join[1]],
        )
    };
    let servers = [
        server(1, init(&world, "one.secret").await),
        server(2, init(&world, "other.secret").await),
    ];
    for (n, server) in (1..).zip(&servers) {
        until_reported(server, "tls-mismatch", "").await;
        let token = world.path(&format!("data-{n}/agent-recovery-token"));
        let token = std::fs::read_to_string(token).unwrap();
        let path = format!("/v1/agent/why?token={}", token.trim());
        eventually("the advice names the command", || async {
            let (_, why) = server.try_get(&path).await?;
            why.contains("secure-join show ca-digest").then_some(())
        })
        .await;
    }
}

/// Restarts a server with a copy of this secret file, and returns the file's management token.
async fn restart_with_file(world: &World, server: &mut Agent, path: &str) -> String {
    server.kill().await;
    std::fs::copy(path, world.path("cluster.secret")).unwrap();
    // The server would refuse an unrelated file, and name this way out.
    let n = server.addr().octets()[3];
    std::fs::remove_file(world.path(&format!("data-{n}/secret-history.record"))).unwrap();
    server.restart();
    let shown = quorate(&["secure-join", "show", "management-token", path], None).await;
    shown.stdout.trim().to_owned()
}

/// Waits until the server has stored this token, and returns its accessor id.
async fn accessor_of(server: &Agent, token: &str) -> String {
    eventually("the token is stored", || async {
        let (_, body) = server
            .try_get(&format!("/v1/acl/token/self?token={token}"))
            .await?;
        let stored: Value = serde_json::from_str(&body).ok()?;
        Some(stored["AccessorID"].as_str()?.to_owned())
    })
    .await
}

async fn why_when(server: &Agent, token: &str, holds: impl Fn(&str) -> bool + Sync) -> String {
    eventually("the server's warnings change", || async {
        let (_, why) = server
            .try_get(&format!("/v1/agent/why?token={token}"))
            .await?;
        holds(&why).then_some(why)
    })
    .await
}

#[tokio::test]
async fn unrelated_secret_file_is_reported_until_its_token_is_deleted() {
    let world = World::new();
    let (first, _) = init(&world, "first.secret").await;
    let (second, _) = init(&world, "second.secret").await;
    std::fs::copy(&first, world.path("cluster.secret")).unwrap();
    let file = format!("-secret-file={}", world.path("cluster.secret").display());
    let mut server = world.agent(1, &["-server", "-bootstrap", &file]);
    until_reported(&server, "ready", "").await;
    let root = restart_with_file(&world, &mut server, &first).await;
    let first_id = accessor_of(&server, &root).await;

    let second_root = restart_with_file(&world, &mut server, &second).await;
    let second_id = accessor_of(&server, &second_root).await;
    let why = why_when(&server, &root, |why| why.contains(&first_id)).await;
    assert!(
        why.contains("other-secret-file") && why.contains("put the earlier one back"),
        "{why}"
    );

    // A file that descends from the first is related, although it has another token.
    let output = quorate(&["secure-join", "rotate", &first], None).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    let root = restart_with_file(&world, &mut server, &first).await;
    let why = why_when(&server, &root, |why| why.contains(&second_id)).await;
    assert!(!why.contains(&first_id), "{why}");
    let delete = format!("acl token delete -token={root} -accessor-id={second_id}");
    let output = quorate(&delete.split(' ').collect::<Vec<_>>(), Some(server.url(""))).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    why_when(&server, &root, |why| !why.contains("other-secret-file")).await;
}

#[tokio::test]
async fn unusable_secret_keeps_a_server_from_starting() {
    let world = World::new();
    let wrong = world.write("wrong", "hunter2").display().to_string();
    for (setting, words) in [
        (format!("secret_file = {wrong:?}"), "is not a secret file"),
        (format!("secret_file = \"{wrong}-2\""), "cannot be read"),
        ("secret_command = [\"/bin/false\"]".to_owned(), "ended with"),
        ("secret = \"hunter2\"".to_owned(), "is not a secret file"),
    ] {
        let setting = format!("-hcl=secure_join {{ {setting} }}");
        let mut server = world.agent(1, &["-server", "-bootstrap", &setting]);
        assert_eq!(server.ended().await, Some(1));
        let log = server.log_text();
        assert!(log.contains(words) && !log.contains("hunter2"), "{log}");
    }
    assert!(!world.path("data-1").exists());
}

#[tokio::test]
async fn secret_command_holds_up_neither_a_signal_nor_the_start() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let server = |n, script: &str| {
        let command = format!("secret_command = [\"/bin/sh\", \"-c\", {script:?}]");
        let command = format!("-hcl=secure_join {{ {command} }}");
        world.agent(n, &["-server", "-bootstrap", &command])
    };
    // It keeps the output open for as long as the agent lives.
    let linger = "tail -f /dev/null --pid=$PPID";
    let mut waiting = server(1, linger);
    waiting.logged("running secure_join.secret_command").await;
    waiting.signal("TERM").await;
    assert_eq!(waiting.ended().await, Some(1));
    waiting.logged("caught a signal during the start").await;
    until_reported(&server(2, &format!("cat {path}; {linger} &")), "ready", "").await;
}

#[tokio::test]
async fn server_signs_a_new_certificate_as_its_clock_advances() {
    let world = World::new();
    let (path, digest) = init(&world, "cluster.secret").await;
    let (_, other) = init(&world, "other.secret").await;
    let is_wrong = world.path("is-wrong");
    let month_ago = Clock::new(&world).env_while(-30 * 86_400, &is_wrong);
    let flags = ["-server", "-bootstrap", &format!("-secret-file={path}")];
    let server = world.agent_in(1, &flags, month_ago);
    until_reported(&server, "ready", "").await;
    let platform = any_proof(&world);
    let client = |n, digest: &str| {
        let digest = format!("-ca-digest={digest}");
        world.agent(n, &[&digest, &platform, &world.list([1])[0], EAGER])
    };
    let trusting = client(2, &format!("{other},{digest}"));
    until_reported(&trusting, "tls-mismatch", "expired").await;
    trusting.logged("correct the wrong clock").await;
    std::fs::remove_file(is_wrong).unwrap();
    // Only a server that has passed the check gets a proof to refuse.
    trusting.logged("no rule is for k8s").await;
    until_reported(&client(3, &other), "tls-mismatch", "").await;
}

#[tokio::test]
async fn listed_client_that_waits_to_enrol_does_not_block_the_bootstrap() {
    let world = World::new();
    let (path, digest) = init(&world, "cluster.secret").await;
    let (join, digest) = (world.list([1]).concat(), format!("-ca-digest={digest}"));
    let flags = [&*join, &digest, &any_proof(&world), EAGER];
    // The second one calls from another address than it advertises, as behind NAT.
    let (plain, (translated, _gate)) = (world.agent(2, &flags), world.gated(3, &flags).await);
    for client in [&plain, &translated] {
        client.logged("agent running").await;
    }
    let (secret, listed) = (format!("-secret-file={path}"), world.list([2, 3]));
    let mut flags = vec!["-server", "-bootstrap-expect=1", &secret];
    flags.extend(listed.iter().map(String::as_str));
    let server = world.agent(1, &flags);
    until_reported(&server, "ready", "").await;
}

/// The settings of a client with a proof that no rule admits.
fn any_proof(world: &World) -> String {
    let token = world.write("token", "proof").display().to_string();
    format!("-hcl=secure_join {{ platform = \"k8s\" kubernetes_token_file = {token:?} }}")
}

#[tokio::test]
#[ignore = "waits ten seconds for a line of the log"]
async fn silent_servers_count_against_a_bootstrap_while_they_are_asked_for_their_keys() {
    let world = World::new();
    let file = world.path("cluster.secret").display().to_string();
    quorate(&["secure-join", "init", &file], None).await;
    let _silent = [4, 5, 6, 7].map(|n| std::net::TcpListener::bind((world.addr(n), 8300)).unwrap());
    let listed: Vec<String> = (1..=7).map(|n| world.addr(n).to_string()).collect();
    let join = format!("-retry-join=provider=static addrs={}", listed.join(","));
    let flags = [
        "-server",
        "-bootstrap-expect=3",
        &format!("-secret-file={file}"),
        &join,
    ];
    let servers = [1, 2, 3].map(|n| world.agent(n, &flags));
    for server in &servers {
        server
            .logged(&format!("{}:8301, {}:8301", world.addr(4), world.addr(5)))
            .await;
        assert!(!server.log_text().contains("Attempting bootstrap"));
    }
}

#[tokio::test]
#[ignore = "waits for the warning's delay"]
async fn servers_name_one_that_restarts_with_another_secret_file() {
    let world = World::new();
    let (right, _) = init(&world, "right.secret").await;
    let (wrong, _) = init(&world, "wrong.secret").await;
    std::fs::copy(&right, world.path("cluster.secret")).unwrap();
    let file = format!("-secret-file={}", world.path("cluster.secret").display());
    let mut servers = world.servers(3, &[&file, SOON]);
    for server in &servers {
        until_reported(server, "ready", "").await;
    }
    let show = ["secure-join", "show", "management-token", &right];
    let root = quorate(&show, None).await.stdout;
    for (file, is_warning) in [(&wrong, true), (&right, false)] {
        restart_with_file(&world, &mut servers[2], file).await;
        why_when(&servers[0], root.trim(), |why| {
            (why.contains("server-tls-mismatch") && why.contains("TLS with n3")) == is_warning
        })
        .await;
    }
}
