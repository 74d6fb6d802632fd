//! Scheduled backups: where they go, what they are called, which ones may be deleted, and which one
//! new servers may restore (ADR 62).
//!
//! This module does no I/O. [`crate::bucket`] reads and writes what is described here. `tests/model`
//! includes [`decide`] and what it uses, which is why those files import only ids.

pub(crate) mod decide;
mod head;
mod import;
mod location;
pub(crate) mod observed;
mod records;
pub(crate) mod stop;

pub(crate) use head::{Fork, Head, Order, Phase, UNKNOWN_SOURCE};
pub(crate) use import::History;
pub(crate) use location::{Credentials, Location, Service};
pub(crate) use records::{Backup, Machine, Name, Position, Restored, Server, SuccessorRecord};
