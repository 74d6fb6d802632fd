//! `snapshot drill`: opens a backup in this process, so that nothing listens with its secrets.

use std::fs::File;
use std::io::{self, BufReader, Seek as _};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::host::run_blocking;
use quorate_http::Client;
use quorate_http::archive::load_without_keys;
use quorate_state::{Answer, Query};
use serde_json::json;

use super::stored::{self, KeyOptions};
use crate::cli::connect::AgentOptions;
use crate::cli::progress::reporting;
use crate::cli::{Failure, World};

/// Prove that the newest backup opens, and say what it holds
///
/// On a server it needs no argument. Give a URL and -secret-file to try your own copy of the key.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  quorate snapshot drill\n  quorate snapshot drill -export=shop/"
)]
pub(in crate::cli) struct Drill {
    /// A file, the URL of a backup, or a `backup.url` [default: the server's newest backup]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// Print the backup's keys with this prefix, for `kv import`
    #[arg(long, value_name = "PREFIX")]
    export: Option<String>,

    #[command(flatten)]
    keys: KeyOptions,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Drill {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let url = self
            .file
            .as_ref()
            .and_then(|file| file.to_str())
            .filter(|text| text.contains("://"));
        let compressed = match &self.file {
            Some(file) if url.is_none() || self.keys.are_given() => {
                super::fetch(file, None, &self.keys, world).await?
            }
            None if self.keys.are_given() => {
                return Err(Failure::new(
                    "Error: to try that key, also give the servers' backup.url",
                ));
            }
            _ => Box::pin(from_server(&self.agent.client(&world.env)?, url, world)).await?,
        };
        let (prefix, mut count, mut exported) = (self.export.clone(), 0_usize, Vec::new());
        let reading = run_blocking(move || {
            let archive = load_without_keys(compressed, usize::MAX, &mut |entry| {
                count += 1;
                if prefix
                    .as_ref()
                    .is_some_and(|prefix| entry.key.starts_with(prefix.as_str()))
                {
                    let value = STANDARD.encode(&entry.value);
                    exported.push(json!({"key": entry.key, "flags": entry.flags, "value": value}));
                }
                Ok(())
            })?;
            Ok((archive, count, exported))
        });
        let progress = |time: std::time::Duration| format!("Reading for {} s", time.as_secs());
        let read = reporting(&mut world.out, reading, progress).await;
        let read = read.unwrap_or_else(|| Err(io::Error::from(io::ErrorKind::Interrupted)));
        let (archive, keys, exported) =
            read.map_err(Failure::context("Error reading the backup"))?;
        let services = match archive.state.0.answer(&Query::ServiceNames) {
            Answer::Services(services) => services.len(),
            _ => 0,
        };
        let index = archive.meta.index;
        let summary =
            format!("The backup opens. Index: {index}, keys: {keys}, services: {services}");
        match self.export {
            None => world.out.line(summary),
            Some(prefix) if exported.is_empty() => {
                return Err(Failure::new(format!(
                    "Error: the backup has no key that begins with {prefix:?}"
                )));
            }
            Some(_) => {
                world.out.problem(summary);
                world.out.line(format!("{:#}", json!(exported)));
            }
        }
        Ok(())
    }
}

/// Lets the server decrypt the backup at `url`, or else its newest.
async fn from_server(
    client: &Client,
    url: Option<&str>,
    world: &mut World,
) -> Result<BufReader<File>, Failure> {
    let all = stored::list_at_server(client).await?;
    let wanted = all
        .iter()
        .rfind(|backup| url.map_or(!backup.replaced, |url| backup.url == url));
    let wanted = wanted.ok_or_else(|| {
        Failure::new("Error: the server's store has no such backup; for another URL, give -secret-file or -key-file")
    })?;
    world.out.problem(format!(
        "Reading {}, stored at {}",
        wanted.url, wanted.stored
    ));
    let download = async {
        let body = client
            .stream(stored::AT_SERVER, &[("url", &wanted.url)], None)
            .await;
        let (body, mut file) = (body.map_err(io::Error::other)?, tempfile::tempfile()?);
        body.copy_to(&mut file).await?;
        file.rewind()
            .map(|()| BufReader::with_capacity(super::BUFFER_BYTES, file))
    };
    download
        .await
        .map_err(Failure::context("Error reading the backup"))
}
