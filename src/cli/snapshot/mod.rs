//! `snapshot`: saves the state of a cluster to a file, restores it, and shows what a file holds.

mod inspect;
mod save;

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use super::connect::{AgentOptions, ServerOptions};
use super::{Failure, World};

/// How much of a file is read, and uploaded, at a time. Large enough to make system calls cheap.
const BUFFER_BYTES: usize = 256 * 1024;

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
        let compressed = open(only(&self.files)?)?;
        let (client, params) = (self.agent.client(&world.env)?, self.server.params());
        let sent = client.stream("/v1/snapshot", &params, Some(compressed));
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

/// Opens a snapshot file, and checks that it can be read.
fn open(path: &Path) -> Result<BufReader<File>, Failure> {
    let opened = File::open(path).and_then(|file| {
        let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
        file.fill_buf()?;
        Ok(file)
    });
    opened.map_err(|error| {
        let path = path.display();
        Failure::new(format!("Error opening snapshot file: {path}: {error}"))
    })
}
