//! The bootstrap protocol: whether this server creates a new cluster, with which servers, and if
//! not, why. The code calls one attempt a *founding*.
//!
//! This module uses no I/O, clock, randomness or logging; its caller, the *driver*, provides those.
//! Rule numbers refer to `docs/internals/one-cluster.md`. The model
//! checker in `tests/model/bootstrap` runs this code to search for violations.
//!
//! # The problem
//!
//! Some servers start with empty disks, a `bootstrap_expect` value and a partial view of each
//! other. They must form exactly one cluster. This must hold even if messages are lost, duplicated
//! or late, if servers crash at any point and may never return, and if some of them cannot see a
//! cluster that already exists. Forming two clusters loses acknowledged writes; forming none is an
//! outage.
//!
//! # The protocol
//!
//! It is a commit protocol that runs before raft's first entry. A *blank* server is in no cluster
//! and has made no promise. The *proposer* coordinates, the *members* are the first voters, and the
//! *witnesses* are the other blank servers, whose consent also counts:
//!
//! ```text
//!   proposer (smallest node id)          members              witnesses
//!      | decide -> Propose                  |                     |
//!      | write Preparing(P)                 |                     |
//!      |------------- Prepare(P) ---------->|-------------------->|
//!      |                       write Promised(P)      write Promised(P)
//!      |<------------ Yes, and how many servers I know -----------|
//!      | all members, and more than half of all that could be     |
//!      | write Founding(P)                  |                     |
//!      | decide -> Initialize(P), once      |                     |
//!      |------------- raft for P ---------->|                     |
//!      |                       write Founding(P), let raft in     |
//!      |       a quorum has it: P has committed                   |
//!      | write Member(P)        write Member(P)                   |
//!      |------------- raft for P, committed --------------------->|
//!      |                                              write Member(P), join
//! ```
//!
//! If a member declines or the proposal times out, the proposer aborts it and sends `Over(P)` to
//! release the servers that promised. Each server persists its state in a [`Ledger`]. These are the
//! states, and the submodules that make each transition:
//!
//! ```text
//!             tally          tally            decide (raft committed)
//!   Blank ------> Preparing ------> Founding ------------------------> Member
//!    | ^  answer                    ^   |  ^                             ^
//!    | +------> Promised -----------+   |  | admission: raft for P       |
//!    |            | |  admission: raft for P, which has committed        |
//!    |            | +----------------------------------------------------+
//!    |  over,     |                     | over, abandoned
//!    +<-----------+            Wiping <-+
//!    ^  abandoned                 | raft state wiped
//!    +----------------------------+
//! ```
//!
//! # Why at most one cluster forms
//!
//! - A server supports only one proposal at a time. A proposal needs the support of more than half
//!   of all servers that may exist. If its supporters disagree on how many may exist, the highest
//!   count is used. Two such majorities share a server ([`Tally`]; rules 5, 7 and 8).
//! - The shared server supports the second proposal only if the first can never commit
//!   ([`ProposalStatus::Dead`]; rule 9). That is certain in three cases: the proposer aborted it before
//!   initialising raft; one member never promised and never will; or so many members refuse it that
//!   no quorum is left.
//! - A member that refuses a proposal rejects its raft messages ([`admit`]), unless the cluster
//!   commits without that member. Once too few members are left for a quorum, that cannot happen.
//! - Only the proposer calls raft's `initialize`, with exactly the voters that the others agreed to
//!   ([`Decision::Initialize`]).
//! - A server that is in a cluster, or knows of one, neither promises nor proposes (rule 1), and a
//!   server that does not respond never counts as blank (rule 4).
//!
//! # Why a cluster forms eventually
//!
//! A promise is released when the proposer reports that the proposal is over: by sending `Over`, in
//! response to a query, or by making its next proposal ([`Ballot`]). If the proposer does not
//! respond, the members abort the proposal themselves, or complete it if one of them has received a
//! raft message. If servers are lost permanently at a point where neither is possible,
//! [`Waiting::Blocked`] names them, and an operator can give up the proposal
//! ([`Ledger::abandoned`]).
//!
//! # What it does not do
//!
//! Servers that know of disjoint sets of servers create two clusters; no protocol without an
//! arbiter can prevent that. So `bootstrap_expect = 1` without any join source is the operator's
//! order to create a cluster alone.
//!
//! # What the driver must do
//!
//! 1. At startup, load the [`Ledger`] and write [`Ledger::restarted`], if any, before sending a
//!    message. If the ledger is missing, the old raft id must not be reused.
//! 2. Use a single writer. Decide only on the ledger that is on disk, and sync the next ledger
//!    before any answer, message or raft call that depends on it.
//! 3. Call [`decide()`] whenever the [`View`] changes, and carry out the decision. On
//!    [`Decision::Propose`], begin a [`Tally`], send [`Message::Prepare`] to [`Tally::asked`], and
//!    check the verdict after every response. After an abort, send [`Message::Over`] and back off
//!    with jitter.
//! 4. Handle [`Message`]s with [`answer()`], and pass raft messages through [`admit`]. Their
//!    envelope must carry [`Ledger::raft_cluster`] and whether [`Ledger::cluster`] is set.
//! 5. Set [`View::is_overdue`] only after more than a proposal's time limit. From then on, ask the
//!    members again about once a second, by clearing [`View::fates`].

mod admission;
mod answer;
mod bound;
mod decide;
mod ledger;
pub mod machines;
mod message;
mod proposal;
mod succession;
mod tally;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod view;
mod waiting;

pub use admission::{Admission, SenderCluster, Shut, admit};
pub use answer::{Step, answer};
pub use decide::{Change, Decision, Draft, Question, decide, obstacle_once_blank};
pub use ledger::{Ledger, LedgerState};
pub use message::{Answer, Body, BootstrapState, Message, No, ProposalStatus};
pub use proposal::{Ballot, MEMBERS_MAX, Proposal, Server};
pub use succession::{Follower, Offer, Predecessors, ReplacementDecision, consider};
pub use tally::{Aborted, Tally, Verdict};
pub use view::{Contact, Expectation, Own, Peer, Raft, Safety, View, is_ignored_by_restore};
pub use waiting::Waiting;
