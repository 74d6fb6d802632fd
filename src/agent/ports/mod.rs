//! The agent's network interfaces: the HTTP API, DNS, and RPC on the server port.

pub(crate) mod coordinate;
pub(crate) mod dns;
pub(crate) mod http;
pub(crate) mod node;
pub(crate) mod server_port;
mod snapshot;
pub(crate) mod stats;
pub(crate) mod statsd;
#[cfg(test)]
mod tests;
pub(crate) mod wan;
mod watches;
