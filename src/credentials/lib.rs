//! Keeps an agent's credentials current: its tokens, the certificate of an enrolled client, the secret
//! file of a server and its rotation, and the gossip keys. It also finds the rights of a caller.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

pub mod access;
pub mod enrolled;
mod handle;
mod keyring;
mod replica_link;
pub mod secret;
mod start;
mod warnings;

pub use handle::{Credentials, CredentialsStatus, Inputs};
pub use keyring::Keyring;
pub use start::{Loaded, Loading};
