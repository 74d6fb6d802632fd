//! ACLs at a server: the guard that checks each request, and the leader's changes of ACL objects.

mod admin;
pub(crate) mod agreement;
mod guard;
mod logins;
#[cfg(test)]
mod tests;

pub(crate) use admin::AclAdmin;
pub(crate) use guard::Guard;
pub(super) use logins::Logins;
