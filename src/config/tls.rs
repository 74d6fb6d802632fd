//! Combines the `tls.*` configuration blocks into the TLS settings for the server port and the API.

use std::path::PathBuf;

use quorate_base::tls::{self, MinVersion};

use super::Mode;

/// The blocks in `tls`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsBlocks {
    /// `tls.defaults`: the fallback for values that the other blocks omit.
    pub defaults: TlsBlock,
    /// The settings of the server port.
    pub internal_rpc: TlsBlock,
}

/// Holds `tls.https` and the `ca_path` settings. The other TLS settings are in [`TlsBlocks`].
///
/// A `ca_path` is a directory of CA certificates. It is used if `ca_file` is not set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsExtras {
    /// The block `tls.https`.
    pub https: TlsBlock,
    /// The setting `tls.defaults.ca_path`.
    pub defaults_ca_path: Option<PathBuf>,
    /// The setting `tls.internal_rpc.ca_path`.
    pub internal_rpc_ca_path: Option<PathBuf>,
    /// The setting `tls.https.ca_path`.
    pub https_ca_path: Option<PathBuf>,
}

/// A TLS configuration block, such as `tls.defaults` or `tls.https`. Fields are named after their
/// settings. A field is `None` if the block does not set it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsBlock {
    /// File with the CA's certificates.
    pub ca_file: Option<PathBuf>,
    /// The agent's certificate.
    pub cert_file: Option<PathBuf>,
    /// The private key of the agent's certificate.
    pub key_file: Option<PathBuf>,
    /// The oldest accepted TLS version.
    pub min_version: Option<MinVersion>,
    /// Whether incoming connections must present a client certificate.
    pub verify_incoming: Option<bool>,
    /// Whether servers must present a certificate.
    pub verify_outgoing: Option<bool>,
    /// Whether servers must present a certificate for `server.DATACENTER.DOMAIN`.
    pub verify_server_hostname: Option<bool>,
}

impl TlsBlocks {
    /// Returns the TLS settings for RPC between agents. Values come from `tls.internal_rpc`, or
    /// from `tls.defaults` if unset there.
    ///
    /// `verify_server_hostname` implies `verify_outgoing`. A client agent without a certificate
    /// ignores `verify_incoming`, since only servers listen for RPC.
    pub(super) fn of_rpc(
        &self,
        extras: &TlsExtras,
        mode: Mode,
        server_name: String,
    ) -> tls::Settings {
        let settings = self.of_port(
            &self.internal_rpc,
            extras.internal_rpc_ca_path.as_ref(),
            extras,
        );
        let has_callers = mode == Mode::Server || settings.cert_file.is_some();
        tls::Settings {
            verify_incoming: has_callers && settings.verify_incoming,
            verify_outgoing: settings.verify_server_hostname || settings.verify_outgoing,
            server_name,
            ..settings
        }
    }

    /// The TLS settings for the HTTPS API. They cover incoming connections only.
    pub(super) fn of_https(&self, extras: &TlsExtras) -> tls::Settings {
        tls::Settings {
            verify_outgoing: false,
            verify_server_hostname: false,
            ..self.of_port(&extras.https, extras.https_ca_path.as_ref(), extras)
        }
    }

    /// Builds the TLS settings for one port. `own` is that port's configuration block, such as
    /// `tls.https`. Unset values fall back to `tls.defaults`.
    fn of_port(
        &self,
        own: &TlsBlock,
        ca_path: Option<&PathBuf>,
        extras: &TlsExtras,
    ) -> tls::Settings {
        let rest = &self.defaults;
        let file =
            |of: fn(&TlsBlock) -> &Option<PathBuf>| of(own).clone().or_else(|| of(rest).clone());
        let switch =
            |of: fn(&TlsBlock) -> Option<bool>| of(own).or_else(|| of(rest)).unwrap_or_default();
        tls::Settings {
            ca_file: file(|block| &block.ca_file)
                .or_else(|| ca_path.or(extras.defaults_ca_path.as_ref()).cloned()),
            cert_file: file(|block| &block.cert_file),
            key_file: file(|block| &block.key_file),
            min_version: own.min_version.or(rest.min_version).unwrap_or_default(),
            verify_incoming: switch(|block| block.verify_incoming),
            verify_outgoing: switch(|block| block.verify_outgoing),
            verify_server_hostname: switch(|block| block.verify_server_hostname),
            server_name: String::new(),
        }
    }
}
