//! `kv get`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::keys::KvJson;
use quorate_http::Client;
use serde::de::DeserializeOwned;

use super::{KeyForm, PATH, missing_key, one_key};
use crate::cli::connect::ReadOptions;
use crate::cli::{Failure, World};

/// Width of the field name column in `-detailed` output: the longest name plus six spaces.
const NAME_WIDTH: usize = 17;

/// Read a key, or list all keys below a prefix
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  quorate kv get app/mode\n  quorate kv get -recurse app/\n  \
                        quorate kv get -keys -separator=/ app/"
)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an option of the command, and they combine"
)]
pub(in crate::cli) struct Get {
    /// The key, or a prefix with -recurse or -keys
    #[arg(value_name = "KEY_OR_PREFIX")]
    args: Vec<String>,

    /// Print values in base64
    #[arg(long)]
    base64: bool,

    /// Also print indexes and flags
    #[arg(long)]
    detailed: bool,

    /// List the keys below the prefix, without their values
    #[arg(long)]
    keys: bool,

    /// List all keys below the prefix with their values; with -keys, without them
    #[arg(long)]
    recurse: bool,

    /// With -keys alone, truncate each key after this separator and remove duplicates
    #[arg(long, value_name = "TEXT", default_value = "/")]
    separator: String,

    #[command(flatten)]
    form: KeyForm,

    #[command(flatten)]
    read: ReadOptions,
}

impl Get {
    /// Reads the requested keys and prints them. A request for one key fails if that key does not
    /// exist. Listing a prefix that has no keys is not an error.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let key = self.form.to_read(one_key(&self.args)?);
        if key.is_empty() && !self.recurse && !self.keys {
            return Err(missing_key());
        }
        let client = self.read.agent.client(&world.env)?;
        if self.keys && !self.recurse {
            return self.print_keys(key, &client, world).await;
        }
        let shape = self.recurse.then_some(("recurse", ""));
        let found: Option<Vec<KvJson>> = self.fetch(&client, key, shape).await?;
        let mut found = found.unwrap_or_default();
        found.retain(|entry| self.form.is_below(key, &entry.key));
        if self.recurse {
            return self.print_all(&found, world);
        }
        let Some(entry) = found.first() else {
            return Err(Failure::new(format!("Error! No key exists at: {key}")));
        };
        if self.detailed {
            self.print_detailed(entry, world)
        } else {
            world.out.raw_line(self.value(entry)?);
            Ok(())
        }
    }

    async fn fetch<'a, T: DeserializeOwned>(
        &'a self,
        client: &Client,
        key: &str,
        shape: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Option<T>, Failure> {
        let mut params = self.read.params();
        params.extend(shape);
        let found = client.find(PATH, key, &params).await;
        let read = found.and_then(|got| got.map(|got| got.json()).transpose());
        read.map_err(Failure::context("Error querying Consul agent"))
    }

    async fn print_keys(
        &self,
        prefix: &str,
        client: &Client,
        world: &mut World,
    ) -> Result<(), Failure> {
        let separator = Some(("separator", self.separator.as_str()));
        let separator = separator.filter(|(_, text)| !text.is_empty());
        let shape = [("keys", "")].into_iter().chain(separator);
        let keys: Option<Vec<String>> = self.fetch(client, prefix, shape).await?;
        let mut keys = keys.unwrap_or_default();
        keys.retain(|key| self.form.is_below(prefix, key));
        world.out.lines(keys);
        Ok(())
    }

    fn print_all(&self, entries: &[KvJson], world: &mut World) -> Result<(), Failure> {
        for (number, entry) in entries.iter().enumerate() {
            if self.detailed {
                if number > 0 {
                    world.out.line("");
                }
                self.print_detailed(entry, world)?;
            } else if self.keys {
                world.out.line(&entry.key);
            } else {
                world.out.raw(format!("{}:", entry.key));
                world.out.raw_line(self.value(entry)?);
            }
        }
        Ok(())
    }

    fn print_detailed(&self, entry: &KvJson, world: &mut World) -> Result<(), Failure> {
        let rows = [
            ("CreateIndex", entry.create_index.to_string()),
            ("Flags", entry.flags.to_string()),
            ("Key", entry.key.clone()),
            ("LockIndex", entry.lock_index.to_string()),
            ("ModifyIndex", entry.modify_index.to_string()),
            (
                "Session",
                entry.session.clone().unwrap_or_else(|| "-".to_owned()),
            ),
        ];
        for (name, text) in rows {
            world.out.line(format!("{name:<NAME_WIDTH$}{text}"));
        }
        if self.keys {
            world.out.line("");
        } else {
            world.out.raw(format!("{:<NAME_WIDTH$}", "Value"));
            world.out.raw_line(self.value(entry)?);
        }
        Ok(())
    }

    /// Returns the value of a KV entry for printing. The result is base64 if `-base64` was given,
    /// and the raw bytes otherwise.
    fn value(&self, entry: &KvJson) -> Result<Vec<u8>, Failure> {
        let encoded = entry.value.as_deref().unwrap_or_default();
        if self.base64 {
            return Ok(encoded.as_bytes().to_vec());
        }
        STANDARD.decode(encoded).map_err(|error| {
            Failure::new(format!("Error rendering KV pair {}: {error}", entry.key))
        })
    }
}
