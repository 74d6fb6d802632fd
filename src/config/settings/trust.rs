//! Settings of TLS.

use serde_json::json;

use super::setting::Group::Trust;
use super::setting::{Kind, Setting};
use crate::tls::MinVersion;

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "tls.defaults.ca_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls.defaults.ca_file),
        "PEM file with the CA certificates that other agents' certificates must be signed by.",
    )
    .was(&["ca_file"])
    .reloaded(),
    Setting::new(
        "tls.defaults.ca_path",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.defaults_ca_path),
        "Folder with such files, used if there is no ca_file.",
    )
    .was(&["ca_path"])
    .reloaded(),
    Setting::new(
        "tls.defaults.cert_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls.defaults.cert_file),
        "PEM file with this agent's certificate, followed by intermediate certificates if there are any. `quorate tls` creates one.",
    )
    .was(&["cert_file"])
    .reloaded(),
    Setting::new(
        "tls.defaults.key_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls.defaults.key_file),
        "PEM file with the unencrypted key of cert_file.",
    )
    .was(&["key_file"])
    .reloaded(),
    Setting::new(
        "tls.defaults.tls_min_version",
        Kind::Text,
        Trust,
        |c| json!(c.tls.defaults.min_version.map(MinVersion::as_str)),
        "Oldest accepted version of TLS: TLSv1_2 or TLSv1_3.",
    )
    .default("TLSv1_2")
    .was(&["tls_min_version"])
    .reloaded(),
    Setting::new(
        "tls.defaults.verify_incoming",
        Kind::Switch,
        Trust,
        |c| json!(c.tls.defaults.verify_incoming),
        "On the server port, accept only TLS connections with a certificate signed by the CA. Needs ca_file, cert_file and key_file. Without it, a server with a certificate accepts connections with and without TLS.",
    )
    .default("false")
    .was(&["verify_incoming"])
    .reloaded(),
    Setting::new(
        "tls.defaults.verify_outgoing",
        Kind::Switch,
        Trust,
        |c| json!(c.tls.defaults.verify_outgoing),
        "Use TLS for connections to servers, and require a certificate signed by the CA. Needs \
         ca_file.",
    )
    .default("false")
    .was(&["verify_outgoing"])
    .reloaded(),
    Setting::new(
        "tls.defaults.verify_server_hostname",
        Kind::Switch,
        Trust,
        |c| json!(c.tls.defaults.verify_server_hostname),
        "Accept an agent as a server only if its certificate is for server.<datacenter>.<domain>, whatever its address is; with verify_incoming also for incoming connections of servers. Includes verify_outgoing.",
    )
    .default("false")
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.ca_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls.internal_rpc.ca_file),
        "As tls.defaults.ca_file, which it overrides for the server port.",
    )
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.ca_path",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.internal_rpc_ca_path),
        "As tls.defaults.ca_path, which it overrides for the server port.",
    )
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.cert_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls.internal_rpc.cert_file),
        "As tls.defaults.cert_file, which it overrides for the server port.",
    )
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.key_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls.internal_rpc.key_file),
        "As tls.defaults.key_file, which it overrides for the server port.",
    )
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.tls_min_version",
        Kind::Text,
        Trust,
        |c| json!(c.tls.internal_rpc.min_version.map(MinVersion::as_str)),
        "As tls.defaults.tls_min_version, which it overrides for the server port.",
    )
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.verify_incoming",
        Kind::Switch,
        Trust,
        |c| json!(c.tls.internal_rpc.verify_incoming),
        "As tls.defaults.verify_incoming, which it overrides for the server port.",
    )
    .was(&["verify_incoming_rpc"])
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.verify_outgoing",
        Kind::Switch,
        Trust,
        |c| json!(c.tls.internal_rpc.verify_outgoing),
        "As tls.defaults.verify_outgoing, which it overrides for the server port.",
    )
    .reloaded(),
    Setting::new(
        "tls.internal_rpc.verify_server_hostname",
        Kind::Switch,
        Trust,
        |c| json!(c.tls.internal_rpc.verify_server_hostname),
        "As tls.defaults.verify_server_hostname, which it overrides for the server port.",
    )
    .was(&["verify_server_hostname"])
    .reloaded(),
    Setting::new(
        "tls.https.ca_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.https.ca_file),
        "As tls.defaults.ca_file, which it overrides for the API over HTTPS: the CA certificates that clients' certificates must be signed by.",
    )
    .reloaded(),
    Setting::new(
        "tls.https.ca_path",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.https_ca_path),
        "As tls.defaults.ca_path, which it overrides for the API over HTTPS.",
    )
    .reloaded(),
    Setting::new(
        "tls.https.cert_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.https.cert_file),
        "As tls.defaults.cert_file, which it overrides for the API over HTTPS. Without either, ports.https stays closed.",
    )
    .reloaded(),
    Setting::new(
        "tls.https.key_file",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.https.key_file),
        "As tls.defaults.key_file, which it overrides for the API over HTTPS.",
    )
    .reloaded(),
    Setting::new(
        "tls.https.tls_min_version",
        Kind::Text,
        Trust,
        |c| json!(c.tls_extras.https.min_version.map(MinVersion::as_str)),
        "As tls.defaults.tls_min_version, which it overrides for the API over HTTPS.",
    )
    .reloaded(),
    Setting::new(
        "tls.https.verify_incoming",
        Kind::Switch,
        Trust,
        |c| json!(c.tls_extras.https.verify_incoming),
        "Accept only API clients with a certificate signed by the CA. Without it, tls.defaults.verify_incoming.",
    )
    .was(&["verify_incoming_https"])
    .reloaded(),
];
