//! Tests of the providers against real programs, or against simulations that others use for their
//! tests.
//!
//! They are ignored by default, and fail unless `QUORATE_STAND_INS` names a directory with their
//! programs. `just stand-ins` installs the programs and runs these tests. Each test starts its
//! programs at an address of its own, and stops them by process id.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test panics after an unexpected result, and prints its program's log"
)]

mod dns;
#[cfg(feature = "aws")]
mod ec2;
#[path = "../../../tests/support/eventually.rs"]
mod eventually;
mod http_sd;
mod kubernetes;
#[path = "../../common/io/dns/tests/server.rs"]
#[expect(dead_code, reason = "the unit tests use the rest")]
mod name_server;
mod program;
mod resolver;

use eventually::{PATIENCE, eventually};
use program::{Program, Sandbox, program};
use quorate_providers::{Answer, Io, Query, ResolveError, resolve};

/// Resolves a query with the real network of this machine.
async fn ask(string: &str) -> Result<Answer, ResolveError> {
    resolve(&Query::parse(string).unwrap(), &Io::real()).await
}

/// The contacts as text.
fn contact_list(answer: &Answer) -> Vec<String> {
    answer.contacts.iter().map(ToString::to_string).collect()
}

/// The names of the parts that the lookup could not read.
fn gaps(answer: &Answer) -> Vec<&str> {
    answer.gaps.iter().map(|gap| gap.part.as_str()).collect()
}

/// An HTTP client for requests of the tests themselves. It trusts only these root certificates.
fn client(roots_pem: Option<&[u8]>) -> reqwest::Client {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;
    let mut roots = rustls::RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(roots_pem.unwrap_or_default()) {
        roots.add(root.unwrap()).unwrap();
    }
    let cryptography = std::sync::Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let tls = rustls::ClientConfig::builder_with_provider(cryptography)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .no_proxy()
        .timeout(PATIENCE)
        .build()
        .unwrap()
}
