//! Opens and serves the ports for users: the HTTP API and DNS.

pub(crate) mod dns;
pub(crate) mod http;
