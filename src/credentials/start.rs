//! Loads the tokens and the enrolment that an agent starts with.

use std::sync::Arc;

use quorate_base::datadir::DataDirError;
use quorate_base::types::NodeName;
use quorate_cluster::startup::Startup;
use quorate_config::{Config, Mode};
use quorate_enrol::{AgentToken as _, Client, Joiner, StoredCredentials};
use quorate_gossip::Gossip;
use quorate_pki::HasSecret as _;
use quorate_services::Services;

use crate::access::servers_policy;
use crate::access::tokens::{Inherited, Tokens};
use crate::enrolled::inherit;

/// What [`Loaded::load`] needs.
pub struct Loading<'a> {
    pub gossip: &'a Gossip,
    /// Their registrations use the tokens.
    pub services: &'a Services,
    /// Set on a client that enrols.
    pub stored: Option<StoredCredentials>,
    /// The name that this agent has if no rule of the servers gives it another.
    pub host_name: NodeName,
}

/// An agent's credentials, before any task renews them.
pub struct Loaded {
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) joiner: Option<Arc<Joiner>>,
    pub(crate) inherited: Option<Inherited>,
    pub(crate) host_name: NodeName,
}

impl Loaded {
    /// Set on a client that gets its certificate from the servers.
    pub fn joiner(&self) -> Option<Arc<Joiner>> {
        self.joiner.clone()
    }

    pub async fn load(
        config: &Config,
        startup: &Startup,
        loading: Loading<'_>,
    ) -> Result<Self, DataDirError> {
        let is_new = startup.former.is_none();
        let inherited = inherit::load(config, &startup.dir, is_new).await;
        let tokens = Arc::new(load_tokens(config, startup, inherited, loading.services).await?);
        let mut joiner = None;
        if let Some(kind) = config.enrolment.proof_kind()
            && let Some(stored) = loading.stored
        {
            let client = Client {
                kind,
                config: config.clone(),
                host: Arc::clone(&startup.host),
                io: startup.directory.io().clone(),
                tls: startup.tls.clone(),
                tokens: Arc::<Tokens>::clone(&tokens),
                machine: loading.host_name.clone(),
            };
            let enrolling = Joiner::new(client, loading.gossip.clone(), stored);
            // This must follow `Joiner::new`, which publishes the stored token: for a client without one, that
            // would count as an answer of servers without ACLs, and open the API again.
            if enrolling.stored.awaits_keys() {
                if is_new {
                    tokens.guard_until_enrolled();
                } else {
                    tokens.guard_without_token();
                }
            }
            joiner = Some(Arc::new(enrolling));
        }
        Ok(Self {
            tokens,
            joiner,
            inherited,
            host_name: loading.host_name,
        })
    }
}

/// Loads the agent's own tokens, and the rights that an enrolled client had in its last run.
async fn load_tokens(
    config: &Config,
    startup: &Startup,
    inherited: Option<Inherited>,
    services: &Services,
) -> Result<Tokens, DataDirError> {
    let tokens = Tokens::load(
        &config.acl,
        inherited,
        startup.dir.clone(),
        services.clone(),
    )
    .await?;
    if let Some(file) = startup.tls.secret() {
        tokens.set_issued(Some(file.in_use().server_token.clone()));
    }
    if inherited.is_some()
        && let Some(rights) = inherit::load_rights(&startup.dir).await
    {
        tokens.set_rights(rights);
    }
    if inherited.is_none() && config.mode == Mode::Client {
        tokens
            .apply_policy(servers_policy::load(&startup.dir).await)
            .await;
    }
    Ok(tokens)
}
