//! Loads, reloads and creates the certificates and keys that secure the API and the connections
//! between agents. [`Caller`] holds the TLS settings for connecting to an API or a service.
//!
//! The `rpc` module opens the connections. The `config` module supplies the settings, which have
//! the same names as in Consul. All cryptography comes from the `aws-lc-rs` crate.
//!
//! A certificate for the name `server.<datacenter>.consul` authorizes an agent to act as a server.
//! Agents check for that name rather than for the peer's address, because addresses change.
//!
//! Sessions are never resumed: connections are few and long-lived, and a resumed session would skip
//! verification against reloaded certificates.

mod caller;
mod crypto;
mod enrolment;
mod error;
mod expiry;
mod failures;
mod fault;
mod files;
pub mod make;
mod material;
mod node;
mod settings;
mod stream;
mod successors;
mod verify;

pub use caller::Caller;
pub use crypto::{cryptography, new_key};
pub use enrolment::{Channel, sha256};
pub use error::TlsError;
pub use expiry::Expiry;
pub use failures::ConnectionFailure;
pub use fault::{Fault, Rejection};
pub use material::{Issued, Signer};
pub use node::{NODE_CA_NAME, NodePeer, Registry, certificate_params};
pub use settings::{MinVersion, Settings, server_name};
pub use stream::{Accepted, Incoming, TLS_FIRST_BYTE, alert, is_alert, linger};
pub use successors::SERVER_CA_NAME;
pub use verify::{Verifier, verify_chain};

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;

use failures::RecentFailures;
use material::{Files, Inputs, Material};

use crate::host::lock;

/// An agent's current TLS configuration. Clones share it.
#[derive(Clone)]
pub struct Tls {
    material: Arc<ArcSwap<Material>>,
    /// What `material` was built from. Locked while it is replaced.
    inputs: Arc<Mutex<Inputs>>,
    failures: Arc<RecentFailures>,
}

impl Default for Tls {
    /// Uses plaintext for incoming and outgoing connections.
    fn default() -> Self {
        Self::of(Material::default(), Inputs::default())
    }
}

impl Tls {
    /// Loads the certificate and key files given in `settings`.
    ///
    /// # Errors
    /// The first file that cannot be used, with its path and what to do.
    pub fn load(settings: &Settings) -> Result<Self, TlsError> {
        Self::load_awaiting(settings, false)
    }

    /// Like [`Tls::load`]. With `awaits_certificate`, no connection is accepted until there is one.
    pub fn load_awaiting(settings: &Settings, awaits_certificate: bool) -> Result<Self, TlsError> {
        let inputs = Inputs {
            files: Arc::new(Files::read(settings, awaits_certificate)?),
            ..Inputs::default()
        };
        Ok(Self::of(Material::build(&inputs)?, inputs))
    }

    /// Like [`Tls::load`], on a server that may have signed its own certificate.
    pub fn load_signed(settings: &Settings, signed: Option<Issued>) -> Result<Self, TlsError> {
        let inputs = Inputs {
            files: Arc::new(Files::read(settings, false)?),
            signed,
            ..Inputs::default()
        };
        Ok(Self::of(Material::build(&inputs)?, inputs))
    }

    /// The certificate that this server has signed itself.
    pub fn signed(&self) -> Option<Issued> {
        lock(&self.inputs).signed.clone()
    }

    /// The secret file that this server uses.
    pub fn signer(&self) -> Option<Arc<dyn Signer>> {
        self.material.load().signer.clone()
    }

    /// Uses a secret file, and a certificate that was signed with it.
    pub fn set_signer(
        &self,
        file: Arc<dyn Signer>,
        signed: Issued,
        now_ms: u64,
    ) -> Result<(), TlsError> {
        self.update(|inputs| {
            inputs.signer = Some(file);
            (inputs.signed, inputs.signed_ms) = (Some(signed), now_ms);
        })
    }

    /// When that certificate was signed.
    pub fn signed_ms(&self) -> u64 {
        lock(&self.inputs).signed_ms
    }

    /// Changes when this server stops trusting a stolen CA, whose connections then have to end.
    pub fn theft_ended_by(&self) -> Option<[u8; 32]> {
        self.material.load().theft_ended_by
    }

    /// Changes the inputs, unless the result is invalid.
    fn update(&self, change: impl FnOnce(&mut Inputs)) -> Result<(), TlsError> {
        let mut inputs = lock(&self.inputs);
        let mut next = inputs.clone();
        change(&mut next);
        self.material.store(Arc::new(Material::build(&next)?));
        *inputs = next;
        Ok(())
    }

    /// Uses a certificate that the cluster has issued, also after a reload.
    pub fn set_issued(&self, issued: Issued) -> Result<(), TlsError> {
        self.update(|inputs| inputs.issued = Some(issued))
    }

    /// Shows these certificates after the own one.
    pub fn set_ca_links(&self, links: Vec<Vec<u8>>) -> Result<(), TlsError> {
        if lock(&self.inputs).ca_links == links {
            return Ok(());
        }
        self.update(|inputs| inputs.ca_links = links)
    }

    /// Shows these certificates to joiners, after those of the secret file.
    pub fn set_server_chain(&self, chain: &[Vec<u8>]) -> Result<(), TlsError> {
        if lock(&self.inputs).server_chain == chain {
            return Ok(());
        }
        self.update(|inputs| inputs.server_chain = chain.to_vec())
    }

    /// Also trusts these CAs for servers, so that a client follows a change of the operator's CA.
    pub fn learn_cas(&self, cas: Vec<Vec<u8>>) -> Result<(), TlsError> {
        self.update(|inputs| inputs.learnt_cas = cas)
    }

    /// Whether a failure shows a mistake in somebody's settings.
    ///
    /// The refusal of a node certificate does not: a client that no server accepts enrols again,
    /// and the leader's response tells what is wrong, if anything.
    pub fn is_mismatch(&self, fault: &Fault) -> bool {
        match fault {
            Fault::UnknownNode | Fault::Interrupted | Fault::NotReady => false,
            Fault::Ours(_) => !lock(&self.inputs).is_enrolled(),
            _ => true,
        }
    }

    /// Accepts enrolments and node certificates, also after a reload.
    pub fn admit_nodes(&self, registry: Arc<dyn Registry>) -> Result<(), TlsError> {
        self.update(|inputs| inputs.registry = Some(registry))
    }

    /// The CAs of the servers, as the secret file or the last enrolment gave them, in DER.
    pub fn cluster_cas(&self) -> Vec<Vec<u8>> {
        let inputs = lock(&self.inputs);
        let own = inputs.issued.as_ref().or(inputs.signed.as_ref());
        own.map_or_default(|own| own.server_cas.clone())
    }

    /// The certificate of the last enrolment, in DER.
    pub fn issued_certificate(&self) -> Option<Vec<u8>> {
        Some(lock(&self.inputs).issued.as_ref()?.certificate.clone())
    }

    /// Whether this agent has no CA to verify servers with.
    pub fn has_no_ca(&self) -> bool {
        self.material.load().roots.is_none()
    }

    /// When this agent's certificate expires, if it has one.
    pub fn expiry(&self) -> Option<Expiry> {
        self.material.load().expiry.clone()
    }

    /// When the first CA in `ca_file` expires.
    pub fn ca_expiry(&self) -> Option<Expiry> {
        self.material.load().ca_expiry.clone()
    }

    fn of(material: Material, inputs: Inputs) -> Self {
        Self {
            material: Arc::new(ArcSwap::from_pointee(material)),
            inputs: Arc::new(Mutex::new(inputs)),
            failures: Arc::default(),
        }
    }

    /// Adopts the configuration of `other`. Only new connections are affected.
    pub fn take(&self, other: &Self) {
        let files = Arc::clone(&lock(&other.inputs).files);
        if let Err(error) = self.update(|inputs| inputs.files = files) {
            crate::log::error!(%error, "certificates not reloaded");
        }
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
        if !matches!(fault, Fault::Interrupted | Fault::NotReady) {
            self.failures.record(addr, is_caller, fault);
        }
    }

    /// Forgets any TLS failure that was recorded while connecting to `addr`. Call this after a
    /// request to `addr` succeeds.
    pub fn well(&self, addr: SocketAddr) {
        self.failures.clear_outgoing(addr);
    }

    /// Returns the recent TLS failures, newest first. Failures older than `within` are left out.
    pub fn troubles(&self, within: Duration) -> Vec<ConnectionFailure> {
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
