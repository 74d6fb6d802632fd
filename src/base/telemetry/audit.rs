//! The audit log: a file of JSON lines that a thread of its own writes and rotates.
//!
//! Nobody waits for that thread. While its disk is slow or fails, lines are dropped and counted.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::file::{LogFile, Rotation};
use super::{rfc3339, series};
use crate::host::{Host as _, Real, lock};

/// How many bytes may wait for the disk: the lines of about 40,000 writes.
const BACKLOG_BYTES_MAX: usize = 8 << 20;
/// The most lines that are written at once.
const BATCH_MAX: usize = 1_024;
/// The pause after a write. Without it a busy server would wake the thread for nearly every line.
const BATCH_PAUSE: Duration = Duration::from_millis(10);
/// A write that takes this long is reported, although no line is dropped yet.
const WRITE_TIME_MAX: Duration = Duration::from_secs(10);

/// In this time, refusals may fill a quarter of the files that the rotation keeps. A caller needs no
/// right to be refused, and could otherwise push the record of all writes out of them.
const REFUSALS_PERIOD: Duration = Duration::from_hours(24);

/// Where the audit log goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditSink {
    pub path: PathBuf,
    pub rotation: Rotation,
}

/// The sending side of the audit log. Dropping it ends the thread, after the last line.
#[derive(Debug)]
pub struct AuditLog {
    lines: Sender<Vec<u8>>,
    backlog: Arc<Backlog>,
    /// How many bytes refusals may take in a period; `None` if no size deletes a file.
    refusals_max: Option<usize>,
    /// When the period began, and how many bytes they have taken since.
    refusals: Mutex<(Instant, usize)>,
}

#[derive(Debug, Default)]
struct Backlog {
    bytes: AtomicUsize,
    /// How many lines were dropped since the file last said so.
    dropped: AtomicUsize,
    /// Why a line was last dropped, and when.
    trouble: Mutex<Option<(String, Instant)>>,
    /// When the write began that is in progress.
    writing_since: Mutex<Option<Instant>>,
}

impl Backlog {
    fn drop_lines(&self, count: usize, why: String) {
        (0..count).for_each(|_| series::AUDIT_DROPPED.count());
        self.dropped.fetch_add(count, Ordering::Relaxed);
        *lock(&self.trouble) = Some((why, Instant::now()));
    }
}

impl AuditLog {
    /// Starts the thread. It opens the file, and tries again with each line if that fails.
    pub fn start(sink: AuditSink) -> Self {
        let ((lines, queued), backlog) = (channel(), Arc::<Backlog>::default());
        let shared = Arc::clone(&backlog);
        let file_bytes = usize::try_from(sink.rotation.max_bytes).unwrap_or(usize::MAX);
        let kept = sink.rotation.kept.filter(|_| file_bytes > 0);
        let thread = std::thread::Builder::new().name("audit".into());
        // Without the thread, each line is reported as dropped.
        drop(thread.spawn(move || drain(&sink, &queued, &shared)));
        Self {
            lines,
            backlog,
            refusals_max: kept.map(|files| file_bytes.saturating_mul(files) / 4),
            refusals: (Instant::now(), 0).into(),
        }
    }

    /// Queues one line.
    pub fn write(&self, entry: &impl Serialize) {
        self.queue(line_of(entry), BACKLOG_BYTES_MAX);
    }

    /// Queues one line, unless it would take the room of writes in the queue or in the files.
    pub fn write_refusal(&self, entry: &impl Serialize) {
        let (line, mut taken) = (line_of(entry), lock(&self.refusals));
        if taken.0.elapsed() >= REFUSALS_PERIOD {
            *taken = (Instant::now(), 0);
        }
        if self.refusals_max.is_some_and(|most| taken.1 >= most) {
            let why =
                "requests that were refused, or need no right, have used up their room for a day";
            return self.backlog.drop_lines(1, why.to_owned());
        }
        taken.1 = taken.1.saturating_add(line.len());
        drop(taken);
        self.queue(line, BACKLOG_BYTES_MAX / 2);
    }

    fn queue(&self, line: Vec<u8>, backlog_max: usize) {
        let (bytes, length) = (&self.backlog.bytes, line.len());
        if bytes.fetch_add(length, Ordering::Relaxed) > backlog_max
            || self.lines.send(line).is_err()
        {
            bytes.fetch_sub(length, Ordering::Relaxed);
            self.backlog
                .drop_lines(1, "its disk does not keep up".to_owned());
        }
    }

    /// Why lines were dropped `within` this time, or will be.
    pub fn trouble(&self, within: Duration) -> Option<String> {
        if lock(&self.backlog.writing_since).is_some_and(|it| it.elapsed() > WRITE_TIME_MAX) {
            return Some("its disk does not answer".to_owned());
        }
        let (why, at) = lock(&self.backlog.trouble).clone()?;
        (at.elapsed() < within).then_some(why)
    }
}

/// JSON escapes control characters, so no text in an entry can begin another line.
fn line_of(entry: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(entry).unwrap_or_default();
    line.push(b'\n');
    line
}

fn drain(sink: &AuditSink, queued: &Receiver<Vec<u8>>, backlog: &Backlog) {
    let mut file = None;
    let failed = |error| format!("{} cannot be written: {error}", sink.path.display());
    let mut write = |text: &[u8]| {
        *lock(&backlog.writing_since) = Some(Instant::now());
        let written = append(&mut file, sink, text);
        *lock(&backlog.writing_since) = None;
        written
    };
    if let Err(error) = write(b"") {
        backlog.drop_lines(0, failed(error));
    }
    for first in queued {
        let lines: Vec<_> = [first]
            .into_iter()
            .chain(queued.try_iter().take(BATCH_MAX - 1))
            .collect();
        let (mut text, dropped) = (lines.concat(), backlog.dropped.swap(0, Ordering::Relaxed));
        backlog.bytes.fetch_sub(text.len(), Ordering::Relaxed);
        if dropped > 0 {
            let time = rfc3339(Real.now_ms());
            let line =
                format!(r#"{{"time":"{time}","operation":"audit.dropped","lines":{dropped}}}"#);
            text.extend(line.bytes().chain(*b"\n"));
        }
        if let Err(error) = write(&text) {
            backlog.dropped.fetch_add(dropped, Ordering::Relaxed);
            backlog.drop_lines(lines.len(), failed(error));
        }
        if lines.len() < BATCH_MAX {
            #[expect(clippy::disallowed_methods, reason = "this thread is no worker")]
            std::thread::sleep(BATCH_PAUSE);
        }
    }
}

fn append(file: &mut Option<LogFile>, sink: &AuditSink, text: &[u8]) -> io::Result<()> {
    // A file that was deleted, moved or replaced would take the lines with it.
    let mut open = if let Some(open) = file.take().filter(LogFile::is_at_path) {
        open
    } else {
        let folder = sink.path.parent().unwrap_or_else(|| Path::new(""));
        // If a file is in the folder's place, opening names that cause better.
        if !folder.exists() {
            std::fs::create_dir_all(folder)?;
        }
        LogFile::open(&sink.path, sink.rotation)?
    };
    open.write_line(text)?;
    *file = Some(open);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};

    use super::*;

    #[test]
    fn deleted_file_is_created_again() {
        let (dir, mut file) = (tempfile::tempdir().unwrap(), None);
        let (path, rotation) = (dir.path().join("audit.json"), Rotation::default());
        let sink = AuditSink { path, rotation };
        append(&mut file, &sink, b"first").unwrap();
        std::fs::remove_file(&sink.path).unwrap();
        append(&mut file, &sink, b"second").unwrap();
        assert_eq!(std::fs::read(&sink.path).unwrap(), b"second");
    }

    #[test]
    fn refusals_take_a_quarter_of_the_kept_files_and_writes_go_on() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.json");
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::RWXU).unwrap();
        let rotation = Rotation {
            max_bytes: 400,
            kept: Some(1),
            ..Rotation::default()
        };
        let sink = AuditSink { path, rotation };
        let log = AuditLog::start(sink.clone());
        (0..1_000).for_each(|_| log.write_refusal(&"refused"));
        log.write(&"written");
        assert!(
            log.trouble(Duration::MAX)
                .unwrap()
                .contains("room for a day")
        );
        drop(log);
        let text = std::fs::read_to_string(sink.path).unwrap();
        assert_eq!(text.matches("refused").count(), 10, "{text}");
        assert!(text.contains("written") && text.contains(":990}"), "{text}");
    }

    #[test]
    fn write_that_hangs_is_reported_before_a_line_is_dropped() {
        let log = AuditLog {
            lines: channel().0,
            backlog: Arc::default(),
            refusals_max: None,
            refusals: (Instant::now(), 0).into(),
        };
        for (time, is_reported) in [(Duration::ZERO, false), (WRITE_TIME_MAX * 2, true)] {
            *lock(&log.backlog.writing_since) = Instant::now().checked_sub(time);
            assert_eq!(log.trouble(Duration::MAX).is_some(), is_reported);
        }
    }

    #[test]
    fn hung_disk_drops_lines_and_the_file_says_how_many() {
        let dir = tempfile::tempdir().unwrap();
        let (path, rotation) = (dir.path().join("audit.json"), Rotation::default());
        // Opening a FIFO blocks until it has a reader.
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::RWXU).unwrap();
        let log = AuditLog::start(AuditSink {
            path: path.clone(),
            rotation,
        });
        let (entry, total) = (serde_json::json!({ "key": "a\n".repeat(4_096) }), 1_000);
        (0..total).for_each(|_| log.write(&entry));
        assert!(
            log.trouble(Duration::MAX)
                .unwrap()
                .starts_with("its disk does not")
        );
        drop(log);
        let (mut written, mut dropped) = (0, 0);
        for line in BufReader::new(std::fs::File::open(path).unwrap()).lines() {
            let line: serde_json::Value = serde_json::from_str(&line.unwrap()).unwrap();
            written += u64::from(line == entry);
            assert!(line["lines"].is_null() || line["time"].is_string());
            dropped += line["lines"].as_u64().unwrap_or(0);
        }
        assert!(
            dropped > 0 && written + dropped == total,
            "{written}, {dropped}"
        );
    }
}
