//! The checks, by subject. Each sees the observations, and never the result of another check.

pub(super) mod bootstrap;
pub(super) mod cluster;
pub(super) mod credentials;
pub(super) mod discovery;
pub(super) mod machine;
pub(super) mod network;
pub(super) mod replication;
