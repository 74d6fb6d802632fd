//! `keyring`: lists and rotates the gossip keys of all members.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::acl::Secret;
use quorate_http::{Client, KeyringJson};
use reqwest::Method;

use super::connect::AgentOptions;
use super::secrets::SecretOutput;
use super::values::read_secret;
use super::{Failure, Out, World};

const PATH: &str = "/v1/operator/keyring";

/// Only servers with a secret file take the key from a backup.
const REMOVAL_NOTE: &str = "Note: if `encrypt` names the removed key, change it too. A new agent would \
    start with that key.";

/// List and rotate the gossip encryption keys
///
/// To rotate: install a key from `quorate keygen`, use it, then remove the old one. A change is made
/// only if it is possible on all live members, except enrolled clients, which catch up. Each KEY
/// may be @FILE, or - for standard input, which keeps it out of the log of sudo.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  quorate keyring -list\n  quorate keyring -install=@new.key")]
pub(super) struct Keyring {
    /// Install this key on all members
    #[arg(long, value_name = "KEY")]
    install: Option<Secret>,

    /// Make this key the primary key, which is used to encrypt; members that missed -install get it
    #[arg(long = "use", value_name = "KEY")]
    primary: Option<Secret>,

    /// Remove this key from all members; the primary key cannot be removed
    #[arg(long, value_name = "KEY")]
    remove: Option<Secret>,

    /// List the keys, and how many members have each
    #[arg(long)]
    list: bool,

    /// List the primary keys in use
    #[arg(long)]
    list_primary: bool,

    /// With -list, omit the WAN section, which counts the servers
    #[arg(long)]
    local_only: bool,

    /// Extra relays for UDP responses, 0 to 5; has no effect, because members answer over TCP
    #[arg(
        long,
        value_name = "N",
        default_value = "0",
        allow_negative_numbers = true
    )]
    relay_factor: i64,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Keyring {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let changes = [
            (&self.install, Method::POST, "Installing new"),
            (&self.primary, Method::PUT, "Changing primary"),
            (&self.remove, Method::DELETE, "Removing"),
        ];
        let mut changes = changes.into_iter().filter(|(key, ..)| key.is_some());
        self.check(changes.clone().count())?;
        let client = self.agent.client(&world.env)?;
        let Some((Some(key), method, doing)) = changes.next() else {
            return self.print(&client, world).await;
        };
        let body = serde_json::json!({ "Key": read_secret(key.expose(), world)? }).to_string();
        world
            .out
            .line(format!("==> {doing} gossip encryption key..."));
        let got = client.request(method, PATH, "", &[], body.into()).await;
        let answer = got.and_then(|got| got.json_or_null());
        let answer = answer.map_err(Failure::context("error"))?;
        let messages = answer.get("Messages").cloned().map(serde_json::from_value);
        print_messages(
            messages.and_then(Result::ok).unwrap_or_default(),
            &mut world.out,
        );
        if self.remove.is_some() {
            world.out.problem(REMOVAL_NOTE);
        }
        Ok(())
    }

    fn check(&self, changes: usize) -> Result<(), Failure> {
        let text = match changes + usize::from(self.list) + usize::from(self.list_primary) {
            0 => {
                return Err(Failure::misuse(
                    "One of -install, -use, -remove, -list and -list-primary is required",
                ));
            }
            2.. => "Only a single action is allowed",
            _ if !(0..=5).contains(&self.relay_factor) => {
                "Error parsing relay factor: Relay factor must be in range: [0, 5]"
            }
            _ if self.local_only && !self.list => {
                "Error validating local-only: local-only can only be set for list requests"
            }
            _ => return Ok(()),
        };
        Err(Failure::new(text))
    }

    async fn print(&self, client: &Client, world: &mut World) -> Result<(), Failure> {
        let is_printed = self.output.destination().is_none();
        if is_printed {
            let which = if self.list { "" } else { "primary " };
            let line = format!("==> Gathering installed {which}encryption keys...");
            world.out.line(line);
        }
        let local = self.local_only.then_some(("local-only", "true"));
        let pools = client.get_json(PATH, local.as_slice()).await;
        let pools: Vec<KeyringJson> = pools.map_err(Failure::context("error"))?;
        let keys_of = |pool: &KeyringJson| {
            if self.list {
                pool.keys.clone()
            } else {
                pool.primary_keys.clone()
            }
        };
        if !is_printed {
            let keys = pools.iter().flat_map(|pool| keys_of(pool).into_keys());
            let keys = Vec::from_iter(keys.collect::<BTreeSet<_>>());
            return self.output.print(&keys.join("\n"), world);
        }
        let out = &mut world.out;
        for pool in pools {
            let keys = keys_of(&pool);
            let lan = format!("{} (LAN):", pool.datacenter);
            out.line("");
            out.line(if pool.wan { "WAN:" } else { &lan });
            print_messages(pool.messages, out);
            for (key, count) in keys {
                out.line(format!("  {key} [{count}/{}]", pool.num_nodes));
            }
        }
        Ok(())
    }
}

/// Names the members that were skipped, in the form in which Consul shows a member's message.
fn print_messages(messages: BTreeMap<String, String>, out: &mut Out) {
    for (member, message) in messages {
        out.line(format!("  ===> {member}: {message}"));
    }
}
