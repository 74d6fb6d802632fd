//! Sends log lines to the local syslog socket in RFC 3164 format.
//!
//! Messages carry no timestamp, because the syslog daemon adds its own. Sending never blocks: when
//! the daemon is behind, messages wait in a bounded queue. If no daemon is running, messages are
//! dropped silently, since the log also goes to standard output.

use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{process, thread};

use super::Level;

/// The socket paths of the syslog daemon on different operating systems.
const SOCKETS: [&str; 3] = ["/dev/log", "/var/run/syslog", "/var/run/log"];

/// Maximum number of lines that wait for the daemon: several for each check of a busy agent.
const QUEUE_MAX: usize = 4096;

/// Names of facilities with their numbers (RFC 3164, section 4.1.1).
const FACILITIES: [(&str, u8); 20] = [
    ("KERN", 0),
    ("USER", 1),
    ("MAIL", 2),
    ("DAEMON", 3),
    ("AUTH", 4),
    ("SYSLOG", 5),
    ("LPR", 6),
    ("NEWS", 7),
    ("UUCP", 8),
    ("CRON", 9),
    ("AUTHPRIV", 10),
    ("FTP", 11),
    ("LOCAL0", 16),
    ("LOCAL1", 17),
    ("LOCAL2", 18),
    ("LOCAL3", 19),
    ("LOCAL4", 20),
    ("LOCAL5", 21),
    ("LOCAL6", 22),
    ("LOCAL7", 23),
];

/// A syslog facility: the category that messages are filed under.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Facility {
    name: &'static str,
    number: u8,
}

impl Default for Facility {
    /// `LOCAL0`, as in Consul.
    fn default() -> Self {
        Self {
            name: "LOCAL0",
            number: 16,
        }
    }
}

impl Facility {
    /// The name.
    pub const fn as_str(self) -> &'static str {
        self.name
    }

    /// Looks up a facility by name, ignoring case.
    pub fn from_word(word: &str) -> Option<Self> {
        let mut known = FACILITIES.into_iter();
        let (name, number) = known.find(|(name, _)| name.eq_ignore_ascii_case(word))?;
        Some(Self { name, number })
    }
}

/// The syslog output.
#[derive(Debug)]
pub(super) struct Syslog {
    format: Format,
    connection: Connection,
    queue: SyncSender<String>,
    backlog: Arc<Backlog>,
}

/// Counts the lines that the daemon could not take at once.
#[derive(Debug, Default)]
struct Backlog {
    waiting: AtomicUsize,
    dropped: AtomicUsize,
}

impl Syslog {
    pub(super) fn new(facility: Facility) -> Self {
        Self::at(SOCKETS.map(PathBuf::from).to_vec(), facility)
    }

    fn at(paths: Vec<PathBuf>, facility: Facility) -> Self {
        let program = std::env::args_os().next().unwrap_or_default();
        let name = Path::new(&program).file_name().unwrap_or_default();
        let tag = format!("{}[{}]", name.to_string_lossy(), process::id());
        let (queue, queued) = sync_channel(QUEUE_MAX);
        let syslog = Self {
            format: Format { facility, tag },
            connection: Connection::new(paths.clone(), false),
            queue,
            backlog: Arc::default(),
        };
        let (format, backlog) = (syslog.format.clone(), Arc::clone(&syslog.backlog));
        let draining = move || drain(queued, Connection::new(paths, true), &format, &backlog);
        // Without the thread, lines that would have to wait are dropped.
        drop(thread::Builder::new().name("syslog".into()).spawn(draining));
        syslog
    }

    /// Sends a line. It bypasses an empty queue, so that the last line before an exit arrives.
    pub(super) fn send(&mut self, level: Level, line: &[u8]) {
        let message = self.format.message(level, &String::from_utf8_lossy(line));
        let Backlog { waiting, dropped } = &*self.backlog;
        if waiting.load(Ordering::SeqCst) == 0 && self.connection.send(&message) {
            return;
        }
        waiting.fetch_add(1, Ordering::SeqCst);
        if self.queue.try_send(message).is_err() {
            dropped.fetch_add(1, Ordering::SeqCst);
            waiting.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

/// Sends queued lines as fast as the daemon takes them, and tells it how many were dropped.
fn drain(queued: Receiver<String>, mut connection: Connection, format: &Format, backlog: &Backlog) {
    for message in queued {
        connection.send(&message);
        let dropped = backlog.dropped.swap(0, Ordering::SeqCst);
        if dropped > 0 {
            let text = format!("agent: syslog is too slow, lines were dropped: count={dropped}");
            connection.send(&format.message(Level::Warn, &text));
        }
        backlog.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A connection to the daemon.
#[derive(Debug)]
struct Connection {
    /// Where the daemon may listen.
    paths: Vec<PathBuf>,
    is_blocking: bool,
    socket: Option<UnixDatagram>,
}

impl Connection {
    const fn new(paths: Vec<PathBuf>, is_blocking: bool) -> Self {
        Self {
            paths,
            is_blocking,
            socket: None,
        }
    }

    /// Sends a message, and returns false if the daemon is behind. After another failure, retries
    /// once on a new socket, because the daemon may have restarted.
    fn send(&mut self, message: &str) -> bool {
        for _attempt in 0..2 {
            if self.socket.is_none() {
                self.socket = self.paths.iter().find_map(|path| self.connect(path));
            }
            let socket = self.socket.as_ref();
            match socket.map(|socket| socket.send(message.as_bytes())) {
                None | Some(Ok(_)) => break,
                Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => return false,
                Some(Err(_gone)) => self.socket = None,
            }
        }
        true
    }

    fn connect(&self, path: &Path) -> Option<UnixDatagram> {
        let socket = UnixDatagram::unbound().ok()?;
        socket.connect(path).ok()?;
        socket.set_nonblocking(!self.is_blocking).ok()?;
        Some(socket)
    }
}

/// What every message starts with.
#[derive(Debug, Clone)]
struct Format {
    facility: Facility,
    /// The syslog tag, which is the name of the program.
    tag: String,
}

impl Format {
    /// Formats a log line as a syslog message. If the line is in the text format, strips its time
    /// and level, because syslog records both itself.
    fn message(&self, level: Level, line: &str) -> String {
        let severity = match level {
            Level::Error => 3,
            Level::Warn => 4,
            Level::Info => 5,
            Level::Debug => 6,
            Level::Trace => 7,
        };
        let text = match line.split_once("] ") {
            Some((_, text)) if !line.starts_with('{') => text,
            _ => line,
        };
        let priority = u16::from(self.facility.number) * 8 + severity;
        format!("<{priority}>{}: {}", self.tag, text.trim())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_priority_and_no_timestamp() {
        let syslog = Format {
            facility: Facility::from_word("local1").unwrap(),
            tag: "consul[7]".to_owned(),
        };
        let line = "2025-01-02T03:04:05.678Z [WARN]  agent: a [b] c\n";
        assert_eq!(
            syslog.message(Level::Warn, line),
            "<140>consul[7]: agent: a [b] c"
        );
        let json = "{\"@message\":\"x] y\"}\n";
        assert_eq!(
            syslog.message(Level::Info, json),
            "<141>consul[7]: {\"@message\":\"x] y\"}"
        );
        assert_eq!(Facility::from_word("nothing"), None);
        assert_eq!(Facility::default(), Facility::from_word("LOCAL0").unwrap());
    }

    #[test]
    fn burst_arrives_in_order_and_lines_beyond_the_queue_are_counted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let daemon = UnixDatagram::bind(&path).unwrap();
        let patience = std::time::Duration::from_secs(30);
        daemon.set_read_timeout(Some(patience)).unwrap();
        let mut syslog = Syslog::at(vec![path], Facility::default());
        let total = 2 * QUEUE_MAX;
        for number in 0..total {
            syslog.send(Level::Info, format!("line={number}").as_bytes());
        }
        let (mut numbers, mut dropped, mut buffer) = (Vec::new(), 0, [0; 200]);
        while numbers.len() + dropped < total {
            let len = daemon.recv(&mut buffer).unwrap();
            let line = str::from_utf8(&buffer[..len]).unwrap();
            let (text, number) = line.rsplit_once('=').unwrap();
            let number: usize = number.parse().unwrap();
            if text.ends_with("count") {
                dropped += number;
            } else {
                numbers.push(number);
            }
        }
        assert!(numbers.is_sorted() && numbers.len() >= QUEUE_MAX && dropped > 0);
    }

    #[test]
    fn writer_reconnects_to_restarted_daemon() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut syslog = Syslog::at(vec![path.clone()], Facility::default());
        syslog.send(Level::Info, b"nobody");
        for word in ["first", "second"] {
            let daemon = UnixDatagram::bind(&path).unwrap();
            syslog.send(Level::Info, word.as_bytes());
            let mut buffer = [0; 100];
            let len = daemon.recv(&mut buffer).unwrap();
            let line = String::from_utf8(buffer[..len].to_vec()).unwrap();
            assert!(line.ends_with(&format!("]: {word}")), "{line}");
            std::fs::remove_file(&path).unwrap();
        }
    }
}
