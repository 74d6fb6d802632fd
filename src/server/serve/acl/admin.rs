//! Changes ACL objects at the leader: operators' edits, logins, and the leader's own duties.
//!
//! Ids, secrets and times are made here, so that all servers apply the same log entry.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::{Edit, NodeError};
use quorate_base::acl::{ApiCaller, Body, DENIED, Kind, NOT_FOUND, Object, Secret};
use quorate_base::log::{info, warn};
use quorate_config::AclRules;
use quorate_raft::{Freshness, Raft};
use quorate_state::Applied;
use quorate_state::acl::{Acls, Change};
use quorate_state::limits::Caller;

use super::guard::{Guard, management_token};
use super::logins::{Logins, check_binding, uuid, verifier_of};
use super::replica::Replica;
use crate::protocol::Response;
use crate::rpc::Pool;
use crate::serve::audit::Entry;
use crate::serve::reads::{Rejection, barrier};
use crate::serve::writes::Writes;

/// The file in the leader's data directory that allows another bootstrap.
const RESET_FILE: &str = "acl-bootstrap-reset";

/// How many expired tokens one log entry deletes.
const EXPIRED_MAX: usize = 4_096;

/// Writes ACL objects.
#[derive(Debug)]
pub struct AclAdmin {
    pub(crate) guard: Arc<Guard>,
    pub(crate) writes: Arc<Writes>,
    pub(crate) raft: Raft,
    pub(crate) pool: Pool,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) logins: Logins,
    pub(crate) replica: Arc<Replica>,
}

fn invalid(text: impl Into<String>) -> Rejection {
    NodeError::Failed(text.into()).into()
}

impl AclAdmin {
    /// Nanoseconds since 1970.
    fn now(&self) -> u64 {
        self.guard.now_ms().saturating_mul(1_000_000)
    }

    /// Performs an edit that the guard has admitted. One that may take rights away succeeds only
    /// when every live server has it, because each serves stale reads from its own state.
    pub(crate) async fn edit(
        &self,
        caller: &ApiCaller,
        sender: Caller<'_>,
        edit: Edit,
        entry: Option<&mut Entry<'_>>,
    ) -> Result<Option<Object>, Rejection> {
        let may_revoke = match &edit {
            Edit::Put { is_new, .. } => !is_new,
            Edit::Delete(..) | Edit::Logout => true,
            Edit::Clone { .. } | Edit::Bootstrap(_) | Edit::Login { .. } => false,
        };
        let object = self.perform(caller, sender, edit, entry).await?;
        if may_revoke {
            self.writes.reach_live_servers().await?;
        }
        Ok(object)
    }

    async fn perform(
        &self,
        caller: &ApiCaller,
        sender: Caller<'_>,
        edit: Edit,
        entry: Option<&mut Entry<'_>>,
    ) -> Result<Option<Object>, Rejection> {
        if !self.guard.config.enabled {
            return Err(self.guard.disabled().into());
        }
        barrier(&self.raft, Freshness::Lease).await?;
        Box::pin(self.settle_primary()).await?;
        if self.guard.is_initial_management(caller)
            && !matches!(edit, Edit::Login { .. } | Edit::Bootstrap(_))
        {
            // In a cluster that has ignored tokens so far, this counts as the bootstrap.
            self.create_initial_management(true).await?;
        }
        let mut state = self.raft.shared_state();
        if self.replica.lacks_primary() && is_global(state.acls(), caller, &edit) {
            return Err(invalid(
                "the ACLs here are copied from another datacenter, but the leader's \
                 primary_datacenter names none; give all servers the same value",
            ));
        }
        let is_secondary = self.replica.followed(&state).is_some();
        if is_secondary && is_global(state.acls(), caller, &edit) {
            return Box::pin(self.replica.edit_at_primary(caller, edit)).await;
        } else if is_secondary && lacks_links(state.acls(), &edit) {
            Box::pin(self.replica.catch_up()).await;
            state = self.raft.shared_state();
        }
        let acls = state.acls();
        let now = self.now();
        let change = match edit {
            Edit::Put {
                object,
                is_new,
                ttl,
            } => put(acls, *object, is_new, ttl, now),
            Edit::Clone { id, description } => clone(acls, &id, description, now),
            Edit::Bootstrap(secret) => return self.bootstrap(acls, secret).await.map(Some),
            Edit::Delete(kind, id) => return self.delete(caller, acls.get(kind, &id)).await,
            Edit::Logout => return self.log_out(acls.by_secret(caller.secret())).await,
            Edit::Login {
                method,
                bearer,
                meta,
            } => {
                let datacenter = self.guard.datacenter.as_str();
                let mut login = self
                    .logins
                    .log_in(acls, &method, &bearer, &meta, datacenter, now)
                    .await?;
                if let Body::Token(token) = &mut login.token.body {
                    // Logins must work without the primary.
                    token.is_local |= is_secondary;
                }
                if let Some(entry) = entry {
                    entry.set_identity(&login.identity);
                }
                // A login has no token yet. Its identity tells it from the others on its machine.
                let method = login.token.auth_method().unwrap_or_default();
                let name = format!("login:{method}/{}", login.identity);
                let sender = Caller::new(&name, sender.node);
                return self
                    .write_for(Some(sender), Change::Create(login.token))
                    .await;
            }
        };
        self.write_for(Some(sender), change.map_err(invalid)?).await
    }

    /// Writes a change, and returns the object as it is stored now.
    pub(super) async fn write(&self, change: Change) -> Result<Option<Object>, Rejection> {
        self.write_for(None, change).await
    }

    async fn write_for(
        &self,
        sender: Option<Caller<'_>>,
        change: Change,
    ) -> Result<Option<Object>, Rejection> {
        let written = match &change {
            Change::Create(object) | Change::Update(object) | Change::Bootstrap(object, _) => {
                Some(object.clone())
            }
            Change::Delete(..)
            | Change::SetDefault(_)
            | Change::Replicate(_)
            | Change::SetPrimary(_)
            | Change::DeleteLocalMethod(_) => None,
        };
        match self.writes.write(&change.into(), sender).await {
            Response::Written(Applied::Done) => {}
            Response::Written(Applied::Refused(text)) => return Err(invalid(text)),
            other => return Err(other),
        }
        let state = self.raft.shared_state();
        let acls = state.acls();
        Ok(written
            .map(|object| acls.resolved(acls.get(object.kind(), &object.id).unwrap_or(&object))))
    }

    async fn delete(
        &self,
        caller: &ApiCaller,
        object: Option<&Object>,
    ) -> Result<Option<Object>, Rejection> {
        let Some(object) = object else {
            // An independent datacenter that is held deletes only its own objects.
            let advice =
                |hold| format!("it does not exist here, so delete it in the primary: {hold}");
            return self
                .replica
                .hold()
                .map_or(Ok(None), |hold| Err(invalid(advice(hold))));
        };
        let change = Acls::check_delete(object).map_err(invalid)?;
        let state = self.raft.shared_state();
        if state.acls().by_secret(caller.secret()) == Some(object) {
            return Err(invalid(
                "Deletion of the request's authorization token is not permitted",
            ));
        }
        let initial = self.guard.initial_management();
        if initial.and_then(|secret| state.acls().by_secret(secret.expose())) == Some(object) {
            return Err(invalid(if self.is_initial_from_file() {
                "the next leader would create this token again, because it is in the secret file; \
                 retire it with `quorate secure-join rotate`"
            } else {
                "the next leader would create this token again, because acl.tokens.initial_management \
                 names it; remove that setting on all servers and restart them first. To disable the \
                 token at once, take its policies away"
            }));
        }
        let sparing = state.acls().delete_sparing_copy(object);
        drop(state);
        self.write(sparing.unwrap_or(change)).await?;
        Ok(Some(object.clone()))
    }

    async fn log_out(&self, token: Option<&Object>) -> Result<Option<Object>, Rejection> {
        match token {
            Some(token) if token.auth_method().is_some() => {
                self.delete(&ApiCaller::default(), Some(token)).await
            }
            Some(_) => Err(invalid(format!("{DENIED}: token wasn't created via login"))),
            None => Err(invalid(NOT_FOUND)),
        }
    }

    async fn bootstrap(&self, acls: &Acls, secret: Secret) -> Result<Object, Rejection> {
        if let Some(primary) = self.replica.followed(&self.raft.shared_state()) {
            return Err(invalid(format!(
                "ACLs are bootstrapped in the primary datacenter {primary}, not in a secondary; see \
                 primary_datacenter"
            )));
        }
        let last = acls.bootstrap_index();
        let is_enforced = self.guard.enforced(&self.raft.shared_state()).is_some();
        if last == 0 && is_enforced && self.guard.initial_management().is_some() {
            // The leader has only just been elected. Nobody may get ahead of the configured token.
            self.create_initial_management(true).await?;
            return Err(invalid(self.raft.shared_state().acls().bootstrap_closed()));
        }
        let reset_file = self.data_dir.as_ref().map(|dir| dir.join(RESET_FILE));
        if last != 0 {
            let bytes = match &reset_file {
                Some(path) => tokio::fs::read(path).await.unwrap_or_default(),
                None => Vec::new(),
            };
            let text = quorate_discovery::decode_text(&bytes).unwrap_or_default();
            match text.trim().parse::<u64>() {
                Ok(index) if index == last => {}
                Ok(index) => {
                    return Err(invalid(format!(
                        "Invalid bootstrap reset index (specified {index}, reset index: {last})"
                    )));
                }
                Err(_no_index) => return Err(invalid(acls.bootstrap_closed())),
            }
        }
        let description = "Bootstrap Token (Global Management)";
        let token = management_token("", description, secret, 0);
        let Change::Create(token) = put(acls, token, true, None, self.now()).map_err(invalid)?
        else {
            return Err(invalid("the bootstrap token is not new"));
        };
        let token = self.write(Change::Bootstrap(token, last)).await?;
        info!(target: "agent.acl", "ACL bootstrap completed");
        if let Some(path) = reset_file {
            // A leftover file is harmless, because the index in it is no longer current.
            drop(tokio::fs::remove_file(path).await);
        }
        self.create_initial_management(false).await?;
        token.ok_or_else(|| invalid(NOT_FOUND))
    }

    /// Only the digest of the secret file's token is stored, so that neither another management token
    /// nor a restored copy gives away the key of the backups.
    fn is_initial_from_file(&self) -> bool {
        self.guard.config.initial_management.is_none() && self.guard.secret_file().is_some()
    }

    /// Stores `acl.tokens.initial_management` unless it exists. With `only_first`, does so only
    /// before the bootstrap. A secondary datacenter gets it from the primary.
    async fn create_initial_management(&self, only_first: bool) -> Result<(), Rejection> {
        let is_own = self.replica.followed(&self.raft.shared_state()).is_none()
            && !self.replica.lacks_primary();
        let Some(secret) = self.guard.initial_management().filter(|_| is_own) else {
            return Ok(());
        };
        let exists = || {
            self.raft
                .shared_state()
                .acls()
                .by_secret(secret.expose())
                .is_some()
        };
        let is_first = self.raft.shared_state().acls().bootstrap_index() == 0;
        if exists() || (only_first && !is_first) {
            return Ok(());
        }
        let stored = if self.is_initial_from_file() {
            Secret::digest_of(secret.expose())
        } else {
            secret.clone()
        };
        let token = management_token(&uuid(), "Initial Management Token", stored, self.now());
        let change = if is_first {
            Change::Bootstrap(token, 0)
        } else {
            Change::Create(token)
        };
        match self.writes.write_beyond_quota(&change.into()).await {
            // Another task may have been faster.
            _ if exists() => Ok(()),
            Response::Written(Applied::Refused(text)) => Err(invalid(text)),
            other => Err(other),
        }
    }

    /// Replaces the secret file's management token with its digest. Earlier releases have stored the
    /// token itself, and a restored backup can bring it back.
    async fn hide_initial_management(&self) {
        let state = self.raft.shared_state();
        let is_own = self.replica.followed(&state).is_none() && !self.replica.lacks_primary();
        let initial = self.guard.initial_management();
        let initial = initial.filter(|_| is_own && self.is_initial_from_file());
        let stored = initial.and_then(|secret| state.acls().by_secret(secret.expose()));
        let Some(mut object) = stored.cloned() else {
            return;
        };
        match &mut object.body {
            Body::Token(token) if !token.secret.is_digest() => {
                token.secret = Secret::digest_of(token.secret.expose());
            }
            _ => return,
        }
        let update = Change::Update(object).into();
        // After a failure, the next round tries again.
        let response = self.writes.write_beyond_quota(&update).await;
        if matches!(response, Response::Written(Applied::Done)) {
            info!(target: "agent.acl", "replaced the stored management token with its digest");
        }
    }

    /// The leader's regular duties. Also creates the initial management token if `is_start`: at the
    /// start of a term, and after a restore. Returns whether it has done them all.
    pub async fn maintain(&self, is_start: bool) -> bool {
        if !self.guard.config.enabled {
            return true;
        }
        self.try_maintain(is_start).await.is_ok()
    }

    async fn try_maintain(&self, is_start: bool) -> Result<(), Rejection> {
        barrier(&self.raft, Freshness::Lease).await?;
        let state = self.raft.shared_state();
        let Some(policy) = self.guard.enforced(&state) else {
            return Ok(());
        };
        if state.acls().default_policy() != Some(policy) {
            self.write(Change::SetDefault(policy)).await?;
        }
        Box::pin(self.settle_primary()).await?;
        if is_start && self.replica.primary().is_some() {
            self.replica.catch_up_soon();
        }
        // A rotation brings a new token in the middle of a term.
        let only_first = !is_start && !self.is_initial_from_file();
        self.create_initial_management(only_first).await?;
        Box::pin(self.hide_initial_management()).await;
        let file = self.guard.secret_file();
        let retired = file.iter().flat_map(|file| file.retired_tokens());
        let retired =
            retired.filter_map(|secret| Some(state.acls().by_secret(secret.expose())?.id.clone()));
        let retired: Vec<String> = retired.collect();
        if !retired.is_empty() {
            self.write(Change::Delete(Kind::Token, retired)).await?;
            info!(target: "agent.acl", "deleted the management token of an earlier secret file");
        }
        let expired = state.acls().expired(self.guard.clock.earliest_ms());
        let expired: Vec<String> = expired.take(EXPIRED_MAX).collect();
        if !expired.is_empty() {
            let count = expired.len();
            let accessors = quorate_base::types::short_list(&expired);
            self.write(Change::Delete(Kind::Token, expired)).await?;
            info!(target: "agent.acl", count, accessors, "deleted expired tokens");
        }
        Ok(())
    }
}

/// Whether an edit concerns an object that belongs to the primary datacenter. A token that is
/// unknown here may exist there.
fn is_global(acls: &Acls, caller: &ApiCaller, edit: &Edit) -> bool {
    match edit {
        Edit::Put { object, is_new, .. } => {
            let stored = acls.get(object.kind(), &object.id).filter(|_| !is_new);
            stored.unwrap_or(object).is_global()
        }
        Edit::Clone { id, .. } | Edit::Delete(Kind::Token, id) => {
            acls.get(Kind::Token, id).is_none_or(Object::is_global)
        }
        Edit::Delete(kind, _) => matches!(kind, Kind::Policy | Kind::Role),
        Edit::Logout => acls
            .by_secret(caller.secret())
            .is_some_and(Object::is_global),
        Edit::Bootstrap(_) | Edit::Login { .. } => false,
    }
}

/// Whether an edit names a policy or role that may still be on its way from the primary.
fn lacks_links(acls: &Acls, edit: &Edit) -> bool {
    let Edit::Put { object, .. } = edit else {
        return false;
    };
    object.links().is_some_and(|links| !acls.has_targets(links))
}

/// Completes and checks an object.
fn put(
    acls: &Acls,
    mut object: Object,
    mut is_new: bool,
    ttl: Option<Duration>,
    now: u64,
) -> Result<Change, String> {
    match &mut object.body {
        Body::Policy(policy) => {
            check_line_ends(&policy.text)?;
            let parsed = AclRules::parse(&policy.text)?;
            parsed.repetition.map_or(Ok(()), Err)?;
            if let Some(warning) = parsed.warnings.first() {
                warn!(target: "agent.acl", policy = policy.name, warning, "policy has unknown rules");
            }
            policy.rules = parsed.rules.into();
        }
        Body::Token(token) => {
            if is_new && token.secret.expose().is_empty() {
                token.secret = uuid().as_str().into();
            }
            if let Some(ttl) = ttl {
                let ttl = u64::try_from(ttl.as_nanos()).unwrap_or(u64::MAX);
                token.expires = Some(now.saturating_add(ttl));
            }
        }
        Body::AuthMethod(method) => {
            let old = acls.get(Kind::AuthMethod, &object.id);
            is_new = old.is_none();
            if let Some(Body::AuthMethod(old)) = old.map(|old| &old.body) {
                keep(
                    &mut method.kind,
                    &old.kind,
                    "the Type field of an Auth Method",
                )?;
            }
            verifier_of(method).map_err(|why| format!("Invalid Auth Method: {why}"))?;
        }
        Body::BindingRule(rule) => {
            let old = acls.get(Kind::BindingRule, &object.id);
            if let Some(old) = old.and_then(Object::auth_method) {
                keep(
                    &mut rule.auth_method,
                    old,
                    "the AuthMethod field of a Binding Rule",
                )?;
            }
            check_binding(acls, rule)?;
        }
        Body::Role(_) => {}
    }
    if object.id.is_empty() && is_new && object.kind() != Kind::AuthMethod {
        object.id = uuid();
    }
    acls.check_put(object, is_new, now)
}

/// Refuses rules that a comment would swallow, although an editor shows them on their own lines.
fn check_line_ends(text: &str) -> Result<(), String> {
    let comments = text
        .lines()
        .flat_map(|line| [line.split_once('#'), line.split_once("//")]);
    if comments
        .flatten()
        .any(|(_, rest)| rest.trim_end().contains('\r'))
    {
        let why = "a carriage return does not end a comment; end lines with a line feed";
        return Err(format!("Failed to parse ACL rules: {why}"));
    }
    Ok(())
}

/// An update may leave an immutable field out, or repeat it.
fn keep(field: &mut String, old: &str, what: &str) -> Result<(), String> {
    if !field.is_empty() && field != old {
        return Err(format!("{what} is immutable"));
    }
    old.clone_into(field);
    Ok(())
}

fn clone(acls: &Acls, id: &str, description: String, now: u64) -> Result<Change, String> {
    let original = acls.get(Kind::Token, id);
    let original = original.filter(|token| !token.is_expired(now / 1_000_000));
    let original = original.ok_or_else(|| format!("{NOT_FOUND}: token does not exist"))?;
    if original.auth_method().is_some() {
        return Err("Cannot clone a token created from an auth method".to_owned());
    }
    let mut copy = acls.resolved(original);
    copy.id.clear();
    if !description.is_empty() {
        copy.description = description;
    }
    if let Body::Token(token) = &mut copy.body {
        token.secret = Secret::default();
    }
    put(acls, copy, true, None, now)
}
