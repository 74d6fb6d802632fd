//! Consul settings for ACLs and for server-issued certificates.

use super::setting::Kind::{Integer, Switch, Text};
use super::setting::Verdict::{Idle, Missing};
use super::setting::{Setting, any, row};

const NO_MSP: &str = "there is no managed service";
const IGNORED: &str = "Consul ignores it too";
const STRONG_CIPHERS: &str = "all supported cipher suites are strong";
const STRONG_CURVES: &str = "the key exchange always uses X25519, P-256 or P-384";
const NO_CALLS: &str = "agents don't connect to each other over HTTPS";
const NO_GRPC: &str = "there is no gRPC, so no Envoy proxy can be attached";

/// Consul's settings for ACLs and server-issued certificates. They are recognized in files and
/// flags, but not stored in the configuration.
pub(super) const ROWS: &[Setting] = &[
    row("acl.msp_disable_bootstrap", Switch, Idle(NO_MSP)),
    any("acl.tokens.managed_service_provider", Idle(NO_MSP)).secret(),
    row("acl_enforce_version_8", Switch, Idle(IGNORED)),
    row("tls_prefer_server_cipher_suites", Switch, Idle(IGNORED)),
    row(
        "tls.defaults.tls_cipher_suites",
        Text,
        Missing(STRONG_CIPHERS),
    )
    .was(&["tls_cipher_suites"]),
    row("tls.defaults.use_auto_cert", Switch, Idle(NO_GRPC)),
    row(
        "tls.internal_rpc.tls_cipher_suites",
        Text,
        Missing(STRONG_CIPHERS),
    ),
    row("tls.internal_rpc.use_auto_cert", Switch, Idle(NO_GRPC)),
    row("tls.https.verify_outgoing", Switch, Idle(NO_CALLS)),
    row("tls.https.verify_server_hostname", Switch, Idle(NO_CALLS)),
    row("tls.https.tls_cipher_suites", Text, Missing(STRONG_CIPHERS)),
    row("tls.https.use_auto_cert", Switch, Idle(NO_GRPC)),
    row("tls.defaults.tls_ecdh_curves", Text, Missing(STRONG_CURVES)),
    row(
        "tls.internal_rpc.tls_ecdh_curves",
        Text,
        Missing(STRONG_CURVES),
    ),
    row("tls.https.tls_ecdh_curves", Text, Missing(STRONG_CURVES)),
    any("tls.grpc", Idle(NO_GRPC)),
    row("limits.grpc_max_conns_per_client", Integer, Idle(NO_GRPC)),
    row("addresses.grpc", Text, Idle(NO_GRPC)),
    row("addresses.grpc_tls", Text, Idle(NO_GRPC)),
    row("ports.grpc", Integer, Missing(NO_GRPC))
        .flag("grpc-port")
        .harmless(&["-1", "0"]),
    row("ports.grpc_tls", Integer, Missing(NO_GRPC))
        .flag("grpc-tls-port")
        .harmless(&["-1", "0"]),
];
