//! Loads, reloads and creates the certificates and keys that secure the API and the connections
//! between agents. [`Caller`] holds the TLS settings for connecting to an API or a service.
//!
//! The `rpc` module opens the connections. The `config` module supplies the settings, which have
//! the same names as in Consul. All cryptography comes from the `ring` crate.
//!
//! A certificate for the name `server.<datacenter>.consul` authorizes an agent to act as a server.
//! Agents check for that name rather than for the peer's address, because addresses change.
//!
//! Sessions are never resumed: connections are few and long-lived, and a resumed session would skip
//! verification against reloaded certificates.

mod caller;
mod error;
mod failures;
mod fault;
mod files;
pub mod make;
mod material;
mod settings;
mod stream;
mod verify;

pub use caller::Caller;
pub use error::TlsError;
pub use failures::Trouble;
pub use fault::Fault;
pub use settings::{MinVersion, Settings, server_name};
pub use stream::{Accepted, TLS_FIRST_BYTE, alert, is_alert, linger};

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;

use failures::RecentFailures;
use material::Material;

/// An agent's current TLS configuration. Clones share it.
#[derive(Clone)]
pub struct Tls {
    material: Arc<ArcSwap<Material>>,
    failures: Arc<RecentFailures>,
}

impl Default for Tls {
    /// Uses plaintext for incoming and outgoing connections.
    fn default() -> Self {
        Self::of(Material::default())
    }
}

impl Tls {
    /// Loads the certificate and key files given in `settings`.
    ///
    /// # Errors
    /// The first file that cannot be used, with its path and what to do.
    pub fn load(settings: &Settings) -> Result<Self, TlsError> {
        Ok(Self::of(Material::load(settings)?))
    }

    fn of(material: Material) -> Self {
        Self {
            material: Arc::new(ArcSwap::from_pointee(material)),
            failures: Arc::default(),
        }
    }

    /// Reloads the files. Only new connections are affected.
    ///
    /// # Errors
    /// As [`Tls::load`]. The previous configuration then stays in effect.
    pub fn reload(&self, settings: &Settings) -> Result<(), TlsError> {
        self.material.store(Arc::new(Material::load(settings)?));
        Ok(())
    }

    /// Adopts the configuration of `other`. Only new connections are affected.
    pub fn take(&self, other: &Self) {
        self.material.store(other.material.load_full());
    }

    /// Whether incoming TLS connections are accepted.
    pub fn takes_tls(&self) -> bool {
        self.material.load().server.is_some()
    }

    /// Whether incoming plaintext connections are rejected.
    pub fn takes_tls_only(&self) -> bool {
        self.material.load().is_strict
    }

    /// Whether outgoing connections use TLS.
    pub fn dials_tls(&self) -> bool {
        self.material.load().client.is_some()
    }

    /// Records a TLS failure, which the agent can later use to explain why it is not ready. Also
    /// logs the failure, subject to a rate limit. `is_caller` is true if the peer opened the
    /// connection.
    pub fn note(&self, addr: SocketAddr, is_caller: bool, fault: &Fault) {
        self.failures.record(addr, is_caller, fault);
    }

    /// Forgets any TLS failure that was recorded while connecting to `addr`. Call this after a
    /// request to `addr` succeeds.
    pub fn well(&self, addr: SocketAddr) {
        self.failures.clear_outgoing(addr);
    }

    /// Returns the recent TLS failures, newest first. Failures older than `within` are left out.
    pub fn troubles(&self, within: Duration) -> Vec<Trouble> {
        self.failures.within(within)
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls")
            .field("takes_tls", &self.takes_tls())
            .field("takes_tls_only", &self.takes_tls_only())
            .field("dials_tls", &self.dials_tls())
            .finish_non_exhaustive()
    }
}
