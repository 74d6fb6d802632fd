//! Quorate joins machines into one cluster, and serves the cluster's nodes, services and keys over
//! Consul's API.

// The hidden modules are internal. They stay public for released programs, and get no new public
// items (ADR 48).

mod acl;
pub mod agent;
mod api;
#[doc(hidden)]
pub mod autopilot;
mod backup;
#[doc(hidden)]
pub mod bootstrap;
mod bucket;
pub mod cli;
mod cloud;
pub mod config;
pub mod datadir;
pub mod definition;
pub mod dns;
pub mod docs;
mod enrol;
#[cfg(test)]
mod formats;
#[doc(hidden)]
pub mod gossip;
pub mod host;
pub mod http;
#[doc(hidden)]
pub mod join;
mod limits;
mod login;
#[doc(hidden)]
pub mod peers;
mod preflight;
mod protocol;
#[doc(hidden)]
pub mod raft;
#[doc(hidden)]
pub mod rpc;
mod serve;
pub mod services;
pub mod state;
pub mod telemetry;
pub mod tls;
pub mod types;
mod warnings;
pub mod why;
