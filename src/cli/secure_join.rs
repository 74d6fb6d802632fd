//! `secure-join`: the secret file, join tokens, enrolled nodes and the node CA.

use std::collections::BTreeSet;
use std::error::Error;

use bytes::Bytes;
use clap::builder::NonEmptyStringValueParser;
use quorate_http::{Client, ClientError};
use serde_json::{Value, json};

use super::connect::AgentOptions;
use super::format::{Format, print_json};
use super::groups::{Admit, Groups};
use super::lasting_token::LastingToken;
use super::revoke::Revoke;
use super::secret_file::SecretFile;
use super::secrets::SecretOutput;
use super::{Failure, Out, World, rotation, table};

/// How many characters of a token's digest a table shows: `sha256:` and eight digits.
pub(super) const DIGEST_SHOWN: usize = 15;
pub(super) const NODES: &str = "/v1/secure-join/nodes";
const TOKENS: &str = "/v1/secure-join/tokens";

#[derive(Debug, clap::Subcommand)]
pub(super) enum SecureJoin {
    #[command(flatten)]
    File(SecretFile),
    /// Admit a group of machines or change its grants, and print the command for a new machine
    ///
    /// The cluster stores the group. Repeating the command only adds to the group, and keeps its token.
    #[command(
        after_help = "Examples:\n  quorate secure-join admit -network=10.0.0.0/24 -service=web web\n  quorate secure-join admit -service=api web\n  quorate secure-join admit -platform=aws -account=123456789012 -role=db -service=db db"
    )]
    Admit(Box<Admit>),
    /// List the groups that the servers admit, with their origin and their nodes
    #[command(after_help = "Example:\n  quorate secure-join groups")]
    Groups(Groups),
    /// Create a group's token before any server runs, and print its rule for the servers' files
    ///
    /// The token works only from the group's addresses. This command needs no agent.
    #[command(
        after_help = "Example:\n  quorate secure-join lasting-token -group=web -network=10.0.0.0/24 -dns cluster.secret"
    )]
    LastingToken(LastingToken),
    /// Create, list and delete join tokens
    #[command(subcommand, arg_required_else_help = true)]
    Token(Token),
    #[command(flatten)]
    Cluster(Cluster),
}

/// The commands that an agent carries out.
#[derive(Debug, clap::Subcommand)]
pub(super) enum Cluster {
    /// List the enrolled nodes
    #[command(after_help = "Example:\n  quorate secure-join list -detailed")]
    List(List),
    /// Show each server's step in a rotation of the secret file, and the nodes that lag
    ///
    /// Fails unless all servers answer, use the same file, and have finished their rotation.
    #[command(after_help = "Example:\n  quorate secure-join status")]
    Status(AgentOptions),
    /// Let a waiting rotation give the new gossip key to all present members
    #[command(after_help = "Example:\n  quorate secure-join confirm-review")]
    ConfirmReview(AgentOptions),
    /// Shut a node out: servers refuse its certificate; its token and services are deleted
    ///
    /// The node still knows the gossip key. Cut the machine off, then rotate that key. If the
    /// servers have a secret file, rotate the file, or a restore on new servers brings the key back.
    /// Fails after the revocation if the machine could return: if its token still admits it, or if the
    /// servers cannot confirm which machine has the node's disk. It then prints what finishes the job.
    #[command(after_help = "Example:\n  quorate secure-join revoke web-1")]
    Revoke(Revoke),
    /// Forget an enrolled node, so that its name and machine can enrol again
    #[command(after_help = "Example:\n  quorate secure-join forget web-1")]
    Forget(Forget),
    /// Create a new node CA; the previous one is trusted for three more days
    #[command(after_help = "Example:\n  quorate secure-join rotate-ca")]
    RotateCa(AgentOptions),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Token {
    /// Create a token with which a new client joins; give it to `setup` with -join-token-file
    #[command(
        after_help = "Example:\n  quorate secure-join token create -service=web -ttl=1h -out=join.token"
    )]
    Create(Create),
    /// List the join tokens that can still be used
    #[command(after_help = "Example:\n  quorate secure-join token list")]
    List(AgentOptions),
    /// Delete a join token
    #[command(after_help = "Example:\n  quorate secure-join token delete ID")]
    Delete(Delete),
}

#[derive(Debug, clap::Args)]
pub(super) struct List {
    /// Show each node's address, machine, last check and lasting token
    #[arg(long)]
    detailed: bool,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(Debug, clap::Args)]
pub(super) struct Forget {
    /// Name of the node
    #[arg(value_name = "NODE", required_unless_present = "gone")]
    name: Option<String>,

    /// Forget all nodes that do not run, except the revoked ones
    #[arg(long, conflicts_with = "name")]
    gone: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(Debug, clap::Args)]
pub(super) struct Delete {
    /// ID of the token, as listed
    #[arg(value_name = "ID")]
    id: String,

    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(Debug, clap::Args)]
pub(super) struct Create {
    /// How long the token is valid, at most 24h
    #[arg(long, value_name = "DURATION", default_value = "15m")]
    ttl: String,

    /// How many nodes may join with it
    #[arg(long, value_name = "N", default_value = "1")]
    uses: u32,

    /// Admit only the node with this name
    #[arg(long, value_name = "NAME", conflicts_with = "node_prefix")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    node: Option<String>,

    /// Admit only nodes whose names begin with this
    #[arg(long, value_name = "PREFIX", value_parser = NonEmptyStringValueParser::new())]
    node_prefix: Option<String>,

    #[command(flatten)]
    grants: Grants,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(Debug, clap::Args)]
pub(super) struct Grants {
    /// Let the node register this service from its configuration files; may be repeated
    #[arg(long = "service", value_name = "NAME")]
    pub(super) services: Vec<String>,

    /// Add the ACL policy with this name to the node's token; may be repeated
    #[arg(long = "policy", value_name = "NAME")]
    pub(super) policies: Vec<String>,

    /// Let the node answer DNS queries for all services and nodes
    #[arg(long)]
    pub(super) dns: bool,
}

impl SecureJoin {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::File(command) => command.run(world),
            Self::Admit(command) => command.run(world).await,
            Self::Groups(command) => command.run(world).await,
            Self::LastingToken(command) => command.run(world),
            Self::Token(command) => command.run(world).await,
            Self::Cluster(command) => command.run(world).await,
        }
    }
}

impl Token {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let (Self::List(agent)
        | Self::Create(Create { agent, .. })
        | Self::Delete(Delete { agent, .. })) = &self;
        let client = agent.client(&world.env)?;
        let printed = match &self {
            Self::Create(create) => return create.run(&client, world).await,
            Self::List(_) => {
                let columns = ["ID", "ExpirationTime", "Uses", "Node", "NodePrefix"];
                list(&client, TOKENS, &columns).await
            }
            Self::Delete(Delete { id, .. }) => {
                let deleted = client.delete("/v1/secure-join/token/", id, &[]).await;
                deleted.map(|_| format!("Deleted the join token {id}"))
            }
        };
        world.out.line(printed.map_err(Failure::context("Error"))?);
        Ok(())
    }
}

impl Cluster {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let (Self::List(List { agent, .. })
        | Self::RotateCa(agent)
        | Self::ConfirmReview(agent)
        | Self::Revoke(Revoke { agent, .. })
        | Self::Status(agent)
        | Self::Forget(Forget { agent, .. })) = &self;
        let client = agent.client(&world.env)?;
        if let Self::List(List { format, .. }) = &self
            && format.is_json()
        {
            let nodes = client.get_json::<Value>(NODES, &[]).await;
            return print_json(&nodes.map_err(Failure::context("Error"))?, world);
        }
        let sent = self.send(&client, &mut world.out).await;
        sent.map_err(Failure::context("Error"))
    }

    async fn send(&self, client: &Client, out: &mut Out) -> Result<(), Box<dyn Error>> {
        let line = match self {
            Self::List(List { detailed: true, .. }) => details(client).await?,
            Self::List(_) => {
                let columns = [
                    "Node",
                    "Method",
                    "RenewTime",
                    "LacksCA",
                    "Revoked",
                    "Running",
                ];
                list(client, NODES, &columns).await?
            }
            Self::Status(_) => return rotation::show(client, out).await,
            Self::Forget(Forget { name: None, .. }) => return forget_gone(client, out).await,
            Self::Revoke(command) => return command.run(client, out).await,
            Self::Forget(Forget {
                name: Some(name), ..
            }) => {
                client.delete("/v1/secure-join/node/", name, &[]).await?;
                format!("Forgot the enrolled node {name}")
            }
            Self::ConfirmReview(_) => {
                let confirmed = client
                    .put("/v1/secure-join/confirm-review", "", &[], Bytes::new())
                    .await?;
                if confirmed.json()? {
                    "The rotation goes on; `quorate secure-join status` shows when it is complete"
                        .to_owned()
                } else {
                    "No rotation waits for a review".to_owned()
                }
            }
            Self::RotateCa(_) => {
                client
                    .put("/v1/secure-join/rotate-ca", "", &[], Bytes::new())
                    .await?;
                "Created a new node CA".to_owned()
            }
        };
        out.lines(line.lines().map(str::to_owned).collect());
        Ok(())
    }
}

impl Create {
    async fn run(&self, client: &Client, world: &mut World) -> Result<(), Failure> {
        self.output.check()?;
        let body = self.body();
        let created = client.put(TOKENS, "", &[], body.to_string().into()).await;
        let created = created.and_then(|got| got.json::<Value>());
        let created = created.map_err(Failure::context("Error"))?;
        for name in missing_policies(client, &[body]).await {
            world.out.problem(format_args!(
                "Warning: there is no policy {name}, so it grants nothing until you create it"
            ));
        }
        self.output.print(&cell(created.get("Token")), world)
    }

    fn body(&self) -> Value {
        json!({
            "TTL": self.ttl, "Uses": self.uses, "Node": self.node, "NodePrefix": self.node_prefix,
            "Services": self.grants.services, "Policies": self.grants.policies, "DNS": self.grants.dns,
        })
    }
}

/// Each request forgets some, and the last one none.
async fn forget_gone(client: &Client, out: &mut Out) -> Result<(), Box<dyn Error>> {
    loop {
        let got = client.put("/v1/secure-join/forget-gone", "", &[], Bytes::new());
        let names: Vec<String> = got.await?.json()?;
        if names.is_empty() {
            return Ok(());
        }
        for name in names {
            out.line(format!("Forgot the enrolled node {name}"));
        }
    }
}

/// A table of nodes or join tokens, with these fields and their grants.
async fn list(client: &Client, path: &str, columns: &[&str]) -> Result<String, ClientError> {
    let items: Vec<Value> = client.get_json(path, &[]).await?;
    let missing = missing_policies(client, &items).await;
    let header = columns.iter().chain(&["Grants"]);
    let mut rows = vec![header.map(ToString::to_string).collect()];
    for item in &items {
        let cells = columns.iter().map(|name| cell(item.get(name)));
        rows.push(cells.chain([grants(item, &missing)]).collect());
    }
    Ok(table::columns(&rows).join("\n"))
}

/// A table of where the nodes are, and of what they have shown.
async fn details(client: &Client) -> Result<String, ClientError> {
    let nodes: Vec<Value> = client.get_json(NODES, &[]).await?;
    let header = [
        "Node",
        "State",
        "Address",
        "Machine",
        "CheckTime",
        "Token",
        "Method",
        "Problem",
    ];
    let mut rows = Vec::new();
    for node in &nodes {
        let text = |field| node.get(field).and_then(Value::as_str).unwrap_or("-");
        let is = |field| node.get(field) == Some(&Value::Bool(true));
        let state = match (is("Revoked"), is("Running")) {
            (true, _) => "revoked",
            (false, true) => "running",
            (false, false) => "absent",
        };
        let token = format!("{:.DIGEST_SHOWN$}", text("TokenDigest"));
        let row = [
            text("Node"),
            state,
            text("Address"),
            text("Machine"),
            text("CheckTime"),
            &token,
            text("Method"),
            text("Problem"),
        ];
        rows.push(row.map(str::to_owned));
    }
    Ok(table::with_head(header, rows).join("\n"))
}

pub(super) fn names(item: &Value, field: &str) -> impl Iterator<Item = String> {
    let names = item.get(field).and_then(Value::as_array);
    names.into_iter().flatten().map(|name| cell(Some(name)))
}

/// The policies that these nodes or join tokens name, and that do not exist. This only adds a hint to
/// a command that has succeeded, so it returns none if the policies cannot be read.
pub(super) async fn missing_policies(client: &Client, items: &[Value]) -> BTreeSet<String> {
    let mut named: BTreeSet<_> = items.iter().flat_map(|it| names(it, "Policies")).collect();
    if named.is_empty() {
        return named;
    }
    let Ok(policies) = client.get_json::<Vec<Value>>("/v1/acl/policies", &[]).await else {
        return BTreeSet::new();
    };
    let existing = policies
        .iter()
        .map(|it| cell(it.get("Name")).to_lowercase());
    let existing: BTreeSet<_> = existing.collect();
    named.retain(|name| !existing.contains(&name.to_lowercase()));
    named
}

pub(super) fn grants(item: &Value, missing: &BTreeSet<String>) -> String {
    let services = names(item, "Services").map(|name| format!("service:{name}"));
    let policies = names(item, "Policies").map(|name| {
        let mark = if missing.contains(&name) {
            "(missing)"
        } else {
            ""
        };
        format!("policy:{name}{mark}")
    });
    let mut all: Vec<_> = services.chain(policies).collect();
    if item.get("DNS") == Some(&Value::Bool(true)) {
        all.push("dns".to_owned());
    }
    if all.is_empty() {
        return "-".to_owned();
    }
    all.join(",")
}

pub(super) fn cell(value: Option<&Value>) -> String {
    match value {
        Some(Value::String(text)) => text.clone(),
        other => other.map_or_default(Value::to_string),
    }
}
