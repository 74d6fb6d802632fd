//! The agent's own tokens: from its settings, from `PUT /v1/agent/token/...`, and from its data
//! directory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use quorate_base::acl::{AgentTokens, ApiCaller, Authorizer, DefaultPolicy, Secret, TokenSetting};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::lock;
use quorate_base::log::{info, warn};
use quorate_base::types::chain;
use quorate_config::AclConfig;
use quorate_services::Services;
use serde::{Deserialize, Serialize};

use super::stored::{self, Overrides};

/// What an enrolled client takes over from the servers. It is stored in the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Inherited {
    /// Their default policy; `None` if an earlier version has kept the API open.
    pub policy: Option<DefaultPolicy>,
    /// Whether the issued token stands in for `acl.tokens.dns`.
    pub(crate) serves_dns: bool,
    /// Whether it stands in for `acl.tokens.config_file_service_registration` until its rights are known.
    pub(crate) serves_files: bool,
}

#[derive(Debug)]
struct Layers {
    configured: AgentTokens,
    /// Set through the API. They win over the settings.
    overrides: Overrides,
    /// The agent token from an enrolment, or from the secret file. It counts if no other is set.
    issued: Option<Secret>,
    /// `None` on a server, which uses that token for everything.
    inherited: Option<Inherited>,
    /// Whether the services know the rights of `issued`, and so choose it for each definition.
    are_rights_known: bool,
    /// The recovery token of an agent that has none in its settings.
    generated_recovery: Option<Secret>,
}

/// The tokens of one agent.
#[derive(Debug)]
pub struct Tokens {
    now: ArcSwap<AgentTokens>,
    layers: Mutex<Layers>,
    /// The servers' default policy. A new client takes it for `deny`.
    inherited_policy: ArcSwapOption<DefaultPolicy>,
    /// Whether a server has said that it does not know the issued token.
    is_doubted: AtomicBool,
    /// Whether this is a new client that no server has enrolled yet.
    awaits_enrolment: AtomicBool,
    /// Whether this is a new client that has not learnt what its token may do.
    guesses_rights: AtomicBool,
    /// Held while a token is set, so that disk and memory get changes in the same order.
    setting: tokio::sync::Mutex<()>,
    /// `acl.enable_token_persistence`.
    persistence: Option<bool>,
    dir: DataDir,
    services: Services,
}

impl Tokens {
    /// Reads the stored tokens. A file that cannot be used is logged, and the agent starts without.
    ///
    /// # Errors
    /// That would bring back a configured token that callers can use, and that the file may have
    /// replaced.
    pub(crate) async fn load(
        config: &AclConfig,
        inherited: Option<Inherited>,
        dir: DataDir,
        services: Services,
    ) -> Result<Self, DataDirError> {
        let mut overrides = Overrides::new();
        if config.persists_tokens != Some(false) {
            let own = config.tokens.clone();
            let outlast_edits = config.persists_tokens == Some(true);
            let has_usable =
                own.default.is_some() || own.dns.is_some() || own.agent_recovery.is_some();
            overrides = match dir
                .work(move |dir| stored::load(dir, &own, outlast_edits))
                .await
            {
                Err(error) if has_usable => return Err(error),
                read => or_warn(read),
            };
        }
        let configured = config.tokens.clone();
        let tokens = Self {
            now: ArcSwap::default(),
            layers: Mutex::new(Layers {
                configured,
                overrides,
                issued: None,
                inherited,
                are_rights_known: false,
                generated_recovery: None,
            }),
            inherited_policy: ArcSwapOption::empty(),
            is_doubted: AtomicBool::new(false),
            awaits_enrolment: AtomicBool::new(false),
            guesses_rights: AtomicBool::new(false),
            setting: tokio::sync::Mutex::default(),
            persistence: config.persists_tokens,
            dir,
            services,
        };
        tokens.change(|_| {});
        if config.enabled || inherited.is_some_and(|inherited| inherited.policy.is_some()) {
            tokens.provide_recovery().await;
        }
        Ok(tokens)
    }

    /// Makes sure that the operator can use this agent's own endpoints without a server.
    pub(crate) async fn provide_recovery(&self) {
        if self.now().agent_recovery.is_none() && self.dir.path().is_some() {
            let token = or_warn(self.dir.work(stored::recovery_token).await.map(Some));
            self.change(|layers| layers.generated_recovery = token);
        }
    }

    /// Whether this client takes the servers' policy over with the token of its enrolment.
    pub(crate) fn inherits(&self) -> bool {
        lock(&self.layers).inherited.is_some()
    }

    /// Applies the servers' policy on a client that does not. Returns whether it has changed.
    pub(crate) async fn apply_policy(&self, policy: Option<DefaultPolicy>) -> bool {
        if policy.is_some() {
            self.provide_recovery().await;
        }
        self.inherited_policy.swap(policy.map(Arc::new)).as_deref() != policy.as_ref()
    }

    /// Applies the servers' policy although no token is issued: a member that has lost its
    /// credentials must not open its API while it waits for new ones.
    pub(crate) fn guard_without_token(&self) {
        let policy = lock(&self.layers)
            .inherited
            .and_then(|inherited| inherited.policy);
        self.inherited_policy.store(policy.map(Arc::new));
    }

    /// Closes the API of a new client until the servers have told it their policy.
    pub(crate) fn guard_until_enrolled(&self) {
        self.awaits_enrolment.store(true, Ordering::Relaxed);
        self.guesses_rights.store(true, Ordering::Relaxed);
        self.guard_without_token();
    }

    pub(super) fn inherited_policy(&self) -> Option<DefaultPolicy> {
        self.inherited_policy.load().as_deref().copied()
    }

    pub(crate) fn awaits_enrolment(&self) -> bool {
        self.awaits_enrolment.load(Ordering::Relaxed)
    }

    /// Whether a DNS lookup has the issued token, although that may not be meant for DNS.
    pub fn is_guessed(&self, caller: &ApiCaller) -> bool {
        caller.setting == TokenSetting::Dns
            && self.guesses_rights.load(Ordering::Relaxed)
            && caller.token.is_some()
            && caller.token == self.issued()
    }

    /// Notes that what was inherited agrees with the rights of the issued token.
    pub(crate) fn confirm_rights(&self) {
        self.guesses_rights.store(false, Ordering::Relaxed);
    }

    pub fn now(&self) -> Guard<Arc<AgentTokens>> {
        self.now.load()
    }

    /// The token that the servers have issued.
    pub fn issued(&self) -> Option<Secret> {
        lock(&self.layers).issued.clone()
    }

    /// Notes that a server does not know this caller's token.
    pub fn note_unknown(&self, caller: &ApiCaller) {
        if caller.token.is_some() && caller.token == self.issued() {
            self.is_doubted.store(true, Ordering::Relaxed);
        }
    }

    /// Whether that was the issued token, at any time since the last call.
    pub(crate) fn take_doubt(&self) -> bool {
        self.is_doubted.swap(false, Ordering::Relaxed)
    }

    /// Whether the agent relies on an issued token, and could not write its own node with it.
    pub(crate) fn is_issued_refused(&self) -> bool {
        self.services.is_agent_token_refused() && self.now().agent == self.issued()
    }

    pub(crate) fn inherit(&self, inherited: Inherited) {
        self.change(|layers| layers.inherited = Some(inherited));
    }

    /// Takes what the issued token may do.
    pub(crate) fn set_rights(&self, rights: Authorizer) {
        self.services.set_node_rights(rights);
        self.change(|layers| layers.are_rights_known = true);
    }

    /// Takes the tokens of reloaded settings. One that was edited replaces what was set through the API,
    /// unless `acl.enable_token_persistence` is true.
    pub async fn reload(&self, configured: &AgentTokens) {
        let _in_order = self.setting.lock().await;
        let (before, mut overrides) = {
            let layers = lock(&self.layers);
            (layers.configured.clone(), layers.overrides.clone())
        };
        if before != *configured && !overrides.is_empty() {
            let is_unedited =
                |name: &str| stored::digest(&before, name) == stored::digest(configured, name);
            overrides.retain(|name, _| self.persistence == Some(true) || is_unedited(name));
            or_warn(self.store(&overrides, configured.clone()).await);
        }
        self.change(|layers| {
            layers.configured = configured.clone();
            layers.overrides = overrides;
        });
    }

    async fn store(
        &self,
        overrides: &Overrides,
        configured: AgentTokens,
    ) -> Result<(), DataDirError> {
        if self.persistence == Some(false) {
            return Ok(());
        }
        let overrides = overrides.clone();
        self.dir
            .work(move |dir| stored::store(dir, &overrides, &configured))
            .await
    }

    /// Sets a token. If it cannot be stored, nothing changes.
    pub async fn set(&self, setting: TokenSetting, token: &str) -> Result<(), String> {
        let _in_order = self.setting.lock().await;
        let mut overrides = lock(&self.layers).overrides.clone();
        overrides.insert(setting.name().to_owned(), token.into());
        let configured = lock(&self.layers).configured.clone();
        self.store(&overrides, configured)
            .await
            .map_err(|error| chain(&error))?;
        self.change(|layers| layers.overrides = overrides);
        info!(target: "agent", token = setting.name(), "updated agent's ACL token");
        Ok(())
    }

    fn change(&self, change: impl FnOnce(&mut Layers)) {
        let mut layers = lock(&self.layers);
        change(&mut layers);
        let mut tokens = layers.configured.clone();
        for (name, token) in &layers.overrides {
            if let Some(setting) = TokenSetting::parse(name) {
                tokens.set(setting, token.expose());
            }
        }
        let inherited = layers.inherited;
        for (token, takes_issued) in [
            (&mut tokens.agent, true),
            (
                &mut tokens.dns,
                inherited.is_none_or(|inherited| inherited.serves_dns),
            ),
            (
                &mut tokens.config_file,
                inherited
                    .is_none_or(|inherited| inherited.serves_files && !layers.are_rights_known),
            ),
        ] {
            if token.is_none() && takes_issued {
                token.clone_from(&layers.issued);
            }
        }
        tokens.issued.clone_from(&layers.issued);
        // Losing the token does not open the API again.
        if let (Some(inherited), Some(_)) = (inherited, &layers.issued) {
            self.inherited_policy.store(inherited.policy.map(Arc::new));
        }
        if tokens.agent_recovery.is_none() {
            tokens.agent_recovery.clone_from(&layers.generated_recovery);
        }
        self.now.store(Arc::new(tokens.clone()));
        self.services.set_tokens(tokens);
    }
}

impl quorate_enrol::AgentToken for Tokens {
    fn secret(&self) -> String {
        let agent = ApiCaller::of(TokenSetting::Agent);
        self.now().identify(&agent).secret().to_owned()
    }

    fn set_issued(&self, token: Option<Secret>) {
        // Servers without ACLs issue no token.
        if self.awaits_enrolment.swap(false, Ordering::Relaxed) && token.is_none() {
            self.inherited_policy.store(None);
        }
        self.change(|layers| layers.issued = token);
    }
}

fn or_warn<T: Default>(read: Result<T, DataDirError>) -> T {
    read.inspect_err(|error| {
        warn!(target: "agent", error = %chain(error), "cannot use the stored ACL tokens");
    })
    .unwrap_or_default()
}
