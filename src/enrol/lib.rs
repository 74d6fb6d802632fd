//! Enrolment: a client proves who it is, and gets a certificate, the gossip keys and a token
//! (ADR 30).
//!
//! ```text
//!  Joiner --TLS, verifies the server--> Admissions on the leader --> rules --> login::Verifier
//!    | proof from the platform             | one raft command: record and token
//!    +<------------- Grant ----------------+
//! ```
//!
//! `decide` is pure, and holds the decisions. [`Admissions`] applies them to a request, and [`Reviews`] to the
//! nodes that are enrolled. [`Issuer`] lists all parts of the server's side.
//!
//! A proof or a key never appears in a log or an error.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod admin;
mod admission;
mod answer;
mod backoff;
pub mod decide;
mod exchange;
mod groups;
mod inventory;
mod issuer;
mod joiner;
mod message;
mod node_ca;
mod nodes;
mod policy;
pub mod proof;
mod rehearsal;
mod remedy;
mod response;
mod rights;
mod rotation;
mod rules;
mod server;
mod stored;
#[cfg(test)]
mod tests;
mod trust;

// The tests need the built-in providers, which register themselves when they are linked.
#[cfg(test)]
use quorate_providers as _;

pub use admission::{Admissions, Joiners};
pub use answer::Answer;
pub use backoff::Backoff;
pub use exchange::{AgentToken, Client, JoinFailure};
pub use groups::{Groups, Reviews};
pub use issuer::Issuer;
pub use joiner::Joiner;
pub use nodes::Nodes;
pub use policy::Policy;
pub use rehearsal::NoToken;
pub use rights::Rights;
pub use rights::majority::{Digests, Majority};
pub use rotation::status::Status;
pub use rotation::{PendingStep, Rotation, rereads};
pub use rules::Rules;
pub use server::Server;
pub use stored::{
    StoredCredentials, former_name, has_enrolled, has_same_sources, unused_enrolment,
};
