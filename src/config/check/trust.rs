//! Checks the settings of TLS.

use figment::value::Value;

use super::Checker;
use crate::config::error::ConfigError;
use crate::config::{Mode, TlsBlock, TlsBlocks, TlsExtras};
use crate::tls::{self, MinVersion};

/// The names of the settings in one block.
struct Keys {
    ca_file: &'static str,
    cert_file: &'static str,
    key_file: &'static str,
    min_version: &'static str,
    verify_incoming: &'static str,
    verify_outgoing: &'static str,
    verify_server_hostname: &'static str,
}

/// Builds the names for a block.
macro_rules! keys {
    ($block:literal) => {
        Keys {
            ca_file: concat!($block, ".ca_file"),
            cert_file: concat!($block, ".cert_file"),
            key_file: concat!($block, ".key_file"),
            min_version: concat!($block, ".tls_min_version"),
            verify_incoming: concat!($block, ".verify_incoming"),
            verify_outgoing: concat!($block, ".verify_outgoing"),
            verify_server_hostname: concat!($block, ".verify_server_hostname"),
        }
    };
}

impl Checker<'_> {
    /// Checks the blocks, and the resulting settings for the server port. The files are read when
    /// the agent starts.
    pub(super) fn trust(&mut self, mode: Mode) -> (TlsBlocks, TlsExtras) {
        let blocks = TlsBlocks {
            defaults: self.tls_block(&keys!("tls.defaults")),
            internal_rpc: self.tls_block(&keys!("tls.internal_rpc")),
        };
        let extras = TlsExtras {
            https: self.tls_block(&keys!("tls.https")),
            defaults_ca_path: self.get("tls.defaults.ca_path"),
            internal_rpc_ca_path: self.get("tls.internal_rpc.ca_path"),
            https_ca_path: self.get("tls.https.ca_path"),
        };
        // The server's name does not matter for these checks.
        let rpc = blocks.of_rpc(&extras, mode, String::new());
        // Without a certificate the port stays closed; another check warns about that.
        let has_https = self.find("ports.https").and_then(Value::to_i128) > Some(0);
        let https =
            Some(blocks.of_https(&extras)).filter(|https| has_https && https.cert_file.is_some());
        let rpc_wrong = contradictions(&rpc);
        let https_wrong = https.as_ref().map(contradictions);
        let mut told = Vec::new();
        for (is_wrong, text, hint) in rpc_wrong
            .into_iter()
            .chain(https_wrong.into_iter().flatten())
        {
            if is_wrong && !told.contains(&text) {
                told.push(text);
                self.report.error(ConfigError::Conflict {
                    text: text.to_owned(),
                    from: hint.to_owned(),
                });
            }
        }
        (blocks, extras)
    }

    fn tls_block(&mut self, keys: &Keys) -> TlsBlock {
        TlsBlock {
            ca_file: self.get(keys.ca_file),
            cert_file: self.get(keys.cert_file),
            key_file: self.get(keys.key_file),
            min_version: self.parse(keys.min_version, min_version),
            verify_incoming: self.get(keys.verify_incoming),
            verify_outgoing: self.get(keys.verify_outgoing),
            verify_server_hostname: self.get(keys.verify_server_hostname),
        }
    }
}

/// Settings that contradict each other, with Consul's texts where it has them.
fn contradictions(rpc: &tls::Settings) -> [(bool, &'static str, &'static str); 5] {
    let has_ca = rpc.ca_file.is_some();
    let (has_cert, has_key) = (rpc.cert_file.is_some(), rpc.key_file.is_some());
    [
        (
            rpc.verify_incoming && !has_ca,
            "VerifyIncoming set but no CA certificates were provided",
            "set ca_file in tls.defaults",
        ),
        (
            rpc.verify_incoming && !(has_cert && has_key),
            "VerifyIncoming requires either a Cert and Key pair in the configuration file, or \
             auto_encrypt/auto_config be enabled",
            "set cert_file and key_file in tls.defaults; the other two quorate does not have",
        ),
        (
            rpc.verify_outgoing && !has_ca,
            "VerifyOutgoing set but no CA certificates were provided",
            "set ca_file in tls.defaults; verify_server_hostname includes verify_outgoing",
        ),
        (
            has_cert && !has_key && !rpc.verify_incoming,
            "cert_file is given without key_file",
            "set key_file in the same block of tls",
        ),
        (
            has_key && !has_cert && !rpc.verify_incoming,
            "key_file is given without cert_file",
            "set cert_file in the same block of tls",
        ),
    ]
}

/// Parses a TLS version; `tls12` is the form in Consul's old setting. Versions that are too old are
/// accepted, because they only set a lower limit.
fn min_version(word: &str) -> Result<MinVersion, &'static str> {
    match word {
        "TLSv1_0" | "TLSv1_1" | "TLSv1_2" | "TLS_AUTO" | "tls10" | "tls11" | "tls12" => {
            Ok(MinVersion::V12)
        }
        "TLSv1_3" | "tls13" => Ok(MinVersion::V13),
        _ => Err("is no version; valid versions are: [TLSv1_2 TLSv1_3]"),
    }
}
