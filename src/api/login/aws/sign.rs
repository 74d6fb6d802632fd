//! Makes the proof for `aws-iam`: a request to STS with Signature Version 4, which is not sent.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::{Duration, UNIX_EPOCH};

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_base::types::aws_domain;
use reqwest::Url;
use serde_json::json;

use super::{CHALLENGE_HEADER, SERVER_ID_HEADER, read_caller, send};
use crate::login::fetch::Fetcher;
use crate::login::{Claims, Failure, refused};

const CALLER_IDENTITY: &str = "Action=GetCallerIdentity&Version=2011-06-15";
const UNSIGNABLE: &str = "the AWS credentials or the server id are not valid in an HTTP header";

/// Signs requests for one identity.
pub struct Signer {
    pub credentials: Credentials,
    pub region: String,
    /// By default the region's.
    pub sts_endpoint: Option<Url>,
    pub server_id: Option<String>,
    pub now_ms: u64,
}

type Headers = BTreeMap<String, [String; 1]>;

impl Signer {
    /// Returns a bearer token.
    pub fn bearer(&self, challenge: Option<&str>) -> Result<String, Failure> {
        let header = challenge.map(|it| (CHALLENGE_HEADER.to_owned(), [it.to_owned()]));
        self.bearer_with(header.into_iter().collect())
    }

    /// Returns a bearer token that also lets the verifier read the user or role from IAM. Calls STS
    /// to learn its name. `iam` replaces the partition's endpoint.
    pub async fn bearer_with_entity(&self, iam: Option<&Url>) -> Result<String, Failure> {
        let sts = self.sts()?;
        let own = super::Signed::from_bearer(&self.bearer(None)?)?;
        let fetcher = Fetcher::new("").map_err(refused)?;
        let document = send(&fetcher, own.rebuild("sts", Some(&sts), &[])?).await?;
        let mut claims = Claims::aws();
        read_caller(&document, &mut claims).ok_or_else(|| refused("STS names no user or role"))?;
        let is_user = claims.get("session_name").is_empty();
        let kind = if is_user { "User" } else { "Role" };
        let name = utf8_percent_encode(claims.get("entity_name"), NON_ALPHANUMERIC);
        let body = format!("Action=Get{kind}&{kind}Name={name}&Version=2010-05-08");
        let (host, region) = match self.region.as_str() {
            it if it.starts_with("cn-") => ("iam.cn-north-1.amazonaws.com.cn", "cn-north-1"),
            it if it.starts_with("us-gov-") => ("iam.us-gov.amazonaws.com", "us-gov-west-1"),
            it if it.starts_with("eusc-") => ("iam.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"),
            _ => ("iam.amazonaws.com", "us-east-1"),
        };
        let url = iam.map_or_else(|| format!("https://{host}/"), Url::to_string);
        let headers = self.sign([region, "iam"], &url, Headers::new(), &body);
        let headers = headers.map_err(|_may_quote_a_secret| refused(UNSIGNABLE))?;
        let parts = [
            ("method", "POST".to_owned()),
            ("url", url),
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
        let regional = Url::parse(&format!("https://sts.{region}.{}/", aws_domain(region)));
        let url = self.sts_endpoint.clone().or_else(|| regional.ok());
        url.filter(|_| is_valid)
            .ok_or_else(|| refused("the AWS region is invalid"))
    }

    fn bearer_with(&self, headers: Headers) -> Result<String, Failure> {
        let url = self.sts()?;
        let headers = self.sign(
            [&self.region, "sts"],
            url.as_str(),
            headers,
            CALLER_IDENTITY,
        );
        let headers = headers.map_err(|_may_quote_a_secret| refused(UNSIGNABLE))?;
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
        url: &str,
        mut headers: Headers,
        body: &str,
    ) -> Result<Headers, Box<dyn Error>> {
        let form = "application/x-www-form-urlencoded; charset=utf-8";
        headers.insert("content-type".to_owned(), [form.to_owned()]);
        let server_id = self.server_id.clone();
        headers.extend(server_id.map(|id| (SERVER_ID_HEADER.to_owned(), [id])));
        let identity = self.credentials.clone().into();
        let params = SigningParams::builder()
            .identity(&identity)
            .region(region)
            .name(service)
            .time(UNIX_EPOCH + Duration::from_millis(self.now_ms))
            .settings(SigningSettings::default())
            .build()?;
        let own = headers.iter().map(|(name, [value])| (&**name, &**value));
        let request = SignableRequest::new("POST", url, own, SignableBody::Bytes(body.as_bytes()))?;
        let (added, _signature) = sign(request, &params.into())?.into_parts();
        for (name, value) in added.headers() {
            // Consul looks for this name in exactly this case.
            let name = name.replace("authorization", "Authorization");
            headers.insert(name, [value.to_owned()]);
        }
        Ok(headers)
    }
}
