//! TC3-HMAC-SHA256, <https://www.tencentcloud.com/document/api/213/33224>, read 2026.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use data_encoding::HEXLOWER;
use reqwest::header::CONTENT_TYPE;

use crate::common::auth::{Signer, hmac_sha256, sha256};
use crate::common::io::Request;
use crate::common::machine::{Account, KeyPair};
use crate::common::time::rfc3339;

/// Identifies a Tencent Cloud API operation.
#[derive(Debug)]
pub(super) struct Action {
    pub(super) service: &'static str,
    pub(super) version: &'static str,
    pub(super) name: &'static str,
}

/// Signs with an account's access key.
#[derive(Debug)]
pub(super) struct Tc3(pub(super) Account, pub(super) Action);

impl Signer for Tc3 {
    fn sign(&self, request: &mut Request, now: SystemTime) {
        let kind = request.headers.get(CONTENT_TYPE);
        let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
        let host = request.url.authority().to_owned();
        let Self(Account { pair, region }, action) = self;
        let auth_header = authorization(pair, [action.service, kind, &host], &request.body, now);
        let since = now.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        let seconds = since.as_secs().to_string();
        request.set_header("authorization", &auth_header);
        request.set_header("x-tc-action", action.name);
        request.set_header("x-tc-region", region);
        request.set_header("x-tc-timestamp", &seconds);
        request.set_header("x-tc-version", action.version);
        if let Some(token) = &pair.token {
            request.set_header("x-tc-token", token.reveal());
        }
    }
}

/// Signs a request, and returns the value of its `authorization` header. Assumes a POST to `/` with
/// no query string.
fn authorization(
    pair: &KeyPair,
    [service, kind, host]: [&str; 3],
    body: &[u8],
    now: SystemTime,
) -> String {
    let signed = "content-type;host";
    let headers = format!("content-type:{kind}\nhost:{host}\n");
    let canonical = format!("POST\n/\n\n{headers}\n{signed}\n{}", sha256(body));
    let date: String = rfc3339(now).chars().take(10).collect();
    let since = now.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    let scope = format!("{date}/{service}/tc3_request");
    let text = format!(
        "TC3-HMAC-SHA256\n{}\n{scope}\n{}",
        since.as_secs(),
        sha256(canonical.as_bytes())
    );
    let first = format!("TC3{}", pair.secret.reveal()).into_bytes();
    let parts = [date.as_str(), service, "tc3_request", &text];
    let signature = parts
        .iter()
        .fold(first, |key, part| hmac_sha256(&key, part));
    let signature = HEXLOWER.encode(&signature);
    let id = &pair.id;
    format!(
        "TC3-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={signed}, Signature={signature}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Secret;

    #[test]
    fn signature_matches_documented_example() {
        let pair = KeyPair {
            id: "example".to_owned(),
            secret: Secret::new("Gu5t9xGARNpq86cd98joQYCN3EXAMPLE"),
            token: None,
        };
        let head = [
            "cvm",
            "application/json; charset=utf-8",
            "cvm.tencentcloudapi.com",
        ];
        let body = r#"{"Limit": 1, "Filters": [{"Values": ["\u672a\u547d\u540d"], "Name": "instance-name"}]}"#;
        let now = UNIX_EPOCH + Duration::from_secs(1_551_113_065);
        assert_eq!(
            authorization(&pair, head, body.as_bytes(), now),
            "TC3-HMAC-SHA256 Credential=example/2019-02-25/cvm/tc3_request, \
             SignedHeaders=content-type;host, \
             Signature=72e494ea809ad7a8c8f7a4507b9bddcbaa8e581f516e8da2f66e2c5a96525168"
        );
    }
}
