//! Connects the HTTP API's handlers to the running agent.

pub(crate) mod coordinate;
pub(crate) mod embedded;
mod stats;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::audit::AgentChange;
use quorate_api::enrolment::Operation;
use quorate_api::fleet::FleetOverview;
use quorate_api::node::{Chunks, Pending, StreamedKeys};
use quorate_api::wan::Wan;
use quorate_api::warnings::Warnings;
use quorate_api::{
    AccessControl, ApiCaller, ErrorKind, Outcome, Reading, Select, Selected, Workers, backups,
    limits,
};
use quorate_autojoin::why::ServerWord;
use quorate_base::acl::TokenSetting;
use quorate_base::host::Host;
use quorate_base::types::{Coordinate, ListedWarning, Member, SessionId};
use quorate_cluster::Cluster;
use quorate_cluster::route::{download, warn_of_rate};
use quorate_config::{HttpConfig, TelemetryConfig, UiConfig};
use quorate_credentials::Credentials;
use quorate_formation::{Formation, WanLinks};
use quorate_gossip::{KeyChange, KeyringReport};
use quorate_health::Health;
use quorate_http::{
    Abandoned, AutopilotReport, Consistency, Found, Node, NodeError, Own, PeerName,
    RaftConfiguration, Read, SnapshotDownload,
};
use quorate_recovery::Recovery;
use quorate_server::protocol::call::{self, Call};
use quorate_services::Services;
use quorate_state::{Applied, Command, SessionEntry};

use crate::catalog::{self, OwnNode};
use crate::settings::Settings;
use crate::shutdown::Departure;

/// The parts to which [`AgentNode`] passes the API's calls. Nothing outside this module reads them.
#[derive(Debug)]
pub(crate) struct Backends {
    pub(crate) cluster: Cluster,
    pub(crate) formation: Formation,
    pub(crate) wan: WanLinks,
    pub(crate) credentials: Credentials,
    pub(crate) recovery: Recovery,
    pub(crate) health: Health,
    pub(crate) departure: Departure,
    pub(crate) own_node: OwnNode,
    pub(crate) settings: Arc<Settings>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) warnings: Warnings,
}

/// A running agent as the backend of HTTP and DNS. Its requests to servers name one caller.
#[derive(Debug, Clone)]
pub(crate) struct AgentNode {
    backends: Arc<Backends>,
    caller: ApiCaller,
}

impl AgentNode {
    /// The agent for a caller without a token.
    pub(crate) fn new(backends: Backends) -> Self {
        Self {
            backends: Arc::new(backends),
            caller: ApiCaller::default(),
        }
    }

    pub(crate) fn with_caller(&self, caller: ApiCaller) -> Self {
        Self {
            backends: Arc::clone(&self.backends),
            caller,
        }
    }

    fn ask<T>(&self, call: Call<T>) -> impl Future<Output = Result<T, NodeError>> {
        self.backends.cluster.router.ask_for(self.caller(), call)
    }

    /// Reads for the agent's own work, without a cache.
    pub(crate) async fn read(&self, read: Read) -> Result<Found, NodeError> {
        self.ask(call::read(read)).await
    }

    fn caller(&self) -> ApiCaller {
        self.backends.credentials.access.identify(&self.caller)
    }

    /// Whether ACLs have hidden something from a DNS lookup that began before the agent had a token,
    /// as during its enrolment. Such a result would deny that a name exists.
    fn has_missed_token(
        &self,
        caller: &ApiCaller,
        reading: &Reading<Option<Arc<Selected>>>,
    ) -> bool {
        caller.setting == TokenSetting::Dns
            && caller.token.is_none()
            && reading.data.as_ref().is_some_and(|data| data.is_filtered())
            && self
                .backends
                .credentials
                .access
                .identify(caller)
                .token
                .is_some()
    }
}

impl Node for AgentNode {
    fn for_caller(self: Arc<Self>, caller: ApiCaller) -> Arc<dyn Node> {
        Arc::new(self.with_caller(caller))
    }

    fn select<'a>(&'a self, caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome> {
        async move {
            let confirmed = if self.backends.credentials.access.tokens.is_guessed(caller) {
                Some(Box::pin(self.backends.credentials.access.confirm_for_dns(caller)).await?)
            } else {
                None
            };
            let caller = confirmed.as_deref().unwrap_or(caller);
            let outcome = self.backends.cluster.router.select(caller, &select).await;
            if matches!(&outcome, Err(error) if error.kind() == ErrorKind::UnknownToken) {
                self.backends.credentials.access.tokens.note_unknown(caller);
            }
            warn_of_rate(&self.backends.warnings, caller, &outcome);
            match outcome {
                Ok(reading) if self.has_missed_token(caller, &reading) => Err(NodeError::of_kind(
                    ErrorKind::Denied,
                    ": the agent got its token during the lookup",
                )),
                Ok(mut reading) if caller.datacenter.is_some() => {
                    if self.backends.wan.translates()
                        && self.backends.cluster.router.is_remote(caller)
                    {
                        reading.data = reading.data.map(Selected::translated);
                    }
                    Ok(reading)
                }
                outcome if caller.datacenter.is_some() => outcome,
                outcome => {
                    self.backends.credentials.denied_lookup.note(
                        caller,
                        select.selection,
                        &outcome,
                    );
                    outcome
                }
            }
        }
        .boxed()
    }

    fn keyring(&self, change: Option<KeyChange>) -> BoxFuture<'_, KeyringReport> {
        self.backends
            .credentials
            .keyring
            .change(&self.caller, change)
            .boxed()
    }

    fn is_local(&self, consistency: Consistency) -> bool {
        let local = self.backends.cluster.local();
        local.is_some_and(|local| consistency == Consistency::Stale || local.is_leader())
    }

    fn workers(&self) -> &Workers {
        self.backends.cluster.router.workers()
    }

    fn wan(&self) -> &dyn Wan {
        &self.backends.wan
    }

    fn recovery(&self) -> &dyn backups::Recovery {
        &self.backends.recovery
    }

    fn health(&self) -> &dyn quorate_api::node::Health {
        &self.backends.health
    }

    fn access(&self) -> &dyn AccessControl {
        &self.backends.credentials.access
    }

    fn limits(&self) -> Pending<'_, limits::Report> {
        self.ask(call::limits(limits::Scope::Cluster)).boxed()
    }

    fn leader_warnings(&self) -> Pending<'_, Vec<ListedWarning>> {
        self.ask(call::warnings()).boxed()
    }

    fn fleet(&self, only: Option<String>) -> Pending<'_, FleetOverview> {
        self.backends.health.fleet(self.caller(), only).boxed()
    }

    fn audit(&self, caller: ApiCaller, change: AgentChange) -> Pending<'_, ()> {
        self.backends
            .cluster
            .router
            .ask_for(caller, call::audit(change))
            .boxed()
    }

    fn backups(&self) -> Pending<'_, backups::Report> {
        self.ask(call::backups()).boxed()
    }

    fn save_backup(&self) -> Pending<'_, String> {
        self.backends.recovery.save_backup(self.caller()).boxed()
    }

    fn enrolment(&self, operation: Operation) -> Pending<'_, serde_json::Value> {
        async move {
            let json = self.ask(call::enrolment(operation)).await?;
            serde_json::from_str(json.expose())
                .map_err(|_quotes_it| NodeError::Failed("a server sent invalid JSON".to_owned()))
        }
        .boxed()
    }

    fn own(&self) -> Own {
        let settings = self.backends.settings.now();
        Own {
            meta: catalog::own_meta(&self.backends.own_node.machine, &settings),
            info: self.backends.cluster.gossip.own(),
            settings: settings.describe(),
            stats: stats::collect(&self.backends),
        }
    }

    fn members(&self) -> Vec<Member> {
        self.backends.cluster.gossip.members().to_vec()
    }

    fn leader(&self) -> Pending<'_, Option<SocketAddr>> {
        async {
            // Report no leader until this node is registered: an API client that sees a leader may
            // expect to find this node in the catalog.
            let is_listed = self.caller.datacenter.is_some() || *self.services().listed().borrow();
            let leader = self.ask(call::leader()).await?;
            Ok(leader.filter(|_| is_listed))
        }
        .boxed()
    }

    fn peers(&self) -> Pending<'_, Vec<SocketAddr>> {
        self.ask(call::peers()).boxed()
    }

    fn join<'a>(&'a self, address: &'a str) -> Pending<'a, usize> {
        self.backends.formation.join(address, self.caller()).boxed()
    }

    fn leave(&self, force: bool) -> Pending<'_, Vec<String>> {
        self.backends.departure.leave(force).boxed()
    }

    fn force_leave<'a>(&'a self, name: &'a str, prune: bool) -> Pending<'a, ()> {
        async move {
            let made = self.backends.cluster.gossip.force_leave(name, prune).await;
            // "agent:" is the prefix of Consul's message.
            made.map_err(|error| NodeError::NotFound(format!("agent: {error}")))
        }
        .boxed()
    }

    fn apply(&self, command: Command) -> Pending<'_, Applied> {
        self.ask(call::write(command)).boxed()
    }

    fn renew_session(&self, id: SessionId) -> Pending<'_, Option<SessionEntry>> {
        self.ask(call::renew_session(id)).boxed()
    }

    fn raft_configuration(&self, stale: bool) -> Pending<'_, RaftConfiguration> {
        self.ask(call::raft_configuration(stale)).boxed()
    }

    fn autopilot(&self) -> Pending<'_, AutopilotReport> {
        self.ask(call::autopilot()).boxed()
    }

    fn remove_peer(&self, peer: PeerName) -> Pending<'_, ()> {
        let through = self.backends.cluster.gossip.own().name;
        self.ask(call::remove_server(peer, through)).boxed()
    }

    fn transfer_leader(&self, to: Option<String>) -> Pending<'_, ()> {
        self.ask(call::transfer_leader(to)).boxed()
    }

    fn reload(&self) -> Pending<'_, ()> {
        async {
            let read = self.backends.settings.request_reload().await;
            read.map_err(NodeError::Failed)?;
            // Sync before returning, because the caller expects the reloaded services to be in the
            // catalog.
            let settings = &self.backends.settings;
            self.backends.own_node.take_settings(&settings.now()).await;
            // Ignore a failed catalog write: it has already been logged and will be retried.
            drop(self.backends.own_node.services.synced().await);
            settings.all_applied().map_err(NodeError::Failed)
        }
        .boxed()
    }

    fn coordinate(&self) -> Option<Coordinate> {
        self.backends.cluster.gossip.coordinate()
    }

    fn services(&self) -> &Services {
        &self.backends.own_node.services
    }

    fn save_snapshot(&self, consistency: Consistency) -> Pending<'_, SnapshotDownload> {
        let router = Arc::clone(&self.backends.cluster.router);
        download::save(router, self.caller(), consistency).boxed()
    }

    fn stream_keys(
        &self,
        prefix: String,
        consistency: Consistency,
    ) -> Pending<'_, Option<StreamedKeys<Chunks>>> {
        let router = Arc::clone(&self.backends.cluster.router);
        download::stream_keys(router, self.caller(), prefix, consistency).boxed()
    }

    fn state_counts(&self) -> Vec<(&'static str, usize)> {
        let raft = self.backends.cluster.raft().into_iter();
        raft.flat_map(|raft| raft.state().counts()).collect()
    }

    fn telemetry(&self) -> TelemetryConfig {
        self.backends.settings.now().telemetry.clone()
    }

    fn servers_why(&self) -> BoxFuture<'_, Vec<ServerWord>> {
        async { self.backends.health.of_servers(&self.caller()).await }.boxed()
    }

    fn ui(&self) -> UiConfig {
        self.backends.settings.now().ui.clone()
    }

    fn http(&self) -> HttpConfig {
        self.backends.settings.now().http.clone()
    }

    fn now_ms(&self) -> u64 {
        self.backends.host.now_ms()
    }

    fn abandon_founding(&self) -> Pending<'_, Abandoned> {
        self.backends.formation.abandon_bootstrap().boxed()
    }
}
