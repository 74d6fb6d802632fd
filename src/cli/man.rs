//! `man`: writes the manual pages, from the same texts as `-help`.

use std::fs;
use std::path::PathBuf;

use super::Failure;

/// Write a manual page for each command into a directory
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate man ~/.local/share/man/man1")]
pub(super) struct Man {
    /// The directory, which is created if necessary
    directory: PathBuf,
}

impl Man {
    pub(super) fn run(&self, root: clap::Command) -> Result<(), Failure> {
        let dir = &self.directory;
        let written = fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(root, dir));
        written
            .map_err(|error| Failure::new(format!("Error writing to {}: {error}", dir.display())))
    }
}
