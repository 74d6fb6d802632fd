//! Data directory errors, with advice for the operator.

use std::io;
use std::path::{Path, PathBuf};

use super::reset::{Reset, shell_word};

/// The usual cause of a denied access: an earlier start or command as another user.
fn ownership(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            ", which must belong to the user that runs the agent (`chown -R` the data directory)"
        }
        _ => "",
    }
}

/// A failure of the data directory.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DataDirError {
    /// Another process has the directory open.
    #[error(
        "data directory {} is in use by another process{}; stop it, or name another \
         directory with -data-dir",
        dir.display(),
        pid.map_or_default(|pid| format!(" (pid {pid})"))
    )]
    Locked {
        /// The directory.
        dir: PathBuf,
        /// The process that holds the lock, according to the lock file.
        pid: Option<u32>,
    },
    /// The path, or one of its ancestors, is not a directory.
    #[error("data directory {}: {} is not a directory", dir.display(), path.display())]
    NotADirectory {
        /// The configured data directory.
        dir: PathBuf,
        /// The path that exists but is not a directory.
        path: PathBuf,
    },
    /// The directory cannot be created or written to.
    #[error(
        "data directory {}: {} is not writable; it must exist, and belong to the user that runs the agent \
         (`chown -R` the data directory), on a writable file system",
        dir.display(),
        path.display()
    )]
    ReadOnly {
        /// The configured data directory.
        dir: PathBuf,
        /// The path that is not writable.
        path: PathBuf,
    },
    /// An I/O operation failed.
    #[error("{operation} {}{}: {source}", path.display(), ownership(source))]
    Io {
        /// The operation that failed, such as `write`.
        operation: &'static str,
        /// The file or directory of the operation.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file is corrupt.
    #[error(
        "{} is damaged: {why}; {}",
        path.display(),
        advice(path)
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        why: &'static str,
    },
    /// A file was written by a later version of the program.
    #[error(
        "{} has the unsupported format {format}; run the version of Quorate that wrote it",
        path.display()
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// The file's format version.
        format: u8,
    },
    /// A raft log exists, but the `raft-id` file is missing. That file identifies the server that
    /// owns the log.
    #[error(
        "{} contains a raft log, but its raft-id file is missing; restore that file from a \
         backup of this same agent, or, to start as a new agent, {}",
        log.display(),
        Reset::of(dir)
    )]
    OrphanLog {
        /// The directory of the log.
        log: PathBuf,
        /// The data directory.
        dir: PathBuf,
    },
    /// The directory holds the raft data of a Consul server.
    #[error(
        "{} holds the data of a Consul server, which Quorate cannot read; keep it, for it may be \
         the only copy: start Consul on it, run `consul snapshot save FILE`, stop Consul and run \
         `mv -T {} {}`; then start Quorate and run `quorate snapshot restore FILE`",
        log.display(),
        shell_word(log),
        shell_word(&log.with_extension("consul"))
    )]
    Consul {
        /// The directory of Consul's raft data.
        log: PathBuf,
    },
}

/// Returns instructions for recovering from damage to the file at `path`. Some files are only
/// caches or extra safeguards, so the operator can simply delete them.
fn advice(path: &Path) -> String {
    let reset = Reset::of(path.parent().unwrap_or(path));
    let removal = match path.file_name().and_then(|name| name.to_str()) {
        Some("peers.record") => {
            "remove it, and the agent finds the servers through its join addresses"
        }
        Some("last-seen.record" | "default-deny.record") => {
            "remove it, and the agent recreates it; nothing else is lost"
        }
        Some("keyring.record" | "local.keyring") => {
            "set `encrypt` to the cluster's current key, and remove the file"
        }
        Some("acl-tokens.json") => {
            "check that the tokens in `acl.tokens` may be used, remove the file, and set the others \
             again with `quorate acl set-agent-token`"
        }
        Some("datacenters.record") => {
            "remove it, and the server learns the other datacenters again from its peers or from \
             `retry_join_wan`; it may then link one that `force-leave -wan` has removed"
        }
        Some("removed-keys.record") => {
            "remove it, and after the start check with `quorate keyring -list` that no removed \
             gossip key is back"
        }
        Some("former-cluster.record") => {
            "remove it; if this server has no cluster yet, it may then help to form an empty one"
        }
        Some("generation.record") => {
            "check that the clock is right and remove it, and the agent recreates it"
        }
        Some("cluster.record") => {
            return format!(
                "remove it if founding.record is beside it (a server recreates it from that file) \
                 or if this is a client (it joins the cluster that it finds); otherwise {reset}"
            );
        }
        Some("recovery.record") => {
            "a recovery was interrupted at an unknown step: restore the contents of the newest \
             recovery-backup folder beside it, if there is one, and remove the damaged file; then \
             recover again"
        }
        _ => {
            return format!(
                "restore it from a backup of this same agent (never from another agent), or, to \
                 start as a new agent, {reset}"
            );
        }
    };
    removal.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_has_the_cause_without_its_source() {
        let error = DataDirError::Io {
            operation: "open",
            path: "data/enrolment.record".into(),
            source: io::ErrorKind::PermissionDenied.into(),
        };
        let text = error.to_string();
        assert!(
            text.ends_with("data directory): permission denied"),
            "{text}"
        );
    }
}
