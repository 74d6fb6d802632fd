//! Finds the rights of a token for the endpoints that no server sees, such as `/v1/agent/self`.
//!
//! A server looks at its own state. A client asks a server, and caches the result. If no server
//! answers, `acl.down_policy` decides, except about what a server must confirm.

mod denied_lookup;
pub(crate) mod servers_policy;
pub mod stored;
pub mod tokens;

pub use denied_lookup::DeniedLookup;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use quorate_api::node::Pending;
use quorate_api::{
    AccessControl, Edit, ErrorKind, NodeError, Replication, ReplicationStatus, Resolution,
};
use quorate_base::acl::{
    ApiCaller, Authorizer, DefaultPolicy, Grant, Holder, Level, Object, Resource, Rule, Secret,
    Source, TokenSetting,
};
use quorate_base::host::{Host, lock};
use quorate_cluster::route::Router;
use quorate_config::{AclConfig, Config, DownPolicy};
use quorate_server::protocol::call;
use quorate_server::serve::local::Local;
use tokio::time::{Instant, timeout};

use crate::access::tokens::Tokens;

/// Maximum number of cached tokens. A new one evicts the oldest.
const CACHED_MAX: usize = 4_096;

/// How long to wait for a server if there is a good answer without one.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long diagnosis waits for a server. Probes commonly time out after a second.
const QUICK_TIMEOUT: Duration = Duration::from_millis(250);

/// How long a cached token is used without another attempt after the servers did not answer.
const RETRY_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
struct Cached {
    authorizer: Arc<Authorizer>,
    fresh_until: Instant,
}

type Cache = HashMap<Option<Secret>, Cached>;

/// The ACLs of one agent. Clones share the cache of the servers' answers.
#[derive(Debug, Clone)]
pub struct Access {
    pub tokens: Arc<Tokens>,
    config: Arc<AclConfig>,
    router: Arc<Router>,
    cache: Arc<Mutex<Cache>>,
    recovery: Arc<Authorizer>,
    host: Arc<dyn Host>,
}

type Resolved = Result<Arc<Authorizer>, NodeError>;

impl Access {
    pub fn new(
        config: &Config,
        tokens: Arc<Tokens>,
        router: Arc<Router>,
        host: Arc<dyn Host>,
    ) -> Self {
        let rules = [
            Rule::new(Resource::Agent, config.node_name.as_str(), Level::Write),
            Rule::new(Resource::Node, "", Level::Read),
        ];
        let mut recovery = Grant::new(Holder::Recovery, Some(DefaultPolicy::Deny));
        let origin = String::new();
        let rules = rules.into();
        recovery.sources.push(Source { origin, rules });
        Self {
            tokens,
            config: Arc::new(config.acl.clone()),
            router,
            cache: Arc::default(),
            recovery: Arc::new(Authorizer::new(&recovery)),
            host,
        }
    }

    /// The caller for a DNS lookup with a [guessed](Tokens::is_guessed) token.
    pub async fn confirm_for_dns(&self, caller: &ApiCaller) -> Result<Box<ApiCaller>, NodeError> {
        let rights = self.resolve(caller.clone(), Resolution::Cached).await?;
        let mut caller = Box::new(caller.clone());
        if !rights.serves_dns() {
            caller.token.clone_from(&self.tokens.now().default);
        }
        Ok(caller)
    }

    async fn resolve(&self, mut caller: ApiCaller, how: Resolution) -> Resolved {
        // Rights differ between datacenters, and only those in the own one are cached.
        if how == Resolution::Confirmed && self.router.is_remote(&caller) {
            let grant = self.router.ask_for(caller, call::resolve(None));
            return Ok(Arc::new(Authorizer::new(&Box::pin(grant).await?)));
        }
        caller.datacenter = None;
        let is_enabled = self.default_policy().is_some();
        // A new client knows only its own troubles, and no server could check a token for it.
        let explains_to_all = how == Resolution::Quick
            && self.tokens.awaits_enrolment()
            && self.config.default_policy() != Some(DefaultPolicy::Deny);
        let is_open = !is_enabled || caller.is_administrator;
        if explains_to_all || is_open && how != Resolution::Confirmed {
            return Ok(Authorizer::unrestricted());
        }
        let recovery = self.tokens.now().agent_recovery.clone();
        if is_enabled && recovery.is_some_and(|token| token == *caller.secret()) {
            return Ok(Arc::clone(&self.recovery));
        }
        let authorizer = match self.router.local() {
            Some(local) => self.at_server(local, &caller, how).await?,
            None => self.at_client(caller, how).await?,
        };
        if authorizer.is_expired(|| self.host.now_ms()) {
            return Err(NodeError::of_kind(ErrorKind::UnknownToken, ""));
        }
        Ok(authorizer)
    }

    async fn at_server(&self, local: &Local, caller: &ApiCaller, how: Resolution) -> Resolved {
        let own = local.guard().authorizer(caller);
        // The leader or the primary datacenter may know a token that has not reached this server yet.
        let asks = match own {
            Ok(_) => how == Resolution::Confirmed && local.guard().follows(),
            Err(_) => local.guard().expects_leader(),
        };
        if !asks {
            return own;
        }
        match self.fetch(caller, patience(how, true)).await {
            Err(error) if !error.is_refusal() => own,
            resolved => resolved,
        }
    }

    async fn at_client(&self, caller: ApiCaller, how: Resolution) -> Resolved {
        if how == Resolution::Confirmed {
            return self.fetch(&caller, patience(how, false)).await;
        }
        let cached = lock(&self.cache).get(&caller.token).cloned();
        let down_policy = self.config.down_policy;
        let is_extended = matches!(
            down_policy,
            DownPolicy::ExtendCache | DownPolicy::AsyncCache
        );
        if let Some(cached) = &cached {
            if Instant::now() < cached.fresh_until {
                return Ok(Arc::clone(&cached.authorizer));
            } else if down_policy == DownPolicy::AsyncCache {
                self.extend(&caller);
                let access = self.clone();
                tokio::spawn(async move { access.fetch(&caller, RETRY_DELAY).await });
                return Ok(Arc::clone(&cached.authorizer));
            }
        }
        let fallback = if is_extended {
            cached.map(|cached| cached.authorizer)
        } else {
            None
        };
        match self.fetch(&caller, patience(how, fallback.is_some())).await {
            Err(error) if !error.is_refusal() => {}
            resolved => return resolved,
        }
        if let Some(authorizer) = fallback {
            self.extend(&caller);
            return Ok(authorizer);
        }
        // The settings leave the policy to the servers, and none has told it yet.
        let is_unknown = !self.config.is_stated && self.tokens.inherited_policy().is_none();
        let default = self.default_policy().map(|default| match down_policy {
            DownPolicy::Allow => DefaultPolicy::Allow,
            DownPolicy::Deny => DefaultPolicy::Deny,
            _ if is_unknown => DefaultPolicy::Deny,
            DownPolicy::ExtendCache | DownPolicy::AsyncCache => default,
        });
        Ok(Arc::new(Authorizer::new(&Grant::new(
            Holder::Unresolved,
            default,
        ))))
    }

    fn extend(&self, caller: &ApiCaller) {
        if let Some(cached) = lock(&self.cache).get_mut(&caller.token) {
            cached.fresh_until = Instant::now() + RETRY_DELAY;
        }
    }

    /// Asks a server, and updates the cache. An error that is no refusal means that none has decided.
    async fn fetch(&self, caller: &ApiCaller, patience: Duration) -> Resolved {
        let asking = self.router.ask_for(caller.clone(), call::resolve(None));
        let answer = timeout(patience, Box::pin(asking)).await;
        let answer = answer.unwrap_or(Err(NodeError::NoLeader));
        if answer.as_ref().is_err_and(NodeError::is_refusal) {
            lock(&self.cache).remove(&caller.token);
        }
        let mut grant = answer?;
        if self.config.default_policy() == Some(DefaultPolicy::Deny) {
            grant.default = Some(DefaultPolicy::Deny);
        }
        let mut ttl = self.config.token_ttl.min(self.config.policy_ttl);
        if grant.has_roles {
            ttl = ttl.min(self.config.role_ttl);
        }
        let authorizer = Arc::new(Authorizer::new(&grant));
        if self.default_policy().is_some() && self.router.local().is_none() {
            let cached = Cached {
                authorizer: Arc::clone(&authorizer),
                fresh_until: Instant::now() + ttl,
            };
            remember(&mut lock(&self.cache), caller, cached);
        }
        Ok(authorizer)
    }
}

fn remember(cache: &mut Cache, caller: &ApiCaller, cached: Cached) {
    cache.insert(caller.token.clone(), cached);
    if cache.len() > CACHED_MAX
        && let Some((oldest, _)) = cache.iter().min_by_key(|(_, cached)| cached.fresh_until)
    {
        let oldest = oldest.clone();
        cache.remove(&oldest);
    }
}

/// How long to wait for a server. The router gives up by itself after `rpc_hold_timeout`.
const fn patience(how: Resolution, has_fallback: bool) -> Duration {
    match how {
        Resolution::Quick => QUICK_TIMEOUT,
        _ if has_fallback => SHORT_TIMEOUT,
        _ => Duration::from_mins(1),
    }
}

impl AccessControl for Access {
    /// The default policy of this agent's own API; `None` if that is open.
    fn default_policy(&self) -> Option<DefaultPolicy> {
        match self.config.default_policy() {
            own @ Some(DefaultPolicy::Deny) => own,
            own => self.tokens.inherited_policy().or(own),
        }
    }

    fn is_enforced_at(&self, server: quorate_base::types::NodeId) -> Option<bool> {
        self.router.local()?.guard().is_enforced_at(server)
    }

    fn management_token(&self) -> Option<Secret> {
        self.router.local()?.guard().management_token()
    }

    fn identify(&self, caller: &ApiCaller) -> ApiCaller {
        self.tokens.now().identify(caller)
    }

    fn is_revoked(&self, caller: &ApiCaller) -> bool {
        if let Some(local) = self.router.local() {
            return local.guard().authorizer(caller).is_err();
        }
        let cache = lock(&self.cache);
        let cached = cache.get(&caller.token);
        cached.is_some_and(|cached| cached.authorizer.is_expired(|| self.host.now_ms()))
    }

    fn authorizer(&self, caller: ApiCaller, how: Resolution) -> BoxFuture<'_, Resolved> {
        self.resolve(caller, how).boxed()
    }

    fn grant(&self, caller: ApiCaller, accessor: Option<String>) -> Pending<'_, Grant> {
        self.router.ask_for(caller, call::resolve(accessor)).boxed()
    }

    fn edit(&self, caller: ApiCaller, edit: Edit) -> Pending<'_, Option<Object>> {
        self.router.ask_for(caller, call::edit_acl(edit)).boxed()
    }

    fn replication(&self, caller: ApiCaller, what: Replication) -> Pending<'_, ReplicationStatus> {
        self.router.ask_for(caller, call::replication(what)).boxed()
    }

    fn set_token(&self, setting: TokenSetting, token: String) -> Pending<'_, ()> {
        let stored = async move { self.tokens.set(setting, &token).await };
        stored.map_err(NodeError::Failed).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_evicts_its_oldest_token() {
        let mut cache = HashMap::new();
        let mut fresh_until = Instant::now();
        let caller = |n: usize| ApiCaller::with_token(&n.to_string());
        for n in 0..=CACHED_MAX {
            fresh_until += Duration::from_secs(1);
            let authorizer = Authorizer::unrestricted();
            let cached = Cached {
                authorizer,
                fresh_until,
            };
            remember(&mut cache, &caller(n), cached);
        }
        assert_eq!(cache.len(), CACHED_MAX);
        assert!(!cache.contains_key(&caller(0).token));
    }
}
