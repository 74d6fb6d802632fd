//! The handlers of the `/v1/` endpoints, grouped by topic. A handler only converts the request into
//! a call on the agent, and converts the result into Consul's JSON.

pub(super) mod acl;
pub(super) mod agent;
pub(super) mod agent_checks;
pub(super) mod agent_services;
pub(super) mod autopilot;
pub(super) mod catalog;
pub(super) mod coordinate;
pub(super) mod enrolment;
pub(super) mod event;
pub(super) mod health;
pub(super) mod host;
pub(super) mod internal;
pub(super) mod keyring;
pub(super) mod kv;
pub(super) mod limits;
pub(super) mod mesh;
pub(super) mod operator;
pub(super) mod profile;
pub(super) mod query;
pub(super) mod session;
pub(super) mod snapshot;
pub(super) mod status;
pub(super) mod telemetry;
pub(super) mod txn;
pub(super) mod usage;
pub(super) mod why;
