//! `snapshot`: saves the state of a cluster to a file, restores it, and shows what a file holds.

mod inspect;
mod save;

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::connect::{AgentOptions, ServerOptions};
use super::{Failure, World};
use crate::http::ARCHIVE_BYTES_MAX;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Snapshot {
    Save(save::Save),
    Restore(Restore),
    Inspect(inspect::Inspect),
}

impl Snapshot {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Save(save) => save.run(world).await,
            Self::Restore(restore) => restore.run(world).await,
            Self::Inspect(inspect) => inspect.run(world),
        }
    }
}

/// Replace the state of the cluster with a snapshot
///
/// Everything that was written after the snapshot is lost.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate snapshot restore backup.snap")]
pub(super) struct Restore {
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    #[command(flatten)]
    server: ServerOptions,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Restore {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let compressed = read(only(&self.files)?)?;
        let (client, params) = (self.agent.client(&world.env)?, self.server.params());
        let sent = client.stream("/v1/snapshot", &params, Some(compressed.into()));
        sent.await
            .map_err(Failure::context("Error restoring snapshot"))?;
        world.out.line("Restored snapshot");
        Ok(())
    }
}

/// The FILE argument. Fails unless exactly one was given.
fn only(files: &[PathBuf]) -> Result<&Path, Failure> {
    match files {
        [] => Err(Failure::new("Missing FILE argument")),
        [file] => Ok(file),
        _ => Err(Failure::new(format!(
            "Too many arguments (expected 1, got {})",
            files.len()
        ))),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let limit = u64::try_from(ARCHIVE_BYTES_MAX + 1).unwrap_or(u64::MAX);
    let mut compressed = Vec::new();
    let why = match File::open(path).and_then(|file| file.take(limit).read_to_end(&mut compressed))
    {
        Ok(len) if len <= ARCHIVE_BYTES_MAX => return Ok(compressed),
        Ok(_) => format!("it exceeds {ARCHIVE_BYTES_MAX} bytes"),
        Err(error) => error.to_string(),
    };
    let path = path.display();
    Err(Failure::new(format!(
        "Error opening snapshot file: {path}: {why}"
    )))
}
