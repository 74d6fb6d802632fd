//! The code that all providers share: queries, results, input and output, and repeated lookups.
//!
//! It reaches the built-in providers only through `built_in`.

pub(crate) mod answer;
pub(crate) mod auth;
pub(crate) mod aws_identity;
pub(crate) mod built_in;
pub(crate) mod cloud;
pub(crate) mod definition;
pub(crate) mod error;
pub(crate) mod functions;
pub(crate) mod grammar;
pub(crate) mod host_port;
pub(crate) mod instance;
pub(crate) mod io;
pub(crate) mod keys;
pub(crate) mod list;
pub(crate) mod machine;
pub(crate) mod names;
pub(crate) mod options;
pub(crate) mod own_cloud;
pub mod plugins;
pub(crate) mod policy;
pub(crate) mod program;
pub(crate) mod provider;
pub(crate) mod query;
pub(crate) mod redaction;
pub(crate) mod registry;
pub(crate) mod resolve;
pub(crate) mod rest;
pub(crate) mod secret;
pub(crate) mod storage;
pub(crate) mod text;
pub(crate) mod time;
pub mod watch;
pub(crate) mod yaml;
