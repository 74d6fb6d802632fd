//! `kv put`.

use quorate_base::types::decode;
use quorate_config::WRITE_BYTES_MAX;

use super::{KeyForm, PATH, is_done, is_refusal, missing_key, too_many};
use crate::cli::connect::ServerOptions;
use crate::cli::values::read_data;
use crate::cli::{Failure, World};

/// Write a key
///
/// DATA is the value itself, @FILE for the content of a file, or - for standard input. If it is
/// omitted, the value is empty.
#[derive(Debug, clap::Args)]
#[command(override_usage = "quorate kv put [OPTIONS] <KEY> [DATA]")]
#[command(after_help = "Examples:\n  quorate kv put app/mode blue\n  \
                        quorate kv put app/license @license.txt\n  \
                        quorate kv put -cas -modify-index=171 app/mode green")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(in crate::cli) struct Put {
    /// The key, then its value
    #[arg(value_name = "KEY [DATA]")]
    args: Vec<String>,

    /// The data is base64; decode it before writing
    #[arg(long)]
    base64: bool,

    /// Write only if the key's modify index still equals -modify-index; with 0, only if the key
    /// does not exist
    #[arg(long)]
    cas: bool,

    /// A number to store with the value
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    flags: u64,

    /// The key's modify index, for -cas
    #[arg(long, value_name = "INDEX", default_value_t = 0)]
    modify_index: u64,

    /// Write only if the session given in -session can lock the key
    #[arg(long, conflicts_with_all = ["release", "cas"])]
    acquire: bool,

    /// Unlock the key, if the session given in -session holds it
    #[arg(long, conflicts_with = "cas")]
    release: bool,

    /// ID of a session, for -acquire and -release
    #[arg(long, value_name = "ID")]
    session: Option<String>,

    #[command(flatten)]
    form: KeyForm,

    #[command(flatten)]
    server: ServerOptions,
}

impl Put {
    /// Writes the key and prints the result.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let (key, data) = match self.args.as_slice() {
            [] => return Err(missing_key()),
            [key] => (key, ""),
            [key, data] => (key, data.as_str()),
            more => return Err(too_many("1 or 2", more.len())),
        };
        self.form.check_change(key)?;
        let session = self.session.as_deref().unwrap_or_default();
        let locking = self
            .acquire
            .then_some("acquire")
            .or_else(|| self.release.then_some("release"));
        if locking.is_some() && session.is_empty() {
            let text = "Error! Missing -session (required with -acquire and -release)";
            return Err(Failure::new(text));
        }
        // Input is truncated at `limit`, which leaves room for base64 with line breaks.
        let limit = WRITE_BYTES_MAX * 2;
        let mut value = read_data(data, u64::try_from(limit).unwrap_or(u64::MAX), world)?;
        // Truncated input is not decoded. It stays too large, so the agent rejects it.
        if self.base64 && value.len() < limit {
            value = decode::base64(&String::from_utf8_lossy(&value))
                .map_err(Failure::context("Error! Cannot base 64 decode data"))?;
        }
        let client = self.server.agent.client(&world.env)?;
        let (index, flags) = (self.modify_index.to_string(), self.flags.to_string());
        let mut params = self.server.params();
        params.extend(self.cas.then_some(("cas", index.as_str())));
        params.extend((self.flags != 0).then_some(("flags", flags.as_str())));
        params.extend(locking.map(|verb| (verb, session)));
        let answer = client.put(PATH, key, &params, value.into()).await;
        let is_written = is_done(answer).map_err(|error| {
            Failure::new(if self.cas && is_refusal(&error) {
                format!("Error! Did not write to {key}: {error}")
            } else {
                format!("Error! Failed writing data: {error}")
            })
        })?;
        let outcome = match (locking, is_written) {
            (None, true) => Ok(format!("Data written to: {key}")),
            (None, false) => Err(format!("Did not write to {key}: {}", self.why_not())),
            (Some(verb), true) => Ok(format!("Lock {verb}d on: {key}")),
            (Some(verb), false) => Err(format!("Did not {verb} lock")),
        };
        let done = outcome.map_err(|why| Failure::new(format!("Error! {why}")))?;
        world.out.line(format!("Success! {done}"));
        Ok(())
    }

    const fn why_not(&self) -> &'static str {
        if self.modify_index == 0 {
            "CAS performed with index=0 and key already exists."
        } else {
            "CAS failed"
        }
    }
}
