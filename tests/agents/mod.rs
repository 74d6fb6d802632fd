//! Tests with real agents on loopback, from an operator's view.

pub(crate) mod acl;
pub(crate) mod cloud;
pub(crate) mod enrol;
pub(crate) mod fleet;
pub(crate) mod forming;
mod from_consul;
pub(crate) mod operating;
mod preflight;
pub(crate) mod recovery;
pub(crate) mod serving;
pub(crate) mod tls;
mod why;
