//! Lets `jsonwebtoken` verify signatures with `aws-lc-rs`, which TLS uses already.
//!
//! Only algorithms with public keys are connected, so a public key can never serve as an HMAC
//! secret.

use aws_lc_rs::signature::{
    self as schemes, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey,
    VerificationAlgorithm,
};
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::signature::{self, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};

static AWS_LC: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Installs the provider, unless a program that embeds the agent has its own.
pub(super) fn install() {
    if CryptoProvider::try_get_default().is_none() {
        let _installed_meanwhile = AWS_LC.install_default();
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "the signature is the library's"
)]
fn verifier_factory(
    algorithm: &Algorithm,
    key: &DecodingKey,
) -> Result<Box<dyn JwtVerifier>, Error> {
    if key.family() != algorithm.family() {
        return Err(ErrorKind::InvalidKeyFormat.into());
    }
    Ok(Box::new(PublicKey(*algorithm, key.clone())))
}

struct PublicKey(Algorithm, DecodingKey);

impl PublicKey {
    fn rsa(&self) -> Option<&'static RsaParameters> {
        Some(match self.0 {
            Algorithm::RS256 => &schemes::RSA_PKCS1_2048_8192_SHA256,
            Algorithm::RS384 => &schemes::RSA_PKCS1_2048_8192_SHA384,
            Algorithm::RS512 => &schemes::RSA_PKCS1_2048_8192_SHA512,
            Algorithm::PS256 => &schemes::RSA_PSS_2048_8192_SHA256,
            Algorithm::PS384 => &schemes::RSA_PSS_2048_8192_SHA384,
            Algorithm::PS512 => &schemes::RSA_PSS_2048_8192_SHA512,
            _ => return None,
        })
    }

    fn scheme(&self) -> Option<&'static dyn VerificationAlgorithm> {
        Some(match self.0 {
            Algorithm::ES256 => &schemes::ECDSA_P256_SHA256_FIXED,
            Algorithm::ES384 => &schemes::ECDSA_P384_SHA384_FIXED,
            Algorithm::EdDSA => &schemes::ED25519,
            _ => self.rsa()?,
        })
    }
}

impl Verifier<Vec<u8>> for PublicKey {
    fn verify(&self, msg: &[u8], signature: &Vec<u8>) -> Result<(), signature::Error> {
        let verdict = match self.1.kind() {
            DecodingKeyKind::SecretOrDer(key) => self
                .scheme()
                .map(|scheme| UnparsedPublicKey::new(scheme, key).verify(msg, signature)),
            DecodingKeyKind::RsaModulusExponent { n, e } => self.rsa().map(|scheme| {
                // Some issuers publish the modulus with a sign byte, which `aws-lc-rs` rejects.
                let (n, e) = (n.strip_prefix(&[0]).unwrap_or(n), e.as_slice());
                RsaPublicKeyComponents { n, e }.verify(scheme, msg, signature)
            }),
        };
        verdict
            .and_then(Result::ok)
            .ok_or_else(signature::Error::new)
    }
}

impl JwtVerifier for PublicKey {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}
