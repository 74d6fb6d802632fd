//! The agent's own tokens: from its settings, from `PUT /v1/agent/token/...`, and from its data
//! directory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use quorate_base::acl::{AgentTokens, ApiCaller, Authorizer, DefaultPolicy, Secret, TokenSetting};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::lock;
use quorate_base::log::{info, warn};
use quorate_base::types::{NodeId, chain};
use quorate_config::AclConfig;
use quorate_services::Services;
use serde::{Deserialize, Serialize};

/// Holds the tokens that were set through the API. Consul uses the same name and format.
const PERSISTED_FILE: &str = "acl-tokens.json";

/// Holds the recovery token of an agent that has none in its settings.
pub(crate) const RECOVERY_FILE: &str = "agent-recovery-token";

/// Tokens by the name of their setting.
type Overrides = BTreeMap<String, Secret>;

/// What an enrolled client takes over from the servers. It is stored in the data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Inherited {
    /// Their default policy; `None` if the client keeps its own API open.
    pub(crate) policy: Option<DefaultPolicy>,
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
}

/// The tokens of one agent.
#[derive(Debug)]
pub(crate) struct Tokens {
    now: ArcSwap<AgentTokens>,
    layers: Mutex<Layers>,
    /// The servers' default policy. A new client takes it for `deny`.
    pub(crate) inherited_policy: Arc<ArcSwapOption<DefaultPolicy>>,
    /// Whether a server has said that it does not know the issued token.
    is_doubted: AtomicBool,
    /// Whether this is a new client that no server has enrolled yet.
    awaits_enrolment: AtomicBool,
    /// Whether this is a new client that has not learnt what its token may do.
    guesses_rights: AtomicBool,
    /// Held while a token is set, so that disk and memory get changes in the same order.
    setting: tokio::sync::Mutex<()>,
    generated_recovery: Option<Secret>,
    is_persistent: bool,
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
        let inherits = !config.is_stated && inherited.is_some_and(|it| it.policy.is_some());
        let is_enabled = config.enabled || inherits;
        let is_persistent = is_enabled && config.persists_tokens;
        let needs_recovery = is_enabled && config.tokens.agent_recovery.is_none();
        let (mut overrides, mut generated_recovery) = (Overrides::new(), None);
        if is_persistent {
            let it = &config.tokens;
            overrides = match dir.work(read_overrides).await {
                Err(error) if it.default.is_some() || it.dns.is_some() || !needs_recovery => {
                    return Err(error);
                }
                read => or_warn(read),
            };
        }
        if needs_recovery && dir.path().is_some() {
            let token = dir.work(recovery_token).await;
            generated_recovery = or_warn(token.map(Some));
        }
        let configured = config.tokens.clone();
        let tokens = Self {
            now: ArcSwap::default(),
            layers: Mutex::new(Layers {
                configured,
                overrides,
                issued: config.server_tokens.first().cloned(),
                inherited,
                are_rights_known: false,
            }),
            inherited_policy: Arc::default(),
            is_doubted: AtomicBool::new(false),
            awaits_enrolment: AtomicBool::new(false),
            guesses_rights: AtomicBool::new(false),
            setting: tokio::sync::Mutex::default(),
            generated_recovery,
            is_persistent,
            dir,
            services,
        };
        tokens.change(|_| {});
        Ok(tokens)
    }

    /// Applies the servers' policy although no token is issued: a member that has lost its
    /// credentials must not open its API while it waits for new ones.
    pub(crate) fn guard_without_token(&self) {
        let policy = lock(&self.layers).inherited.and_then(|it| it.policy);
        self.inherited_policy.store(policy.map(Arc::new));
    }

    /// Closes the API of a new client until the servers have told it their policy.
    pub(crate) fn guard_until_enrolled(&self) {
        self.awaits_enrolment.store(true, Ordering::Relaxed);
        self.guesses_rights.store(true, Ordering::Relaxed);
        self.guard_without_token();
    }

    pub(crate) fn awaits_enrolment(&self) -> bool {
        self.awaits_enrolment.load(Ordering::Relaxed)
    }

    /// Whether a DNS lookup has the issued token, although that may not be meant for DNS.
    pub(crate) fn is_guessed(&self, caller: &ApiCaller) -> bool {
        caller.setting == TokenSetting::Dns
            && self.guesses_rights.load(Ordering::Relaxed)
            && caller.token.is_some()
            && caller.token == self.issued()
    }

    /// Notes that what was inherited agrees with the rights of the issued token.
    pub(crate) fn confirm_rights(&self) {
        self.guesses_rights.store(false, Ordering::Relaxed);
    }

    pub(crate) fn now(&self) -> Guard<Arc<AgentTokens>> {
        self.now.load()
    }

    /// The token that the servers have issued.
    pub(crate) fn issued(&self) -> Option<Secret> {
        lock(&self.layers).issued.clone()
    }

    /// Notes that a server does not know this caller's token.
    pub(crate) fn note_unknown(&self, caller: &ApiCaller) {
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

    /// Takes the tokens of reloaded settings. If they have changed, they replace those that were set
    /// through the API, unless those are persistent.
    pub(crate) fn reload(&self, configured: &AgentTokens) {
        self.change(|layers| {
            if layers.configured != *configured && !self.is_persistent {
                layers.overrides.clear();
            }
            layers.configured.clone_from(configured);
        });
    }

    /// Sets a token. If it cannot be stored, nothing changes.
    pub(crate) async fn set(&self, setting: TokenSetting, token: &str) -> Result<(), String> {
        let _in_order = self.setting.lock().await;
        let mut overrides = lock(&self.layers).overrides.clone();
        overrides.insert(setting.name().to_owned(), token.into());
        if self.is_persistent {
            let json = serde_json::json!(overrides).to_string();
            let write =
                move |dir: &DataDir| dir.put_file("", PERSISTED_FILE, json.as_bytes(), true);
            self.dir.work(write).await.map_err(|error| chain(&error))?;
        }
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
            (&mut tokens.dns, inherited.is_none_or(|it| it.serves_dns)),
            (
                &mut tokens.config_file,
                inherited.is_none_or(|it| it.serves_files && !layers.are_rights_known),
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
            tokens.agent_recovery.clone_from(&self.generated_recovery);
        }
        self.now.store(Arc::new(tokens.clone()));
        self.services.set_tokens(tokens);
    }
}

impl quorate_server::enrol::AgentToken for Tokens {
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

fn read_overrides(dir: &DataDir) -> Result<Overrides, DataDirError> {
    let Some(bytes) = dir.file(PERSISTED_FILE)? else {
        return Ok(Overrides::new());
    };
    let damaged = || DataDirError::Damaged {
        path: dir
            .path()
            .map(|it| it.join(PERSISTED_FILE))
            .unwrap_or_default(),
        why: "it is not a JSON object of the agent's tokens",
    };
    let stored: Overrides =
        serde_json::from_slice(&bytes).map_err(|_may_quote_a_token| damaged())?;
    let given = stored.into_iter().filter(|(_, it)| !it.expose().is_empty());
    let known = given.map(|(name, token)| {
        let setting = TokenSetting::parse(&name).ok_or_else(damaged)?;
        Ok((setting.name().to_owned(), token))
    });
    known.collect()
}

fn recovery_token(dir: &DataDir) -> Result<Secret, DataDirError> {
    let stored =
        String::from_utf8(dir.file(RECOVERY_FILE)?.unwrap_or_default()).unwrap_or_default();
    // What is left of a token that was cut short could be guessed.
    if stored.trim().parse::<NodeId>().is_ok() {
        return Ok(stored.trim().into());
    }
    let token = NodeId::random(rand::random()).to_string();
    dir.put_file("", RECOVERY_FILE, token.as_bytes(), true)?;
    Ok(token.as_str().into())
}
