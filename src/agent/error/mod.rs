//! Startup errors and exit reasons of an agent.

pub(crate) mod recover;

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_base::datadir::{DataDirError, Reset};
use quorate_base::tls::TlsError;
use quorate_dns::DnsError;
use quorate_gossip::{GossipError, KeyError};
use quorate_raft::RaftError;
use quorate_server::rpc::RpcError;

/// Why an agent exited on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// The agent left the cluster, as an operator asked.
    Left,
    /// The agent must be restarted with the same configuration. Either this server took part in a
    /// failed cluster bootstrap, and deletes the leftover raft state when it starts. Or the cluster
    /// that this agent knew was replaced, and it starts without any memory of that cluster.
    Restart,
    /// A part of the agent failed; the text says which part and why.
    Failed(String),
}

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
    /// The server port cannot be opened.
    #[error(transparent)]
    Rpc(#[from] RpcError),
    /// A certificate, a key or a TLS setting cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A rule for enrolment, or what an earlier enrolment stored, cannot be used.
    #[error("{0}")]
    Enrolment(String),
    /// This server is a cluster member, but its raft log is gone, so the server has forgotten its
    /// votes and entries. If it started with its old raft id, it could vote twice in one term, and
    /// acknowledged writes could be lost.
    #[error(
        "the data directory {} belongs to a member of a cluster, but its raft log is gone; \
         restore it, or, to rejoin as a new server, {}",
        dir.display(),
        Reset::of(dir)
    )]
    LogLost {
        /// The data directory.
        dir: PathBuf,
    },
    /// An operator removed this server from its cluster; the text says when, and what to do.
    #[error("{0}")]
    Removed(String),
    /// The server was offline for longer than `server_rejoin_age_max`. The message starts with
    /// Consul's wording.
    #[error(
        "refusing to rejoin cluster because server has been offline for more than the configured \
         server_rejoin_age_max ({max_hours}h0m0s): it was last seen {hours} hours ago; raise the \
         setting if the other servers were offline too, because {} may hold the only copy of the \
         data; only if the others are running and healthy, {}, so that it rejoins as a new \
         server; if it was not offline for that long, correct the clock, or remove \
         last-seen.record from that directory if the clock was wrong earlier",
        dir.display(),
        Reset::of(dir)
    )]
    TooOld {
        /// Hours since the server last ran.
        hours: u64,
        /// The value of `server_rejoin_age_max`.
        max_hours: u64,
        /// The data directory.
        dir: PathBuf,
    },
    /// This server's cluster denies by default, and its configuration does not say what it should do.
    #[error(
        "this server's cluster denies by default, but its configuration does not set \
         acl.default_policy, so it would serve all data and secrets to anyone; restore the `acl` \
         or `secure_join` block that it had, or to open the cluster, set acl.default_policy = \"allow\" or acl.enabled = false"
    )]
    AclPolicyMissing,
    /// No setting names the advertised address, and the agent cannot pick one.
    #[error("{0}")]
    Address(String),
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
    Recover(#[from] recover::RecoverError),
    /// The HTTP port cannot be opened.
    #[error(
        "listen on {addr} for the HTTP API; choose another address with -client or another port with -http-port"
    )]
    Http {
        /// The configured address.
        addr: SocketAddr,
        /// The system's error.
        source: std::io::Error,
    },
    /// The HTTPS port cannot be opened.
    #[error(
        "listen on {addr} for the API over HTTPS; choose another address with addresses.https or another \
         port with -https-port"
    )]
    Https {
        /// The address to listen on.
        addr: SocketAddr,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// A unix socket of the API cannot be opened.
    #[error(
        "listen on unix://{} for the API, an address set by addresses.http or addresses.https",
        path.display()
    )]
    Socket {
        /// The socket's path.
        path: PathBuf,
        /// The operating system's error, or an error that says why the path is already taken.
        source: std::io::Error,
    },
    /// The DNS ports cannot be opened.
    #[error(transparent)]
    Dns(#[from] DnsError),
    /// The gossip port or the server port cannot be opened.
    #[error("listen on {addr} for other agents, an address set by {setting}")]
    Listen {
        /// The configured address.
        addr: SocketAddr,
        /// The flags that set the address.
        setting: &'static str,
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
    /// An earlier run of this server met a running server with the same node id; the text says what
    /// to do.
    #[error("node-id-conflict: {0}")]
    Duplicate(String),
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
