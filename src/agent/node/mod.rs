//! Connects the HTTP API's handlers to the running agent.

pub(crate) mod coordinate;
pub(crate) mod embedded;
#[path = "../../cluster/route/download.rs"]
mod snapshot;
mod stats;
#[path = "../../recovery/backups/api.rs"]
mod store;
#[path = "../../formation/wan.rs"]
mod wan;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use quorate_api::audit::AgentChange;
use quorate_api::enrolment::Operation;
use quorate_api::fleet::{FleetOverview, NodeCount};
use quorate_api::node::{Chunks, Pending, StreamedKeys};
use quorate_api::wan::Wan;
use quorate_api::{
    AccessControl, ApiCaller, ErrorKind, Outcome, Reading, Select, Selected, Workers, backups,
    limits,
};
use quorate_autojoin::why::{Report, ServerWord};
use quorate_base::acl::{Level, Resource, TokenSetting};
use quorate_base::types::{Announcement, Coordinate, ListedWarning, Member, SessionId, short_list};
use quorate_config::{HttpConfig, TelemetryConfig, UiConfig};
use quorate_gossip::{KeyChange, KeyringReport, MemberKeys};
use quorate_http::{
    Abandoned, AutopilotReport, Consistency, Found, Node, NodeError, Own, PeerName,
    RaftConfiguration, Read, SnapshotDownload,
};
use quorate_server::protocol::call::{self, Call};
use quorate_server::serve::backups::successions::show_manual_restore;
use quorate_services::Services;
use quorate_state::{Applied, Command, SessionEntry};

use crate::access::warn_of_rate;
use crate::components::Components;
use crate::peers::Prober;
use crate::{catalog, why};

/// The timeout for asking a server that gossip lists as failed. It allows one lost packet.
const SERVER_TIMEOUT: Duration = Duration::from_secs(2);

/// A running agent as the backend of HTTP and DNS. Its requests to servers name one caller.
#[derive(Debug, Clone)]
pub(crate) struct AgentNode {
    components: Arc<Components>,
    caller: ApiCaller,
}

impl AgentNode {
    pub(crate) const fn new(components: Arc<Components>, caller: ApiCaller) -> Self {
        Self { components, caller }
    }

    fn ask<T>(&self, call: Call<T>) -> impl Future<Output = Result<T, NodeError>> {
        self.components.router.ask_for(self.caller(), call)
    }

    /// Reads for the agent's own work, without a cache.
    pub(crate) async fn read(&self, read: Read) -> Result<Found, NodeError> {
        self.ask(call::read(read)).await
    }

    fn caller(&self) -> ApiCaller {
        self.components.access.identify(&self.caller)
    }

    /// This node with the caller's present token, so that a download uses one token throughout.
    fn identified(&self) -> Self {
        Self::new(Arc::clone(&self.components), self.caller())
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
            && self.components.access.identify(caller).token.is_some()
    }

    /// The names of those members that fetch gossip keys as soon as they lack one.
    /// Without an answer from the leader, nobody counts.
    async fn fetching_keys(self, mut members: Vec<Arc<Announcement>>) -> BTreeSet<String> {
        members.retain(|member| member.server().is_none());
        if members.is_empty() {
            return BTreeSet::new();
        }
        let names = members
            .iter()
            .map(|member| member.name.to_string())
            .collect();
        let json = self
            .ask(call::enrolment(Operation::GettingKeys(names)))
            .await;
        let names = json
            .ok()
            .and_then(|json| serde_json::from_str(json.expose()).ok());
        names.unwrap_or_default()
    }

    /// Fails unless gossip reaches a majority of the voters, and each one that runs. Servers take the
    /// gossip keys of a majority, or else the leader's, which could otherwise undo a change.
    async fn reaches_servers(&self) -> Result<(), String> {
        let voters = self.ask(call::peers()).await;
        let alive = self.components.router.servers();
        let mut missing = voters.map_err(|error| format!("cannot list the servers: {error}"))?;
        let all = missing.len();
        missing.retain(|voter| !alive.contains(voter));
        if !missing.is_empty() && missing.len() * 2 >= all {
            return Err(format!(
                "gossip does not reach the servers at {}, so the others are no majority",
                short_list(&missing)
            ));
        }
        for server in missing {
            let asked = call::leader().send(self.components.router.pool(), server, SERVER_TIMEOUT);
            if asked.await.is_ok() {
                return Err(format!(
                    "the server at {server} runs, but gossip does not reach it; repair that, or stop it"
                ));
            }
        }
        Ok(())
    }

    /// Asks the servers again with the caller's token, because they answer a client's probe with
    /// only a reason code.
    async fn add_details(&self, servers: &mut [ServerWord]) {
        let caller = self.caller();
        let asked = servers
            .iter_mut()
            .filter(|server| !caller.is_anonymous() && server.readiness.is_ok());
        let asked = asked.map(async |server| {
            let pool = self.components.router.pool();
            if let Ok(readiness) = Prober::ask_for(&caller, pool, server.address).await {
                server.readiness = Ok(readiness);
            }
        });
        join_all(asked.collect::<Vec<_>>()).await;
    }
}

impl Node for AgentNode {
    fn for_caller(self: Arc<Self>, caller: ApiCaller) -> Arc<dyn Node> {
        Arc::new(Self::new(Arc::clone(&self.components), caller))
    }

    fn select<'a>(&'a self, caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome> {
        async move {
            let confirmed = if self.components.access.tokens.is_guessed(caller) {
                Some(Box::pin(self.components.access.confirm_for_dns(caller)).await?)
            } else {
                None
            };
            let caller = confirmed.as_deref().unwrap_or(caller);
            let outcome = self.components.router.select(caller, &select).await;
            if matches!(&outcome, Err(error) if error.kind() == ErrorKind::UnknownToken) {
                self.components.access.tokens.note_unknown(caller);
            }
            warn_of_rate(&self.components.why.warnings, caller, &outcome);
            match outcome {
                Ok(reading) if self.has_missed_token(caller, &reading) => Err(NodeError::of_kind(
                    ErrorKind::Denied,
                    ": the agent got its token during the lookup",
                )),
                Ok(mut reading) if caller.datacenter.is_some() => {
                    if self.components.translates() && self.components.router.is_remote(caller) {
                        reading.data = reading.data.map(Selected::translated);
                    }
                    Ok(reading)
                }
                outcome if caller.datacenter.is_some() => outcome,
                outcome => {
                    self.components
                        .denied_lookup
                        .note(caller, select.selection, &outcome);
                    outcome
                }
            }
        }
        .boxed()
    }

    fn keyring(&self, change: Option<KeyChange>) -> BoxFuture<'_, KeyringReport> {
        let fetching = move |failed| self.clone().fetching_keys(failed);
        async move {
            let components = &self.components;
            if change.is_some()
                && components.has_issued_keys()
                && let Err(why) = self.reaches_servers().await
            {
                let member = Arc::new(components.gossip.own());
                let keys = Err(why);
                let members = vec![MemberKeys { member, keys }];
                let skipped = Vec::new();
                return KeyringReport { members, skipped };
            }
            components.gossip.keyring(change, fetching).await
        }
        .boxed()
    }

    fn is_local(&self, consistency: Consistency) -> bool {
        let local = self.components.local();
        local.is_some_and(|local| consistency == Consistency::Stale || local.is_leader())
    }

    fn workers(&self) -> &Workers {
        self.components.router.workers()
    }

    fn wan(&self) -> &dyn Wan {
        &*self.components
    }

    fn access(&self) -> &dyn AccessControl {
        &self.components.access
    }

    fn limits(&self) -> Pending<'_, limits::Report> {
        self.ask(call::limits(limits::Scope::Cluster)).boxed()
    }

    fn leader_warnings(&self) -> Pending<'_, Vec<ListedWarning>> {
        self.ask(call::warnings()).boxed()
    }

    fn fleet(&self, only: Option<String>) -> Pending<'_, FleetOverview> {
        async move {
            let mut running = self.ask(call::fleet(only.clone())).await?;
            let mut names = self.components.why.left.recent();
            names.retain(|name| {
                only.as_ref()
                    .is_none_or(|only| only.eq_ignore_ascii_case(name))
            });
            let mut left = NodeCount::default();
            if !names.is_empty() && self.caller.datacenter.is_none() {
                let access = &self.components.access;
                let rights = access
                    .authorizer(self.caller(), quorate_api::Resolution::Quick)
                    .await?;
                names.retain(|name| rights.allows(Resource::Node, Level::Read, name));
                for name in &names {
                    left.add(name);
                }
            }
            let notes = running.take_notes();
            Ok(FleetOverview {
                running,
                left,
                notes,
            })
        }
        .boxed()
    }

    fn audit(&self, caller: ApiCaller, change: AgentChange) -> Pending<'_, ()> {
        self.components
            .router
            .ask_for(caller, call::audit(change))
            .boxed()
    }

    fn show_restore(&self, taken_ms: Option<u64>) {
        let now_ms = self.components.clock.now_ms();
        show_manual_restore(&self.components.why.warnings, now_ms, taken_ms);
    }

    fn backups(&self) -> Pending<'_, backups::Report> {
        self.ask(call::backups()).boxed()
    }

    fn stored_backups(&self) -> Pending<'_, Vec<backups::StoredBackup>> {
        store::list(&self.components).boxed()
    }

    fn read_backup(&self, url: String) -> Pending<'_, Chunks> {
        store::read(&self.components, url).boxed()
    }

    fn save_backup(&self) -> Pending<'_, String> {
        store::save(self.identified()).boxed()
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
        let settings = self.components.settings.now();
        Own {
            meta: catalog::own_meta(&self.components.machine, &settings),
            info: self.components.gossip.own(),
            settings: settings.describe(),
            stats: stats::collect(&self.components),
        }
    }

    fn members(&self) -> Vec<Member> {
        self.components.gossip.members().to_vec()
    }

    fn leader(&self) -> Pending<'_, Option<SocketAddr>> {
        async {
            // Report no leader until this node is registered: an API client that sees a leader may
            // expect to find this node in the catalog.
            let is_listed =
                self.caller.datacenter.is_some() || *self.components.registered.borrow();
            let leader = self.ask(call::leader()).await?;
            Ok(leader.filter(|_| is_listed))
        }
        .boxed()
    }

    fn peers(&self) -> Pending<'_, Vec<SocketAddr>> {
        self.ask(call::peers()).boxed()
    }

    fn join<'a>(&'a self, address: &'a str) -> Pending<'a, usize> {
        self.components
            .join_manually(address, self.caller())
            .boxed()
    }

    fn leave(&self, force: bool) -> Pending<'_, Vec<String>> {
        self.components.leave(force).boxed()
    }

    fn force_leave<'a>(&'a self, name: &'a str, prune: bool) -> Pending<'a, ()> {
        async move {
            let made = self.components.gossip.force_leave(name, prune).await;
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
        let through = self.components.config.node_name.clone();
        self.ask(call::remove_server(peer, through)).boxed()
    }

    fn transfer_leader(&self, to: Option<String>) -> Pending<'_, ()> {
        self.ask(call::transfer_leader(to)).boxed()
    }

    fn reload(&self) -> Pending<'_, ()> {
        async {
            let read = self.components.settings.request_reload().await;
            read.map_err(NodeError::Failed)?;
            // Sync before returning, because the caller expects the reloaded services to be in the
            // catalog.
            let settings = &self.components.settings;
            catalog::take_settings(&self.components, &settings.now()).await;
            // Ignore a failed catalog write: it has already been logged and will be retried.
            drop(self.components.services.synced().await);
            settings.all_applied().map_err(NodeError::Failed)
        }
        .boxed()
    }

    fn coordinate(&self) -> Option<Coordinate> {
        self.components.gossip.coordinate()
    }

    fn services(&self) -> &Services {
        &self.components.services
    }

    fn save_snapshot(&self, consistency: Consistency) -> Pending<'_, SnapshotDownload> {
        snapshot::save(self.identified(), consistency).boxed()
    }

    fn stream_keys(
        &self,
        prefix: String,
        consistency: Consistency,
    ) -> Pending<'_, Option<StreamedKeys<Chunks>>> {
        snapshot::stream_keys(self.identified(), prefix, consistency).boxed()
    }

    fn state_counts(&self) -> Vec<(&'static str, usize)> {
        let raft = self.components.raft().into_iter();
        raft.flat_map(|raft| raft.state().counts()).collect()
    }

    fn telemetry(&self) -> TelemetryConfig {
        self.components.settings.now().telemetry.clone()
    }

    fn why(&self) -> Report {
        let bootstrap = self.components.bootstrap();
        Report {
            founding: bootstrap.and_then(|bootstrap| bootstrap.progress().borrow().clone()),
            node: self.components.config.node_name.to_string(),
            open_api: self.components.open_api(),
            protection: self.components.protection(),
            unregistered: self.components.services.unregistered(),
            ..self.components.why.report()
        }
    }

    fn why_changed(&self) -> BoxFuture<'static, ()> {
        let next_change = self.components.why.next_change();
        let Some(bootstrap) = self.components.bootstrap() else {
            return next_change.boxed();
        };
        let mut progress = bootstrap.progress();
        async move {
            tokio::select! {
                () = next_change => {}
                Ok(()) = progress.changed() => {}
            }
        }
        .boxed()
    }

    fn servers_why(&self) -> BoxFuture<'_, Vec<ServerWord>> {
        async {
            let mut servers = why::of_servers(&self.components).await;
            if !self.components.is_server() {
                self.add_details(&mut servers).await;
            }
            servers
        }
        .boxed()
    }

    fn ui(&self) -> UiConfig {
        self.components.config.ui.clone()
    }

    fn http(&self) -> HttpConfig {
        self.components.settings.now().http.clone()
    }

    fn now_ms(&self) -> u64 {
        self.components.host.now_ms()
    }

    fn recover(
        &self,
        choice: backups::Choice,
        digest: Option<String>,
    ) -> Pending<'_, backups::RecoveryReport> {
        self.components.recover(choice, digest).boxed()
    }

    fn abandon_founding(&self) -> Pending<'_, Abandoned> {
        async {
            match self.components.bootstrap() {
                Some(bootstrap) => bootstrap.abandon().await,
                None => Err(NodeError::Invalid(
                    "this agent is a client; run this command against a server".to_owned(),
                )),
            }
        }
        .boxed()
    }
}
