//! EXO2-HMAC-SHA256, for GET requests without a query string.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::Secret;
use crate::common::auth::{Signer, hmac_sha256};
use crate::common::io::Request;

/// How long a signature is valid, as in the vendor's client.
const VALIDITY: Duration = Duration::from_mins(10);

/// Signs with an API key.
#[derive(Debug, Clone)]
pub(super) struct Exo2 {
    pub(super) key: String,
    pub(super) secret: Secret,
}

impl Exo2 {
    /// Computes the `Authorization` header. `expires` is a Unix time in seconds.
    pub(super) fn authorization(&self, path: &str, expires: u64) -> String {
        // The body, query parameters and headers are all signed as empty lines.
        let text = format!("GET {path}\n\n\n\n{expires}");
        let signature = BASE64_STANDARD.encode(hmac_sha256(self.secret.reveal().as_bytes(), &text));
        let key = &self.key;
        format!("EXO2-HMAC-SHA256 credential={key},expires={expires},signature={signature}")
    }
}

impl Signer for Exo2 {
    fn sign(&self, request: &mut Request, now: SystemTime) {
        let expires = now.duration_since(UNIX_EPOCH).unwrap_or_default() + VALIDITY;
        let header = self.authorization(request.url.path(), expires.as_secs());
        request.set_header("authorization", &header);
    }
}
