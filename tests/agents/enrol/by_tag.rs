//! Follows the guide "Bootstrap a cluster by cloud tag" against mocks of EC2, STS and the metadata
//! service. Plain agents take the place of `setup`, which `tests/machines` runs on real systemd.

use super::pages::{await_example, examples};
use super::secret::page;
use super::*;
use crate::agents::cloud::aws::{IN_AWS, env as metadata_variable};
use crate::agents::serving::dns;
use crate::support::ec2::{Instance, StandIn};
use crate::support::imds::Imds;
use crate::support::manual::{SETUP, SUDO_SOCKET, Shell};
use crate::support::{SOON, our_program};

/// The number of the client's machine. The other machines are servers.
const CLIENT: u8 = 4;
/// What STS says about the client.
const IDENTITY: &str = "<GetCallerIdentityResponse><GetCallerIdentityResult><UserId>ID</UserId>\
    <Arn>arn:aws:sts::123456789012:assumed-role/prod-web/i-4</Arn><Account>123456789012</Account>\
    </GetCallerIdentityResult></GetCallerIdentityResponse>";

/// The text of one numbered step of the guide.
fn step(number: u8) -> String {
    let guide = page("bootstrap-by-tag.md");
    let (_, rest) = guide.split_once(&format!("\n## {number}. ")).unwrap();
    rest.split("\n## ").next().unwrap().replace("\\\n", "")
}

/// The code blocks in one language that a step has.
fn blocks(number: u8, language: &str) -> Vec<String> {
    let text = step(number);
    let blocks = text.split("```").skip(1).step_by(2);
    blocks
        .filter_map(|block| block.strip_prefix(language))
        .map(str::to_owned)
        .collect()
}

fn zone(machine: u8) -> &'static str {
    match machine {
        1 => "eu-west-1a",
        2 => "eu-west-1b",
        _ => "eu-west-1c",
    }
}

/// A mock AWS account, and the operator's shell on the first server.
struct Account {
    ec2: StandIn,
    shell: Shell,
    world: World,
}

impl Account {
    async fn open() -> Self {
        let world = World::new();
        let sts = serve(axum::Router::new().fallback(|| async { IDENTITY })).await;
        let first = world.addr(1);
        let shell = Shell {
            program: our_program().into(),
            dir: world.path(""),
            env: [
                env("QUORATE_HTTP_ADDR", &format!("{first}:8500")),
                env(SUDO_SOCKET, "data-1/admin.sock"),
            ]
            .concat(),
            replacements: vec![
                ("/etc/consul.d/", world.path("").display().to_string()),
                ("/opt/consul", world.path("data-1").display().to_string()),
                (
                    "\"123456789012\"",
                    format!("\"123456789012\" sts_endpoint = \"{sts}\""),
                ),
            ],
        };
        let ec2 = StandIn::start(Vec::new()).await.unwrap();
        let mut account = Self { ec2, shell, world };
        let variables = account.variables(1).await;
        account.shell.env.extend(variables);
        account
    }

    /// Starts a machine's metadata service, and returns the variables that lead to the mocks.
    async fn variables(&self, machine: u8) -> Env {
        let id = format!("i-{machine}");
        let metadata = Imds::start(&id, zone(machine)).await.unwrap();
        [
            metadata_variable(&metadata),
            env("AWS_ENDPOINT_URL", &self.ec2.url()),
            env("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE"),
            env("AWS_SECRET_ACCESS_KEY", "example"),
        ]
        .concat()
    }

    /// Lists these machines with the tag of step 1.
    fn tag(&self, machines: &[u8]) {
        let command = &blocks(1, "sh")[0];
        let (_, tag) = command.trim().split_once("Key=").unwrap();
        let (key, value) = tag.split_once(",Value=").unwrap();
        let instance = |machine: &u8| {
            Instance::running(&format!("i-{machine}"), self.world.addr(*machine)).tag(key, value)
        };
        self.ec2
            .set_instances(machines.iter().map(instance).collect());
    }

    /// Writes a configuration file, and returns the flag that reads it.
    fn configure(&self, name: &str, text: &str) -> String {
        flag(&self.world.write(name, &self.shell.localise(text)))
    }

    /// The flags of a step's `setup` command.
    async fn flags(&mut self, number: u8) -> Vec<String> {
        let setup = &blocks(number, "sh")[0];
        self.shell.agent_flags(setup.trim()).await.unwrap()
    }

    /// Starts an agent. The agent has to be told its cloud, which it otherwise reads from the
    /// firmware.
    async fn boot(&self, machine: u8, flags: &[String]) -> Agent {
        let mut flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        flags.extend([IN_AWS, EAGER]);
        if machine != CLIENT {
            flags.extend([STEADY, SOON]);
        }
        let variables = self.variables(machine).await;
        self.world.agent_in(machine, &flags, variables)
    }

    /// Runs the other `quorate` commands of a step until they print what the guide shows.
    async fn follow(&mut self, number: u8) {
        let mut examples = examples(&step(number));
        examples.retain(|example| example.command.contains("quorate "));
        examples.retain(|example| !example.command.starts_with(SETUP));
        assert!(!examples.is_empty(), "step {number} has no command");
        for example in examples {
            await_example(&mut self.shell, &example).await;
        }
    }

    /// Starts the client of step 7, with this cluster's digest in place of the guide's.
    async fn boot_client(&mut self) -> Agent {
        let show = "quorate secure-join show ca-digest cluster.secret";
        let digest = self.shell.run(show).await.unwrap();
        self.shell.replacements.push(("sha256:...", digest));
        let mut flags = self.flags(7).await;
        flags.push("-hcl=secure_join { platform = \"aws\" }".to_owned());
        self.boot(CLIENT, &flags).await
    }
}

#[tokio::test]
async fn guide_leads_from_tagged_machines_to_a_secured_cluster() {
    let mut account = Account::open().await;
    account.tag(&[1, 2, 3]);
    account.follow(4).await;

    let rules = account.configure("clients.hcl", &blocks(5, "hcl")[0]);
    account.follow(5).await;
    let flags = account.flags(5).await;
    let mut servers = Vec::new();
    for machine in 1..=3 {
        servers.push(account.boot(machine, &flags).await);
    }
    account.follow(6).await;
    assert_eq!(servers[0].put("/v1/kv/no-token", "1").await.0, 403);

    let client = account.boot_client().await;
    eventually("the client resolves its service", || async {
        let answer = dns::ask(client.addr(), "web.service.consul").await?;
        (answer.answers.first()?.data.to_string() == client.addr().to_string()).then_some(())
    })
    .await;

    // The replacement starts from the shipped file, which has to fit the guide's cluster.
    let shipped = concat!(env!("CARGO_MANIFEST_DIR"), "/config/clouds/aws.hcl");
    let shipped = account.configure("shipped.hcl", &std::fs::read_to_string(shipped).unwrap());
    account.tag(&[1, 2, 3, 5]);
    servers.push(account.boot(5, &[shipped, rules]).await);
    are_the_voters(&servers).await;
    let mut replaced = servers.remove(2);
    replaced.signal("TERM").await;
    replaced.ended().await;
    account.tag(&[1, 2, 5]);
    are_the_voters(&servers).await;

    let policy: Value = serde_json::from_str(&blocks(2, "json")[0]).unwrap();
    for request in account.ec2.requests() {
        let action = format!("ec2:{}", request.action());
        assert_eq!(policy["Statement"][0]["Action"], action);
    }
}

/// Waits until exactly these servers vote. The route needs no token.
async fn are_the_voters(servers: &[Agent]) {
    let address = |server: &Agent| format!("{}:8300", server.addr());
    let wanted: Vec<String> = servers.iter().map(address).collect();
    eventually(&format!("{wanted:?} vote"), || async {
        let (_, body) = servers[0].try_get("/v1/status/peers").await?;
        let mut voters: Vec<String> = serde_json::from_str(&body).ok()?;
        voters.sort();
        (voters == wanted).then_some(())
    })
    .await;
}
