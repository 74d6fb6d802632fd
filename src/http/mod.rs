//! The Consul-compatible HTTP API: paths, parameters, headers, JSON and error messages.
//!
//! This module parses requests, enforces limits and formats responses. It gets its data from the
//! agent through the [`Node`] trait. The CLI's [`Client`] is here too, so that server and client
//! share the JSON types.

mod archive;
mod autopilot_shape;
mod cache;
mod catalog_body;
mod catalog_shape;
mod client;
mod compression;
mod content_hash;
mod csrf;
mod endpoint;
mod endpoints;
#[cfg(test)]
pub(crate) mod fake;
mod filter;
mod in_process;
mod listener;
mod listing;
mod metrics;
mod node;
mod operator_shape;
mod reply;
mod request;
mod rules;
mod server;
mod services_shape;
mod shape;
#[cfg(test)]
mod tests;
mod ui;
mod v1;
mod why_shape;

pub(crate) use archive::{ARCHIVE_BYTES_MAX, Archive};
pub use autopilot_shape::{
    AutopilotConfigJson, AutopilotServerJson, AutopilotStateJson, GoDuration,
};
pub use client::{Access, AccessError, Client, ClientError, Got, Token, plain_http};
pub use listener::Listener;
pub(crate) use metrics::Metrics;
pub(crate) use node::OWN_ADDRESS;
pub use node::{
    Abandoned, AutopilotReport, AutopilotServer, Consistency, Found, Node, NodeError, Own,
    PeerName, RaftConfiguration, RaftPeer, Read, SavedSnapshot, SnapshotDownload, Stats,
};
pub use operator_shape::AbandonedJson;
pub use request::VALUE_BYTES_MAX;
pub use server::{Api, serve};
pub use shape::{
    KvJson, LockedKvJson, MemberJson, NodeJson, RaftConfigurationJson, RaftServerJson,
    SelfConfigJson, SelfJson, VersionJson,
};
pub(crate) use v1::coordinate::NodeCoordinateJson;
pub(crate) use v1::keyring::KeyringJson;
pub(crate) use why_shape::DetailedWhyJson;
pub use why_shape::{
    FoundJson, FoundingJson, GapJson, RefusedJson, ServerWhyJson, SourceJson, WhyJson,
};
