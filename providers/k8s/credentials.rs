//! The result of a login, which a kubeconfig, its credential plugin or a service account provides.

use super::NAME;
use crate::{Identity, Kind, ResolveError, Secret};

/// The address, certificates and credentials needed to connect to the Kubernetes API.
#[derive(Default)]
pub(super) struct Login {
    pub(super) server: String,
    pub(super) roots_pem: Option<Vec<u8>>,
    pub(super) identity: Option<Identity>,
    pub(super) token: Option<Secret>,
    pub(super) password: Option<(String, Secret)>,
    pub(super) namespace: Option<String>,
    /// The kubeconfig's `tls-server-name`.
    pub(super) server_name: Option<String>,
}

pub(super) const fn failed(operation: &'static str) -> ResolveError {
    ResolveError::new(Kind::Credentials, NAME, operation)
}
