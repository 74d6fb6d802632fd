//! Errors about certificate and key files. Each message is one line that names the file and
//! suggests a fix. Messages never contain key material.

use std::path::PathBuf;

/// A file that cannot be used for TLS.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// The file cannot be read, or its content is invalid.
    #[error("the {what} {} {why}", path.display())]
    File {
        /// The setting that names the file, such as `ca_file`.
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
