//! The one place where a server decides whether a caller may send a request.
//!
//! A server decides from its own state, so a change of ACLs counts at once. It trusts no other agent
//! to have checked anything.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ecow::EcoString;
use futures_util::FutureExt as _;
use quorate_api::enrolment::Operation;
use quorate_api::{Consistency, ErrorKind, NodeError, Selection, enforce, rehearse};
use quorate_base::acl::Level::{Read, Write};
use quorate_base::acl::Resource::{Acl, Agent, Operator};
use quorate_base::acl::{
    ANONYMOUS_ID, ApiCaller, Authorizer, Body, DENIED, DISABLED, DefaultPolicy, Denial, Grant,
    Holder, Kind, Link, MANAGEMENT_ID, Object, Pass, Realm, SERVER_ACCESSOR, Secret, Source, Token,
    template,
};
use quorate_base::host::{Clock, lock};
use quorate_base::tls::Tls;
use quorate_base::types::NodeId;
use quorate_config::{AclConfig, Config, DownPolicy};
use quorate_gossip::Gossip;
use quorate_pki::{ClusterSecret, HasSecret as _};
use quorate_raft::{Freshness, Raft, ServerState};
use quorate_state::acl::Primary;
use quorate_state::{Command, State};
use tokio::time::Instant;

use super::agreement::{Agreement, Comparison, Own};
use crate::protocol::table::Right;
use crate::protocol::{Request, Response};
use crate::rpc::Pool;
use crate::serve::backups::BackupStatus;
use crate::serve::reads::{Rejection, barrier};

/// How many rules the cached authorizers may hold together, at 24 bytes each, plus long names.
/// A token counts as thirty rules more.
const CACHED_RULES_MAX: usize = 500_000;

/// The minimum for `acl.token_ttl` when applied to a secondary's copy, because confirming the copy
/// takes a round trip between datacenters.
const COPY_TTL_MIN: Duration = Duration::from_secs(3);

/// Authorizers by secret.
#[derive(Debug, Default)]
struct Cache {
    rules: usize,
    /// How many tokens were left when the deleted ones were last dropped.
    kept: usize,
    by_secret: HashMap<Option<Secret>, Cached>,
}

#[derive(Debug)]
struct Cached {
    /// The version of all rights at which the token last had `grant`.
    rights_index: u64,
    grant: Grant,
    authorizer: Arc<Authorizer>,
}

impl Cached {
    /// What the entry counts towards [`CACHED_RULES_MAX`].
    fn rules(&self) -> usize {
        let rules = self.grant.sources.iter().map(|source| source.rules.len());
        30 + rules.sum::<usize>()
    }
}

impl Cache {
    /// Returns the authorizer of a token that still has the same grant, and notes the new version.
    fn renew(
        &mut self,
        caller: &ApiCaller,
        grant: &Grant,
        rights_index: u64,
    ) -> Option<Arc<Authorizer>> {
        let cached = self.by_secret.get_mut(&caller.token);
        let cached = cached.filter(|entry| entry.grant == *grant)?;
        cached.rights_index = rights_index;
        Some(Arc::clone(&cached.authorizer))
    }

    /// Adds a token. Each replaced client leaves a deleted token behind, so those are dropped whenever
    /// the cache has doubled.
    fn insert(&mut self, caller: &ApiCaller, cached: Cached, is_stored: impl Fn(&Secret) -> bool) {
        if self.rules > CACHED_RULES_MAX {
            *self = Self::default();
        } else if self.by_secret.len() > self.kept * 2 + 16 {
            self.by_secret.retain(|secret, entry| {
                entry.rights_index >= cached.rights_index || secret.as_ref().is_none_or(&is_stored)
            });
            self.kept = self.by_secret.len();
            self.rules = self.by_secret.values().map(Cached::rules).sum();
        }
        self.rules += cached.rules();
        self.by_secret.insert(caller.token.clone(), cached);
    }
}

/// Enforces ACLs at one server.
#[derive(Debug)]
pub struct Guard {
    pub config: AclConfig,
    pub(crate) datacenter: String,
    pub(crate) node: String,
    raft: Raft,
    /// It has the secret file, which a rotation replaces.
    tls: Tls,
    pub(super) clock: Arc<Clock>,
    cache: Mutex<Cache>,
    agreement: Agreement,
    /// In a secondary, the last time at which the copy is known to have matched the primary.
    confirmed: Mutex<Option<Instant>>,
    backups: Arc<BackupStatus>,
}

impl Guard {
    pub(crate) fn new(
        config: &Config,
        raft: Raft,
        tls: Tls,
        clock: Arc<Clock>,
        backups: Arc<BackupStatus>,
    ) -> Self {
        Self {
            config: config.acl.clone(),
            datacenter: config.datacenter.to_string(),
            node: config.node_name.to_string(),
            raft,
            tls,
            clock,
            cache: Mutex::default(),
            agreement: Agreement::new(&config.acl),
            confirmed: Mutex::default(),
            backups,
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// The default policy, if ACLs are enforced.
    ///
    /// Earlier versions accepted `allow` and ignored all tokens, so their applications may send
    /// tokens that do not exist. Such a cluster enforces nothing until ACLs are bootstrapped. It is
    /// recognized by having autopilot's settings but no default policy: a new one records that first.
    pub(crate) fn enforced(&self, state: &State) -> Option<DefaultPolicy> {
        let is_new = state.autopilot().entry().is_none();
        let is_active = is_new || state.acls().default_policy().is_some();
        let policy = self.config.default_policy();
        policy.filter(|policy| is_active || *policy == DefaultPolicy::Deny)
    }

    /// Like [`Self::enforced`], but default deny if the server that has forwarded the request denies.
    fn enforced_for(&self, caller: &ApiCaller, state: &State) -> Option<DefaultPolicy> {
        let own = self.enforced(state)?;
        Some(if caller.forces_deny {
            DefaultPolicy::Deny
        } else {
            own
        })
    }

    /// Whether ACLs are switched on, but wait for their bootstrap.
    pub fn awaits_bootstrap(&self) -> bool {
        self.config.enabled && self.enforced(&self.raft.shared_state()).is_none()
    }

    /// Compares the default policy with those of the other servers; `None` without a leader.
    pub async fn compare(&self, gossip: &Gossip, pool: &Pool) -> Option<Comparison> {
        let leader = self.raft.contact().leader?;
        let state = self.raft.shared_state();
        let own = Own {
            enforced: self.enforced(&state),
            recorded: state.acls().default_policy(),
        };
        drop(state);
        Some(self.agreement.compare(own, leader, gossip, pool).await)
    }

    /// Whether another server enforces ACLs, if it has said so.
    pub fn is_enforced_at(&self, server: NodeId) -> Option<bool> {
        self.agreement.enforces(server)
    }

    /// Whether the cluster may have stricter rules than this server, which states none.
    fn is_in_doubt(&self) -> bool {
        let recorded = || self.raft.shared_state().acls().default_policy();
        !self.agreement.is_settled()
            && recorded()
                .is_some_and(|policy| policy == DefaultPolicy::Deny || !self.config.enabled)
    }

    pub(super) fn secret_file(&self) -> Option<Arc<ClusterSecret>> {
        self.tls.secret()
    }

    /// The token that the leader creates: `acl.tokens.initial_management`, or else the secret file's.
    pub(super) fn initial_management(&self) -> Option<Secret> {
        let of_file = || Some(self.secret_file()?.in_use().management_token.clone());
        self.config.initial_management.clone().or_else(of_file)
    }

    /// The management token that works now on a server with a secret file. During a rotation, that
    /// is the old one until the leader has stored the new one.
    pub fn management_token(&self) -> Option<Secret> {
        let (file, state) = (self.secret_file()?, self.raft.shared_state());
        let mut tokens = self
            .config
            .initial_management
            .iter()
            .chain(file.management_tokens());
        let stored = tokens.find(|token| state.acls().by_secret(token.expose()).is_some());
        stored.cloned().or_else(|| self.initial_management())
    }

    pub(crate) fn is_initial_management(&self, caller: &ApiCaller) -> bool {
        let initial = self.initial_management();
        initial.is_some_and(|secret| secret == *caller.secret())
    }

    /// Whether this is one of the secret file's tokens for the servers' own work.
    pub(super) fn is_server_token(&self, token: &str) -> bool {
        let file = self.secret_file();
        file.is_some_and(|file| file.server_tokens().any(|own| *own == *token))
    }

    /// The rules of the caller's token.
    fn grant(&self, caller: &ApiCaller, state: &State) -> Result<Grant, NodeError> {
        let Some(default) = self.enforced_for(caller, state) else {
            if !caller.needs_acls {
                return Ok(Grant::new(Holder::Unresolved, None));
            }
            return Err(NodeError::of_kind(
                ErrorKind::Unenforced,
                &format!(
                    ", but the server {} enforces no ACLs; set \
                 acl.enabled and acl.default_policy on the servers first",
                    self.node
                ),
            ));
        };
        if self.is_server_token(caller.secret()) {
            return Ok(Grant::of_server(default));
        }
        if let Some(pass) = Pass::of(caller) {
            return self.grant_of_pass(caller, &pass, state);
        }
        let (acls, is_successor) = (state.acls(), self.backups.state().is_successor);
        let stored = match &caller.token {
            Some(secret) => acls.by_secret(secret.expose()),
            None => acls.anonymous(),
        };
        match stored {
            Some(token) => Ok(acls.grant(token, &self.datacenter, default)),
            // The leader is about to create it.
            None if acls.bootstrap_index() == 0 && self.is_initial_management(caller) => {
                let token = management_token("initial_management", "", Secret::default(), 0);
                Ok(acls.grant(&token, &self.datacenter, default))
            }
            // The backup that is about to be restored may have it.
            None if caller.token.is_some() && is_successor && state.restore_index() == 0 => {
                Err(NodeError::NoLeader)
            }
            None if acls.bootstrap_index() == 0 => {
                Err(NodeError::of_kind(ErrorKind::NotBootstrapped, ""))
            }
            None => Err(not_found()),
        }
    }

    /// The rights of a node of another datacenter. It may also do what anybody may.
    fn grant_of_pass(
        &self,
        caller: &ApiCaller,
        pass: &Pass,
        state: &State,
    ) -> Result<Grant, NodeError> {
        let mut grant = self.grant(&caller.with_other_token(""), state)?;
        if let Some(rules) = pass.rules_in(&self.realm()) {
            let origin = "the enrolment".to_owned();
            let rules = rules.into();
            grant.sources.push(Source { origin, rules });
        } else if grant.sources.is_empty() && grant.default == Some(DefaultPolicy::Deny) {
            // An empty result would make DNS deny that the name exists.
            return Err(NodeError::of_kind(
                ErrorKind::Denied,
                &format!(
                    ": an enrolled node has no rights in {}, which has neither its secret file nor its \
                 primary_datacenter; set acl.tokens.dns to a token that is valid there",
                    self.datacenter
                ),
            ));
        }
        Ok(grant)
    }

    fn realm(&self) -> Realm {
        let other = self.primary();
        let primary = other.as_deref().unwrap_or(&self.datacenter);
        let file = self.secret_file();
        Realm::new(primary, file.iter().flat_map(|file| file.server_tokens()))
    }

    /// The response to `Request::Resolve`.
    pub(crate) fn resolve(
        &self,
        caller: &ApiCaller,
        accessor: Option<&str>,
    ) -> Result<Grant, NodeError> {
        let state = self.raft.shared_state();
        let (Some(accessor), Some(default)) = (accessor, self.enforced_for(caller, &state)) else {
            return self.grant(caller, &state);
        };
        let token = state.acls().get(Kind::Token, accessor);
        let token = token.filter(|token| !token.is_expired(self.now_ms()));
        let token = token.ok_or_else(not_found)?;
        Ok(state.acls().grant(token, &self.datacenter, default))
    }

    /// The primary datacenter, if it is another one and ACLs are switched on.
    pub(super) fn primary(&self) -> Option<EcoString> {
        self.primary_in_force()?.other()
    }

    /// For how long a secondary trusts copied tokens without the primary; `None` for no limit.
    pub(super) fn copy_ttl(&self) -> Option<Duration> {
        self.primary_in_force()?.copy_ttl()
    }

    /// Returns the primary that the state records, or else the one in this server's settings.
    /// Returns `None` without ACLs.
    fn primary_in_force(&self) -> Option<Primary> {
        let state = self.config.enabled.then(|| self.raft.shared_state())?;
        let recorded = state.acls().primary().cloned();
        Some(recorded.unwrap_or_else(|| self.primary_setting()))
    }

    /// What this server's own settings say.
    pub(super) fn primary_setting(&self) -> Primary {
        let is_limited = self.config.down_policy == DownPolicy::Deny;
        match self.config.primary.as_deref() {
            Some(name) if name != self.datacenter => Primary::Other {
                name: name.into(),
                copy_ttl: is_limited.then(|| self.config.token_ttl.max(COPY_TTL_MIN)),
            },
            _ => Primary::Own,
        }
    }

    /// Notes that the copy has every change that the primary had made at this time.
    pub(super) fn confirm_copy(&self, at: Instant) {
        *lock(&self.confirmed) = Some(at);
    }

    /// Whether the caller's token is a copy that the primary has not confirmed in time. Only the
    /// leader hears from the primary, so followers leave such tokens to it.
    ///
    /// The management token of the settings is exempt, because it must be able to end a hold.
    pub(super) fn is_too_old(&self, caller: &ApiCaller) -> bool {
        let is_old = |ttl| lock(&self.confirmed).is_none_or(|at| at.elapsed() >= ttl);
        if !self.copy_ttl().is_some_and(is_old) || self.is_initial_management(caller) {
            return false;
        }
        let state = self.raft.shared_state();
        let stored = caller
            .token
            .as_ref()
            .and_then(|secret| state.acls().by_secret(secret.expose()));
        let is_copied = |token: &Object| token.is_global() && token.id != ANONYMOUS_ID;
        state.acls().is_copy() && stored.is_some_and(is_copied)
    }

    /// The caller's rights according to this server's state.
    pub fn authorizer(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError> {
        if self.is_too_old(caller) {
            return Err(NodeError::of_kind(
                ErrorKind::Denied,
                &format!(
                    ": the primary datacenter {} has not confirmed this token within acl.token_ttl, and \
                 acl.down_policy is deny; see `quorate acl replication status`",
                    self.primary().unwrap_or_default()
                ),
            ));
        }
        self.stored_rights(caller)
    }

    /// Like [`Self::authorizer`], however old a copy of the token is.
    pub fn stored_rights(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError> {
        if self.is_in_doubt() {
            return Err(NodeError::NoLeader);
        }
        if !self.config.enabled && !caller.needs_acls {
            return Ok(Authorizer::unrestricted());
        }
        // The cache knows only the token, and anybody could write the text of a pass.
        if !caller.is_server && Pass::is_shown_by(caller) {
            return Err(not_found());
        }
        let _timing = quorate_base::telemetry::series::ACL_RESOLVE_TOKEN.time();
        let state = self.raft.shared_state();
        let rights_index = state.acls().rights_index();
        let default = self.enforced_for(caller, &state);
        let cached = {
            let cache = lock(&self.cache);
            let cached = cache.by_secret.get(&caller.token);
            let current = cached.filter(|entry| {
                entry.rights_index == rights_index && entry.grant.default == default
            });
            current.map(|entry| Arc::clone(&entry.authorizer))
        };
        // A rotation ends the servers' token without a change of the state.
        let is_current = |cached: &Arc<Authorizer>| {
            cached.accessor() != Some(SERVER_ACCESSOR) || self.is_server_token(caller.secret())
        };
        let authorizer = match cached.filter(is_current) {
            Some(cached) => cached,
            None => self.remember(caller, self.grant(caller, &state)?, rights_index),
        };
        if authorizer.is_expired(|| self.now_ms()) {
            return Err(not_found());
        }
        Ok(authorizer)
    }

    fn remember(&self, caller: &ApiCaller, grant: Grant, rights_index: u64) -> Arc<Authorizer> {
        if grant.default.is_none() {
            return Authorizer::unrestricted();
        }
        if let Some(same) = lock(&self.cache).renew(caller, &grant, rights_index) {
            return same;
        }
        let authorizer = Arc::new(Authorizer::new(&grant));
        // At index 0 it is still open whether ACLs will be enforced.
        if rights_index > 0 {
            let cached = Cached {
                rights_index,
                grant,
                authorizer: Arc::clone(&authorizer),
            };
            let state = self.raft.shared_state();
            let is_stored = |secret: &Secret| state.acls().by_secret(secret.expose()).is_some();
            lock(&self.cache).insert(caller, cached, is_stored);
        }
        authorizer
    }

    /// Checks a request, and returns the rights by which its result is filtered.
    pub(crate) async fn admit(
        &self,
        caller: &ApiCaller,
        request: &Request,
    ) -> Result<Arc<Authorizer>, Rejection> {
        if is_open(caller, request) {
            return Ok(Authorizer::unrestricted());
        }
        if self.config.enabled {
            self.catch_up(request).await?;
        }
        let authorizer = match self.authorizer(caller) {
            Ok(authorizer) => authorizer,
            // The token may have been created a moment ago. Only a leader that has caught up knows.
            Err(_) if self.expects_leader() => {
                Box::pin(barrier(&self.raft, Freshness::Lease)).await?;
                self.authorizer(caller)?
            }
            Err(error) => return Err(error.into()),
        };
        self.check(caller, request, &authorizer)?;
        Ok(authorizer)
    }

    /// The caller as the datacenter `name` may see it. A local token counts as none there. That of an
    /// enrolled node becomes a pass if the request `is_select`, because a pass only lets its holder read.
    ///
    /// That datacenter's own settings decide whether it enforces ACLs.
    pub fn for_other_datacenter(
        &self,
        caller: &ApiCaller,
        name: &str,
        is_select: bool,
    ) -> ApiCaller {
        let state = self.raft.shared_state();
        let stored = state.acls().by_secret(caller.secret());
        let with_token = |token| ApiCaller {
            origin: caller.origin.clone(),
            initiator: caller.initiator.clone(),
            ..ApiCaller::with_token(token)
        };
        let Some(local) = stored.filter(|token| !token.is_global()) else {
            return with_token(caller.secret());
        };
        if !is_of_enrolled_node(local, &state) || !is_select {
            return with_token("");
        }
        // Enrolment limits the identities to this datacenter, so that a node writes nowhere else.
        let mut token = local.clone();
        if let Some(links) = token.links_mut() {
            let identities = links
                .services
                .iter_mut()
                .chain(&mut links.nodes)
                .chain(&mut links.templates);
            identities.for_each(|identity| identity.datacenters.clear());
        }
        let grant = state.acls().grant(&token, name, DefaultPolicy::Deny);
        ApiCaller {
            token: Some(Pass::new(self.realm(), &grant).to_secret()),
            is_server: true,
            ..with_token("")
        }
    }

    /// Whether another server is known to lead.
    pub fn follows(&self) -> bool {
        let contact = self.raft.contact();
        contact.state != ServerState::Leader && contact.leader.is_some()
    }

    /// Whether there is a leader, or there was one so recently that an election may still be running.
    pub fn expects_leader(&self) -> bool {
        self.follows() || self.raft.lost_quorum().now_or_never().is_none()
    }

    /// Makes sure that the ACLs are as fresh as the data that the request asks for.
    async fn catch_up(&self, request: &Request) -> Result<(), Rejection> {
        let is_stale = match request {
            Request::RaftConfiguration { stale: true } | Request::Limits(_) => return Ok(()),
            Request::SaveSnapshot(consistency) => *consistency == Consistency::Stale,
            // Clients cache the result, so prefer the leader's. Without one, the last state serves.
            Request::Resolve(_) => !self.follows(),
            // Each server answers for itself.
            Request::Enrolment(Operation::Stage) => true,
            _ => request.is_stale(),
        };
        if !is_stale {
            return barrier(&self.raft, Freshness::Lease).await;
        }
        let has_state = self.raft.state_age().map(drop);
        has_state.ok_or(Response::NotLeader)
    }

    fn check(
        &self,
        caller: &ApiCaller,
        request: &Request,
        authorizer: &Authorizer,
    ) -> Result<(), Rejection> {
        let plain;
        let selection = match request {
            Request::Select(select) => Some(&select.selection),
            Request::Read(read) | Request::StreamKeys(read) => {
                plain = Selection::plain(read.query.clone());
                Some(&plain)
            }
            _ => None,
        };
        let is_acl = matches!(request, Request::Acl(_)) || selection.is_some_and(Selection::is_acl);
        if is_acl
            && !authorizer.is_enforced()
            && !(self.config.enabled && self.is_initial_management(caller))
        {
            return Err(self.disabled().into());
        }
        if matches!(
            request,
            Request::Write(Command::Acl(_) | Command::Enrolment(_))
        ) || (authorizer.is_enforced()
            && matches!(request, Request::Write(Command::RemoveServer(_))))
        {
            let text = format!("{DENIED}: only the leader creates this command");
            return Err(NodeError::Failed(text).into());
        }
        if !authorizer.is_enforced() {
            return Ok(());
        }
        if let Request::Write(Command::Txn(ops)) = request
            && let Some(refused) = self.raft.shared_state().refuse_txn(ops, authorizer)
        {
            return Err(Response::Written(refused));
        }
        enforce(authorizer, |authorizer| self.permit(request, authorizer))?;
        if let Some(selection) = selection {
            rehearse(authorizer, |authorizer| selection.check_visible(authorizer));
        }
        Ok(())
    }

    /// Checks the right that the table of requests asks for.
    fn permit(&self, request: &Request, authorizer: &Authorizer) -> Result<(), Denial> {
        match request.row().right {
            Right::Rule(resource, level) | Right::ServerOrRule(resource, level) => {
                authorizer.require(resource, level, "")
            }
            Right::Content => self.permit_content(request, authorizer),
            Right::Token
            | Right::ServerOrToken
            | Right::Anyone
            | Right::Agent
            | Right::Server
            | Right::ServerOrEnrolled => Ok(()),
        }
    }

    fn permit_content(&self, request: &Request, authorizer: &Authorizer) -> Result<(), Denial> {
        let state = || self.raft.shared_state();
        match request {
            Request::Write(command) => state().permit(command, authorizer),
            Request::Select(select) => self.permit_read(&select.selection, authorizer),
            Request::Read(read) | Request::StreamKeys(read) => {
                read.query.permit(authorizer, self.config.guards_key_lists)
            }
            Request::RenewSession(id) => state().permit_session(*id, authorizer),
            // A request whose content has no rules here is left to administrators.
            _ => authorizer.require(Acl, Write, ""),
        }
    }

    pub(crate) fn permit_read(
        &self,
        selection: &Selection,
        authorizer: &Authorizer,
    ) -> Result<(), Denial> {
        selection.permit(authorizer, self.config.guards_key_lists)
    }

    /// Whether the caller may know more about this server's readiness than its reason code.
    pub fn shows_details(&self, caller: &ApiCaller) -> bool {
        let permits = |rights: Arc<Authorizer>| {
            rights.require(Agent, Read, &self.node).is_ok()
                || rights.require(Operator, Read, "").is_ok()
        };
        caller.is_server || self.authorizer(caller).is_ok_and(permits)
    }

    /// The error for an ACL request while ACLs are not enforced.
    pub(crate) fn disabled(&self) -> NodeError {
        NodeError::Failed(if self.config.enabled {
            format!(
                "{DISABLED} until `quorate acl bootstrap`: this cluster has ignored tokens so far"
            )
        } else {
            DISABLED.to_owned()
        })
    }
}

/// Whether a request needs no token.
pub(crate) fn is_open(caller: &ApiCaller, request: &Request) -> bool {
    request.row().right.is_open(caller.is_server)
}

/// Whether a token is the one that enrolment has issued to a node.
fn is_of_enrolled_node(token: &Object, state: &State) -> bool {
    let identities = token
        .links()
        .into_iter()
        .flat_map(quorate_base::acl::Links::identities);
    let mut records = identities
        .filter(|identity| identity.template == template::NODE)
        .filter_map(|identity| state.enrolment().record(&identity.name));
    records.any(|record| !record.is_revoked && record.accessor.as_ref() == Some(&token.id))
}

fn not_found() -> NodeError {
    NodeError::of_kind(ErrorKind::UnknownToken, "")
}

/// A token with the policy `global-management`.
pub(super) fn management_token(
    id: &str,
    description: &str,
    secret: Secret,
    created: u64,
) -> Object {
    let mut token = Token {
        secret,
        created,
        ..Token::default()
    };
    token.links.policies.push(Link {
        id: MANAGEMENT_ID.to_owned(),
        name: String::new(),
    });
    Object::new(id, description, Body::Token(token))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_is_bounded_by_rule_count() {
        let rule = quorate_base::acl::Rule::new(Acl, "", Read);
        let mut grant = Grant::new(Holder::Unresolved, None);
        grant.sources.push(Source {
            origin: String::new(),
            rules: vec![rule; CACHED_RULES_MAX / 10].into(),
        });
        let mut cache = Cache::default();
        for n in 0..100 {
            let cached = Cached {
                rights_index: 1,
                grant: grant.clone(),
                authorizer: Authorizer::unrestricted(),
            };
            cache.insert(&ApiCaller::with_token(&n.to_string()), cached, |_| true);
            assert_eq!(cache.by_secret.len(), n % 10 + 1);
        }
    }

    #[test]
    fn cache_drops_deleted_tokens() {
        let mut cache = Cache::default();
        for n in 0..1_000 {
            let cached = Cached {
                rights_index: n,
                grant: Grant::new(Holder::Unresolved, None),
                authorizer: Authorizer::unrestricted(),
            };
            let caller = ApiCaller::with_token(&n.to_string());
            cache.insert(&caller, cached, |secret| secret.expose() == "0");
            assert!(cache.by_secret.len() < 20);
        }
        assert!(cache.by_secret.contains_key(&Some("0".into())));
    }

    #[test]
    fn cached_rights_outlive_changes_of_other_tokens_only() {
        let mut cache = Cache::default();
        let caller = ApiCaller::with_token("secret");
        let mut grant = Grant::new(Holder::Unresolved, Some(DefaultPolicy::Deny));
        let authorizer = Arc::new(Authorizer::new(&grant));
        let cached = Cached {
            rights_index: 1,
            grant: grant.clone(),
            authorizer: Arc::clone(&authorizer),
        };
        cache.insert(&caller, cached, |_| true);
        let renewed = cache.renew(&caller, &grant, 2).unwrap();
        assert!(Arc::ptr_eq(&renewed, &authorizer));
        grant.index = 3;
        assert!(cache.renew(&caller, &grant, 3).is_none());
        assert_eq!(cache.by_secret[&caller.token].rights_index, 2);
    }
}
