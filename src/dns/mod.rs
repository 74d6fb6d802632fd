//! The DNS server: answers queries about nodes and services over UDP and TCP.
//!
//! `target` parses the queried name, `records` builds the records, and `encode` fits the response
//! to the client's size limit. These three modules do no I/O. `responder` and `lookup` connect them
//! to the catalog. `udp`, `tcp` and `recursors` own the sockets.
//!
//! Names, records and response codes match Consul's, so that resolvers, load balancers and scripts
//! work unchanged.

mod catalog;
mod datagrams;
mod encode;
mod lookup;
mod ports;
mod records;
mod recursors;
mod request;
mod responder;
mod reverse;
mod target;
mod tcp;
#[cfg(test)]
mod tests;
mod udp;
mod zone;

pub(crate) use catalog::{Backend, ZonePreference};
pub use catalog::{Catalog, Found};
pub use ports::{DnsError, Ports};
pub(crate) use responder::answer;

/// Maximum size of a query, in bytes. A name has at most 255 bytes and EDNS options are short, so
/// real queries are much smaller.
const QUERY_BYTES_MAX: usize = 4_096;

/// The transport that a query came over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transport {
    Udp,
    Tcp,
}
