//! An agent's part in its cluster: the member list and the cluster id, the probes of the servers, the
//! routing of requests in both directions, and the agent's tasks. The crates above use all of it
//! through one handle, [`Cluster`].
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod error;
mod handle;
pub mod machine;
pub mod membership;
pub mod peers;
pub mod route;
pub mod server_port;
pub mod startup;
pub mod tasks;
pub mod testing;
pub mod voters;

pub use error::StartError;
pub use handle::{Cluster, Inputs};
pub use startup::ServerParts;
pub use tasks::End;
