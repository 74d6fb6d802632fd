//! Why an agent cannot take part in a cluster.

use quorate_base::datadir::DataDirError;
use quorate_base::tls::TlsError;
use quorate_gossip::{GossipError, KeyError};

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Gossip(#[from] GossipError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The keyring file cannot be read or written.
    #[error("{0}")]
    Keyring(String),
}
