//! The settings of ACLs.

use std::time::Duration;

use crate::acl::{AgentTokens, DefaultPolicy, Secret};

/// The block `acl`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub(crate) struct AclConfig {
    pub(crate) enabled: bool,
    pub(crate) default: DefaultPolicy,
    /// Whether the operator chose the policy, by naming one or by switching ACLs off.
    pub(crate) is_stated: bool,
    pub(crate) down_policy: DownPolicy,
    pub(crate) token_ttl: Duration,
    pub(crate) policy_ttl: Duration,
    pub(crate) role_ttl: Duration,
    /// `acl.enable_key_list_policy`.
    pub(crate) guards_key_lists: bool,
    /// `acl.enable_token_persistence`.
    pub(crate) persists_tokens: bool,
    /// `primary_datacenter`, in lower case.
    pub(crate) primary: Option<String>,
    /// `acl.enable_token_replication`.
    pub(crate) replicates_tokens: bool,
    pub(crate) initial_management: Option<Secret>,
    /// Whether `initial_management` comes from a secret file. Only its digest is stored then, so that
    /// neither another management token nor a restored copy gives away the key of the backups.
    pub(crate) hides_initial_management: bool,
    /// From the secret file: the tokens that servers accept from each other, this server's first.
    pub(crate) server_tokens: Vec<Secret>,
    /// From the secret file: former management tokens, which the leader deletes.
    pub(crate) retired_tokens: Vec<Secret>,
    pub(crate) tokens: AgentTokens,
}

impl Default for AclConfig {
    fn default() -> Self {
        Self {
            enabled: false,
            default: DefaultPolicy::Allow,
            is_stated: false,
            down_policy: DownPolicy::ExtendCache,
            token_ttl: Duration::from_secs(30),
            policy_ttl: Duration::from_secs(30),
            role_ttl: Duration::ZERO,
            guards_key_lists: false,
            persists_tokens: false,
            primary: None,
            replicates_tokens: false,
            initial_management: None,
            hides_initial_management: false,
            server_tokens: Vec::new(),
            retired_tokens: Vec::new(),
            tokens: AgentTokens::default(),
        }
    }
}

impl AclConfig {
    /// `None` if ACLs are switched off.
    pub(crate) fn default_policy(&self) -> Option<DefaultPolicy> {
        self.enabled.then_some(self.default)
    }
}

/// What a client does with a token while no server answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DownPolicy {
    /// Uses the cache whatever its age. Other tokens get the default policy.
    ExtendCache,
    /// Like `ExtendCache`, and never waits to refresh a cached token.
    AsyncCache,
    Deny,
    Allow,
}

impl DownPolicy {
    pub(super) const ALL: [Self; 4] =
        [Self::ExtendCache, Self::AsyncCache, Self::Deny, Self::Allow];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::ExtendCache => "extend-cache",
            Self::AsyncCache => "async-cache",
            Self::Deny => "deny",
            Self::Allow => "allow",
        }
    }
}
