//! `secure-join admit` and `secure-join groups`: the groups of machines that the cluster stores.

use std::error::Error;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use quorate_http::Client;
use serde::Serialize;
use serde_json::{Value, json};

use super::connect::AgentOptions;
use super::format::{Format, print_json};
use super::lasting_token::{read_token, token_from};
use super::secrets::{SecretOutput, is_stream};
use super::secure_join::{DIGEST_SHOWN, cell, grants, missing_policies, names};
use super::{Failure, World, table};

const GROUP: &str = "/v1/secure-join/group/";

#[derive(Debug, clap::Args)]
pub(super) struct Admit {
    /// A name for this group of machines, such as web
    #[arg(value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    group: String,

    #[command(flatten)]
    edit: Edit,

    #[command(flatten)]
    identity: Identity,

    /// Delete the group, and shut out its machines
    #[arg(long, conflicts_with_all = ["Edit", "Identity", "out"])]
    delete: bool,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(Debug, clap::Args)]
struct Edit {
    /// Admit callers with the token from this range of addresses, such as 10.0.0.0/24; may be repeated
    #[arg(long = "network", value_name = "RANGE", conflicts_with = "platform")]
    networks: Vec<String>,

    /// Admit callers with the token that this provider=... string lists; the servers add their credentials
    #[arg(long, value_name = "STRING", conflicts_with = "platform")]
    machines: Option<String>,

    /// Allow only this node name, which may have `${instance_name}`
    #[arg(long, value_name = "NAME", conflicts_with = "node_prefix")]
    node: Option<String>,

    /// Allow only node names that begin with this
    #[arg(long, value_name = "PREFIX")]
    node_prefix: Option<String>,

    /// Replace the group's networks, machines, identity and names with those given here, and shut out the machines that do not match
    #[arg(long)]
    replace_conditions: bool,

    /// Let the machines register this service, or with 'app-*' all that begin so; may be repeated
    #[arg(long = "service", value_name = "NAME")]
    services: Vec<String>,

    /// Add the ACL policy with this name to the machines' tokens; may be repeated
    #[arg(long = "policy", value_name = "NAME")]
    policies: Vec<String>,

    /// Whether the machines may answer DNS queries; true for a new group
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    dns: Option<bool>,

    /// Take back the grant of this service; may be repeated
    #[arg(long = "remove-service", value_name = "NAME")]
    removed_services: Vec<String>,

    /// Take back the grant of this policy; may be repeated
    #[arg(long = "remove-policy", value_name = "NAME")]
    removed_policies: Vec<String>,

    /// Add a new token, and print that from now on; the earlier ones still work
    #[arg(long)]
    new_token: bool,

    /// Add the lasting token in this file, as for a group that was newer than the last backup; - is standard input
    #[arg(long, value_name = "FILE", conflicts_with = "new_token")]
    join_token_file: Option<PathBuf>,

    /// Remove the token with this digest, as `secure-join groups` shows it; running machines stay
    #[arg(long, value_name = "DIGEST", value_parser = NonEmptyStringValueParser::new())]
    drop_token: Option<String>,
}

// The API takes these as conditions, under the names of the fields.
#[derive(Debug, Serialize, clap::Args)]
struct Identity {
    /// Admit the machines with a cloud identity, which need no token
    #[arg(long, value_name = "PLATFORM", value_parser = ["aws", "azure", "gce", "k8s"])]
    platform: Option<String>,

    /// aws: the account's 12 digits
    #[arg(long, value_name = "ID", requires = "platform")]
    account: Option<String>,

    /// aws: the name of the IAM role
    #[arg(long, value_name = "NAME", requires = "platform")]
    role: Option<String>,

    /// aws: the partition, if it is not aws
    #[arg(long, value_name = "NAME", requires = "platform")]
    #[serde(rename = "partition")]
    aws_partition: Option<String>,

    /// aws: the URL at which the servers reach STS, such as a VPC endpoint
    #[arg(long, value_name = "URL", requires = "platform")]
    sts_endpoint: Option<String>,

    /// azure: the tenant's id
    #[arg(long, value_name = "ID", requires = "platform")]
    tenant: Option<String>,

    /// azure: the subscription's id
    #[arg(long, value_name = "ID", requires = "platform")]
    subscription: Option<String>,

    /// azure: the object id of the managed identity
    #[arg(long, value_name = "ID", requires = "platform")]
    object_id: Option<String>,

    /// gce: the project's id
    #[arg(long, value_name = "ID", requires = "platform")]
    project: Option<String>,

    /// k8s: the pods' namespace
    #[arg(long, value_name = "NAME", requires = "platform")]
    #[serde(rename = "namespace")]
    k8s_namespace: Option<String>,

    /// gce: the email address of the service account; k8s: its name
    #[arg(long, value_name = "NAME", requires = "platform")]
    service_account: Option<String>,

    /// azure, gce, k8s: the audience of the machines' proofs
    #[arg(long, value_name = "AUDIENCE", requires = "platform")]
    audience: Option<String>,

    /// azure, gce: the URL of the proofs' issuer, outside the public cloud
    #[arg(long, value_name = "URL", requires = "platform")]
    issuer: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(super) struct Groups {
    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Admit {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        self.output.check()?;
        let client = self.agent.client(&world.env)?;
        let sent = self.send(&client, world).await;
        let mut group = sent.map_err(Failure::context("Error"))?;
        let token = group.get_mut("Token").filter(|token| token.is_string());
        if let (Some(token), Some(destination)) = (token, self.output.destination()) {
            self.output.divert(&cell(Some(token)), world)?;
            *token = format!("<in {destination}>").into();
        } else if self.output.destination().is_some() {
            return Err(Failure::new(
                "Error: the group is admitted, but its machines need no token; leave out -out",
            ));
        }
        if self.format.is_json() {
            return print_json(&group, world);
        }
        let (name, running) = (&self.group, cell(group.get("Running")));
        if self.delete {
            world.out.line(format!("Deleted the group {name}."));
            print_shut_out(&group, world);
            return Ok(());
        }
        let missing = missing_policies(&client, std::slice::from_ref(&group)).await;
        world.out.line(format!(
            "The group {name} is admitted. On each of its machines, run:"
        ));
        world.out.raw_line(format!("  {}", setup_line(&group)));
        if let Some(token) = group.get("Token").and_then(Value::as_str) {
            world
                .out
                .line("That asks for the group's token, or reads it from a pipe.");
            world.out.line(format!("Token    {token}"));
        }
        world
            .out
            .line(format!("Admits   {}", cell(group.get("Admits"))));
        world
            .out
            .line(format!("Grants   {}", grants(&group, &missing)));
        if running != "0" {
            world.out.line(format!(
                "Running  {running}, which follow a change by themselves"
            ));
        }
        print_shut_out(&group, world);
        Ok(())
    }

    async fn send(&self, client: &Client, world: &mut World) -> Result<Value, Box<dyn Error>> {
        let got = if self.delete {
            client.delete(GROUP, &self.group, &[]).await?
        } else {
            let body = self.body(world)?.to_string();
            client.put(GROUP, &self.group, &[], body.into()).await?
        };
        Ok(got.json()?)
    }

    fn body(&self, world: &mut World) -> Result<Value, String> {
        let Self { edit, identity, .. } = self;
        let mut conditions = json!(identity).as_object().cloned().unwrap_or_default();
        conditions.insert("machines".to_owned(), json!(edit.machines));
        conditions.insert("name".to_owned(), json!(edit.node));
        conditions.insert("name_prefix".to_owned(), json!(edit.node_prefix));
        conditions.retain(|_, value| !value.is_null());
        let token = edit.join_token_file.as_deref().map(|path| {
            let token = if is_stream(path) {
                token_from(&mut world.stdin).map_err(|why| format!("standard input {why}"))
            } else {
                read_token(path).map_err(|why| format!("{} {why}", path.display()))
            };
            token.map(|token| token.reveal())
        });
        Ok(json!({
            "Conditions": conditions,
            "Networks": edit.networks,
            "ReplaceConditions": edit.replace_conditions,
            "Services": edit.services,
            "Policies": edit.policies,
            "DNS": edit.dns,
            "RemoveServices": edit.removed_services,
            "RemovePolicies": edit.removed_policies,
            "NewToken": edit.new_token,
            "Token": token.transpose()?,
            "DropToken": edit.drop_token,
        }))
    }
}

fn print_shut_out(group: &Value, world: &mut World) {
    let nodes: Vec<_> = names(group, "ShutOut").collect();
    if !nodes.is_empty() {
        world.out.line(format!("Shut out {}", nodes.join(", ")));
    }
}

/// The line has no token, because the shell's history, `ps` and the log of `sudo` would show it.
fn setup_line(group: &Value) -> String {
    let quoted = |text: &str| shlex::try_quote(text).unwrap_or_default().into_owned();
    let start = match group.get("Token").and_then(Value::as_str) {
        Some(_) => "sudo quorate setup -resolver -join-token-file=-".to_owned(),
        None => "sudo quorate setup -resolver".to_owned(),
    };
    names(group, "Flags").fold(start, |line, flag| {
        let (name, value) = flag.split_once('=').unwrap_or_default();
        format!("{line} {}={}", quoted(name), quoted(value))
    })
}

impl Groups {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let groups = client.get_json("/v1/secure-join/groups", &[]).await;
        let groups: Vec<Value> = groups.map_err(Failure::context("Error"))?;
        if self.format.is_json() {
            return print_json(&groups, world);
        }
        let missing = missing_policies(&client, &groups).await;
        let header = [
            "Group", "Origin", "Nodes", "Running", "Grants", "Tokens", "Admits",
        ];
        let mut rows = Vec::new();
        for group in &groups {
            let digests =
                names(group, "TokenDigests").map(|digest| format!("{digest:.DIGEST_SHOWN$}"));
            let row = [
                cell(group.get("Name")),
                cell(group.get("Origin")),
                cell(group.get("Nodes")),
                cell(group.get("Running")),
                grants(group, &missing),
                digests.collect::<Vec<_>>().join(","),
                cell(group.get("Admits")),
            ];
            rows.push(row.map(|text| if text.is_empty() { "-".into() } else { text }));
        }
        world.out.lines(table::with_head(header, rows));
        Ok(())
    }
}
