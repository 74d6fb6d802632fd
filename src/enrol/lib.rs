//! Enrolment: a client proves who it is, and gets a certificate, the gossip keys and a token
//! (ADR 30).
//!
//! ```text
//!  Joiner --TLS, verifies the server--> Issuer on the leader --> rules --> login::Verifier
//!    | proof from the platform             | one raft command: record and token
//!    +<------------- Grant ----------------+
//! ```
//!
//! `decide` is pure, and holds the decisions. `admission` applies them to a request, and `review` to the
//! nodes that are enrolled.
//!
//! A proof or a key never appears in a log or an error.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod admin;
mod admission;
mod backoff;
pub mod decide;
mod duties;
mod exchange;
mod groups;
mod inventory;
mod issuer;
mod joiner;
mod message;
mod node_ca;
mod policy;
pub mod proof;
mod rehearsal;
mod remedy;
mod response;
mod rights;
mod rotation;
mod rules;
mod stored;
#[cfg(test)]
mod tests;

pub use backoff::Backoff;
pub use exchange::{AgentToken, Client, JoinFailure};
pub use issuer::{Issuer, Server};
pub use joiner::Joiner;
pub use policy::Policy;
pub use rehearsal::NoToken;
pub use rights::majority::Digests;
pub use rotation::status::Status;
pub use rotation::{Chore, rereads};
pub use rules::Rules;
pub use stored::{
    StoredCredentials, former_name, has_enrolled, has_same_sources, unused_enrolment,
};
