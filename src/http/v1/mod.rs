//! The endpoints below `/v1/`, with one file per group. An endpoint converts a request to a call of
//! the agent, and the answer to Consul's JSON. It decides nothing.

pub(super) mod agent;
pub(super) mod agent_checks;
pub(super) mod agent_services;
pub(super) mod autopilot;
pub(super) mod catalog;
pub(super) mod coordinate;
pub(super) mod event;
pub(super) mod health;
pub(super) mod host;
pub(super) mod internal;
pub(super) mod keyring;
pub(super) mod kv;
pub(super) mod mesh;
pub(super) mod operator;
pub(super) mod profile;
pub(super) mod session;
pub(super) mod snapshot;
pub(super) mod status;
pub(super) mod telemetry;
pub(super) mod txn;
pub(super) mod usage;
pub(super) mod why;
