//! Starts an agent, runs it as a process, and stops it.

pub(crate) mod gossip;
pub(crate) mod run;
pub(crate) mod start;
pub(crate) mod systemd;
