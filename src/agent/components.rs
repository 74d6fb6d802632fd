//! The components of a running agent, and operations that span several of them, such as a manual
//! join or shutdown.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_api::{AccessControl as _, ErrorKind, NodeError};
use quorate_base::acl::{ApiCaller, DefaultPolicy};
use quorate_base::datadir::DataDir;
use quorate_base::host::{Clock, Host};
use quorate_base::log::{info, warn};
use quorate_base::tls::Tls;
use quorate_base::types::{Address, Reason, Warning, WarningCode, join_with};
use quorate_config::{ApiPlace, Config, JoinSource};
use quorate_directory::Directory;
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use quorate_server::serve::backups::{BackupStatus, Stores};
use quorate_server::serve::local::Local;
use quorate_services::Services;
use tokio::sync::{mpsc, watch};

use crate::access::{Access, DeniedLookup};
use crate::error::End;
use crate::join::lookup::Lookup;
use crate::join::{enrol_and_join, failures};
use crate::machine::OwnMachine;
use crate::membership::cluster_id::Membership;
use crate::membership::conflicts;
use crate::membership::evidence::Evidence;
use crate::peers::Peers;
use crate::route::Router;
use crate::server::admission::{ServerAdmission, tell_servers};
use crate::server::bootstrap::BootstrapDriver;
use crate::settings::Settings;
use crate::status::Why;

/// The components of a running agent, shared by its tasks.
#[derive(Debug)]
pub(crate) struct Components {
    pub(crate) config: Config,
    pub(crate) dir: DataDir,
    pub(crate) membership: Arc<Membership>,
    pub(crate) gossip: Gossip,
    pub(crate) router: Arc<Router>,
    pub(crate) access: Access,
    pub(crate) denied_lookup: DeniedLookup,
    /// `None` on a client.
    pub(crate) server: Option<ServerComponents>,
    /// On a client it stays empty.
    pub(crate) raft_view: watch::Receiver<RaftView>,
    pub(crate) directory: Directory,
    pub(crate) lookup: Lookup,
    /// What the join sources have listed.
    pub(crate) evidence: watch::Receiver<Evidence>,
    /// Set on a client that gets its certificate from the servers.
    pub(crate) joiner: Option<Arc<quorate_enrol::Joiner>>,
    /// The services registered with this agent.
    pub(crate) services: Services,
    /// Where the machine is, and whether it is about to end.
    pub(crate) machine: Arc<OwnMachine>,
    pub(crate) backups: Arc<BackupStatus>,
    /// Whether this node is in the catalog.
    pub(crate) registered: watch::Receiver<bool>,
    pub(crate) end: mpsc::Sender<End>,
    /// The current settings. A reload changes some of them, while `config` stays as it was at the
    /// start.
    pub(crate) settings: Arc<Settings>,
    /// Whether the agent is ready, and if not, why.
    pub(crate) why: Why,
    /// What is known about the other servers.
    pub(crate) peers: Arc<Peers>,
    /// The current certificates.
    pub(crate) tls: Tls,
    /// The machine's wall clock, for timestamps that users see.
    pub(crate) host: Arc<dyn Host>,
    /// The same machine, whose connections need not leave from `bind_addr`.
    pub(crate) unbound_host: Arc<dyn Host>,
    /// The time for decisions that last.
    pub(crate) clock: Arc<Clock>,
}

/// The components that only a server has.
#[derive(Debug, Clone)]
pub(crate) struct ServerComponents {
    pub(crate) raft: Raft,
    pub(crate) bootstrap: Arc<BootstrapDriver>,
    pub(crate) admission: Arc<ServerAdmission>,
    /// Answers requests from this server's own state and log.
    pub(crate) local: Local,
    /// Set if the server takes backups.
    pub(crate) stores: Option<Stores>,
}

impl Components {
    pub(crate) const fn is_server(&self) -> bool {
        self.server.is_some()
    }

    /// `None` on a client.
    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.server.as_ref().map(|server| &server.raft)
    }

    /// `None` on a client.
    pub(crate) fn bootstrap(&self) -> Option<&BootstrapDriver> {
        self.server.as_ref().map(|server| &*server.bootstrap)
    }

    /// What answers requests from this server's own state and log; `None` on a client.
    pub(crate) fn local(&self) -> Option<&Local> {
        self.router.local()
    }

    /// Raft and the places for backups, on a server that takes backups.
    pub(crate) fn raft_and_stores(&self) -> Option<(&Raft, &Stores)> {
        let server = self.server.as_ref()?;
        Some((&server.raft, server.stores.as_ref()?))
    }

    /// Whether this is a client whose enrolment includes the gossip keys.
    pub(crate) fn gets_keys_from_servers(&self) -> bool {
        let joiner = self.joiner.as_ref();
        joiner.is_some_and(|joiner| joiner.stored.gets_keys())
    }

    /// Whether the gossip keys come from an enrolment or a secret file, and not from the settings.
    pub(crate) fn has_issued_keys(&self) -> bool {
        self.gets_keys_from_servers() || self.config.secret.content.is_some()
    }

    /// Tells what is observed about a warning; `None` if all is well.
    pub(crate) fn warn(&self, code: WarningCode, warning: Option<Warning>) {
        self.why.warnings.set(code, warning);
    }

    /// The addresses beyond loopback at which the API needs neither a token nor a certificate.
    pub(crate) fn open_api(&self) -> Vec<String> {
        if self.access.default_policy() == Some(DefaultPolicy::Deny) {
            return Vec::new();
        }
        let verifies = self.config.tls_of_https().verify_incoming;
        let mut ports = self.config.api_ports();
        ports.retain(|port| !(port.is_tls && verifies));
        let open = ports.into_iter().filter_map(|port| match port.place {
            ApiPlace::Tcp(addr) if !addr.ip().is_loopback() => Some(addr.to_string()),
            ApiPlace::Tcp(_) | ApiPlace::Socket(_) => None,
        });
        open.collect()
    }

    /// Says in one line what keeps strangers out, as far as this agent knows.
    pub(crate) fn protection(&self) -> String {
        let has_key = self.gossip.keys().is_some() && self.config.encrypt_verify_incoming;
        // A client cannot see whether the servers ask for its certificate.
        let (has_tls, tls) = match self.server {
            Some(_) => (self.tls.takes_tls_only(), "mutual TLS"),
            None => (self.tls.dials_tls(), "TLS"),
        };
        let denies = self.access.default_policy() == Some(DefaultPolicy::Deny);
        let all = [
            (has_tls, tls),
            (has_key, "gossip encryption"),
            (denies, "default deny"),
        ];
        let on = all.iter().filter(|(is_on, _)| *is_on);
        let mut credentials = join_with(on.map(|(_, name)| name), ", ");
        if credentials.is_empty() {
            credentials.push_str("no credentials");
        }
        let allowed = &self.settings.now().gossip_lan.allowed;
        if !allowed.is_empty() {
            format!(
                "{credentials}; only machines in {} can join",
                join_with(allowed.iter(), ", ")
            )
        } else if has_key {
            credentials
        } else {
            format!("{credentials}; any machine on a private network can join")
        }
    }

    /// Returns the bootstrap state for `quorate info`, as a code such as `formed`. The code is
    /// derived from the agent's readiness status, so the two always agree.
    ///
    /// On a client the code is `client`, unless a conflict keeps the client from joining, for
    /// example because it found two clusters.
    pub(crate) fn bootstrap_state(&self) -> String {
        let conflict =
            conflicts::refusal(&self.gossip).or_else(|| conflicts::ambiguity(&self.gossip));
        let code = match self.why.readiness().reason {
            _ if !self.is_server() && conflict.is_none() => "client",
            Reason::Ready => Reason::Formed.code(),
            reason => reason.code(),
        };
        code.to_owned()
    }

    /// Joins the agents at an operator-supplied address. Returns how many agents were reached, not
    /// counting this agent itself.
    pub(crate) async fn join_manually(
        &self,
        address: &str,
        caller: ApiCaller,
    ) -> Result<usize, NodeError> {
        let (_, found) = self.resolve_join_address(address).await?;
        let lan_addresses = format!("[{}]", join_with(found.iter(), ", "));
        info!(target: "agent", %lan_addresses, "(LAN) joining");
        let report = enrol_and_join(&self.gossip, self.joiner.as_deref(), &found, false).await;
        let report = report.map_err(|failure| NodeError::Failed(failure.error))?;
        let reached = report.contacted.len();
        if reached == 0 {
            let error = if report.failed.is_empty() {
                ErrorKind::OwnAddress.message(address)
            } else {
                failures(&report)
            };
            warn!(target: "agent", number_of_nodes = 0, error = %error, "(LAN) couldn't join");
            return Err(NodeError::Failed(error));
        }
        let joined: Vec<_> = report.contacted.iter().map(|(_, node)| *node).collect();
        tell_servers(&self.gossip, self.router.pool(), &caller, &joined).await;
        if let Some(server) = &self.server {
            server
                .admission
                .joined(&joined)
                .await
                .map_err(NodeError::Failed)?;
        }
        info!(target: "agent", number_of_nodes = reached, "(LAN) joined");
        Ok(reached)
    }

    /// Parses an address from the API, and looks it up.
    pub(crate) async fn resolve_join_address(
        &self,
        text: &str,
    ) -> Result<(Address, Vec<SocketAddr>), NodeError> {
        // The parser's error would repeat a provider string with its secrets.
        if JoinSource::is_query(text) {
            let why =
                "the agent resolves a provider string only from its settings; give an address";
            return Err(NodeError::Invalid(why.to_owned()));
        }
        let address = text.parse::<Address>();
        let address = address.map_err(|error| NodeError::Invalid(error.to_string()))?;
        match self.lookup.address(&address).await {
            Ok(found) => Ok((address, found.addresses)),
            Err(why) => Err(NodeError::Failed(format!(
                "failed to resolve {text}: {}",
                why.reason
            ))),
        }
    }
}
