//! What programs get from a running cluster.

mod coordinates;
mod datacenters;
pub(super) mod dns;
mod hostile;
mod reads;
mod services;
mod small_clients;
