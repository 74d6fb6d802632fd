//! The TLS settings for connections between agents.

use std::path::PathBuf;

use super::files;
use crate::types::Datacenter;

/// The minimum TLS version. rustls supports nothing older than 1.2.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MinVersion {
    /// TLS 1.2.
    #[default]
    V12,
    /// TLS 1.3.
    V13,
}

impl MinVersion {
    /// The spelling in configuration files.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::V12 => "TLSv1_2",
            Self::V13 => "TLSv1_3",
        }
    }
}

/// The TLS settings for either RPC between agents or the HTTPS API. Values that are not configured
/// for that protocol come from `tls.defaults`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The trusted CA certificates.
    pub ca_file: Option<PathBuf>,
    /// This agent's certificate and any intermediates.
    pub cert_file: Option<PathBuf>,
    /// The key of the certificate.
    pub key_file: Option<PathBuf>,
    /// The minimum TLS version.
    pub min_version: MinVersion,
    /// Incoming connections must use TLS and present a certificate signed by the CA.
    pub verify_incoming: bool,
    /// Outgoing connections use TLS, and the peer must present a certificate signed by the CA.
    pub verify_outgoing: bool,
    /// An agent that acts as a server must present a certificate for `server_name`.
    pub verify_server_hostname: bool,
    /// The name in server certificates: `server.<datacenter>.consul`.
    pub server_name: String,
}

impl Settings {
    /// The error of each file that is missing or has the wrong content.
    pub fn unusable_files(&self) -> Vec<String> {
        let certificate = |path| files::certificates("cert_file", path).err();
        let errors = [
            self.ca_file
                .as_deref()
                .and_then(|it| files::roots(it).err()),
            self.cert_file.as_deref().and_then(certificate),
            self.key_file.as_deref().and_then(|it| files::key(it).err()),
        ];
        errors.iter().flatten().map(ToString::to_string).collect()
    }
}

/// The name that a server's certificate must be valid for, as in Consul.
pub fn server_name(datacenter: &Datacenter) -> String {
    format!("server.{datacenter}.consul")
}
