//! Answers the requests that reach a server. [`local::Local`] passes each one to its handler.

pub(crate) mod acl;
mod audit;
pub(crate) mod backups;
mod enrolment;
pub(crate) mod limits;
pub(crate) mod local;
mod majority;
mod reads;
pub(crate) mod session_timers;
mod snapshots;
mod transfers;
pub(crate) mod voters;
mod writes;
