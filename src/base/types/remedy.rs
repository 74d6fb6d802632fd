//! Advice for the operator when a disk write fails.

use std::io::{self, ErrorKind};

/// The message suffixes of the "too many open files" errors, `ENFILE` and `EMFILE`. These errors
/// must be recognized by their text. They have no `ErrorKind`, and libraries that wrap them keep
/// only the message.
const TOO_MANY_OPEN: [&str; 2] = ["(os error 23)", "(os error 24)"];

/// Returns advice on how to fix a failed disk write. The caller appends the advice to its own
/// message, which should name the file and the error.
#[must_use]
pub fn remedy(error: &io::Error) -> &'static str {
    let message = error.to_string();
    if TOO_MANY_OPEN.iter().any(|end| message.contains(end)) {
        return "check which clients hold connections to this agent, raise its limit of open files \
         (systemd: LimitNOFILE) and start it again";
    }
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            "free disk space and start the agent again"
        }
        ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied => {
            "make the path writable for this user and start the agent again"
        }
        ErrorKind::NotFound | ErrorKind::NotADirectory => {
            "find out what removed it, and check the data directory before starting the agent \
             again"
        }
        _ => "check the system log for disk errors, and start the agent again once they are fixed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_open_files_suggests_descriptor_limit() {
        let error = io::Error::from_raw_os_error(24);
        let passed_on = io::Error::new(error.kind(), error.to_string());
        for error in [error, passed_on] {
            assert!(remedy(&error).contains("LimitNOFILE"), "{error}");
        }
        let full = io::Error::from_raw_os_error(28);
        assert!(remedy(&full).starts_with("free disk space"), "{full}");
    }
}
