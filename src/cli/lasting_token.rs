//! `secure-join lasting-token`: creates the token of a group of machines, and prints its rule. It needs
//! no agent.

use std::path::PathBuf;

use data_encoding::HEXLOWER;
use quorate_base::tls::sha256;
use quorate_base::types::JoinTokenText;
use quorate_config::{CaDigests, JoinRule, JoinSource, TokenRule};
use quorate_providers::Query;
use serde_json::{Value, json};

use super::secret_file::{Place, save};
use super::secure_join::Grants;
use super::{Failure, World};

#[derive(Debug, clap::Args)]
pub(super) struct LastingToken {
    /// A name for this group of machines, such as web
    #[arg(long, value_name = "NAME")]
    group: String,

    /// Admit the machines that this provider=... string lists
    #[arg(long, value_name = "STRING")]
    machines: Option<String>,

    /// Admit callers from this range of addresses, such as 10.0.0.0/24; may be repeated
    #[arg(long = "network", value_name = "RANGE")]
    networks: Vec<String>,

    #[command(flatten)]
    grants: Grants,

    /// The new file for the token [default: NAME.token]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,

    /// The digest of the servers' CA, in place of the secret file
    #[arg(long, value_name = "DIGEST", conflicts_with = "file")]
    ca_digest: Option<String>,

    /// The secret file; - is standard input
    #[arg(value_name = "FILE", required_unless_present = "ca_digest")]
    file: Option<PathBuf>,
}

impl LastingToken {
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        let token = JoinTokenText {
            secret: rand::random(),
            pin: self.pin(world)?,
        };
        let fields = self.fields(&token);
        let invalid = |why: String| Failure::new(format!("Error: the rule is invalid: {why}"));
        let rule = JoinRule::parse(fields.iter().cloned().collect()).map_err(invalid)?;
        if let Some(key) = rule.of_token().and_then(TokenRule::empty_filter) {
            return Err(invalid(format!(
                "`{key}` in `machines` is empty; give it a value, or remove it"
            )));
        }
        // A plug-in may exist only on the servers.
        if let Some(text) = self.machines.filter(|text| !JoinSource::needs_plugin(text)) {
            Query::parse(&text).map_err(|error| invalid(error.to_string()))?;
        }
        let path = self.out.unwrap_or_else(|| (self.group + ".token").into());
        if path.exists() {
            let path = path.display();
            return Err(Failure::new(format!(
                "Error: {path} exists; name a new file with -out"
            )));
        }
        save(&path, &(token.reveal() + "\n"), false)
            .map_err(|error| Failure::new(format!("Error writing {}: {error}", path.display())))?;
        world.out.line("secure_join {");
        world.out.line("  rules {");
        for (name, value) in fields {
            world.out.line(format!("    {name:12} = {value}"));
        }
        world.out.line("  }");
        world.out.line("}");
        world.out.problem(format_args!(
            "Wrote the token for the clients to {}. Give the rule to all servers.",
            path.display()
        ));
        Ok(())
    }

    /// The digest of the CA that signs the servers now. Later CAs are vouched for by this one.
    fn pin(&self, world: &mut World) -> Result<[u8; 32], Failure> {
        let text = match self.file.clone() {
            Some(file) => Place { file }.read(world)?.ca_digest(),
            None => self.ca_digest.clone().unwrap_or_default(),
        };
        let digests = CaDigests::parse(&text)
            .map_err(|why| Failure::new(format!("Error: -ca-digest {why}")))?;
        Ok(digests.0.first().copied().unwrap_or_default())
    }

    /// The fields of the rule that are set, in the order in which they are printed.
    fn fields(&self, token: &JoinTokenText) -> Vec<(&'static str, Value)> {
        let digest = HEXLOWER.encode(&sha256(&token.secret));
        let mut fields = vec![
            ("group", json!(self.group)),
            ("token_digest", json!(format!("sha256:{digest}"))),
            ("machines", json!(self.machines)),
            ("networks", json!(self.networks)),
            ("services", json!(self.grants.services)),
            ("policies", json!(self.grants.policies)),
            ("dns", json!(self.grants.dns)),
        ];
        fields.retain(|(_, value)| ![Value::Null, json!([]), json!(false)].contains(value));
        fields
    }
}
