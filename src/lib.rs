//! Quorate joins machines into one cluster, and serves the cluster's nodes, services and keys over
//! Consul's API.

mod acl;
pub mod agent;
mod api;
pub mod autopilot;
pub mod bootstrap;
pub mod cli;
pub mod config;
pub mod datadir;
pub mod definition;
pub mod dns;
pub mod docs;
mod enrol;
#[cfg(test)]
mod formats;
pub mod gossip;
pub mod host;
pub mod http;
pub mod join;
mod login;
pub mod peers;
pub mod raft;
pub mod rpc;
pub mod services;
pub mod state;
pub mod telemetry;
pub mod tls;
pub mod types;
pub mod why;
