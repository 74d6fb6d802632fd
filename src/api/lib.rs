//! The one path that requests take from HTTP, DNS and watches to the cluster.
//!
//! ```text
//!  handler --> Reader --> cache --> equal reads share a request --> Node ----> a server:
//!  (query::*)  (caller)   (?cached)                                 (agent)    Selection::run
//! ```
//!
//! A handler holds a [`Reader`], which is bound to one [`ApiCaller`]. It builds a typed query, and gets
//! a result that it may share with other handlers, together with its encodings. Work that is too
//! large for an async task runs on [`Workers`].
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod access;
pub mod archive;
pub mod audit;
pub mod backups;
mod budget;
mod cache;
mod decoding;
pub mod enrolment;
pub mod filter;
pub mod fleet;
pub mod keys;
mod last_results;
pub mod limits;
pub mod login;
mod lookups;
pub mod node;
pub mod query;
mod queue;
mod reader;
mod refusals;
mod select;
mod selected;
mod selection;
mod sharing;
#[cfg(test)]
mod tests;
mod upstream;
pub mod wan;
pub mod warnings;
mod workers;

pub use access::{
    AccessControl, Edit, Replication, ReplicationStatus, Resolution, enforce, rehearse,
};
pub use budget::{Reservation, allocate};
pub use decoding::check_result_size;
pub use last_results::LastResults;
pub use lookups::RecentLookups;
pub use node::{Consistency, Node, NodeError};
pub use queue::{FairQueue, Turn};
pub use quorate_base::acl::ApiCaller;
pub use quorate_base::types::ErrorKind;
pub use reader::{Options, ReadResult, Reader};
pub use refusals::{Refusals, overloaded};
pub use select::{Outcome, Reading, Select};
pub use selected::Selected;
pub use selection::{Criteria, Data, Selection, Usage};
pub use sharing::{Slot, Slots, Versioned};
pub use workers::{INLINE_BYTES_MAX, ROW_BYTES, Workers};
