//! What handlers need from the agent for ACLs, and the one function that turns a denial into an
//! error.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use quorate_base::acl::{
    self, ApiCaller, Authorizer, DefaultPolicy, Denial, Grant, Kind, Object, Secret, TokenSetting,
};
use quorate_base::host::{LogLimiter, lock};
use quorate_base::log::warn;
use quorate_base::telemetry::series;
use quorate_base::types::ClusterId;
use quorate_state::acl::Scope;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::NodeError;
use super::node::Pending;

/// How an agent finds the rights of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// From a server's state, or from a client's cache.
    Cached,
    /// Like `Cached`, but hardly waits for a server, because diagnosis must work without one.
    Quick,
    /// From the leader, or else another server, even if this agent has ACLs switched off. A client
    /// that reaches none fails.
    Confirmed,
}

/// A change of ACL objects, as the leader gets it. It is sent between agents.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Edit {
    /// Creates or updates an object. The leader fills in missing ids and secrets, and parses rules.
    Put {
        object: Box<Object>,
        is_new: bool,
        /// The lifetime of a token, counted by the leader's clock.
        ttl: Option<Duration>,
    },
    /// Copies a token, with a new description unless that is empty.
    Clone {
        id: String,
        description: String,
    },
    Delete(Kind, String),
    /// Creates the first management token, with this secret unless it is empty.
    Bootstrap(Secret),
    Login {
        method: String,
        bearer: Secret,
        meta: BTreeMap<String, String>,
    },
    /// Deletes the caller's token, if a login created it.
    Logout,
}

/// An operator's request about replication from the primary datacenter. It is sent between agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Replication {
    Status,
    /// Lets the cluster for which replication is held replace the stored objects.
    Accept,
    /// Asks what a server's own settings say about the primary.
    Setting,
}

/// What the leader knows about replication. It is sent between agents.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ReplicationStatus {
    /// `None` unless this is a secondary datacenter.
    pub primary: Option<String>,
    pub is_running: bool,
    /// What the settings ask for.
    pub scope: Scope,
    /// The primary's index at the last whole copy.
    pub index: u64,
    /// Milliseconds since 1970.
    pub last_success_ms: Option<u64>,
    pub last_error_ms: Option<u64>,
    pub last_error: String,
    /// The primary's new cluster, and how many stored objects it would delete or overwrite.
    pub held: Option<(ClusterId, usize)>,
}

/// The ACLs of an agent. Except in `identify`, a caller has been through `identify`.
pub trait AccessControl: Send + Sync {
    /// `None` if ACLs are switched off at this agent.
    fn default_policy(&self) -> Option<DefaultPolicy>;

    /// Whether another server enforces ACLs, if this agent knows that.
    fn is_enforced_at(&self, server: quorate_base::types::NodeId) -> Option<bool>;

    /// The management token that works now; `None` unless this is a server with a secret file.
    fn management_token(&self) -> Option<Secret> {
        None
    }

    /// Gives a caller without a token the agent's token for it.
    fn identify(&self, caller: &ApiCaller) -> ApiCaller;

    /// Whether this agent can tell, without asking another, that the token is not valid.
    fn is_revoked(&self, caller: &ApiCaller) -> bool;

    fn authorizer(&self, caller: ApiCaller, how: Resolution) -> Pending<'_, Arc<Authorizer>>;

    /// The rules of the caller, or of the token with this accessor.
    fn grant(&self, caller: ApiCaller, accessor: Option<String>) -> Pending<'_, Grant>;

    /// Returns the object that was written or deleted; `None` if there was none to delete.
    fn edit(&self, caller: ApiCaller, edit: Edit) -> Pending<'_, Option<Object>>;

    fn replication(&self, caller: ApiCaller, what: Replication) -> Pending<'_, ReplicationStatus>;

    fn set_token(&self, setting: TokenSetting, token: String) -> Pending<'_, ()>;
}

/// Runs a permission check.
pub fn enforce(
    authorizer: &Authorizer,
    check: impl Fn(&Authorizer) -> Result<(), Denial>,
) -> Result<(), NodeError> {
    if !authorizer.is_enforced() {
        return Ok(());
    }
    check(authorizer).map_err(|denial| {
        series::ACL_DENIED.count();
        NodeError::Failed(denial.to_string())
    })?;
    rehearse(authorizer, check);
    Ok(())
}

/// Under the default policy `allow`, counts and logs what `deny` would refuse.
pub fn rehearse(authorizer: &Authorizer, check: impl Fn(&Authorizer) -> Result<(), Denial>) {
    static LOGGED: LazyLock<Mutex<LogLimiter<Denial>>> = LazyLock::new(Mutex::default);
    let Some(Err(denial)) = authorizer.under_deny().map(|strict| check(&strict)) else {
        return;
    };
    series::ACL_WOULD_DENY.count();
    // One line for each token and kind of access, so that many keys hide no other token.
    let mut kind = denial.clone();
    kind.missing = acl::Rule::new(kind.missing.resource, "", kind.missing.level);
    if let Some(count) = lock(&LOGGED).allow(kind, Instant::now()) {
        warn!(target: "agent.acl", accessor = authorizer.accessor(), missing_rule = %denial.missing,
            count, "allowed only by the default policy");
    }
}
