//! Starts the tasks that observe the agent, and is the handle through which the API shows their result.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use quorate_api::fleet::{FleetOverview, NodeCount};
use quorate_api::{AccessControl as _, ApiCaller, NodeError, Reader, Resolution};
use quorate_autojoin::why::{Report, ServerWord};
use quorate_base::acl::{Level, Resource};
use quorate_base::host::Host;
use quorate_base::tls::Tls;
use quorate_base::types::Reason;
use quorate_cluster::Cluster;
use quorate_cluster::membership::conflicts;
use quorate_cluster::peers::Prober;
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_server::protocol::call;
use quorate_server::serve::handlers::Handlers;
use quorate_services::Services;
use tokio::sync::watch;

use crate::handler::HealthHandler;
use crate::protection::Protection;
use crate::status::Why;
use crate::subjects::Subjects;
use crate::warnings::reporter::Reporter;
use crate::warnings::{self, Monitor};
use crate::why::{self, ReadinessLoop};

/// The readiness and the warnings of a running agent.
#[derive(Debug, Clone)]
pub struct Health {
    cluster: Cluster,
    subjects: Subjects,
    services: Services,
    protection: Protection,
    why: Why,
}

/// What [`Health::new`] needs.
pub struct Inputs {
    pub cluster: Cluster,
    pub subjects: Subjects,
    pub services: Services,
    pub settings: watch::Receiver<Arc<Config>>,
    pub why: Why,
}

impl Health {
    /// The API needs this handle, and a warning needs the API's reader. So [`Self::start`] is separate.
    pub fn new(config: &Arc<Config>, startup: &Startup, inputs: Inputs) -> Self {
        Self {
            protection: Protection {
                config: Arc::clone(config),
                settings: inputs.settings,
                tls: startup.tls.clone(),
                access: inputs.subjects.credentials.access.clone(),
            },
            cluster: inputs.cluster,
            subjects: inputs.subjects,
            services: inputs.services,
            why: inputs.why,
        }
    }

    /// Begins to observe, and on a server registers the handler of other agents' probes and reports.
    /// `https` has the certificates of the API. Connections through `unbound_host` need not leave from
    /// `bind_addr`.
    pub fn start(
        &self,
        startup: &Startup,
        https: Tls,
        unbound_host: Arc<dyn Host>,
        reader: Reader,
        handlers: &mut Handlers,
    ) {
        let Self { cluster, why, .. } = self;
        let config = &self.protection.config;
        let monitor = Monitor {
            cluster: cluster.clone(),
            subjects: self.subjects.clone(),
            services: self.services.clone(),
            config_at_start: Arc::clone(config),
            tls: startup.tls.clone(),
            https,
            dir: startup.dir.clone(),
            host: Arc::clone(&startup.host),
            why: why.clone(),
        };
        cluster.tasks.spawn("monitor", monitor.run(reader));
        let clocks = warnings::clocks::run(
            cluster.clone(),
            Arc::clone(&startup.clock),
            why.warnings.clone(),
        );
        cluster.tasks.spawn("clocks", clocks);
        let reporter = Reporter {
            cluster: cluster.clone(),
            credentials: self.subjects.credentials.clone(),
            why: why.clone(),
            server_port: config.ports.server,
            host: Arc::clone(&startup.host),
            unbound_host,
        };
        cluster.tasks.spawn("reporter", reporter.run());
        let readiness = ReadinessLoop {
            cluster: cluster.clone(),
            subjects: self.subjects.clone(),
            registered: self.services.listed(),
            config: Arc::clone(config),
            tls: startup.tls.clone(),
            host: Arc::clone(&startup.host),
            why: why.clone(),
        };
        cluster
            .tasks
            .spawn("why", readiness.run(startup.dir.clone()));
        if let Some(local) = cluster.local() {
            handlers.register(HealthHandler {
                local: local.clone(),
                gossip: cluster.gossip.clone(),
                why: why.clone(),
            });
        }
    }

    /// Returns the bootstrap state for `quorate info`, as a code such as `formed`. The code is
    /// derived from the agent's readiness status, so the two always agree.
    ///
    /// On a client the code is `client`, unless a conflict keeps the client from joining, for
    /// example because it found two clusters.
    pub fn bootstrap_state(&self) -> &'static str {
        let gossip = &self.cluster.gossip;
        let conflict = conflicts::refusal(gossip).or_else(|| conflicts::ambiguity(gossip));
        match self.why.readiness().reason {
            _ if !self.cluster.is_server() && conflict.is_none() => "client",
            Reason::Ready => Reason::Formed.code(),
            reason => reason.code(),
        }
    }

    /// Asks every server whether it is ready.
    pub async fn of_servers(&self, caller: &ApiCaller) -> Vec<ServerWord> {
        let mut servers = why::of_servers(&self.cluster, &self.why).await;
        if !self.cluster.is_server() {
            self.add_details(caller, &mut servers).await;
        }
        servers
    }

    /// Sums up the warnings of all agents, or `only` of one, and names those that have left lately.
    pub async fn fleet(
        &self,
        caller: ApiCaller,
        only: Option<String>,
    ) -> Result<FleetOverview, NodeError> {
        let asked = self
            .cluster
            .router
            .ask_for(caller.clone(), call::fleet(only.clone()));
        let mut running = asked.await?;
        let mut names = self.cluster.membership.departures.recent();
        if let Some(only) = &only {
            names.retain(|name| only.eq_ignore_ascii_case(name));
        }
        let mut left = NodeCount::default();
        if !names.is_empty() && caller.datacenter.is_none() {
            let access = &self.subjects.credentials.access;
            let rights = access.authorizer(caller, Resolution::Quick).await?;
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

    /// Asks the servers again with the caller's token, because they answer a client's probe with
    /// only a reason code.
    async fn add_details(&self, caller: &ApiCaller, servers: &mut [ServerWord]) {
        let asked = servers
            .iter_mut()
            .filter(|server| !caller.is_anonymous() && server.readiness.is_ok());
        let asked = asked.map(async |server| {
            let pool = self.cluster.router.pool();
            if let Ok(readiness) = Prober::ask_for(caller, pool, server.address).await {
                server.readiness = Ok(readiness);
            }
        });
        join_all(asked.collect::<Vec<_>>()).await;
    }
}

impl quorate_api::node::Health for Health {
    fn why(&self) -> Report {
        let bootstrap = self.subjects.formation.bootstrap();
        Report {
            founding: bootstrap.and_then(|bootstrap| bootstrap.progress().borrow().clone()),
            node: self.protection.config.node_name.to_string(),
            open_api: self.protection.open_api(),
            protection: self.protection.describe(&self.cluster),
            unregistered: self.services.unregistered(),
            ..self.why.report()
        }
    }

    fn why_changed(&self) -> BoxFuture<'static, ()> {
        let next_change = self.why.next_change();
        let Some(bootstrap) = self.subjects.formation.bootstrap() else {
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
}
