//! Errors and helpers shared by all modules of the agent.

pub(crate) mod backups;
pub(crate) mod error;
pub(crate) mod members;
pub(crate) mod runtime;
pub(crate) mod tasks;
pub(crate) mod warnings;

use std::error::Error;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Interval, MissedTickBehavior, interval};

pub(crate) use error::{AgentError, End};

/// A timer that neither drifts nor catches up after a pause. So the tasks that start with the agent
/// keep waking together, which costs an idle agent less than a `sleep` in each.
pub(crate) fn every(period: Duration) -> Interval {
    let mut tick = interval(period);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    tick
}

/// An error and its causes on one line.
pub(crate) fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        // Some errors include their cause in their own message.
        let suffix = format!(": {error}");
        if !text.ends_with(&suffix) {
            text.push_str(&suffix);
        }
        cause = error.source();
    }
    text
}

/// Formats the items and puts `separator` between them.
pub(crate) fn join_with(items: impl Iterator<Item = impl ToString>, separator: &str) -> String {
    let texts: Vec<String> = items.map(|item| item.to_string()).collect();
    texts.join(separator)
}

/// A duration in whole milliseconds, capped at `u64::MAX`.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Stores a value, and wakes the receivers only if it differs from the last one.
pub(crate) fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let has_changed = *current != value;
        *current = value;
        has_changed
    });
}

/// Builds a test configuration from command-line flags of `quorate agent`.
#[cfg(test)]
pub(crate) fn test_config(flags: &[&str]) -> crate::config::Config {
    let matches = crate::config::command().try_get_matches_from([&["agent"], flags].concat());
    let loaded = crate::config::load(&matches.unwrap(), |_| Ok(()));
    loaded.unwrap().config
}

/// Like `test_config`, for an in-memory server with random gossip and server ports.
#[cfg(test)]
pub(crate) fn dev_config(flags: &[&str]) -> crate::config::Config {
    test_config(&[&["--dev", "--server-port=0", "--serf-lan-port=0"], flags].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_is_printed_once() {
        let error = AgentError::File {
            what: "write the pid file".to_owned(),
            source: std::io::Error::other("disk full"),
        };
        assert_eq!(chain(&error), "write the pid file: disk full");
    }
}
