//! What programs get from a running cluster.

mod coordinates;
mod datacenters;
pub(crate) mod dns;
mod hostile;
mod large_data;
mod late_writes;
mod reads;
mod services;
mod small_clients;
mod starvation;
