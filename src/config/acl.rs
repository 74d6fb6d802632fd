//! The settings of ACLs.

use std::time::Duration;

use quorate_base::acl::{AgentTokens, DefaultPolicy, Secret};

use super::macros::{with_unset, words};

with_unset! {
    /// The block `acl`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct AclConfig {
        pub enabled: bool,
        pub default: DefaultPolicy = DefaultPolicy::Allow,
        /// Whether the operator chose the policy, by naming one or by switching ACLs off.
        pub is_stated: bool,
        pub down_policy: DownPolicy = DownPolicy::ExtendCache,
        pub token_ttl: Duration,
        pub policy_ttl: Duration,
        pub role_ttl: Duration,
        /// `acl.enable_key_list_policy`.
        pub guards_key_lists: bool,
        /// `acl.enable_token_persistence`.
        pub persists_tokens: Option<bool>,
        /// `primary_datacenter`, in lower case.
        pub primary: Option<String>,
        /// `acl.enable_token_replication`.
        pub replicates_tokens: bool,
        pub initial_management: Option<Secret>,
        pub tokens: AgentTokens,
    }
}

impl AclConfig {
    /// `None` if ACLs are switched off.
    pub fn default_policy(&self) -> Option<DefaultPolicy> {
        self.enabled.then_some(self.default)
    }
}

words! {
    /// What a client does with a token while no server answers.
    DownPolicy {
        /// Uses the cache whatever its age. Other tokens get the default policy.
        ExtendCache = "extend-cache",
        /// Like `ExtendCache`, and never waits to refresh a cached token.
        AsyncCache = "async-cache",
        Deny = "deny",
        Allow = "allow",
    }
}
