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

#[cfg(test)]
mod tests {
    use quorate_base::types::chain;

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
