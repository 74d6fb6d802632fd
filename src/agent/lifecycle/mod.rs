//! Starts an agent, runs it as a process, and stops it.

pub(super) mod internals;
pub(super) mod run;
mod server;
pub(super) mod start;
mod systemd;
pub mod testing;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use quorate_autojoin::autopilot::Outlook;
use quorate_base::datadir::DataDir;
use quorate_base::host::{Clock, Host, Real};
use quorate_base::log::info;
use quorate_cluster::machine::OwnMachine;
use quorate_cluster::tasks::Endings;
use quorate_cluster::{Cluster, End};
use quorate_config::Config;
use quorate_directory::Directory;
use quorate_discovery::Io;
use quorate_dns::{Backend, Handover};
use quorate_formation::server::rejoin_age;
use quorate_health::status::Why;
use quorate_http::{Api, Node as _};
use quorate_recovery::Recovery;
use tokio::sync::mpsc;

use crate::error::AgentError;
use crate::node::{AgentNode, embedded};
use crate::settings;
use crate::shutdown::Departure;

/// A running agent. If it is dropped without [`Agent::stop`], its tasks end with the runtime.
#[derive(Debug)]
pub struct Agent {
    cluster: Cluster,
    recovery: Recovery,
    departure: Departure,
    why: Why,
    settings: Arc<settings::Settings>,
    machine: Arc<OwnMachine>,
    dir: DataDir,
    clock: Arc<Clock>,
    node: AgentNode,
    api: Api,
    dns_backend: Backend,
    dns_handover: Handover,
    http_addr: Option<SocketAddr>,
    dns_addr: Option<SocketAddr>,
    endings: Endings,
    reload_requests: Option<mpsc::Receiver<settings::ReloadRequest>>,
    /// Whether the agent restarts or has failed, so that its stop is not meant to last.
    comes_back: bool,
}

impl Agent {
    /// Starts an agent on this machine. When this returns, all its ports listen; joining and the bootstrap continue
    /// in the background.
    ///
    /// # Errors
    /// See [`AgentError`].
    pub async fn start(config: Config) -> Result<Self, AgentError> {
        Self::start_with(Arc::new(Real), Io::real(), config).await
    }

    /// Starts an agent on `host`, which may be a simulated machine. Lookups for `retry_join` and
    /// `start_join` go through `io`. The HTTP API and the cloud vendors' SDKs still use the real
    /// network.
    ///
    /// # Errors
    /// See [`AgentError`].
    pub async fn start_with(
        host: Arc<dyn Host>,
        io: Io,
        config: Config,
    ) -> Result<Self, AgentError> {
        start::boxed(host, Directory::new(io), config).await
    }

    /// The agent, for a caller without a token.
    pub fn node(&self) -> embedded::Node {
        embedded::Node(self.backend())
    }

    /// The agent's HTTP API, with its access control. It works also if no HTTP port is open.
    pub fn api(&self) -> embedded::Api {
        embedded::Api(self.api.clone())
    }

    pub(crate) fn backend(&self) -> AgentNode {
        self.node.clone()
    }

    /// Returns the address of the plain HTTP listener, or `None` if there is no such listener.
    pub const fn http_addr(&self) -> Option<SocketAddr> {
        self.http_addr
    }

    /// Returns the address on which the DNS server listens for UDP and TCP, or `None` if DNS is
    /// disabled.
    pub const fn dns_addr(&self) -> Option<SocketAddr> {
        self.dns_addr
    }

    /// The address of the gossip port.
    pub fn gossip_addr(&self) -> SocketAddr {
        self.cluster.gossip.local_addr()
    }

    /// The leader's address, if it is known. A client learns it from the servers' gossip.
    pub async fn leader(&self) -> Option<SocketAddr> {
        self.backend().leader().await.ok().flatten()
    }

    pub(super) fn settings(&self) -> Arc<settings::Settings> {
        Arc::clone(&self.settings)
    }

    /// Takes the receiver for reload requests. Later calls return a closed receiver.
    fn reload_requests(&mut self) -> mpsc::Receiver<settings::ReloadRequest> {
        let taken = self.reload_requests.take();
        taken.unwrap_or_else(|| mpsc::channel(1).1)
    }

    /// Waits until the agent exits on its own, for example after a leave or a failure.
    pub async fn ended(&mut self) -> End {
        let end = tokio::select! {
            end = self.endings.next() => end,
            () = self.cluster.gossip.ended() => End::Failed("gossip stopped unexpectedly".to_owned()),
        };
        self.comes_back = end != End::Left;
        end
    }

    /// Stops without leaving the cluster: hands leadership over, then closes everything. The other
    /// agents see this one as failed until it is back. A server gives up its vote until then, if
    /// `bootstrap_expect` others vote, and at least three. A server takes a last backup, for up to
    /// 20 s, unless a leader goes on and reaches the store.
    ///
    /// A write that is still waiting for the disk keeps the data directory locked until it ends.
    pub async fn stop(self) {
        // Unless a restart follows, the ports close before the last backup, so that resolvers turn
        // to another agent at once.
        drop(self.dns_handover);
        self.why.leave();
        if self.comes_back {
            self.departure.step_down(Outlook::Stops).await;
        } else {
            self.departure.announce_stop().boxed().await;
        }
        self.cluster.tasks.stop().await;
        let mut before = None;
        if let Some(raft) = self.cluster.raft() {
            rejoin_age::note(&self.dir, self.clock.latest_ms()).await;
            before = Some((raft.status(), self.clock.now_ms()));
            raft.shutdown().await;
        }
        self.cluster.gossip.stop().await;
        if !self.comes_back
            && let Some((status, at_ms)) = before
        {
            self.recovery.take_last_backup(&status, at_ms).boxed().await;
        }
        if let Some(path) = &self.settings.now().pid_file {
            // Best effort: the file may already be gone.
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
