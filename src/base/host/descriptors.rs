//! Divides the process's file descriptor limit among the agent's listeners. A server must never run
//! out of descriptors, because failing to open a raft file is fatal.

use std::time::Duration;

use crate::log::debug;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::time::Instant;

use super::LogLimiter;

/// The file descriptor limit is divided into this many equal shares. One share is for HTTP API
/// clients, and one is for connections from other agents. The third covers gossip, outgoing
/// connections and files.
const SHARES: u64 = 3;

/// The minimum time between two log lines about failed accepts on a port.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Raises the soft limit on open files to the hard limit, as Go's runtime does. If that fails, the
/// limit is unchanged.
///
/// The soft limit usually defaults to 1,024. Such a low limit is needed only by programs that call
/// `select`.
pub fn raise_descriptor_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        debug!(%error, "failed to raise the limit of open files");
    }
}

/// Maximum number of connections for one listener: a third of the file descriptor limit.
pub fn descriptor_share() -> usize {
    share(getrlimit(Resource::Nofile).current)
}

/// The limit for a listener that takes at most `max` connections and one in `parts` of its share.
/// The text tells an operator the number and where it comes from.
pub fn connection_limit(max: usize, parts: usize) -> (usize, String) {
    let descriptors = getrlimit(Resource::Nofile).current;
    let count = max.min(share(descriptors) / parts);
    let text = match descriptors.filter(|_| count < max) {
        Some(files) => format!("{count} connections, because of the limit of {files} open files"),
        None => format!("{count} connections"),
    };
    (count, text)
}

fn share(descriptors: Option<u64>) -> usize {
    descriptors
        .and_then(|count| usize::try_from(count / SHARES).ok())
        .unwrap_or(usize::MAX)
}

/// Rate-limits the logging of `accept` errors on one port.
#[derive(Debug)]
pub struct Refused(LogLimiter<()>);

impl Default for Refused {
    fn default() -> Self {
        Self(LogLimiter::every(LOG_INTERVAL))
    }
}

impl Refused {
    /// Records a failed `accept`, and decides whether to log it. If the caller should log, returns
    /// the number of failures since the last log line. At most one failure is logged every 10 s,
    /// starting with the first.
    pub fn tell(&mut self) -> Option<u64> {
        self.0.allow((), Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_gets_a_third_of_the_descriptors() {
        assert_eq!(share(Some(1_024)), 341);
        assert_eq!(share(None), usize::MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn rejections_are_logged_every_ten_seconds_with_count() {
        let mut refused = Refused::default();
        assert_eq!(refused.tell(), Some(1));
        for _refusal in 0..99 {
            tokio::time::advance(Duration::from_millis(100)).await;
            assert_eq!(refused.tell(), None);
        }
        tokio::time::advance(Duration::from_millis(100)).await;
        assert_eq!(refused.tell(), Some(100));
    }
}
