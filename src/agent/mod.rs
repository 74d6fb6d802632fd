//! The agent: connects all modules as a [`Config`] says, and carries out what the deciding modules
//! return.
//!
//! ```text
//! sources --> join engine --> gossip --> bootstrap rules --> raft --> leader's duties
//!    ^  (join)                  |         (server)            |       (server)
//!    +--- again when alone -----+                             +--> state <- local <- route <- http
//! ```
//!
//! It owns the clock, the randomness and the tasks, and contains no rules. To embed an agent, call
//! [`Agent::start`].

mod api;
mod common;
mod join;
mod lifecycle;
mod membership;
mod protocol;
mod route;
mod running;
mod server;
mod why;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_providers::Io;
use tokio::sync::mpsc;
use tracing::info;

use crate::config::Config;
use crate::datadir::DataDirError;
use crate::dns::DnsError;
use crate::gossip::{GossipError, KeyError};
use crate::host::{Host, Real};
use crate::http::Node;
use crate::raft::RaftError;
use crate::rpc::RpcError;
use crate::tls::TlsError;
use api::node::AgentNode;
use common::tasks::Tasks;
use running::Parts;

pub(crate) use join::lookup::chain;
pub use lifecycle::run::run;
pub use running::reload::Reload;
pub use server::recover;

/// A running agent. If it is dropped without [`Agent::stop`], its tasks end with the runtime.
#[derive(Debug)]
pub struct Agent {
    parts: Arc<Parts>,
    tasks: Tasks,
    http_addr: Option<SocketAddr>,
    dns_addr: Option<SocketAddr>,
    deaths: mpsc::Receiver<String>,
    ends: mpsc::Receiver<End>,
    wishes: Option<mpsc::Receiver<running::reload::Wish>>,
}

/// Why an agent ended without being stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// It left the cluster, as an operator asked.
    Left,
    /// The bootstrap proposal that it had promised to has failed. Start it again with the same
    /// configuration: it deletes the raft state of that proposal and is blank again.
    Restart,
    /// A part of the agent failed; the text says which part and why.
    Failed(String),
}

/// Why an agent does not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AgentError {
    /// The data directory.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The gossip port.
    #[error(transparent)]
    Gossip(#[from] GossipError),
    /// The server port.
    #[error(transparent)]
    Rpc(#[from] RpcError),
    /// A certificate, a key, or the settings about them.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The raft log of a cluster member is gone. With its old raft id the server could vote twice
    /// in one term, and acknowledged writes could be lost.
    #[error(
        "the data directory {} belongs to a member of a cluster, but its raft log is gone; remove \
         the whole directory, and the server comes back as a new one",
        dir.display()
    )]
    LogLost {
        /// The data directory.
        dir: PathBuf,
    },
    /// An operator removed this server from its cluster; the text says when, and what to do.
    #[error("{0}")]
    Removed(String),
    /// The server was away for longer than `server_rejoin_age_max`. The text begins like Consul's.
    #[error(
        "refusing to rejoin cluster because server has been offline for more than the configured \
         server_rejoin_age_max ({max_hours}h0m0s): it was last seen {hours} hours ago; raise the setting \
         if the other servers were off as well, for their data may be in {} alone; only if the others \
         run and serve, remove that directory, and this server comes back as a new one",
        dir.display()
    )]
    TooOld {
        /// Hours since the server last ran.
        hours: u64,
        /// The value of `server_rejoin_age_max`.
        max_hours: u64,
        /// The data directory.
        dir: PathBuf,
    },
    /// The gossip key.
    #[error("encrypt")]
    Key(#[from] KeyError),
    /// Raft.
    #[error(transparent)]
    Raft(#[from] RaftError),
    /// A recovery that was interrupted, or one that `peers.json` asks for.
    #[error(transparent)]
    Recover(#[from] recover::RecoverError),
    /// The HTTP port.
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
        /// The operating system's error, or what exists at that path.
        source: std::io::Error,
    },
    /// The ports of DNS.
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
    /// Another file that the agent needs.
    #[error("{what}: {source}")]
    File {
        /// Operation and file.
        what: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// The process cannot register its signal handlers.
    #[error("listen to signals: {0}")]
    Signals(#[source] std::io::Error),
}

impl Agent {
    /// Starts an agent. When this returns, all its ports listen; joining and the bootstrap continue
    /// in the background.
    ///
    /// # Errors
    /// See [`AgentError`].
    pub async fn start(config: Config) -> Result<Self, AgentError> {
        Self::start_on(Arc::new(Real), Io::real(), config).await
    }

    /// Like [`Agent::start`], but on another host than the real machine, for example a simulated
    /// one. Providers and DNS names in join sources use `io`. The HTTP API and the vendors' SDKs
    /// still use the real network.
    ///
    /// # Errors
    /// See [`AgentError`].
    pub async fn start_on(host: Arc<dyn Host>, io: Io, config: Config) -> Result<Self, AgentError> {
        start::start(host, io, config).await
    }

    /// The agent as its API sees it.
    pub fn node(&self) -> Arc<dyn Node> {
        Arc::new(AgentNode::new(Arc::clone(&self.parts)))
    }

    /// The address of the HTTP API without TLS; `None` if it has no such port.
    pub const fn http_addr(&self) -> Option<SocketAddr> {
        self.http_addr
    }

    /// The address of DNS, for UDP and TCP; `None` if it is off.
    pub const fn dns_addr(&self) -> Option<SocketAddr> {
        self.dns_addr
    }

    /// The address of the gossip port.
    pub fn gossip_addr(&self) -> SocketAddr {
        self.parts.gossip.local_addr()
    }

    /// The leader's address, if it is known. A client learns it from the servers' gossip.
    pub async fn leader(&self) -> Option<SocketAddr> {
        self.node().leader().await.ok().flatten()
    }

    fn why(&self) -> why::Why {
        self.parts.why.clone()
    }

    fn settings(&self) -> Arc<running::reload::Settings> {
        Arc::clone(&self.parts.settings)
    }

    /// The receiver for reload requests. After the first call it returns a receiver that never gets
    /// any.
    fn wishes(&mut self) -> mpsc::Receiver<running::reload::Wish> {
        let taken = self.wishes.take();
        taken.unwrap_or_else(|| mpsc::channel(1).1)
    }

    /// Returns when the agent ends without being stopped.
    pub async fn ended(&mut self) -> End {
        let raft = async {
            match &self.parts.raft {
                Some(raft) => raft.failed().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            Some(end) = self.ends.recv() => end,
            Some(task) = self.deaths.recv() => End::Failed(format!("task `{task}` panicked")),
            reason = raft => End::Failed(format!("raft failed: {reason}")),
            () = self.parts.gossip.ended() => End::Failed("gossip ended".to_owned()),
        }
    }

    /// Stops without leaving the cluster: hands leadership over, then closes everything. The other
    /// agents see this one as failed until it is back.
    pub async fn stop(self) {
        self.parts.before_stop().await;
        self.tasks.stop().await;
        if let Some(raft) = &self.parts.raft {
            server::rejoin_age::note(&self.parts.dir, self.parts.host.now_ms()).await;
            raft.shutdown().await;
        }
        self.parts.gossip.stop().await;
        if let Some(path) = &self.parts.config.pid_file {
            // If the file does not exist, that is fine too.
            drop(std::fs::remove_file(path));
        }
        info!(target: "agent", "agent stopped");
    }
}

fn write_pid(config: &Config) -> Result<(), AgentError> {
    let Some(path) = &config.pid_file else {
        return Ok(());
    };
    std::fs::write(path, format!("{}\n", std::process::id())).map_err(|source| AgentError::File {
        what: format!("write the pid file {}", path.display()),
        source,
    })
}
