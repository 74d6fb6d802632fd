//! Finding peers, joining them, and forming exactly one cluster.

mod auto;
#[cfg(feature = "aws")]
mod chaos;
mod clients;
mod clusters;
mod consul_failures;
mod discover;
mod growth;
mod guide;
mod half_set;
mod herd;
mod identity;
mod images;
pub(crate) mod pair;
mod plain_sources;
pub(crate) mod refresh;
mod sources;
mod starting;
