//! Answers the requests that reach a server, from that server's own raft node and state.
//!
//! A request enters at `dispatch.rs`, and takes this path. If the [table](crate::protocol::table)
//! marks it as an agent's own work, such as a raft message, it takes only step 3.
//!
//! 1. `acl/guard.rs` checks the caller's rights. In a secondary datacenter, `acl/replica.rs` first
//!    fetches unknown tokens from the primary.
//! 2. `limits/account.rs` applies the rate limits (`limits/rates.rs`).
//! 3. `dispatch.rs` passes the request to its handler, which the table below lists.
//! 4. `limits/account.rs` counts the request. If there is an audit log, `audit.rs` writes a line for
//!    a change, a snapshot, or a request that the guard or a rate limit has refused.
//!
//! | Request | Handler |
//! |---|---|
//! | Read | `reads.rs`; `transfers.rs` holds a large result until it is fetched |
//! | Write | `writes.rs`, which checks `limits/quota.rs` and appends to the raft log |
//! | Epoch of an agent's catalog sync | `sync_epochs.rs`, which also checks that sync's writes before step 1 |
//! | ACL edit or login | `acl/admin.rs` |
//! | ACL pull from a secondary | `acl/primary.rs` |
//! | Session renewal | `session_timers.rs` |
//! | Snapshot download | `snapshots.rs` |
//! | Status of backups | `backups/` |
//! | Notice of a server's stop | `stopping.rs` |
//! | Removal of a server, or transfer of leadership | `voters.rs` |
//! | Admission of servers | `admitted.rs` |
//! | The agents' warnings | `warnings.rs` |
//! | Enrolment | `enrolment.rs` |
//! | Raft, bootstrap, and questions about this process | the [`handlers`] that the crates above register |
//!
//! If another server has to handle the request, the response is `NotLeader`. Finding that server is
//! the job of `agent::route`.

pub mod acl;
pub mod admitted;
mod audit;
pub mod backups;
pub mod dispatch;
mod enrolment;
pub mod handlers;
pub mod limits;
pub mod local;
mod majority;
mod reads;
pub mod session_timers;
mod snapshots;
pub mod stopping;
mod streamed_keys;
mod sync_epochs;
mod transfers;
pub(crate) mod voters;
mod warnings;
mod writes;
