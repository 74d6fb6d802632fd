//! `snapshot`: saves the state of a cluster to a file or a store, restores it, and shows what a
//! snapshot holds.

mod drill;
mod inspect;
mod save;
mod stored;

use std::fs::File;
use std::io::{BufRead as _, BufReader, Seek as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::connect::ServerOptions;
use super::progress::reporting;
use super::{Failure, World};

/// How much of a file is read, and uploaded, at a time. Large enough to make system calls cheap.
const BUFFER_BYTES: usize = 256 * 1024;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Snapshot {
    Save(save::Save),
    Restore(Restore),
    Inspect(inspect::Inspect),
    List(stored::List),
    Drill(drill::Drill),
}

impl Snapshot {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Save(save) => save.run(world).await,
            Self::Restore(restore) => restore.run(world).await,
            Self::Inspect(inspect) => inspect.run(world).await,
            Self::Drill(drill) => drill.run(world).await,
            Self::List(list) => list.run(world).await,
        }
    }
}

/// Replace the state of the cluster with a snapshot
///
/// Everything that was written after the snapshot is lost, except that the cluster which saved it
/// keeps its current ACL objects and enrolled nodes. The snapshot may also be one that Consul saved;
/// the command then shows what was imported and what was not.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate snapshot restore backup.snap")]
pub(super) struct Restore {
    /// A file, the URL of a backup, or a `backup.url` for its newest backup
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    #[command(flatten)]
    keys: stored::KeyOptions,

    /// Also set the ACL objects back, which revives every token that was deleted since
    #[arg(long)]
    acls: bool,

    #[command(flatten)]
    server: ServerOptions,
}

impl Restore {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let given = only(&self.files)?;
        let (client, mut params) = (self.server.agent.client(&world.env)?, self.server.params());
        let mut datacenter = params.first().map(|(_, name)| (*name).to_owned());
        if datacenter.is_none() && stored::location(given)?.is_some() {
            datacenter = Some(own_datacenter(&client).await?);
        }
        let compressed = fetch(given, datacenter.as_deref(), &self.keys, world).await?;
        params.extend(self.acls.then_some(("acls", "")));
        upload(&client, &params, compressed, world).await
    }
}

/// Replaces the state of the cluster with a snapshot.
pub(super) async fn upload(
    client: &quorate_http::Client,
    params: &[(&str, &str)],
    compressed: BufReader<File>,
    world: &mut World,
) -> Result<(), Failure> {
    // A duplicate shares the position in the file, and so shows how much was uploaded.
    let file = compressed.get_ref().try_clone().ok();
    let sent = client.stream("/v1/snapshot", params, Some(compressed));
    let answer = reporting(&mut world.out, sent, |time| progress(file.as_ref(), time)).await;
    let mut answer = answer.map_err(Failure::context("Error restoring snapshot"))?;
    let mut report = Vec::new();
    // The restore has succeeded, even if the report is cut off.
    while let Ok(Some(chunk)) = answer.next().await {
        report.extend(chunk);
    }
    for line in String::from_utf8_lossy(&report).lines() {
        world.out.line(line);
    }
    world.out.line("Restored snapshot");
    if let Some(warning) = answer.warning() {
        world.out.problem(warning);
    }
    Ok(())
}

/// The agent's datacenter. A URL may have the backups of others too.
async fn own_datacenter(client: &quorate_http::Client) -> Result<String, Failure> {
    let own = client.get_json("/v1/agent/self", &[]).await;
    let own: serde_json::Value = own.map_err(Failure::context("Error restoring snapshot"))?;
    let name = own.pointer("/Config/Datacenter").and_then(|it| it.as_str());
    Ok(name.unwrap_or_default().to_owned())
}

/// Says how far a restore has come. The position in a pipe is unknown.
fn progress(file: Option<&File>, elapsed: Duration) -> String {
    let stage = match file.and_then(position) {
        Some((sent, all)) if sent < all => {
            format!("uploaded {} of {} MiB", sent >> 20, all >> 20)
        }
        Some(_) => "uploaded; the agent verifies the snapshot and sends it to the servers".into(),
        None => "uploading and restoring".into(),
    };
    format!("Restoring for {} s: {stage}", elapsed.as_secs())
}

/// How many bytes of a file have been read, and how many it has.
fn position(mut file: &File) -> Option<(u64, u64)> {
    Some((file.stream_position().ok()?, file.metadata().ok()?.len()))
}

/// The FILE argument. Fails unless exactly one was given.
fn only(files: &[PathBuf]) -> Result<&Path, Failure> {
    match files {
        [] => Err(Failure::new("Missing FILE argument")),
        [file] => Ok(file),
        _ => Err(super::kv::too_many("1", files.len())),
    }
}

/// Opens a snapshot file, or downloads the backup at a URL.
async fn fetch(
    argument: &Path,
    datacenter: Option<&str>,
    keys: &stored::KeyOptions,
    world: &mut World,
) -> Result<BufReader<File>, Failure> {
    let Some(location) = stored::location(argument)? else {
        return open(argument);
    };
    let keys = keys.read(world)?;
    let file = Box::pin(stored::download(
        location,
        datacenter,
        &keys,
        &mut world.out,
    ))
    .await?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, file))
}

/// Opens a snapshot file, and checks that it can be read.
pub(super) fn open(path: &Path) -> Result<BufReader<File>, Failure> {
    let opened = File::open(path).and_then(|file| {
        let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
        if file.fill_buf()?.starts_with(quorate_backup::bucket::MAGIC) {
            let url = format!("file://{}", std::path::absolute(path)?.display());
            let advice = format!("it is an encrypted backup; give it as {url}, with its key");
            return Err(std::io::Error::other(advice));
        }
        Ok(file)
    });
    opened.map_err(|error| {
        let path = path.display();
        Failure::new(format!("Error opening snapshot file: {path}: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use std::io::SeekFrom;

    use super::*;
    use crate::cli::progress::PROGRESS_INTERVAL;

    #[test]
    fn progress_follows_the_position_in_the_file() {
        let mut file = tempfile::tempfile().unwrap();
        file.set_len(3 << 20).unwrap();
        for (mib, stage) in [
            (1, "uploaded 1 of 3 MiB"),
            (3, "uploaded; the agent verifies"),
        ] {
            file.seek(SeekFrom::Start(mib << 20)).unwrap();
            let line = progress(Some(&file), PROGRESS_INTERVAL);
            assert!(
                line.starts_with(&format!("Restoring for 5 s: {stage}")),
                "{line}"
            );
        }
    }
}
