//! Access control in Consul's model: rules, the objects that hold them, and the authorizer.
//!
//! ```text
//!  ApiCaller --> Token --+--> Policy ------------+--> Grant --> Authorizer --> allowed, or a Denial
//!  (secret)           +--> Role --> Policy ---+
//!                     +--> Identity (template)+
//! ```
//!
//! This module is pure. The objects are stored in `state::acl`, and servers enforce them in
//! `agent::route::handlers::acl`. Types with `Serialize` are stored or sent between agents: never change a
//! field, and add variants only at the end.

mod authorizer;
mod caller;
mod object;
mod rule;
pub(crate) mod template;
#[cfg(test)]
mod tests;

pub(crate) use authorizer::{Authorizer, DefaultPolicy, Denial, Grant, Holder, Source};
pub(crate) use caller::{AgentTokens, ApiCaller, Secret, TokenSetting};
pub(crate) use object::{
    ANONYMOUS_ID, AuthMethod, BindingRule, Body, Identity, Kind, Link, Links, MANAGEMENT_ID,
    Object, Policy, Role, Token,
};
pub(crate) use rule::{Level, Resource, Rule};

/// The error for an unknown, deleted or expired token. Consul's clients look for these words.
pub(crate) const NOT_FOUND: &str = "ACL not found";
/// The same before the first bootstrap, in Consul's words.
pub(crate) const NOT_BOOTSTRAPPED: &str = "ACL system must be bootstrapped before making any \
    requests that require authorization: ACL not found";
/// The start of the error for a missing permission.
pub(crate) const DENIED: &str = "Permission denied";
/// The start of the error for an ACL request to an agent or cluster without ACLs.
pub(crate) const DISABLED: &str = "ACL support disabled";
/// What is shown instead of a secret.
pub(crate) const HIDDEN: &str = "<hidden>";

/// Whether an error message refuses the caller, so that a retry would not help.
pub(crate) fn is_refusal(message: &str) -> bool {
    message.starts_with(DENIED) || message.starts_with(NOT_FOUND) || message == NOT_BOOTSTRAPPED
}
