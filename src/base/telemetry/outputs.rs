//! Log destinations: standard output, and optionally a file and syslog.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::Level;
use super::file::{LogFile, Rotation};
use super::syslog::{Facility, Syslog};
use crate::host::lock;

/// Log destinations in addition to standard output.
#[derive(Debug, Default)]
pub struct Outputs {
    file: Option<Mutex<LogFile>>,
    syslog: Option<Mutex<Syslog>>,
}

/// A log file that cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("failed to open the log file {}", path.display())]
pub struct LogFileError {
    path: PathBuf,
    source: io::Error,
}

impl Outputs {
    /// Adds a log file as an output. If there are more old log files than `rotation` allows,
    /// deletes the oldest.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn with_file(self, path: &Path, rotation: Rotation) -> Result<Self, LogFileError> {
        let file = LogFile::open(path, rotation).map_err(|source| LogFileError {
            path: path.to_owned(),
            source,
        })?;
        Ok(Self {
            file: Some(Mutex::new(file)),
            ..self
        })
    }

    /// Adds syslog as an output. It receives lines only while a syslog daemon is listening.
    #[must_use]
    pub fn with_syslog(self, facility: Facility) -> Self {
        Self {
            syslog: Some(Mutex::new(Syslog::new(facility))),
            ..self
        }
    }

    /// Writes a log line to every output. A failing output does not affect the others, and there is
    /// nowhere to report its failure.
    pub(super) fn write(&self, level: Level, line: &[u8]) {
        drop(io::stdout().write_all(line));
        if let Some(file) = &self.file {
            drop(lock(file).write_line(line));
        }
        if let Some(syslog) = &self.syslog {
            lock(syslog).send(level, line);
        }
    }
}
