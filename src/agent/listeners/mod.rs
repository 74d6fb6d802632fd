//! Opens and serves the agent's ports: the HTTP API, DNS, and the server port.

pub(crate) mod dns;
pub(crate) mod http;
pub(crate) mod server_port;
