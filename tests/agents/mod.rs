//! Tests with real agents on loopback, from an operator's view.

mod acl;
mod cloud;
mod enrol;
mod fleet;
mod forming;
mod from_consul;
mod long;
mod operating;
mod partition;
mod preflight;
pub(crate) mod recovery;
mod serving;
mod tls;
mod why;
