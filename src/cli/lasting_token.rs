//! `secure-join lasting-token`: creates the token of a group of machines, and prints its rule. It needs
//! no agent.

use std::io::Read;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use quorate_base::host::open_regular;
use quorate_base::tls::sha256;
use quorate_base::types::JoinTokenText;
use quorate_config::{CaDigests, JoinRule, JoinSource, TokenRule};
use quorate_discovery::{Query, decode_text};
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

    /// The file for the token; one that exists is kept, and its rule is printed [default: NAME.token]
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
        let pin = self.pin(world)?;
        let default_path = || format!("{}.token", self.group).into();
        let path = self.out.clone().unwrap_or_else(default_path);
        let existing = path.exists().then(|| read_lasting(&path)).transpose()?;
        let token = existing.clone().unwrap_or_else(|| JoinTokenText {
            secret: rand::random(),
            pin,
        });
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
        let shown = path.display();
        let done = match existing {
            Some(kept) if kept.pin == pin => format!("Kept the token in {shown}."),
            Some(_) => format!(
                "Kept the token in {shown}, which was made for another CA. Unless the secret file \
                 has been rotated since, name a new file with -out."
            ),
            None => {
                save(&path, &(token.reveal() + "\n"), false)
                    .map_err(|error| Failure::new(format!("Error writing {shown}: {error}")))?;
                format!("Wrote the token for the clients to {shown}.")
            }
        };
        world.out.line("secure_join {");
        world.out.line("  rules {");
        for (name, value) in fields {
            world.out.line(format!("    {name:12} = {value}"));
        }
        world.out.line("  }");
        world.out.line("}");
        world
            .out
            .problem(format_args!("{done} Give the rule to all servers."));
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

fn read_lasting(path: &Path) -> Result<JoinTokenText, Failure> {
    let token = read_token(path).ok();
    token.filter(|token| !JoinTokenText::is_marked(&token.secret)).ok_or_else(|| {
        let path = path.display();
        Failure::new(format!("Error: {path} exists, and no lasting token can be read from it; name a new file with -out"))
    })
}

/// Reads a join token or a lasting token. The error continues a sentence that names the file.
pub(super) fn read_token(path: &Path) -> Result<JoinTokenText, String> {
    token_from(open_regular(path).map_err(|error| format!("cannot be read: {error}"))?)
}

pub(super) fn token_from(source: impl Read) -> Result<JoinTokenText, String> {
    /// A token has about 100 characters.
    const BYTES_MAX: u64 = 4096;
    let mut bytes = Vec::new();
    source
        .take(BYTES_MAX)
        .read_to_end(&mut bytes)
        .map_err(|error| format!("cannot be read: {error}"))?;
    if bytes.trim_ascii().is_empty() {
        return Err(
            "is empty; `quorate secure-join admit GROUP` on a server prints the token".to_owned(),
        );
    }
    decode_text(&bytes)
        .unwrap_or_default()
        .parse()
        .map_err(str::to_owned)
}
