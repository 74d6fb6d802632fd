//! Creates the node CAs, and signs the certificates of client agents with them (ADR 30).

use std::net::IpAddr;
use std::time::Duration;

use quorate_base::tls::{NODE_CA_NAME, certificate_params, new_key};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SignatureAlgorithm,
};
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// How long a node CA is valid: ten years, as in Consul.
pub const CA_LIFETIME: Duration = Duration::from_hours(24 * 3_650);

type Der = Vec<u8>;

/// Creates a node CA. Returns its certificate and its key.
pub fn create_ca(now_ms: u64) -> Result<(Der, Der), rcgen::Error> {
    let key = new_key()?;
    let certificate = ca_params(&format!("{NODE_CA_NAME} {now_ms}"), now_ms).self_signed(&key)?;
    Ok((certificate.der().to_vec(), key.serialize_der()))
}

/// Whether a CA may sign another one. Those that versions before 0.8 have created may not.
pub fn may_sign_cas(ca: &[u8]) -> bool {
    let Ok((_, parsed)) = X509Certificate::from_der(ca) else {
        return false;
    };
    let constraints = parsed.basic_constraints().ok().flatten();
    constraints.is_some_and(|extension| extension.value.path_len_constraint.is_none())
}

/// Returns a new certificate for the name and key of `ca`, by which `signer` vouches for it. Both are
/// given as certificate and key, and may be the same.
pub fn sign_ca(
    (ca, ca_key): (&[u8], &[u8]),
    (signer, signer_key): (&[u8], &[u8]),
    now_ms: u64,
) -> Result<Der, rcgen::Error> {
    let name = common_name(ca).ok_or(rcgen::Error::CouldNotParseCertificate)?;
    let mut params = ca_params(&name, now_ms);
    params.use_authority_key_identifier_extension = true;
    let issuer = Issuer::from_ca_cert_der(&signer.into(), KeyPair::try_from(signer_key)?)?;
    let certificate = params.signed_by(&KeyPair::try_from(ca_key)?, &issuer)?;
    Ok(certificate.der().to_vec())
}

/// The common name of a certificate's subject. `None` if it has none, or cannot be parsed.
pub(crate) fn common_name(certificate: &[u8]) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let name = parsed.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}

fn ca_params(name: &str, now_ms: u64) -> CertificateParams {
    let mut params = certificate_params(name, now_ms, CA_LIFETIME);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// The content of a node's certificate. Nothing else in it comes from the node.
#[derive(Debug)]
pub struct NodeCertificate<'a> {
    pub name: &'a str,
    /// An uncompressed point on the curve P-256.
    pub public_key: &'a [u8],
    pub dns_names: &'a [String],
    pub addresses: &'a [IpAddr],
    pub now_ms: u64,
    pub lifetime: Duration,
}

impl NodeCertificate<'_> {
    /// Returns the certificate in DER. It is also valid for the node's HTTPS port on loopback.
    pub fn sign(&self, ca: &[u8], ca_key: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let mut params = certificate_params(self.name, self.now_ms, self.lifetime);
        let dns_names = self.dns_names.iter().map(String::as_str);
        for name in dns_names.chain(["localhost"]) {
            params
                .subject_alt_names
                .push(SanType::DnsName(name.try_into()?));
        }
        let loopback = [[127, 0, 0, 1].into(), std::net::Ipv6Addr::LOCALHOST.into()];
        let addresses = self.addresses.iter().copied().chain(loopback);
        params
            .subject_alt_names
            .extend(addresses.map(SanType::IpAddress));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        let issuer = Issuer::from_ca_cert_der(&ca.into(), KeyPair::try_from(ca_key)?)?;
        Ok(params.signed_by(self, &issuer)?.der().to_vec())
    }
}

impl PublicKeyData for NodeCertificate<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::tls::verify_chain;
    use rustls::RootCertStore;
    use rustls::pki_types::UnixTime;

    use super::*;

    #[test]
    fn ca_of_version_0_7_can_vouch_for_its_successor_once_it_has_a_new_certificate() {
        let now = UnixTime::now();
        let now_ms = now.as_secs() * 1_000;
        let key = new_key().unwrap();
        let mut params = ca_params("old", now_ms);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let old = params.self_signed(&key).unwrap().der().to_vec();
        let key = key.serialize_der();
        let renewed = sign_ca((&old, &key), (&old, &key), now_ms).unwrap();
        assert!(!may_sign_cas(&old) && may_sign_cas(&renewed));

        let (next, next_key) = create_ca(now_ms).unwrap();
        let link = sign_ca((&next, &next_key), (&renewed, &key), now_ms).unwrap();
        let node_key = new_key().unwrap();
        let node = NodeCertificate {
            name: "web",
            public_key: node_key.public_key_raw(),
            dns_names: &[],
            addresses: &[],
            now_ms,
            lifetime: Duration::from_hours(1),
        };
        let mut roots = RootCertStore::empty();
        roots.add(renewed.into()).unwrap();
        let early = node.sign(&old, &key).unwrap().into();
        let late = node.sign(&next, &next_key).unwrap().into();
        verify_chain(&early, &[], &roots, now).unwrap();
        verify_chain(&late, &[], &roots, now).unwrap_err();
        verify_chain(&late, &[link.into()], &roots, now).unwrap();
    }
}
