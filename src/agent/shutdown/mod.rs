//! The ways in which an agent ends in order: it leaves, it is removed, or it only stops.

#[path = "../../formation/corrected_sources.rs"]
pub(crate) mod corrected_sources;
pub(crate) mod default_deny;
pub(crate) mod duplicate;
pub(crate) mod generation;
mod handover;
#[path = "../../recovery/backups/last.rs"]
pub(crate) mod last_backup;
mod leave;
pub(crate) mod removal;
mod stop;
