//! Settings of TLS.

use quorate_base::tls::{self, MinVersion};

use super::needs::HTTPS_PORT;
use super::reader::Reader;
use crate::ConfigError;

settings! {
    /// PEM file with the CA certificates that other agents' certificates must be signed by.
    "tls.defaults.ca_file" => tls.defaults.ca_file, was(&["ca_file"]), reloaded, weaker_if_empty;

    /// Directory of CA certificate files, used if ca_file is not set.
    "tls.defaults.ca_path" => tls.defaults.ca_path, was(&["ca_path"]), reloaded,
        weaker_if_empty;

    /// PEM file with this agent's certificate, followed by intermediate certificates if there are
    /// any. `quorate tls` creates one.
    "tls.defaults.cert_file" => tls.defaults.cert_file, was(&["cert_file"]), reloaded,
        weaker_if_empty;

    /// PEM file with the unencrypted key of cert_file.
    "tls.defaults.key_file" => tls.defaults.key_file, was(&["key_file"]), reloaded, weaker_if_empty;

    /// Minimum TLS version: TLSv1_2 or TLSv1_3.
    "tls.defaults.tls_min_version" => tls.defaults.min_version = |it| it.parse(min_version),
        default("TLSv1_2"), was(&["tls_min_version"]), reloaded, weaker_if_empty;

    /// On the server port, accept only TLS connections with a certificate signed by the CA. Needs
    /// ca_file, cert_file and key_file. If false, a server with a certificate accepts connections
    /// with and without TLS.
    "tls.defaults.verify_incoming" => tls.defaults.verify_incoming,
        default("false"), was(&["verify_incoming"]), reloaded;

    /// Use TLS for connections to servers, and require a certificate signed by the CA. Needs
    /// ca_file.
    "tls.defaults.verify_outgoing" => tls.defaults.verify_outgoing,
        default("false"), was(&["verify_outgoing"]), reloaded;

    /// Accept an agent as a server only if its certificate is for server.<datacenter>.<domain>,
    /// regardless of its address. With verify_incoming, this also applies to incoming connections
    /// from servers. Implies verify_outgoing.
    "tls.defaults.verify_server_hostname" => tls.defaults.verify_server_hostname,
        default("false"), reloaded;

    /// Overrides tls.defaults.ca_file for the server port.
    "tls.internal_rpc.ca_file" => tls.internal_rpc.ca_file, reloaded, never_empty;

    /// Overrides tls.defaults.ca_path for the server port.
    "tls.internal_rpc.ca_path" => tls.internal_rpc.ca_path, reloaded, never_empty;

    /// Overrides tls.defaults.cert_file for the server port.
    "tls.internal_rpc.cert_file" => tls.internal_rpc.cert_file, reloaded;

    /// Overrides tls.defaults.key_file for the server port.
    "tls.internal_rpc.key_file" => tls.internal_rpc.key_file, reloaded;

    /// Overrides tls.defaults.tls_min_version for the server port.
    "tls.internal_rpc.tls_min_version" => tls.internal_rpc.min_version = |it| it.parse(min_version),
        reloaded, weaker_if_empty;

    /// Overrides tls.defaults.verify_incoming for the server port.
    "tls.internal_rpc.verify_incoming" => tls.internal_rpc.verify_incoming,
        was(&["verify_incoming_rpc"]), reloaded;

    /// Overrides tls.defaults.verify_outgoing for the server port.
    "tls.internal_rpc.verify_outgoing" => tls.internal_rpc.verify_outgoing, reloaded;

    /// Overrides tls.defaults.verify_server_hostname for the server port.
    "tls.internal_rpc.verify_server_hostname" => tls.internal_rpc.verify_server_hostname,
        was(&["verify_server_hostname"]), reloaded;

    /// Overrides tls.defaults.ca_file for the HTTPS API: the CA certificates that clients'
    /// certificates must be signed by.
    "tls.https.ca_file" => tls.https.ca_file, reloaded, never_empty, needs(&[HTTPS_PORT]);

    /// Overrides tls.defaults.ca_path for the HTTPS API.
    "tls.https.ca_path" => tls.https.ca_path, reloaded, never_empty, needs(&[HTTPS_PORT]);

    /// Overrides tls.defaults.cert_file for the HTTPS API. If neither is set, ports.https stays
    /// closed.
    "tls.https.cert_file" => tls.https.cert_file, reloaded, needs(&[HTTPS_PORT]);

    /// Overrides tls.defaults.key_file for the HTTPS API.
    "tls.https.key_file" => tls.https.key_file, reloaded, needs(&[HTTPS_PORT]);

    /// Overrides tls.defaults.tls_min_version for the HTTPS API.
    "tls.https.tls_min_version" => tls.https.min_version = |reader| reader.parse(min_version),
        reloaded, weaker_if_empty, needs(&[HTTPS_PORT]);

    /// Accept only API clients with a certificate signed by the CA. Defaults to
    /// tls.defaults.verify_incoming.
    "tls.https.verify_incoming" => tls.https.verify_incoming,
        was(&["verify_incoming_https"]), reloaded, needs(&[HTTPS_PORT]);
}

/// Reports conflicting TLS settings for the server port and the HTTPS port. A conflict that affects
/// both ports is reported once. Certificate and key files are not checked until the agent starts.
pub(super) fn check(it: &mut Reader<'_>) {
    let mut ports = [it.config.tls_of_rpc(), it.config.tls_of_https()];
    if it.config.secret.is_set() {
        // The secret file supplies the CA and the certificate.
        let [rpc, _] = &mut ports;
        (rpc.verify_incoming, rpc.verify_outgoing) = (false, false);
    }
    for (is_wrong, text, hint) in ports.iter().flat_map(contradictions) {
        let (text, from) = (text.to_owned(), hint.to_owned());
        let error = ConfigError::Conflict { text, from };
        if is_wrong && !it.report.errors.contains(&error) {
            it.report.error(error);
        }
    }
}

/// Checks for TLS settings that contradict each other. Returns `(is_violated, message, hint)` for
/// each possible contradiction. The messages match Consul's where Consul makes the same check.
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
            "set cert_file and key_file in tls.defaults",
        ),
        (
            rpc.verify_outgoing && !has_ca,
            "VerifyOutgoing set but no CA certificates were provided",
            "set ca_file in tls.defaults; verify_server_hostname implies verify_outgoing",
        ),
        (
            has_cert && !has_key && !rpc.verify_incoming,
            "cert_file is given without key_file",
            "set key_file in the same tls block",
        ),
        (
            has_key && !has_cert && !rpc.verify_incoming,
            "key_file is given without cert_file",
            "set cert_file in the same tls block",
        ),
    ]
}

/// Parses a minimum TLS version. Also accepts Consul's older spellings, such as `tls12`. TLS 1.0
/// and 1.1 are not supported, so they are treated as 1.2.
fn min_version(word: &str) -> Result<MinVersion, &'static str> {
    match word {
        "TLSv1_0" | "TLSv1_1" | "TLSv1_2" | "TLS_AUTO" | "tls10" | "tls11" | "tls12" => {
            Ok(MinVersion::V12)
        }
        "TLSv1_3" | "tls13" => Ok(MinVersion::V13),
        _ => Err("is not a TLS version; valid versions are: [TLSv1_2 TLSv1_3]"),
    }
}
