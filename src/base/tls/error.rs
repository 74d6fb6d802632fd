//! Errors about certificate and key files. Each message is one line that names the file and
//! suggests a fix. Messages never contain key material.

use std::path::PathBuf;

/// A file that cannot be used for TLS.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// The file cannot be read.
    #[error("read the {what} {}: {why}; check that it exists and is readable by this user", path.display())]
    Read {
        /// The setting that names the file, such as `ca_file`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The I/O error.
        why: String,
    },
    /// The file exceeds the size limit.
    #[error("the {what} {} is larger than {max_bytes} bytes; check that it is the right file", path.display())]
    Size {
        /// The setting that names the file.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The size limit, in bytes.
        max_bytes: u64,
    },
    /// The file's content is invalid.
    #[error("the {what} {} {why}", path.display())]
    Content {
        /// The setting that names the file.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// What is wrong and what to do.
        why: String,
    },
    /// A required setting is missing.
    #[error("tls: {0}")]
    Missing(&'static str),
    /// A certificate or key could not be generated.
    #[error("create a certificate: {0}")]
    Make(String),
}
