//! The checks of a request that need no state.

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};

use crate::message::{self, Proof, Request};

/// Maximum number of further names and addresses in a certificate.
const SANS_MAX: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FormError {
    #[error("the request is not signed by its key")]
    Unsigned,
    #[error("the node name may have no quotes or backslashes")]
    QuotedName,
    #[error("a DNS name of the certificate is invalid, or covers that of the servers")]
    UnfitDnsName,
    #[error("a certificate has at most 64 DNS names and addresses")]
    TooManyNames,
}

/// Checks the signature, and the characters of the names.
pub(crate) fn check_form(
    request: &Request,
    challenge: &[u8; 32],
    server_name: &str,
) -> Result<(), FormError> {
    let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &request.public_key);
    key.verify(&message::signed_text(challenge), &request.signature)
        .map_err(|_wrong| FormError::Unsigned)?;
    let is_plain = |name: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        name.len() < 254 && name.bytes().all(is_allowed)
    };
    // The name becomes part of claim assertions, which quotes and escapes could alter.
    let has_quotes = request.name.as_str().contains(['"', '\'', '`', '\\']);
    if has_quotes && !matches!(request.proof, Proof::AclToken(_)) {
        return Err(FormError::QuotedName);
    }
    let is_unfit = |name: &String| {
        let name = name.trim_end_matches('.');
        !is_plain(name.strip_prefix("*.").unwrap_or(name))
            || name
                .replacen('*', "server", 1)
                .eq_ignore_ascii_case(server_name)
    };
    if request.dns_names.iter().any(is_unfit) {
        return Err(FormError::UnfitDnsName);
    }
    if request.dns_names.len() + request.addresses.len() > SANS_MAX {
        return Err(FormError::TooManyNames);
    }
    Ok(())
}
