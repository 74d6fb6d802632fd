//! The `kv export` and `kv import` commands. They use the same JSON format as Consul.

use quorate_base::types::{Loose, decode};
use quorate_http::LockedKvJson;
use quorate_http::Seen;
use serde::Serialize;
use serde_json::Value;

use super::{PATH, one_key, read_data, without_slash};
use crate::cli::connect::{AgentOptions, ReadOptions, ServerOptions};
use crate::cli::{Failure, World};

/// Maximum input size for `kv import`, in bytes. This is ten times the size of a typical key-value
/// store.
const IMPORT_BYTES_MAX: u64 = 1 << 30;

/// A key in the exported JSON.
#[derive(Debug, Serialize)]
struct Entry {
    key: String,
    flags: u64,
    /// The value, in base64.
    value: String,
}

impl Entry {
    /// Reads an entry of `kv export`, or of a response of the API.
    fn read(entry: Value) -> Result<Self, Box<dyn std::error::Error>> {
        let mut entry = Loose::new(entry)?;
        if !entry.has("key") {
            return Err("missing field `key`".into());
        }
        let flags = entry.take("flags").map(serde_json::from_value);
        Ok(Self {
            key: entry.text("key")?,
            flags: flags.transpose()?.unwrap_or_default(),
            value: entry.text("value")?,
        })
    }
}

/// Print the keys below a prefix as JSON
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate kv export app/ >app.json")]
pub(in crate::cli) struct Export {
    /// The prefix; by default all keys are printed
    #[arg(value_name = "PREFIX")]
    args: Vec<String>,

    #[command(flatten)]
    read: ReadOptions,

    #[command(flatten)]
    agent: AgentOptions,
}

/// Import keys from the JSON that `kv export` prints
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  quorate kv import @app.json\n  \
                        quorate kv export app/ | quorate kv import -prefix=copy/ -")]
pub(in crate::cli) struct Import {
    /// The JSON itself, @FILE for the content of a file, or - for standard input
    #[arg(value_name = "DATA")]
    args: Vec<String>,

    /// Prefix to import the keys under
    #[arg(long, value_name = "PREFIX", default_value = "")]
    prefix: String,

    #[command(flatten)]
    server: ServerOptions,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Export {
    /// Prints the list of keys.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let prefix = one_key(&self.args)?;
        let client = self.agent.client(&world.env)?;
        let mut params = self.read.params();
        params.push(("recurse", ""));
        let found = client.find(PATH, prefix, &params).await;
        let found = found.and_then(|got| got.map(|got| got.json()).transpose());
        let found: Option<Vec<LockedKvJson>> =
            found.map_err(Failure::context("Error querying Consul agent"))?;
        let entries = found.unwrap_or_default().into_iter().map(|entry| Entry {
            key: entry.kv.key,
            flags: entry.kv.flags,
            value: entry.kv.value.unwrap_or_default(),
        });
        let entries: Vec<Entry> = entries.collect();
        let mut text = Vec::new();
        let indent = serde_json::ser::PrettyFormatter::with_indent(b"\t");
        let mut serializer = serde_json::Serializer::with_formatter(&mut text, indent);
        let written = entries.serialize(&mut serializer);
        written.map_err(Failure::context("Error exporting KV data"))?;
        world.out.raw_line(text);
        if Seen::so_far().may_hide() {
            return Err(Failure::new(
                "Error! The export may be incomplete, because ACLs can hide keys from this caller.",
            ));
        }
        Ok(())
    }
}

impl Import {
    /// Writes the keys one after another, and prints their names.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let data = match self.args.as_slice() {
            [] => return Err(Failure::new("Error! Missing DATA argument")),
            [data] => data,
            more => return Err(super::too_many("1", more.len())),
        };
        let text = text_of(&read_data(data, IMPORT_BYTES_MAX, world)?)
            .map_err(|why| Failure::new(format!("Error! {why}")))?;
        let wrong =
            |error: &dyn std::fmt::Display| Failure::new(format!("Cannot unmarshal data: {error}"));
        let entries: Option<Vec<Value>> = serde_json::from_str(&text).map_err(|error| {
            if data == "-" || data.starts_with(['@', '[', '{']) {
                wrong(&error)
            } else {
                wrong(&format_args!("{error}; to import a file, write @FILE"))
            }
        })?;
        let entries: Result<Vec<Entry>, _> =
            entries.into_iter().flatten().map(Entry::read).collect();
        let entries = entries.map_err(|error| wrong(&error))?;
        let client = self.agent.client(&world.env)?;
        for entry in entries {
            let value = decode::base64(&entry.value).map_err(|error| {
                Failure::new(format!(
                    "Error base 64 decoding value for key {}: {error}",
                    entry.key
                ))
            })?;
            let key = match self.prefix.trim_end_matches('/') {
                "" => entry.key,
                folder => format!("{folder}/{}", without_slash(&entry.key)),
            };
            let flags = entry.flags.to_string();
            let mut params = self.server.params();
            params.push(("flags", &flags));
            let written = client
                .put(PATH, without_slash(&key), &params, value.into())
                .await;
            written.map_err(|error| {
                Failure::new(format!("Error! Failed writing data for key {key}: {error}"))
            })?;
            world.out.line(format!("Imported: {key}"));
        }
        Ok(())
    }
}

fn text_of(bytes: &[u8]) -> Result<String, String> {
    if u64::try_from(bytes.len()) == Ok(IMPORT_BYTES_MAX) {
        return Err("The data is 1 GiB or larger; import it in parts".to_owned());
    }
    quorate_providers::internal::decode_text(bytes).map_err(|error| format!("The data {error}"))
}
