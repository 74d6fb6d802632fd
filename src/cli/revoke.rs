//! `secure-join revoke`. It succeeds only if the machine cannot come back with what it has.

use std::error::Error;

use bytes::Bytes;
use quorate_http::Client;
use serde_json::Value;

use super::Out;
use super::connect::AgentOptions;
use super::secure_join::{DIGEST_SHOWN, NODES, cell};

#[derive(Debug, clap::Args)]
pub(super) struct Revoke {
    /// Let another machine enrol with this name, while this machine stays revoked
    #[arg(long)]
    free_name: bool,

    /// Let the machine in the node's record enrol again, while the node's disk stays revoked
    #[arg(long, conflicts_with = "free_name")]
    free_machine: bool,

    /// Revoke the name even if no node with it is enrolled, as after its record has expired
    #[arg(long, conflicts_with_all = ["free_name", "free_machine"])]
    force: bool,

    /// Name of the node
    #[arg(value_name = "NODE")]
    name: String,

    #[command(flatten)]
    pub(super) agent: AgentOptions,
}

impl Revoke {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Box<dyn Error>> {
        let flags = [
            ("free-name", self.free_name),
            ("free-machine", self.free_machine),
            ("force", self.force),
        ];
        let param = flags.iter().find(|(_, is_set)| *is_set);
        let param = param.map(|(flag, _)| (*flag, ""));
        // Read first, because freeing the name renames the record. A failure must not hold up the revocation.
        let nodes = client.get_json::<Vec<Value>>(NODES, &[]).await;
        let (path, name) = ("/v1/secure-join/revoke/", &self.name);
        let got = client
            .put(path, name, param.as_slice(), Bytes::new())
            .await?;
        let mut record = name.clone();
        if self.free_name {
            record = got.json()?;
            out.line(format!(
                "Revoked {name} and freed the name; the machine is listed as {record}"
            ));
        } else {
            out.line(format!("Revoked {name}"));
        }
        if self.free_machine {
            out.line("Its disk is barred, but no machine.");
            return Ok(());
        }
        let nodes =
            nodes.map_err(|error| format!("cannot tell which machine is barred: {error}"))?;
        let is_named = |node: &&Value| cell(node.get("Node")).eq_ignore_ascii_case(name);
        let Some(node) = nodes.iter().find(is_named) else {
            return Ok(());
        };
        if let Some(machine) = text(node, "Machine") {
            out.line(format!("Its disk and the machine {machine} are barred."));
            if let Some(address) = text(node, "UnconfirmedAt") {
                return Err(format!(
                    "{name} was last at {address}, and the servers could not confirm that this is the machine \
                     {machine}. If it is another one, that is not barred: terminate it, and let {machine} in \
                     again with `quorate secure-join revoke -free-machine {record}`"
                )
                .into());
            }
        }
        match node.get("AdmittedAgainBy").and_then(how_to_withdraw) {
            Some(remedy) => Err(format!(
                "the token on {name} still works, so that machine can enrol again under another name. {remedy}"
            )
            .into()),
            None => Ok(()),
        }
    }
}

fn text<'a>(object: &'a Value, field: &str) -> Option<&'a str> {
    object.get(field)?.as_str()
}

/// How to end the token that a node's `AdmittedAgainBy` describes.
fn how_to_withdraw(token: &Value) -> Option<String> {
    if let Some(id) = text(token, "JoinToken") {
        return Some(format!(
            "To finish, run `quorate secure-join token delete {id}`"
        ));
    }
    let (group, digest) = (text(token, "Group")?, text(token, "TokenDigest")?);
    let digest = format!("{digest:.DIGEST_SHOWN$}");
    let step = if token.get("InFile") == Some(&Value::Bool(true)) {
        format!(
            "create another token for {group} with `quorate secure-join lasting-token`, put its digest in the \
             place of {digest} in the files of all servers, and run `quorate reload` on each"
        )
    } else {
        format!("run `quorate secure-join admit -new-token -drop-token={digest} {group}`")
    };
    Some(format!(
        "To finish, {step}. The group's other nodes stay, and new machines need the new token"
    ))
}
