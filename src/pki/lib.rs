//! The cluster's own certificate authorities: the secret file, from which servers take their
//! credentials, and the CAs that sign the certificates of enrolled clients.
//!
//! This crate issues certificates. `quorate_base::tls` shows and verifies them in a handshake, and
//! `quorate-enrol` decides who gets one.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod node;
mod rotation;
mod secret;
#[cfg(test)]
mod tests;

pub use node::{CA_LIFETIME, NodeCertificate, create_ca, may_sign_cas, sign_ca};
pub use rotation::{Stage, Step};
pub use secret::{ClusterSecret, HasSecret, SECRET_BYTES_MAX};
