//! Scheduled backups: where they go, what they are called, which ones may be deleted, and which one
//! new servers may restore (ADR 56).
//!
//! This module does no I/O. [`crate::bucket`] reads and writes what is described here.

mod history;
mod location;

pub(crate) use history::{Choice, Claim, History, Machine, Name, Server, unaccounted};
pub(crate) use location::{Credentials, Location, Service};
