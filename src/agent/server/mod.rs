//! How a server gets and keeps its place in raft: the bootstrap, its identity, and recovery.

#[path = "../../formation/server/addresses.rs"]
pub(crate) mod addresses;
#[path = "../../formation/server/admission.rs"]
pub(crate) mod admission;
#[path = "../../cluster/voters.rs"]
pub(crate) mod autopilot;
#[path = "../../formation/bootstrap/mod.rs"]
pub(crate) mod bootstrap;
#[path = "../../formation/server/identity.rs"]
pub(crate) mod identity;
#[path = "../../formation/server/lost_writes.rs"]
pub(crate) mod lost_writes;
#[path = "../../recovery/disk/mod.rs"]
pub mod recover;
#[path = "../../formation/server/rejoin_age.rs"]
pub(crate) mod rejoin_age;
#[path = "../../formation/server/removed.rs"]
pub(crate) mod removed;
