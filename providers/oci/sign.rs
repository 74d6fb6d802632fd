//! Oracle's request signature version 1: RSA with SHA-256 over some headers. See
//! <https://docs.oracle.com/en-us/iaas/Content/API/Concepts/signingrequests.htm> (accessed in
//! 2026).

use std::time::SystemTime;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeyPair;
use aws_lc_rs::{digest, signature};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use reqwest::header::CONTENT_TYPE;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;

use crate::common::auth::Signer;
use crate::common::io::Request;

/// Signs requests with an RSA private key. `id` tells Oracle which key to verify them with.
pub(super) struct Rsa {
    pub(super) id: String,
    pub(super) key: KeyPair,
}

/// Parses an unencrypted private key in PEM.
pub(super) fn key(pem: &[u8]) -> Option<KeyPair> {
    match PrivateKeyDer::from_pem_slice(pem).ok()? {
        PrivateKeyDer::Pkcs1(der) => KeyPair::from_der(der.secret_pkcs1_der()).ok(),
        PrivateKeyDer::Pkcs8(der) => KeyPair::from_pkcs8(der.secret_pkcs8_der()).ok(),
        _ => None,
    }
}

impl Signer for Rsa {
    fn sign(&self, request: &mut Request, now: SystemTime) {
        let url = &request.url;
        let query = url
            .query()
            .map_or_else(String::new, |query| format!("?{query}"));
        let method = request.method.as_str().to_lowercase();
        let mut signed = vec![
            ("date", httpdate::fmt_http_date(now)),
            (
                "(request-target)",
                format!("{method} {}{query}", url.path()),
            ),
            ("host", request.url.authority().to_owned()),
        ];
        if !request.body.is_empty() {
            let kind = request.headers.get(CONTENT_TYPE);
            let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
            let hash = digest::digest(&digest::SHA256, &request.body);
            signed.push(("content-length", request.body.len().to_string()));
            signed.push(("content-type", kind.to_owned()));
            signed.push(("x-content-sha256", BASE64_STANDARD.encode(hash)));
        }
        let lines = signed
            .iter()
            .map(|(name, value)| format!("{name}: {value}"));
        let lines: Vec<String> = lines.collect();
        let names: Vec<&str> = signed.iter().map(|(name, _)| *name).collect();
        let auth_header = format!(
            "Signature version=\"1\",keyId=\"{}\",algorithm=\"rsa-sha256\",headers=\"{}\",signature=\"{}\"",
            self.id,
            names.join(" "),
            self.signature(&lines.join("\n")),
        );
        request.set_header("authorization", &auth_header);
        for (name, value) in &signed {
            if ["date", "x-content-sha256"].contains(name) {
                request.set_header(name, value);
            }
        }
    }
}

impl Rsa {
    /// Returns the Base64 signature of `text`. If the system's random number generator fails,
    /// returns an empty string, and Oracle rejects the request.
    fn signature(&self, text: &str) -> String {
        let mut bytes = vec![0; self.key.public_modulus_len()];
        let padding = &signature::RSA_PKCS1_SHA256;
        let signed = self
            .key
            .sign(padding, &SystemRandom::new(), text.as_bytes(), &mut bytes);
        signed.map_or_else(
            |_rng_failed| String::new(),
            |()| BASE64_STANDARD.encode(&bytes),
        )
    }
}
