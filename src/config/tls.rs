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
    /// The settings of the HTTPS API.
    pub https: TlsBlock,
}

/// A TLS configuration block, such as `tls.defaults` or `tls.https`. Fields are named after their
/// settings. A field is `None` if the block does not set it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsBlock {
    /// File with the CA's certificates.
    pub ca_file: Option<PathBuf>,
    /// A directory of CA certificates. It is used if no block that applies has a `ca_file`.
    pub ca_path: Option<PathBuf>,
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
    pub(super) fn of_rpc(&self, mode: Mode, server_name: String) -> tls::Settings {
        let settings = self.of_port(&self.internal_rpc);
        let has_callers = mode == Mode::Server || settings.cert_file.is_some();
        tls::Settings {
            verify_incoming: has_callers && settings.verify_incoming,
            verify_outgoing: settings.verify_server_hostname || settings.verify_outgoing,
            server_name,
            ..settings
        }
    }

    /// The TLS settings for the HTTPS API. They cover incoming connections only.
    pub(super) fn of_https(&self) -> tls::Settings {
        tls::Settings {
            verify_outgoing: false,
            verify_server_hostname: false,
            ..self.of_port(&self.https)
        }
    }

    /// Builds the TLS settings for one port. `own` is that port's configuration block, such as
    /// `tls.https`. Unset values fall back to `tls.defaults`.
    fn of_port(&self, own: &TlsBlock) -> tls::Settings {
        let rest = &self.defaults;
        let file =
            |of: fn(&TlsBlock) -> &Option<PathBuf>| of(own).clone().or_else(|| of(rest).clone());
        let switch =
            |of: fn(&TlsBlock) -> Option<bool>| of(own).or_else(|| of(rest)).unwrap_or_default();
        tls::Settings {
            ca_file: file(|block| &block.ca_file).or_else(|| file(|block| &block.ca_path)),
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
