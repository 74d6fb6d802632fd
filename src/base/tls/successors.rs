//! Follows the rotations of a secret file, from a CA that a joiner knows to the one that signs today.
//!
//! `webpki` follows at most six certificates, and each rotation adds one. The CAs of a secret file have
//! no constraints and their links no end date, so a link needs only its signature. Any other CA is left to
//! `webpki`.

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::secret::CA_NAME;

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
    (name.starts_with(CA_NAME) && parsed.is_ca()).then_some(parsed)
}

fn is_root(ca: &CertificateDer<'_>, roots: &RootCertStore) -> bool {
    let mut alone = RootCertStore::empty();
    alone.add_parsable_certificates([ca.clone()]);
    alone.roots.iter().any(|root| roots.roots.contains(root))
}

#[cfg(test)]
mod tests {
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls::pki_types::UnixTime;

    use crate::tls::verify::Verifier;
    use crate::tls::{ClusterSecret, sha256};

    const NAME: &str = "server.dc1.consul";

    fn issue(file: &ClusterSecret) -> crate::tls::Issued {
        file.sign_server(NAME, UnixTime::now().as_secs() * 1_000)
            .unwrap()
    }

    /// Whether a joiner that has the digest of `known` accepts a server that has `file` and shows `chain`.
    fn accepts(known: &ClusterSecret, file: &ClusterSecret, chain: &[Vec<u8>]) -> bool {
        let (pin, server) = (sha256(&issue(known).server_cas[0]), issue(file));
        let shown = chain.iter().chain(&server.server_cas).cloned();
        let shown: Vec<_> = shown.map(Into::into).collect();
        let name = NAME.try_into().unwrap();
        Verifier::Pinned(vec![pin], None)
            .verify_server_cert(
                &server.certificate.into(),
                &shown,
                &name,
                &[],
                UnixTime::now(),
            )
            .is_ok()
    }

    #[test]
    fn joiner_follows_64_rotations_forwards_and_none_backwards() {
        let mut files = vec![ClusterSecret::new().unwrap()];
        let mut chain = Vec::new();
        for _ in 0..64 {
            let mut file = files.last().unwrap().clone();
            file.rotate(false).unwrap();
            chain.splice(..0, file.chain().take(2));
            files.push(file.at(crate::tls::Step::Done));
        }
        let bytes: usize = chain.iter().map(|der| der.len() + 5).sum();
        assert!(
            bytes < 62 << 10,
            "{bytes} bytes do not fit into a handshake"
        );
        for known in [0, 30, 63, 64] {
            assert!(accepts(&files[known], &files[64], &chain), "{known}");
        }
        assert!(!accepts(&files[31], &files[30], &chain));
        assert!(!accepts(&ClusterSecret::new().unwrap(), &files[64], &chain));

        // The last byte of a certificate belongs to its signature.
        *chain[60].last_mut().unwrap() ^= 1;
        assert!(!accepts(&files[0], &files[64], &chain));
    }
}
