//! Log destinations: standard output, and optionally a file and syslog.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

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
}

/// Writes one line to every output.
#[derive(Debug)]
pub struct LineWriter<'a> {
    outputs: &'a Outputs,
    level: Level,
}

impl<'a> MakeWriter<'a> for Outputs {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter {
            outputs: self,
            level: Level::Info,
        }
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> LineWriter<'a> {
        LineWriter {
            outputs: self,
            level: (*meta.level()).into(),
        }
    }
}

impl Write for LineWriter<'_> {
    /// Writes a log line to every output. A failing output does not affect the others.
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        let printed = io::stdout().write_all(buf);
        if let Some(file) = &self.outputs.file {
            let mut file = lock(file);
            drop(file.write_line(buf));
        }
        if let Some(syslog) = &self.outputs.syslog {
            let mut syslog = lock(syslog);
            syslog.send(self.level, buf);
        }
        printed.map(|()| buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}
