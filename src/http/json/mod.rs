//! The JSON of request and response bodies, by subject.

pub(super) mod agent;
pub(super) mod autopilot;
pub(super) mod catalog;
pub(super) mod catalog_body;
pub(super) mod content_hash;
pub(super) mod operator;
pub(super) mod services;
pub(super) mod why;
