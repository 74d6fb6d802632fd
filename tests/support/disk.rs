//! Injects disk errors into one agent with a preloaded library that overrides libc functions.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{World, preload};

/// The system's error for a failed call.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Errno {
    /// EPERM.
    NotPermitted,
    /// EIO.
    Io,
    /// ENOSPC.
    Full,
    /// EROFS.
    ReadOnly,
}

impl Errno {
    /// The number of the error on Linux.
    const fn number(self) -> u8 {
        match self {
            Self::NotPermitted => 1,
            Self::Io => 5,
            Self::Full => 28,
            Self::ReadOnly => 30,
        }
    }
}

/// Disk errors that a test switches on and off while agents run.
#[derive(Debug)]
pub(crate) struct FaultyDisk {
    library: PathBuf,
    faults: PathBuf,
}

impl FaultyDisk {
    /// Compiles the library. There are no errors yet.
    pub(crate) fn new(world: &World) -> Self {
        Self {
            library: preload::compile(world, "faulty_disk"),
            faults: world.path("faults"),
        }
    }

    /// The environment of an agent with these errors.
    pub(crate) fn env(&self) -> Vec<(String, String)> {
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        vec![
            (preload::VARIABLE.to_owned(), text(&self.library)),
            ("QUORATE_FAULTS".to_owned(), text(&self.faults)),
        ]
    }

    /// From now on, calls of a class (`write`, `short`, `sync`, `remove`, `open`, `link`) fail on files
    /// whose path contains `part`. Replaces the previous error.
    pub(crate) fn fail(&self, class: &str, errno: Errno, part: &str) {
        self.set(&format!("{class} {} {part}\n", errno.number()));
    }

    /// From now on, each fsync of a file whose path contains `part` takes `time` longer. Replaces
    /// the previous error.
    pub(crate) fn delay_syncs(&self, time: Duration, part: &str) {
        self.set(&format!("slow {} {part}\n", time.as_millis()));
    }

    fn set(&self, line: &str) {
        let beside = self.faults.with_extension("new");
        std::fs::write(&beside, line).unwrap();
        std::fs::rename(&beside, &self.faults).unwrap();
    }

    /// From now on, no call fails.
    pub(crate) fn mend(&self) {
        std::fs::remove_file(&self.faults).unwrap();
    }
}
