//! ACS3-HMAC-SHA256,
//! <https://www.alibabacloud.com/help/en/sdk/product-overview/v3-request-structure-and-signature>, read
//! 2026.

use std::hash::{BuildHasher as _, RandomState};
use std::time::SystemTime;

use data_encoding::HEXLOWER;
use reqwest::Url;

use crate::common::auth::{Signer, hmac_sha256, sha256};
use crate::common::io::Request;
use crate::common::machine::{Account, KeyPair};
use crate::common::options::is_private;
use crate::common::time::rfc3339;
use crate::{ResolveError, Rest, escape};

/// Signs the requests for one operation with an access key.
#[derive(Debug)]
struct Acs3 {
    pair: KeyPair,
    operation: &'static str,
    /// The version of the operation's API.
    version: &'static str,
}

/// A client for one operation of a service, in the account's region.
pub(super) fn client<'a>(
    rest: &Rest<'a>,
    account: &Account,
    [service, operation, version]: [&'static str; 3],
) -> Result<Rest<'a>, ResolveError> {
    let network = if is_private(rest.lookup()) {
        "-vpc"
    } else {
        ""
    };
    let host = format!("https://{service}{network}.{}.aliyuncs.com", account.region);
    let pair = account.pair.clone();
    Ok(rest.at_endpoint(&host)?.signed_by(Acs3 {
        pair,
        operation,
        version,
    }))
}

impl Signer for Acs3 {
    fn sign(&self, request: &mut Request, now: SystemTime) {
        let query = canonical(&request.url);
        // Replace the query string with its signed form. The two encodings may differ: a space can
        // be written as `+` or `%20`.
        request.url.set_query(Some(&query));
        let host = request.url.authority().to_owned();
        let (hash, date, nonce) = (sha256(&request.body), rfc3339(now), nonce());
        let mut headers = vec![
            ("host", host.as_str()),
            ("x-acs-action", self.operation),
            ("x-acs-content-sha256", &hash),
            ("x-acs-date", &date),
            ("x-acs-signature-nonce", &nonce),
            ("x-acs-version", self.version),
        ];
        if let Some(token) = &self.pair.token {
            headers.insert(4, ("x-acs-security-token", token.reveal()));
        }
        let method = request.method.as_str();
        let auth_header = authorization(&self.pair, [method, request.url.path(), &query], &headers);
        headers.push(("authorization", &auth_header));
        // Skip `host`, which the HTTP client sets.
        for (name, value) in headers.into_iter().skip(1) {
            request.set_header(name, value);
        }
    }
}

/// The query string with sorted names. Everything except letters, digits, `-`, `_`, `.` and `~` is
/// escaped.
fn canonical(url: &Url) -> String {
    // `escape` also encodes dots, which must not be encoded in the signed text.
    let escaped = |text: &str| escape(text).replace("%2E", ".");
    let pairs = url.query_pairs();
    let mut pairs: Vec<String> = pairs
        .map(|(name, value)| format!("{}={}", escaped(&name), escaped(&value)))
        .collect();
    pairs.sort_unstable();
    pairs.join("&")
}

/// A string that is unique for each request.
fn nonce() -> String {
    // Get random numbers from `RandomState`: each `RandomState::new()` has a different random seed.
    let part = || RandomState::new().hash_one(0_u8);
    format!("{:016x}{:016x}", part(), part())
}

/// Computes the `Authorization` header. `headers` must be sorted by name.
fn authorization(
    pair: &KeyPair,
    [method, path, query]: [&str; 3],
    headers: &[(&str, &str)],
) -> String {
    let lines: String = headers
        .iter()
        .flat_map(|&(name, value)| [name, ":", value, "\n"])
        .collect();
    let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
    let names = names.join(";");
    let hash = headers
        .iter()
        .find(|(name, _)| *name == "x-acs-content-sha256");
    let hash = hash.map_or("", |(_, hash)| hash);
    let request = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{hash}");
    let text = format!("ACS3-HMAC-SHA256\n{}", sha256(request.as_bytes()));
    let signature = HEXLOWER.encode(&hmac_sha256(pair.secret.reveal().as_bytes(), &text));
    let id = &pair.id;
    format!("ACS3-HMAC-SHA256 Credential={id},SignedHeaders={names},Signature={signature}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Secret;

    #[test]
    fn signature_matches_documented_example() {
        let pair = KeyPair {
            id: "YourAccessKeyId".to_owned(),
            secret: Secret::new("YourAccessKeySecret"),
            token: None,
        };
        let url = "https://a/?RegionId=cn-shanghai&ImageId=win2019_1809_x64_dtc_zh-cn_40G_alibase_20230811.vhd";
        let query = canonical(&Url::parse(url).unwrap());
        let headers = [
            ("host", "ecs.cn-shanghai.aliyuncs.com"),
            ("x-acs-action", "RunInstances"),
            ("x-acs-content-sha256", &sha256(b"")),
            ("x-acs-date", "2023-10-26T10:22:32Z"),
            ("x-acs-signature-nonce", "3156853299f313e23d1673dc12e1703d"),
            ("x-acs-version", "2014-05-26"),
        ];
        let auth_header = authorization(&pair, ["POST", "/", &query], &headers);
        let wanted = "06563a9e1b43f5dfe96b81484da74bceab24a1d853912eee15083a6f0f3283c0";
        assert!(auth_header.ends_with(wanted), "{auth_header}");
    }

    #[test]
    fn nonces_are_unique() {
        assert_ne!(nonce(), nonce());
    }
}
