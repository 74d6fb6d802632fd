//! ACLs at a server: the guard that checks each request, the leader's changes of ACL objects,
//! and their replication between datacenters.

mod admin;
pub mod agreement;
mod forward;
mod guard;
mod hold;
mod logins;
mod primary;
mod primary_setting;
mod replica;

pub use admin::AclAdmin;
pub use guard::Guard;
pub(super) use guard::is_open;
pub(super) use logins::Logins;
pub use replica::Link;
pub(crate) use replica::Replica;
