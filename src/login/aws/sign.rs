//! Makes the proof for `aws-iam`: a request to STS with Signature Version 4, which is not sent.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use reqwest::Url;
use ring::digest::{SHA256, digest};
use ring::hmac;
use serde::Deserialize;
use serde_json::json;

use super::{CHALLENGE_HEADER, SERVER_ID_HEADER, read_caller, send};
use crate::login::fetch::Fetcher;
use crate::login::{Claims, Failure, refused};

const CALLER_IDENTITY: &str = "Action=GetCallerIdentity&Version=2011-06-15";

/// An access key, with the field names of the metadata services.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Credentials {
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: String,
    pub(crate) token: Option<String>,
}

/// Signs requests for one identity.
pub(crate) struct Signer {
    pub(crate) credentials: Credentials,
    pub(crate) region: String,
    /// By default the region's.
    pub(crate) sts_endpoint: Option<Url>,
    pub(crate) server_id: Option<String>,
    pub(crate) now_ms: u64,
}

type Headers = BTreeMap<String, [String; 1]>;

impl Signer {
    /// Returns a bearer token.
    pub(crate) fn bearer(&self, challenge: Option<&str>) -> Result<String, Failure> {
        let header = challenge.map(|it| (CHALLENGE_HEADER.to_owned(), [it.to_owned()]));
        self.bearer_with(header.into_iter().collect())
    }

    /// Returns a bearer token that also lets the verifier read the user or role from IAM. Calls STS
    /// to learn its name.
    pub(crate) async fn bearer_with_entity(&self) -> Result<String, Failure> {
        let sts = self.sts()?;
        let own = super::Signed::from_bearer(&self.bearer(None)?)?;
        let fetcher = Fetcher::new(Some(&sts), "").map_err(|invalid| refused(invalid.0))?;
        let document = send(&fetcher, own.rebuild("sts", Some(&sts), &[])?).await?;
        let mut claims = Claims::aws();
        read_caller(&document, &mut claims).ok_or_else(|| refused("STS names no user or role"))?;
        let is_user = claims.get("session_name").is_empty();
        let kind = if is_user { "User" } else { "Role" };
        let name = claims
            .get("entity_name")
            .replace('+', "%2B")
            .replace('=', "%3D");
        let body = format!("Action=Get{kind}&{kind}Name={name}&Version=2010-05-08");
        let (host, region) = match self.region.as_str() {
            it if it.starts_with("cn-") => ("iam.cn-north-1.amazonaws.com.cn", "cn-north-1"),
            it if it.starts_with("us-gov-") => ("iam.us-gov.amazonaws.com", "us-gov-west-1"),
            _ => ("iam.amazonaws.com", "us-east-1"),
        };
        let headers = self.sign([region, "iam"], (host, "/"), Headers::new(), &body);
        let parts = [
            ("method", "POST".to_owned()),
            ("url", format!("https://{host}/")),
            ("headers", json!(headers).to_string()),
            ("body", body),
        ];
        let parts = parts.map(|(name, value)| (format!("x-consul-iam-getentity-{name}"), [value]));
        self.bearer_with(parts.into())
    }

    fn sts(&self) -> Result<Url, Failure> {
        let region = &self.region;
        let is_valid = region
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || c == '-');
        let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
        let regional = Url::parse(&format!("https://sts.{region}.amazonaws.com{suffix}/"));
        let url = self.sts_endpoint.clone().or_else(|| regional.ok());
        url.filter(|_| is_valid)
            .ok_or_else(|| refused("the AWS region is invalid"))
    }

    fn bearer_with(&self, headers: Headers) -> Result<String, Failure> {
        let url = self.sts()?;
        let target = (url.authority(), url.path());
        let headers = self.sign([&self.region, "sts"], target, headers, CALLER_IDENTITY);
        let bearer = json!({
            "iam_http_request_method": "POST",
            "iam_request_url": STANDARD.encode(url.as_str()),
            "iam_request_headers": STANDARD.encode(json!(headers).to_string()),
            "iam_request_body": STANDARD.encode(CALLER_IDENTITY),
        });
        Ok(bearer.to_string())
    }

    /// Returns the headers of a signed POST. The names in `headers` must be in lower case.
    fn sign(
        &self,
        [region, service]: [&str; 2],
        (host, path): (&str, &str),
        mut headers: Headers,
        body: &str,
    ) -> Headers {
        let time = crate::telemetry::rfc3339(self.now_ms).replace(['-', ':'], "");
        let time = format!("{}Z", time.get(..15).unwrap_or_default());
        let (date, it) = (time.get(..8).unwrap_or_default(), &self.credentials);
        let more = [
            (
                "content-type",
                Some("application/x-www-form-urlencoded; charset=utf-8"),
            ),
            ("host", Some(host)),
            ("x-amz-date", Some(&time)),
            ("x-amz-security-token", it.token.as_deref()),
            (SERVER_ID_HEADER, self.server_id.as_deref()),
        ];
        for (name, value) in more {
            headers.extend(value.map(|value| (name.to_owned(), [value.to_owned()])));
        }
        let names = headers.keys().cloned().collect::<Vec<_>>().join(";");
        let lines = headers.iter().map(|(name, [value])| {
            let value = value.split_whitespace().collect::<Vec<_>>().join(" ");
            format!("{name}:{value}")
        });
        let lines = lines.collect::<Vec<_>>().join("\n");
        let hash = |text: &str| HEXLOWER.encode(digest(&SHA256, text.as_bytes()).as_ref());
        let request = format!("POST\n{path}\n\n{lines}\n\n{names}\n{}", hash(body));
        let scope = format!("{date}/{region}/{service}/aws4_request");
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(&request));
        let secret = format!("AWS4{}", it.secret_access_key).into_bytes();
        let signature = scope.split('/').chain([&*text]).fold(secret, |key, part| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
            hmac::sign(&key, part.as_bytes()).as_ref().to_vec()
        });
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={}",
            it.access_key_id,
            HEXLOWER.encode(&signature)
        );
        headers.remove("host");
        // Consul looks for this name in exactly this case.
        headers.insert("Authorization".to_owned(), [authorization]);
        headers
    }
}
