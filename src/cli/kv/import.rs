//! `kv import`: writes the keys of an export, in its order.
//!
//! The data is read twice, because a mistake at its end must import nothing. It may be larger than
//! the memory, so what cannot be read again goes to a temporary file.

use std::fs::File;
use std::io::{self, Read, Seek as _, Write};

use bytes::Bytes;
use data_encoding::BASE64;
use quorate_base::types::decode;
use quorate_http::Client;
use serde_json::{Value, json};
use tempfile::SpooledTempFile;

use super::entries::{self, Entry};
use super::{KeyForm, PATH};
use crate::cli::connect::ServerOptions;
use crate::cli::out::Out;
use crate::cli::progress::Progress;
use crate::cli::values::filled;
use crate::cli::{Failure, World};

/// The copy of a pipe stays in memory up to this size.
const COPY_IN_MEMORY_MAX: usize = 32 << 20;

/// Import keys from the JSON that `kv export` prints
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  quorate kv import @app.json\n  \
                        quorate kv export app/ | quorate kv import -prefix=copy/ -")]
pub(in crate::cli) struct Import {
    /// The JSON itself, @FILE for the content of a file, or - for standard input
    #[arg(value_name = "DATA")]
    args: Vec<String>,

    /// Prefix to import the keys under
    #[arg(long, value_name = "PREFIX", value_parser = filled)]
    prefix: Option<String>,

    #[command(flatten)]
    form: KeyForm,

    #[command(flatten)]
    server: ServerOptions,
}

/// A key as it is written.
struct Key {
    name: String,
    flags: u64,
    value: Bytes,
}

impl Import {
    /// Writes the keys, and prints their names.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let data = match self.args.as_slice() {
            [] => return Err(Failure::new("Error! Missing DATA argument")),
            [data] => data,
            more => return Err(super::too_many("1", more.len())),
        };
        self.form
            .check_change(self.prefix.as_deref().unwrap_or_default())?;
        let mut batches =
            entries::Batches::read(checked(data, world)?, 2 * entries::BATCH_BYTES_MAX);
        let client = self.server.agent.client(&world.env)?;
        while let Some(batch) = batches.next().await {
            let keys =
                batch.and_then(|batch| batch.into_iter().map(|entry| self.key(entry)).collect());
            let keys: Vec<Key> = keys.map_err(malformed)?;
            // Single writes tell which key is refused, and also work where transactions are blocked.
            let are_written = keys.len() > 1 && self.write_together(&client, &keys).await;
            for key in keys {
                if !are_written {
                    self.write_alone(&client, &key).await?;
                }
                world.out.line(format!("Imported: {}", key.name));
            }
        }
        Ok(())
    }

    fn key(&self, entry: Entry) -> Result<Key, String> {
        Ok(Key {
            value: value_of(&entry)?.into(),
            flags: entry.flags,
            name: match &self.prefix {
                Some(folder) => format!("{}/{}", folder.trim_end_matches('/'), entry.key),
                None => entry.key,
            },
        })
    }

    /// Writes keys in one transaction, and returns whether that has worked.
    async fn write_together(&self, client: &Client, keys: &[Key]) -> bool {
        let set = |key: &Key| {
            let value = BASE64.encode(&key.value);
            json!({"KV": {"Verb": "set", "Key": key.name, "Flags": key.flags, "Value": value}})
        };
        let body = keys.iter().map(set).collect::<Value>().to_string();
        let params = self.server.params();
        client
            .put("/v1/txn", "", &params, body.into())
            .await
            .is_ok()
    }

    async fn write_alone(&self, client: &Client, key: &Key) -> Result<(), Failure> {
        let (name, flags) = (&key.name, key.flags.to_string());
        let mut params = self.server.params();
        params.push(("flags", &flags));
        let sent = client.put(PATH, name, &params, key.value.clone());
        let failed = format!("Error! Failed writing data for key {name}");
        sent.await.map(drop).map_err(Failure::context(&failed))
    }
}

fn value_of(entry: &Entry) -> Result<Vec<u8>, String> {
    let key = &entry.key;
    decode::base64(&entry.value)
        .map_err(|error| format!("the value of the key {key} is no base64: {error}"))
}

fn malformed(why: impl std::fmt::Display) -> Failure {
    Failure::new(format!("Cannot unmarshal data: {why}"))
}

/// Checks all entries of the DATA argument, and returns a reader at its start.
fn checked(data: &str, world: &mut World) -> Result<Box<dyn Read + Send>, Failure> {
    let Some(path) = data.strip_prefix('@') else {
        if data == "-" {
            return checked_copy(&mut world.stdin, &mut world.out);
        }
        let hint = if data.starts_with(['[', '{']) {
            ""
        } else {
            "; to import a file, write @FILE"
        };
        check(data.as_bytes(), &mut world.out).map_err(|why| malformed(why + hint))?;
        return Ok(Box::new(io::Cursor::new(data.to_owned())));
    };
    let unreadable = |error| Failure::new(format!("Error! Failed to read file {path}: {error}"));
    let mut file = File::open(path).map_err(unreadable)?;
    if !file.metadata().map_err(unreadable)?.is_file() {
        return checked_copy(file, &mut world.out);
    }
    check(&file, &mut world.out).map_err(malformed)?;
    file.rewind().map_err(unreadable)?;
    Ok(Box::new(file))
}

fn checked_copy(from: impl Read, out: &mut Out) -> Result<Box<dyn Read + Send>, Failure> {
    let mut copy = SpooledTempFile::new(COPY_IN_MEMORY_MAX);
    let to = &mut copy;
    check(Copying { from, to }, out).map_err(malformed)?;
    copy.rewind().map_err(malformed)?;
    Ok(Box::new(copy))
}

fn check(from: impl Read, out: &mut Out) -> Result<(), String> {
    let (mut count, mut progress) = (0_usize, Progress::new());
    entries::for_each(from, |entry| {
        count += 1;
        progress.report(out, format_args!("Checked {count} keys so far"));
        value_of(&entry).map(drop)
    })
}

/// Writes what it reads.
struct Copying<R, W> {
    from: R,
    to: W,
}

impl<R: Read, W: Write> Read for Copying<R, W> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let count = self.from.read(buf)?;
        let copied = self.to.write_all(buf.get(..count).unwrap_or_default());
        copied.map(|()| count).map_err(|error| {
            io::Error::other(format!(
                "cannot keep a copy in the temporary folder (TMPDIR): {error}"
            ))
        })
    }
}
