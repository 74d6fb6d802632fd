//! Access control in Consul's model: rules, the objects that hold them, and the authorizer.
//!
//! ```text
//!  ApiCaller --> Token --+--> Policy ------------+--> Grant --> Authorizer --> allowed, or a Denial
//!  (secret)              +--> Role --> Policy ---+
//!                        +--> Identity (template)+
//! ```
//!
//! This module is pure. The objects are stored in `state::acl`, and servers enforce them in
//! `serve::acl`. Types with `Serialize` are stored or sent between agents: never change a
//! field, and add variants only at the end.

mod authorizer;
mod caller;
mod node_rights;
mod object;
mod pass;
mod rule;
pub mod template;
#[cfg(test)]
mod tests;

pub use authorizer::{Authorizer, DefaultPolicy, Denial, Grant, Holder, SERVER_ACCESSOR, Source};
pub use caller::{AgentTokens, ApiCaller, Initiator, Secret, TokenSetting};
pub use node_rights::NodeRights;
pub use object::{
    ANONYMOUS_ID, AuthMethod, BindingRule, Body, Identity, Kind, Link, Links, MANAGEMENT_ID,
    Object, Policy, Role, Token,
};
pub use pass::{Pass, Realm};
pub use rule::{Level, Resource, Rule};

use crate::types::ErrorKind;

/// The error for an unknown, deleted or expired token.
pub const NOT_FOUND: &str = ErrorKind::UnknownToken.words();
/// The start of the error for a missing permission.
pub const DENIED: &str = ErrorKind::Denied.words();
/// The start of the error for an ACL request to an agent or cluster without ACLs.
pub const DISABLED: &str = ErrorKind::AclsDisabled.words();
/// What is shown instead of a secret.
pub const HIDDEN: &str = "<hidden>";
