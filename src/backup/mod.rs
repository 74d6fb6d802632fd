//! Scheduled backups: where they go, what they are called, which ones may be deleted, and which one
//! new servers may restore (ADR 56).
//!
//! This module does no I/O. [`crate::bucket`] reads and writes what is described here.

pub(crate) mod decide;
mod history;
mod location;

pub(crate) use history::{Choice, Claim, History, Machine, Name, Records, Restored, Server};
pub(crate) use location::{Credentials, Location, Service};
