//! The Consul-compatible HTTP API: paths, parameters, headers, JSON and error messages.
//!
//! This crate parses requests, enforces limits and formats responses. It reads through `api`, and
//! asks the agent for everything else through the [`Node`] trait. The CLI's [`Client`] is here too, so that server and client
//! share the JSON types.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod archive;
mod audit;
mod client;
mod json;
mod listing;
mod metrics;
mod server;
pub mod testing;
#[cfg(test)]
mod tests;
mod ui;
mod v1;

pub use axum::http::{Request, Response};
pub use client::{Access, Client, ClientError, Got, Seen, noting_acls, plain_http};
pub use json::agent::{MemberJson, RaftConfigurationJson, RaftServerJson, SelfJson};
pub use json::autopilot::{
    AutopilotConfigJson, AutopilotServerJson, AutopilotStateJson, GoDuration,
};
pub use json::why::{SourceJson, WhyJson};
pub use metrics::Metrics;
pub use quorate_api::node::{
    Abandoned, AutopilotReport, AutopilotServer, Consistency, Found, Node, NodeError, Own,
    PeerName, RaftConfiguration, RaftPeer, Read, SnapshotDownload, Stats,
};
pub use server::Api;
pub use server::listener::Listener;
pub use v1::coordinate::NodeCoordinateJson;
pub use v1::keyring::KeyringJson;
