//! ACLs at a server: the guard that checks each request, the leader's changes of ACL objects,
//! and their replication between datacenters.

mod admin;
pub(crate) mod agreement;
mod forward;
mod guard;
mod hold;
mod logins;
mod primary;
mod primary_setting;
mod replica;
#[cfg(test)]
mod tests;

pub(crate) use admin::AclAdmin;
pub(crate) use guard::Guard;
pub(super) use guard::is_open;
pub(super) use logins::Logins;
pub(crate) use replica::{Link, Replica};
