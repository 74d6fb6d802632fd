//! Opens and serves the agent's ports: the HTTP API, DNS, and the server port.

pub(crate) mod dns;
pub(crate) mod http;
#[path = "../../cluster/server_port.rs"]
pub(crate) mod server_port;
