//! `acl`: manages tokens, policies, roles and auth methods, and explains their decisions.

mod fields;
mod help;
mod objects;
mod print;

use quorate_base::acl::{Kind, Secret};
use reqwest::Method;
use serde_json::{Value, json};

use super::connect::{AgentOptions, ServerOptions};
use super::format::Format;
use super::out::sanitize_line;
use super::secrets::SecretOutput;
use super::secure_join::cell;
use super::values::{as_source, read_secret};
use super::{DONE, Failure, NOTHING, World};
use fields::{AuthMethodFields, BindingRuleFields, PolicyFields, RoleFields, TokenFields};
use objects::{Api, CloneToken, Objects};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Acl {
    Bootstrap(Bootstrap),
    Explain(Explain),
    SetAgentToken(SetAgentToken),
    /// Manage tokens
    #[command(subcommand, arg_required_else_help = true)]
    Token(Tokens),
    /// Manage policies, which hold the rules
    #[command(subcommand, arg_required_else_help = true)]
    Policy(Objects<PolicyFields>),
    /// Manage roles, which bundle policies and identities
    #[command(subcommand, arg_required_else_help = true)]
    Role(Objects<RoleFields>),
    /// Manage the methods by which `login` verifies an identity
    #[command(subcommand, arg_required_else_help = true)]
    AuthMethod(Objects<AuthMethodFields>),
    /// Manage the rules that say what a login gets
    #[command(subcommand, arg_required_else_help = true)]
    BindingRule(Objects<BindingRuleFields>),
    /// Show the built-in policy templates
    #[command(subcommand, arg_required_else_help = true)]
    TemplatedPolicy(Templates),
    /// Manage the copy of the primary datacenter's policies, roles and global tokens
    #[command(subcommand, arg_required_else_help = true)]
    Replication(Replication),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Tokens {
    #[command(flatten)]
    Common(Box<Objects<TokenFields>>),
    Clone(Box<CloneToken>),
}

impl Acl {
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let done = match self {
            Self::Explain(it) => return it.run(world).await,
            Self::Bootstrap(it) => it.run(world).await,
            Self::SetAgentToken(it) => it.run(world).await,
            Self::Token(Tokens::Common(it)) => it.run(world).await,
            Self::Token(Tokens::Clone(it)) => it.run(world).await,
            Self::Policy(it) => it.run(world).await,
            Self::Role(it) => it.run(world).await,
            Self::AuthMethod(it) => it.run(world).await,
            Self::BindingRule(it) => it.run(world).await,
            Self::TemplatedPolicy(it) => it.run(world).await,
            Self::Replication(it) => it.run(world).await,
        };
        done.map(|()| DONE)
    }
}

// The options that all subcommands have.
#[derive(Debug, clap::Args)]
pub(super) struct Common {
    /// Also show the hash and the raft indexes
    #[arg(long)]
    meta: bool,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    server: ServerOptions,
}

/// Create the first management token
///
/// Run it on a server. It works once. To do it again, write the index from the error into the file
/// acl-bootstrap-reset in the leader's data directory.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate acl bootstrap -out=root.token")]
pub(super) struct Bootstrap {
    /// File with the secret to use, or - for standard input [default: a random one]
    #[arg(value_name = "FILE")]
    file: Option<String>,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    common: Common,
}

impl Bootstrap {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        self.output.check()?;
        let secret = self.file.map(|file| read_secret(&as_source(&file), world));
        let body = json!({ "BootstrapSecret": secret.transpose()?.unwrap_or_default() });
        let api = Api::new(&self.common, "Failed ACL bootstrapping", world)?;
        let sent = api.send(Method::PUT, "bootstrap", Some(&body)).await;
        let token = sent.map_err(|mut failure| {
            // Only the refusal of a second bootstrap has such an index.
            if failure.text.contains("reset index") {
                failure.text += "\nIf the management token is lost: `quorate secure-join show management-token` \
                    prints that of a secret file. Otherwise write the reset index into the file \
                    acl-bootstrap-reset in the leader's data directory, and try again.";
            }
            failure
        })?;
        print::one(Kind::Token, token, &self.common, &self.output, world)
    }
}

/// Say which rule allows or denies an access, or which rule to add
///
/// Exits with 0 if the access is allowed, and with 2 if it is denied.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate acl explain key write app/config")]
pub(super) struct Explain {
    /// The kind of rule, such as key, service, node or operator
    resource: String,

    /// read, list or write
    access: String,

    /// The key, service, node or other name; none for resources such as operator
    #[arg(default_value = "", hide_default_value = true)]
    name: String,

    /// Explain this token instead of the one that the command sends; needs acl:read
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    accessor_id: String,

    #[command(flatten)]
    common: Common,
}

impl Explain {
    async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let api = Api::new(&self.common, "Error explaining the access", world)?;
        let params = [
            ("resource", self.resource.as_str()),
            ("access", &self.access),
            ("name", &self.name),
            ("accessor", &self.accessor_id),
        ];
        let found = api.get("explain", &params).await?;
        let text = |field| sanitize_line(print::text(&found, field));
        let is_allowed = found.get("Allowed") == Some(&Value::Bool(true));
        let verdict = if is_allowed { "Allowed" } else { "Denied" };
        let rule = Some(text("Rule")).filter(|rule| !rule.is_empty());
        let rule = rule.map_or_default(|rule| format!(": {rule}"));
        let mut lines = vec![format!("{verdict} by {}{rule}", text("Source"))];
        if !is_allowed {
            lines.push(format!("To allow it, {}", text("Advice")));
        }
        self.common.format.print(&found, lines, world)?;
        Ok(if is_allowed { DONE } else { NOTHING })
    }
}

/// Set one of the agent's own tokens
///
/// It lasts until the agent restarts, unless `acl.enable_token_persistence` is set.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate acl set-agent-token dns @dns.token")]
pub(super) struct SetAgentToken {
    /// default, agent, recovery, dns, replication or `config_file_service_registration`
    #[arg(value_name = "TYPE")]
    kind: String,

    /// The token, @FILE, or - for standard input
    #[arg(value_name = "TOKEN")]
    secret: Secret,

    #[command(flatten)]
    agent: AgentOptions,
}

impl SetAgentToken {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let body = json!({ "Token": read_secret(self.secret.expose(), world)? });
        let kind = if self.kind == "recovery" {
            "agent_recovery"
        } else {
            &self.kind
        };
        let client = self.agent.client(&world.env)?;
        let set = client
            .put("/v1/agent/token/", kind, &[], body.to_string().into())
            .await;
        set.map_err(Failure::context("Failed to set ACL token"))?;
        world
            .out
            .line(format!("ACL token {:?} set successfully", self.kind));
        Ok(())
    }
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Templates {
    /// List the templates
    #[command(after_help = "Example:\n  quorate acl templated-policy list")]
    List(Common),
    /// Show a template
    #[command(after_help = "Example:\n  quorate acl templated-policy read -name=builtin/service")]
    Read(Template),
    /// Show the policy that a template gives
    #[command(
        after_help = "Example:\n  quorate acl templated-policy preview -name=builtin/service -var=name:web"
    )]
    Preview(Template),
}

#[derive(Debug, clap::Args)]
pub(super) struct Template {
    /// Name of the template, such as builtin/service
    #[arg(long)]
    name: String,

    /// A variable of the template
    #[arg(long, value_name = "name:VALUE")]
    var: Vec<String>,

    #[command(flatten)]
    common: Common,
}

impl Templates {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let (Self::List(common)
        | Self::Read(Template { common, .. })
        | Self::Preview(Template { common, .. })) = &self;
        let api = Api::new(common, "Error reading templated policies", world)?;
        let found = match &self {
            Self::List(_) => api.get("templated-policies", &[]).await?,
            Self::Read(it) => {
                api.get(&format!("templated-policy/name/{}", it.name), &[])
                    .await?
            }
            Self::Preview(it) => {
                let path = format!("templated-policy/preview/{}", it.name);
                let variables = fields::variables(&it.var)?;
                let policy = api.send(Method::POST, &path, Some(&variables)).await?;
                return print::one(
                    Kind::Policy,
                    policy,
                    common,
                    &SecretOutput::default(),
                    world,
                );
            }
        };
        let lines = match (&self, &found) {
            (Self::List(_), Value::Object(all)) => all.keys().cloned().collect(),
            _ => print::template(&found),
        };
        common.format.print(&found, lines, world)
    }
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Replication {
    /// Show the state of replication
    #[command(after_help = "Example:\n  quorate acl replication status")]
    Status(Common),
    /// Let a new primary replace the policies, roles and global tokens of this datacenter
    ///
    /// Those that the primary lacks are deleted, maybe also the token of this command. Local tokens
    /// stay, but lose the rules of deleted policies and roles. Save a snapshot first.
    #[command(after_help = "Example:\n  quorate acl replication accept")]
    Accept(Common),
}

impl Replication {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let (Self::Status(common) | Self::Accept(common)) = &self;
        let api = Api::new(common, "Error in ACL replication", world)?;
        let status = match self {
            Self::Status(_) => api.get("replication", &[]).await?,
            Self::Accept(_) => {
                api.send(Method::PUT, "replication/accept", Some(&json!({})))
                    .await?
            }
        };
        let mut lines = Vec::new();
        for (name, value) in status.as_object().into_iter().flatten() {
            let line = format!("{:22}{}", format!("{name}:"), cell(Some(value)));
            lines.push(sanitize_line(line.trim_end()));
        }
        common.format.print(&status, lines, world)
    }
}
