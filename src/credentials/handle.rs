//! Starts the tasks that renew the credentials, and is the handle through which others reach them.

use std::sync::Arc;

use quorate_api::warnings::Warnings;
use quorate_base::tls::Tls;
use quorate_base::types::{Reason, Warning};
use quorate_cluster::Cluster;
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_server::serve::handlers::Handlers;
use quorate_server::serve::local::Local;
use quorate_services::Services;
use tokio::sync::watch;

use crate::access::{Access, DeniedLookup, servers_policy};
use crate::enrolled::{CredentialRenewer, RenewerInputs, ca_file};
use crate::keyring::{self, Keyring, KeysHandler};
use crate::replica_link::ReplicaLink;
use crate::secret::SecretInUse;
use crate::secret::rotation::Rotation;
use crate::start::Loaded;
use crate::warnings::AclMonitor;

/// The credentials of a running agent.
#[derive(Debug, Clone)]
pub struct Credentials {
    /// The agent's own tokens, and the rights of any token.
    pub access: Access,
    pub denied_lookup: Arc<DeniedLookup>,
    pub keyring: Keyring,
    /// Set on a client that gets its certificate from the servers.
    pub joiner: Option<Arc<Joiner>>,
}

/// The state of the enrolment at one moment.
#[derive(Debug, Clone)]
pub struct CredentialsStatus {
    /// Whether this agent is a client that gets its certificate from the servers.
    pub enrols: bool,
    /// Whether it enrols, and has no certificate yet.
    pub lacks_certificate: bool,
    /// Why its last attempt to enrol has failed.
    pub failure: Option<(Reason, Warning)>,
}

/// What [`Credentials::start`] needs.
pub struct Inputs {
    pub cluster: Cluster,
    pub loaded: Loaded,
    /// The certificates of the API.
    pub https: Tls,
    pub services: Services,
    pub settings: watch::Receiver<Arc<Config>>,
    /// Whether the agent is ready to serve.
    pub is_ready: watch::Receiver<bool>,
    pub warnings: Warnings,
}

impl Credentials {
    /// Starts the renewals, and on a server registers the handler that gives out the gossip keys.
    pub fn start(
        config: &Arc<Config>,
        startup: &Startup,
        inputs: &Inputs,
        handlers: &mut Handlers,
    ) -> Self {
        let cluster = &inputs.cluster;
        let tokens = Arc::clone(&inputs.loaded.tokens);
        let joiner = inputs.loaded.joiner.clone();
        let access = Access::new(
            config,
            tokens,
            Arc::clone(&cluster.router),
            Arc::clone(&startup.host),
        );
        let gets_keys_from_servers = joiner
            .as_ref()
            .is_some_and(|joiner| joiner.stored.gets_keys());
        let has_issued_keys = gets_keys_from_servers || config.secret.content.is_some();
        let credentials = Self {
            keyring: Keyring::new(cluster.clone(), access.clone(), has_issued_keys),
            access,
            denied_lookup: Arc::default(),
            joiner,
        };
        let tasks = &cluster.tasks;
        if gets_keys_from_servers {
            tasks.spawn("gossip-keys", keyring::follow_keys(cluster.clone()));
        }
        if has_issued_keys {
            let dropping = keyring::drop_removed_keys(cluster.clone(), inputs.settings.clone());
            tasks.spawn("removed-keys", dropping);
        }
        if config.https_port.is_some() && config.awaits_https_certificate() {
            let writing = ca_file::run(cluster.clone(), startup.dir.clone(), startup.tls.clone());
            tasks.spawn("ca-file", writing);
        }
        let monitor = AclMonitor {
            cluster: cluster.clone(),
            access: credentials.access.clone(),
            denied_lookup: Arc::clone(&credentials.denied_lookup),
            joiner: credentials.joiner.clone(),
            services: inputs.services.clone(),
            warnings: inputs.warnings.clone(),
        };
        tasks.spawn("acl-warnings", monitor.clone().watch_denials());
        tasks.spawn(
            "unknown-tokens",
            monitor.watch_tokens(inputs.is_ready.clone()),
        );
        match cluster.local() {
            Some(local) => credentials.start_server(config, startup, inputs, local, handlers),
            None => credentials.start_client(config, startup, inputs),
        }
        credentials
    }

    pub fn status(&self) -> CredentialsStatus {
        let joiner = self.joiner.as_deref();
        CredentialsStatus {
            enrols: joiner.is_some(),
            lacks_certificate: joiner.is_some_and(|joiner| !joiner.stored.is_enrolled()),
            failure: joiner.and_then(Joiner::failure),
        }
    }

    fn start_client(&self, config: &Arc<Config>, startup: &Startup, inputs: &Inputs) {
        let cluster = &inputs.cluster;
        let tokens = &self.access.tokens;
        if let Some(joiner) = &self.joiner {
            let renewer = CredentialRenewer::new(
                RenewerInputs {
                    cluster: cluster.clone(),
                    joiner: Arc::clone(joiner),
                    tokens: Arc::clone(tokens),
                    denied_lookup: Arc::clone(&self.denied_lookup),
                    services: inputs.services.clone(),
                    config: Arc::clone(config),
                    dir: startup.dir.clone(),
                    tls: startup.tls.clone(),
                },
                inputs.loaded.host_name.clone(),
                inputs.loaded.inherited,
            );
            cluster.tasks.spawn("enrolled", renewer.run());
        }
        if !tokens.inherits() {
            let following =
                servers_policy::follow(cluster.clone(), Arc::clone(tokens), startup.dir.clone());
            cluster.tasks.spawn("servers-policy", following);
        }
    }

    fn start_server(
        &self,
        config: &Config,
        startup: &Startup,
        inputs: &Inputs,
        local: &Local,
        handlers: &mut Handlers,
    ) {
        let cluster = &inputs.cluster;
        let tasks = &cluster.tasks;
        local.replica().connect(Box::new(ReplicaLink {
            router: Arc::downgrade(&cluster.router),
            tokens: Arc::downgrade(&self.access.tokens),
        }));
        if config.acl.enabled {
            tasks.spawn("acl-replication", Arc::clone(local.replica()).run());
        }
        let reviewer = local.clone();
        tasks.spawn("enrolled-nodes", async move {
            reviewer.issuer().run(&reviewer).await;
        });
        if config.secret.is_set() {
            let rotation = Rotation {
                cluster: cluster.clone(),
                local: local.clone(),
                secret: SecretInUse {
                    tls: startup.tls.clone(),
                    https: inputs.https.clone(),
                    tokens: Arc::clone(&self.access.tokens),
                    dir: startup.dir.clone(),
                    host: Arc::clone(&startup.host),
                },
                access: self.access.clone(),
                keyring: self.keyring.clone(),
                warnings: inputs.warnings.clone(),
            };
            tasks.spawn("rotation", rotation.run(inputs.settings.clone()));
        }
        handlers.register(KeysHandler {
            cluster: cluster.clone(),
            local: local.clone(),
            tls: startup.tls.clone(),
        });
    }
}
