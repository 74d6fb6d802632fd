//! Sends log lines to the local syslog socket in RFC 3164 format.
//!
//! Messages carry no timestamp, because the syslog daemon adds its own. Sending never blocks. If no
//! daemon is running, messages are dropped silently, since the log also goes to standard output.

use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process;

use super::Level;

/// The socket paths of the syslog daemon on different operating systems.
const SOCKETS: [&str; 3] = ["/dev/log", "/var/run/syslog", "/var/run/log"];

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

/// The connection to the syslog daemon.
#[derive(Debug)]
pub(super) struct Syslog {
    facility: Facility,
    /// The syslog tag, which is the name of the program.
    tag: String,
    /// Where the daemon may listen.
    paths: Vec<PathBuf>,
    socket: Option<UnixDatagram>,
}

impl Syslog {
    pub(super) fn new(facility: Facility) -> Self {
        let program = std::env::args_os().next().unwrap_or_default();
        let name = Path::new(&program).file_name().unwrap_or_default();
        Self {
            facility,
            tag: format!("{}[{}]", name.to_string_lossy(), process::id()),
            paths: SOCKETS.map(PathBuf::from).to_vec(),
            socket: None,
        }
    }

    /// Sends a line. If that fails, retries once on a new socket, because the daemon may have
    /// restarted.
    pub(super) fn send(&mut self, level: Level, line: &[u8]) {
        let message = self.message(level, &String::from_utf8_lossy(line));
        for _attempt in 0..2 {
            if self.socket.is_none() {
                self.socket = self.paths.iter().find_map(|path| connect(path));
            }
            let sent = self
                .socket
                .as_ref()
                .map(|socket| socket.send(message.as_bytes()));
            match sent {
                None | Some(Ok(_)) => return,
                Some(Err(_gone)) => self.socket = None,
            }
        }
    }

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

fn connect(path: &Path) -> Option<UnixDatagram> {
    let socket = UnixDatagram::unbound().ok()?;
    socket.connect(path).ok()?;
    // Use non-blocking sends, so that a hung syslog daemon cannot stall the agent.
    socket.set_nonblocking(true).ok()?;
    Some(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_filed_by_facility_and_level_without_its_own_time() {
        let syslog = Syslog {
            facility: Facility::from_word("local1").unwrap(),
            tag: "consul[7]".to_owned(),
            paths: Vec::new(),
            socket: None,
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
    fn lines_reach_a_daemon_that_was_started_anew() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut syslog = Syslog {
            paths: vec![path.clone()],
            ..Syslog::new(Facility::default())
        };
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
