//! Errors and helpers shared by all modules of the agent.

pub(crate) mod error;
pub(crate) mod runtime;
pub(crate) mod tasks;

use tokio::sync::watch;

pub(crate) use error::{AgentError, End};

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
    use crate::types::chain;

    #[test]
    fn cause_is_printed_once() {
        let error = AgentError::File {
            what: "write the pid file".to_owned(),
            source: std::io::Error::other("disk full"),
        };
        assert_eq!(chain(&error), "write the pid file: disk full");
    }
}
