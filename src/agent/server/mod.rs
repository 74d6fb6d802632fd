//! What only a server does: the bootstrap, a leader's duties, and recovery.

pub(crate) mod addresses;
pub(crate) mod bootstrap;
pub(crate) mod identity;
pub(crate) mod leader;
pub mod recover;
pub(crate) mod rejoin_age;
pub(crate) mod removed;
