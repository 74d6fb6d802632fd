//! Tests of the interfaces on a whole agent, which the crates below this one cannot start.

mod access;
pub(crate) mod dns;
mod http;
mod node;
