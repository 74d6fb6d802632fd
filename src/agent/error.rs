//! Why an agent fails to start. The errors of the crates below end here.

use std::net::SocketAddr;

use quorate_base::datadir::DataDirError;
use quorate_base::host::why_not_bound;
use quorate_base::tls::TlsError;
use quorate_cluster::StartError;
use quorate_credentials::secret::SecretError;
use quorate_dns::DnsError;
use quorate_formation::join::SourceError;
use quorate_formation::server::ServerError;
use quorate_gossip::{GossipError, KeyError};
use quorate_raft::RaftError;
use quorate_recovery::disk::RecoverError;

/// The error returned when an agent fails to start. No part of the agent is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AgentError {
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// Gossip cannot start.
    #[error(transparent)]
    Gossip(#[from] GossipError),
    /// A certificate, a key or a TLS setting cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A rule for enrolment, or what an earlier enrolment stored, cannot be used.
    #[error("{0}")]
    Enrolment(String),
    /// A start could harm the cluster, or the agent cannot pick its address. The text has the remedy.
    #[error("{0}")]
    Refused(String),
    /// This server's cluster denies by default, and its configuration does not say what it should do.
    #[error(
        "this server's cluster denies by default, but its configuration does not set \
         acl.default_policy, so it would serve all data and secrets to anyone; restore the `acl` \
         or `secure_join` block that it had, or to open the cluster, set acl.default_policy = \"allow\" or acl.enabled = false"
    )]
    AclPolicyMissing,
    /// The gossip key is invalid.
    #[error("encrypt")]
    Key(#[from] KeyError),
    /// The keyring file cannot be written.
    #[error("update the gossip keyring: {0}")]
    Keyring(String),
    /// Raft cannot start.
    #[error(transparent)]
    Raft(#[from] RaftError),
    /// Recovering the cluster at startup failed.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// The DNS ports cannot be opened.
    #[error(transparent)]
    Dns(#[from] DnsError),
    /// Another port, or a unix socket, cannot be opened.
    #[error("listen on {what}")]
    Listen {
        /// The address, its purpose, and the settings that choose it.
        what: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// An entry of `start_join` or `retry_join` cannot be parsed.
    #[error("{setting} `{entry}`: {reason}")]
    Source {
        /// The name of the setting.
        setting: &'static str,
        /// The entry, with secrets masked.
        entry: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A file operation failed. Used when no more specific variant applies.
    #[error("{what}: {source}")]
    File {
        /// The failed operation and the file it concerned.
        what: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// The process cannot register its signal handlers.
    #[error("register signal handlers: {0}")]
    Signals(#[source] std::io::Error),
}

impl AgentError {
    /// `purpose` follows the address in the message.
    fn listen(addr: SocketAddr, purpose: &str, error: std::io::Error) -> Self {
        Self::Listen {
            what: format!("{addr} for {purpose}"),
            source: why_not_bound(addr, error),
        }
    }

    /// `port_flag` is the flag that chooses the port.
    pub(crate) fn listen_for_agents(
        addr: SocketAddr,
        port_flag: &str,
        error: std::io::Error,
    ) -> Self {
        let purpose = format!("other agents, an address set by -bind and {port_flag}");
        Self::listen(addr, &purpose, error)
    }

    pub(crate) fn listen_for_api(addr: SocketAddr, is_tls: bool, error: std::io::Error) -> Self {
        let purpose = if is_tls {
            "the API over HTTPS; choose another address with addresses.https or another port with -https-port"
        } else {
            "the HTTP API; choose another address with -client or another port with -http-port"
        };
        Self::listen(addr, purpose, error)
    }
}

impl From<StartError> for AgentError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::DataDir(error) => Self::DataDir(error),
            StartError::Gossip(error) => Self::Gossip(error),
            StartError::Tls(error) => Self::Tls(error),
            StartError::Key(error) => Self::Key(error),
            StartError::Keyring(why) => Self::Keyring(why),
        }
    }
}

impl From<SourceError> for AgentError {
    fn from(error: SourceError) -> Self {
        Self::Source {
            setting: error.setting,
            entry: error.entry,
            reason: error.reason,
        }
    }
}

impl From<ServerError> for AgentError {
    fn from(error: ServerError) -> Self {
        let what = error.to_string();
        match error {
            ServerError::DataDir(error) => Self::DataDir(error),
            ServerError::Raft(error) => Self::Raft(error),
            ServerError::Refused(why) => Self::Refused(why),
            ServerError::Wipe(source) => Self::File { what, source },
        }
    }
}

impl From<SecretError> for AgentError {
    fn from(error: SecretError) -> Self {
        match error {
            SecretError::Unusable(why) => Self::Enrolment(why),
            SecretError::Tls(error) => Self::Tls(error),
        }
    }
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
