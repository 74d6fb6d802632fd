//! The one path that requests take from HTTP, DNS and watches to the cluster.
//!
//! ```text
//!  handler --> Reader --> cache --> equal reads share a request --> Source --> a server:
//!  (query::*)  (caller)   (?cached)                                 (agent)    Selection::run
//! ```
//!
//! A handler holds a [`Reader`], which is bound to one [`ApiCaller`]. It builds a typed query, and gets
//! a result that it may share with other handlers, together with its encodings. Work that is too
//! large for an async task runs on [`Workers`].

mod access;
pub(crate) mod archive;
pub(crate) mod audit;
pub(crate) mod backups;
mod budget;
mod cache;
mod decoding;
pub(crate) mod enrolment;
pub(crate) mod filter;
pub(crate) mod fleet;
pub(crate) mod limits;
pub(crate) mod node;
pub(crate) mod query;
mod queue;
mod reader;
mod refusals;
mod selected;
mod selection;
mod sharing;
mod source;
#[cfg(test)]
mod tests;
mod upstream;
pub(crate) mod wan;
mod workers;

pub(crate) use crate::acl::ApiCaller;
pub(crate) use crate::types::ErrorKind;
pub(crate) use access::{
    AccessControl, Edit, Replication, ReplicationStatus, Resolution, enforce, rehearse,
};
pub(crate) use budget::allocate;
pub(crate) use decoding::check_result_size;
pub(crate) use node::{Consistency, NodeError};
pub(crate) use queue::{FairQueue, Turn};
pub(crate) use reader::{Options, ReadResult, Reader};
pub(crate) use refusals::{Refusals, overloaded};
pub(crate) use selected::Selected;
#[cfg(test)]
pub(crate) use selection::Data;
pub(crate) use selection::{Criteria, Selection, Usage};
pub(crate) use sharing::{Slot, Slots, Versioned};
pub(crate) use source::{Outcome, Reading, Select, Source, select_by_queries};
pub(crate) use workers::{INLINE_BYTES_MAX, ROW_BYTES, Workers};
