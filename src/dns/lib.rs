//! The DNS server: answers queries about nodes and services over UDP and TCP.
//!
//! `target` parses the queried name, `records` builds the records, and `encode` fits the response
//! to the client's size limit. These three modules do no I/O. `responder` and `lookup` connect them
//! to the catalog. `udp`, `tcp` and `recursors` own the sockets, and `handover` keeps them open while
//! the agent restarts.
//!
//! Names, records and response codes match Consul's, so that resolvers, load balancers and scripts
//! work unchanged.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod backend;
mod datagrams;
mod encode;
mod handover;
mod lookup;
mod own_checks;
mod ports;
mod records;
mod recursors;
pub mod request;
pub mod responder;
mod reverse;
mod stop;
mod target;
pub mod tcp;
mod udp;
pub mod zone;

pub use backend::{Backend, ZonePreference};
pub use handover::Handover;
pub use ports::{DnsError, Ports};
pub use responder::answer;

/// Maximum size of a query, in bytes. A name has at most 255 bytes and EDNS options are short, so
/// real queries are much smaller.
pub const QUERY_BYTES_MAX: usize = 4_096;

/// The transport that a query came over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Udp,
    Tcp,
}
