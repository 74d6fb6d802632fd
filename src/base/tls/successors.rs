//! Follows the rotations of a secret file, from a CA that a joiner knows to the one that signs today.
//!
//! `webpki` follows at most six certificates, and each rotation adds one. The CAs of a secret file have
//! no constraints and their links no end date, so a link needs only its signature. Any other CA is left to
//! `webpki`.

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Begins the common name of each CA of a secret file.
pub const SERVER_CA_NAME: &str = "Quorate server CA";

/// Adds the CAs among `shown` to `roots` for which a trusted one among them has vouched, directly or not.
pub(super) fn trust(roots: &mut RootCertStore, shown: &[CertificateDer<'_>]) {
    let cas = shown
        .iter()
        .filter_map(|der| Some((der, secret_file_ca(der)?)));
    let (mut trusted, mut others): (Vec<_>, Vec<_>) = cas.partition(|(der, _)| is_root(der, roots));
    while let Some((_, signer)) = trusted.pop() {
        let is_signed = |ca: &X509Certificate<'_>| {
            ca.issuer() == signer.subject()
                && ca.verify_signature(Some(signer.public_key())).is_ok()
        };
        for (der, ca) in others.extract_if(.., |(_, ca)| is_signed(ca)) {
            roots.add_parsable_certificates([der.clone()]);
            trusted.push((der, ca));
        }
    }
}

fn secret_file_ca<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    let (_, parsed) = X509Certificate::from_der(der).ok()?;
    let name = parsed.subject().iter_common_name().next()?.as_str().ok()?;
    (name.starts_with(SERVER_CA_NAME) && parsed.is_ca()).then_some(parsed)
}

fn is_root(ca: &CertificateDer<'_>, roots: &RootCertStore) -> bool {
    let mut alone = RootCertStore::empty();
    alone.add_parsable_certificates([ca.clone()]);
    alone.roots.iter().any(|root| roots.roots.contains(root))
}
