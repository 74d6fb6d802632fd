//! The ways in which an agent ends in order: it leaves, it is removed, or it only stops.

pub(crate) mod corrected_sources;
pub(crate) mod default_deny;
pub(crate) mod duplicate;
pub(crate) mod generation;
mod handover;
pub(crate) mod last_backup;
mod leave;
pub(crate) mod removal;
mod stop;
