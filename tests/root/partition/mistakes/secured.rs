//! Mistakes in a cluster with mutual TLS, a gossip key, default deny and an enrolled client.

use std::os::unix::fs::PermissionsExt as _;

use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::table::{Expected, KEY, NOT_READY, READY, SERVERS};
use super::{ALL, Lane, Mistake, ready};
use crate::agents::tls::{Pki, flag};
use crate::support::{Agent, Net, eventually, quorate};

const ROOT: &str = "0f0e0d0c-0b0a-4908-8706-050403020100";
/// The token that reads an agent's report without a server.
pub(super) const RECOVERY: &str = "recovery";

pub(super) type Steps = for<'s, 'l, 'n> fn(&'s mut Scene<'l, 'n>) -> LocalBoxFuture<'s, ()>;

/// The servers are ready. The client has its join token, but has not started.
pub(super) struct Scene<'l, 'n> {
    lane: &'l mut Lane<'n>,
    name: &'static str,
    agents: Vec<Agent>,
    connections: Vec<TcpStream>,
}

fn acl(policy: &str) -> String {
    format!(
        "acl {{ enabled = true default_policy = {policy:?} tokens {{ agent_recovery = {RECOVERY:?} }} }}"
    )
}

/// Secures the cluster and takes the steps. Returns the agents, and connections to hold open.
pub(super) async fn play(
    lane: &mut Lane<'_>,
    mistake: &Mistake,
    steps: Steps,
) -> (Vec<Agent>, Vec<TcpStream>) {
    let tls = Pki::new(&lane.world, "pki").mutual(&lane.world, "tls.hcl", "server");
    let servers = format!(
        "secure_join {{ allow_tokens = true }}\n\
         acl {{ tokens {{ initial_management = {ROOT:?} agent = {ROOT:?} }} }}"
    );
    let servers = lane.world.write("servers.hcl", &servers);
    lane.add(
        &SERVERS,
        &format!("{KEY} {} {}", flag(&tls), flag(&servers)),
    );
    for n in ALL {
        let own = lane.world.write(&format!("{n}.hcl"), &acl("deny"));
        lane.add(&[n], &flag(&own));
    }
    (mistake.before)(lane);
    let mut scene = Scene {
        agents: SERVERS.map(|n| lane.start(n)).into(),
        lane,
        name: mistake.name,
        connections: Vec::new(),
    };
    for server in &scene.agents {
        ready(server, mistake.name).await;
    }
    scene.new_join_token().await;
    steps(&mut scene).await;
    (scene.agents, scene.connections)
}

impl Scene<'_, '_> {
    fn agent(&mut self, n: u8) -> &mut Agent {
        &mut self.agents[usize::from(n) - 1]
    }

    async fn new_join_token(&mut self) {
        let root = format!("-token={ROOT}");
        let words = ["secure-join", "token", "create", root.as_str()];
        // A busy machine may be between two leaders.
        let created = eventually("a join token is created", || async {
            let created = quorate(&words, Some(self.agents[0].url(""))).await;
            (created.code == Some(0)).then_some(created)
        })
        .await;
        let token = format!("-join-token={}", created.stdout.trim());
        self.lane.set(&[4], "-join-token", &token);
    }

    /// Starts the client, and waits until it is ready.
    async fn enrol(&mut self) {
        self.agents.push(self.lane.start(4));
        ready(&self.agents[3], self.name).await;
    }

    /// Starts an agent again, with the lane's current flags.
    async fn restart(&mut self, n: u8) {
        self.agent(n).kill().await;
        *self.agent(n) = self.lane.start(n);
    }

    /// Replaces all servers by blank ones, after the client has seen them fail.
    async fn replace_servers(&mut self) {
        for n in SERVERS {
            self.agent(n).kill().await;
            std::fs::remove_dir_all(self.lane.world.path(&format!("data-{n}"))).unwrap();
        }
        for n in SERVERS {
            let failed = format!("EventMemberFailed: n{n}");
            self.agent(4).logged(&failed).await;
        }
        for n in SERVERS {
            *self.agent(n) = self.lane.start(n);
        }
    }

    async fn put(&mut self, n: u8, path: &str, body: Value) -> Value {
        let path = format!("/v1/{path}?token={ROOT}");
        let (status, text) = self.agent(n).put(&path, &body.to_string()).await;
        assert_eq!(status, 200, "{}: {text}", self.name);
        serde_json::from_str(&text).unwrap_or_default()
    }

    /// Replaces an agent's own file with its `acl` block and `more`.
    fn configure(&self, n: u8, more: &str) {
        let text = format!("{}\n{more}", acl("deny"));
        self.lane.world.write(&format!("{n}.hcl"), &text);
    }
}

/// Adds a CA that ends in `year` to the servers' `ca_file`.
fn add_ca(lane: &Lane<'_>, year: i32) {
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(year, 1, 1);
    let added = params
        .self_signed(&quorate_base::tls::new_key().unwrap())
        .unwrap();
    let file = lane.world.path("pki/consul-agent-ca.pem");
    let both = [std::fs::read_to_string(&file).unwrap(), added.pem()].concat();
    std::fs::write(file, both).unwrap();
}

const fn row(name: &'static str, steps: Steps, expected: Expected) -> Mistake {
    Mistake {
        name,
        before: |_| {},
        after: None,
        steps: Some(steps),
        expected,
    }
}

#[rustfmt::skip]
pub(super) const MISTAKES: &[Mistake] = &[
    row("two servers killed", |scene| Box::pin(async move {
            scene.enrol().await;
            for n in [2, 3] { scene.agent(n).kill().await; }
        }),
        &[(1, &["quorum-lost"]), (4, &["quorum-lost"])]),
    row("all servers lost", |scene| Box::pin(async move {
            scene.enrol().await;
            scene.replace_servers().await;
        }),
        // The cause is `cluster-gone` if the client reaches the new servers before they form a
        // cluster, and otherwise `other-cluster`.
        &[(1, &["quorate operator raft recover"])]),
    row("successor without a record of the client", |scene| Box::pin(async move {
            scene.enrol().await;
            let own = scene.agent(1).get_json(&format!("/v1/agent/self?token={ROOT}")).await;
            let old = own["Stats"]["quorate"]["cluster_id"].as_str().unwrap();
            scene.replace_servers().await;
            scene.lane.world.recover(1, &format!("-empty -cluster={old}")).await;
        }),
        &[(4, &[NOT_READY, "secure-join token create"])]),
    row("new CA while a client reaches no server port", |scene| Box::pin(async move {
            scene.enrol().await;
            scene.lane.drop_port(&[4], &SERVERS, "tcp", 8300);
            add_ca(scene.lane, 2999);
            for n in SERVERS { scene.agent(n).signal("HUP").await; }
        }),
        &[(1, &[READY, "nodes-lack-ca", "n4"])]),
    row("client under another name", |scene| Box::pin(async move {
            scene.enrol().await;
            scene.lane.set(&[4], "-node", "-node=localhost");
            scene.restart(4).await;
        }),
        &[(4, &[NOT_READY, "enrolled as n4, but now named localhost", "set `node_name`"])]),
    row("8300 closed to a new client", |scene| Box::pin(async move {
            scene.lane.drop_port(&[4], &SERVERS, "tcp", 8300);
            scene.agents.push(scene.lane.start(4));
        }),
        &[(4, &[NOT_READY, "Enrolment uses the server port", "port 8300"])]),
    row("join flag removed", |scene| Box::pin(async move {
            scene.enrol().await;
            scene.lane.set(&[4], "-join-token", "");
            scene.restart(4).await;
        }),
        &[(4, &[NOT_READY, "this agent has enrolled", "Put `-join-token`"])]),
    row("spent join token", |scene| Box::pin(async move {
            scene.enrol().await;
            let data = format!("-data-dir={}", scene.lane.world.path("data-5").display());
            scene.lane.set(&[4], "-data-dir", &data);
            scene.lane.set(&[4], "-node", "-node=n5");
            scene.restart(4).await;
        }),
        &[(4, &[NOT_READY, "expired or spent", "secure-join token create"])]),
    // This one mends itself: the client takes over the servers' policy.
    row("client without an acl block", |scene| Box::pin(async move {
            scene.lane.world.write("4.hcl", "");
            scene.enrol().await;
            let client = &scene.agents[3];
            eventually("the client's API needs a token", || async {
                (client.get("/v1/agent/self").await.0 == 403).then_some(())
            }).await;
        }),
        &[(4, &[READY])]),
    row("client's address changes", |scene| Box::pin(async move {
            scene.enrol().await;
            let (net, host) = (scene.lane.net, scene.lane.offset + 4);
            net.ip_on(host, &format!("addr replace {}/16 dev eth0", Net::addr(100 + host)));
            net.ip_on(host, &format!("addr del {}/24 dev eth0", Net::addr(host)));
        }),
        &[(4, &[NOT_READY, "address-gone", "@4 is no longer an address", "Restart n4"])]),
    row("server without its acl block", |scene| Box::pin(async move {
            for file in ["3.hcl", "servers.hcl"] { scene.lane.world.write(file, ""); }
            scene.restart(3).await;
        }),
        &[(3, &["denies by default", "restore the `acl` or `secure_join` block"])]),
    row("one server allows by default", |scene| Box::pin(async move {
            scene.lane.world.write("3.hcl", &acl("allow"));
            scene.restart(3).await;
        }),
        &[(1, &["servers-differ", "n3 allows by default"]), (3, &["servers-differ"])]),
    row("accessor id as the agent token", |scene| Box::pin(async move {
            scene.enrol().await;
            let token = scene.put(1, "acl/token", json!({})).await;
            scene.put(4, "agent/token/agent", json!({"Token": token["AccessorID"]})).await;
        }),
        &[(4, &["acl-sync-denied", "acl.tokens.agent is unknown", "not its AccessorID"])]),
    row("service whose token is gone", |scene| Box::pin(async move {
            scene.configure(4, r#"services { name = "web" token = "gone" }"#);
            scene.enrol().await;
        }),
        &[(4, &["acl-sync-denied", "service web", "lost in a restore. Register it again"])]),
    row("service without a token", |scene| Box::pin(async move {
            scene.configure(4, r#"services { name = "web" }"#);
            scene.enrol().await;
        }),
        &[(4, &["acl-sync-denied", "does not grant service", "with `-service=web` into"])]),
    row("64 open files", |scene| Box::pin(async move {
            scene.lane.wrapper = &["/usr/bin/prlimit", "--nofile=64"];
            scene.enrol().await;
            for _ in 0..60 {
                let connection = TcpStream::connect((scene.agent(4).addr(), 8500)).await;
                scene.connections.push(connection.unwrap());
            }
        }),
        &[(4, &["requests-refused", "limit of 64 open files", "LimitNOFILE"])]),
    row("enrolment record of another user", |scene| Box::pin(async move {
            scene.enrol().await;
            let record = scene.lane.world.path("data-4/enrolment.record");
            std::fs::set_permissions(record, std::fs::Permissions::from_mode(0o000)).unwrap();
            // The test runs as root, which could read the file anyway.
            scene.lane.wrapper = &["/usr/bin/setpriv", "--bounding-set=-dac_override,-dac_read_search"];
            scene.restart(4).await;
        }),
        &[(4, &["enrolment.record", "must belong to the user", "Permission denied"])]),
    Mistake {
        before: |lane| add_ca(lane, 2001),
        ..row("expired CA", |_| Box::pin(async {}),
            &[(1, &[READY, "certificate-expiring", "consul-agent-ca.pem expired at 2001"])])
    },
    row("reloads that apply nothing", |scene| Box::pin(async move {
            scene.configure(1, "log_levle = \"debug\"");
            scene.configure(2, "domain = \"other\"");
            for n in [1, 2] { scene.agent(n).signal("HUP").await; }
        }),
        &[(1, &[READY, "reload-failed", "log_levle"]), (2, &[READY, "restart-needed", "domain"])]),
];
