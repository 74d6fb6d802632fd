//! Checks a signed request from a bearer token, and rebuilds it from the parts that are allowed.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::types::{aws_domain, aws_dual_stack_domain};
use regex_lite::Regex;
use reqwest::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Request, Url};
use serde::Deserialize;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

use crate::login::{Failure, refused};

/// The headers that are passed on, besides those that start with `x-consul-iam-`.
const HEADERS: [&str; 10] = [
    "amz-sdk-invocation-id",
    "amz-sdk-request",
    "authorization",
    "content-type",
    "user-agent",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-user-agent",
    super::CHALLENGE_HEADER,
];

/// Splits one of Amazon's own hosts into its service and its region, which may be empty. A looser
/// pattern would match hosts of its customers, such as S3 buckets.
fn official(host: &str) -> Option<(&str, &str)> {
    static FORM: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let region = r"(?:[a-z]{2}|eusc)(?:-[a-z]+){1,2}-[0-9]|us-gov|global";
        Regex::new(&format!(
            r"^((?:sts|iam)(?:-fips)?)(?:\.({region}))?\.(.+)$"
        ))
        .ok()
    });
    let parts = FORM.as_ref()?.captures(host)?;
    let part = |index| parts.get(index).map_or("", |it| it.as_str());
    let (service, region, domain) = (part(1), part(2), part(3));
    let is_dual_stack = !region.is_empty() && domain == aws_dual_stack_domain(region);
    (is_dual_stack || domain == aws_domain(region)).then_some((service, region))
}

/// The URL at which the STS of `url` also has IPv6. Returns `None` for other hosts, and for the global
/// endpoint, which has no such twin.
pub(super) fn with_ipv6(url: &Url) -> Option<Url> {
    let (service, region) = official(url.authority())?;
    let twin = format!(
        "https://{service}.{region}.{}/",
        aws_dual_stack_domain(region)
    );
    Url::parse(&twin)
        .ok()
        .filter(|_| service.starts_with("sts") && !region.is_empty())
}

/// From how many minutes a clock's difference can explain a refusal. AWS allows 5 to 15.
const CLOCK_MINUTES_MIN: u64 = 5;

/// A POST request that its maker signed and did not send.
pub(super) struct Signed {
    url: Url,
    headers: HeaderMap,
    body: String,
}

fn malformed() -> Failure {
    refused("the bearer token is not a signed POST request to AWS")
}

impl Signed {
    /// Parses a bearer token in the format of Consul and Vault.
    pub(super) fn from_bearer(bearer: &str) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        struct Bearer {
            #[serde(rename = "iam_http_request_method")]
            method: String,
            #[serde(rename = "iam_request_url")]
            url: String,
            #[serde(rename = "iam_request_headers")]
            headers: String,
            #[serde(rename = "iam_request_body")]
            body: String,
        }
        let parse = || {
            let it: Bearer = serde_json::from_str(bearer).ok()?;
            let text = |encoded| String::from_utf8(STANDARD.decode(encoded).ok()?).ok();
            let (url, headers) = (text(it.url)?, text(it.headers)?);
            Self::new(&it.method, &url, &headers, &text(it.body)?)
        };
        parse().ok_or_else(malformed)
    }

    /// Parses the request to IAM that travels in the headers of this one.
    pub(super) fn entity_request(&self) -> Result<Self, Failure> {
        let part = |name| self.header(&format!("x-consul-iam-getentity-{name}"));
        let parse = || {
            Self::new(
                part("method")?,
                part("url")?,
                part("headers")?,
                part("body")?,
            )
        };
        parse().ok_or_else(|| {
            refused("the bearer token has no request to IAM; log in with -aws-include-entity")
        })
    }

    fn new(method: &str, url: &str, headers_json: &str, body: &str) -> Option<Self> {
        let listed: BTreeMap<String, Vec<String>> = serde_json::from_str(headers_json).ok()?;
        let mut headers = HeaderMap::new();
        for (name, values) in listed {
            let [value] = <[String; 1]>::try_from(values).ok()?;
            let mut value = HeaderValue::try_from(value).ok()?;
            value.set_sensitive(true);
            let earlier = headers.try_insert(HeaderName::try_from(name).ok()?, value);
            earlier.ok()?.is_none().then_some(())?;
        }
        let url = Url::parse(url).ok()?;
        (method == "POST" && url.query().is_none()).then(|| Self {
            url,
            headers,
            body: body.to_owned(),
        })
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Describes how far the signer's clock is from this one, if AWS may refuse it for that.
    pub(super) fn clock_difference(&self) -> Option<String> {
        let format = format_description!("[year][month][day]T[hour][minute][second]Z");
        let signed = PrimitiveDateTime::parse(self.header("x-amz-date")?, format).ok()?;
        let seconds = (signed.assume_utc() - OffsetDateTime::now_utc()).whole_seconds();
        let side = if seconds > 0 { "ahead of" } else { "behind" };
        let minutes = (seconds.unsigned_abs() + 30) / 60;
        (minutes >= CLOCK_MINUTES_MIN)
            .then(|| format!("the signer's clock is {minutes} min {side} the server's"))
    }

    /// Whether the body has this `Action`, and otherwise only `Version` and `parameter`.
    pub(super) fn is_action(&self, action: &str, parameter: Option<&str>) -> bool {
        let is_extra = |pair: &&str| {
            let name = pair.split_once('=').map(|(name, _)| name);
            name.is_some() && (name == Some("Version") || name == parameter)
        };
        let rest: Vec<&str> = self.body.split('&').filter(|it| !is_extra(it)).collect();
        !self.body.contains(';') && rest == [format!("Action={action}")]
    }

    /// Requires that the header has this value, and that the signature covers it.
    pub(super) fn require(&self, name: &str, value: &str) -> Result<(), Failure> {
        let authorization = self.header("authorization").unwrap_or_default();
        // Exactly the three fields of SigV4, so that AWS cannot read another list than we do.
        let fields: Vec<&str> = authorization.split(',').map(str::trim).collect();
        let signed = match fields[..] {
            [_, list, _] if authorization.matches("SignedHeaders").count() == 1 => {
                list.strip_prefix("SignedHeaders=")
            }
            _ => None,
        };
        if self.header(name) != Some(value) {
            return Err(refused(format!("the header {name} is missing or wrong")));
        }
        if !signed.is_some_and(|list| list.split(';').any(|own| own == name)) {
            return Err(refused(format!("the header {name} is not signed")));
        }
        Ok(())
    }

    /// Builds the request for `service`. It goes to `endpoint`, or else to the host of Amazon that
    /// it was signed for.
    pub(super) fn rebuild(
        &self,
        service: &str,
        endpoint: Option<&Url>,
        more_headers: &[String],
    ) -> Result<Request, Failure> {
        let host = self.url.authority();
        let is_official =
            official(host).is_some() && host.starts_with(service) && self.url.path() == "/";
        let url = match endpoint {
            Some(url) if is_official || url.authority() == host => url.clone(),
            None if is_official && self.url.scheme() == "https" => self.url.clone(),
            _ => {
                return Err(refused(format!(
                    "the request is not addressed to {service}"
                )));
            }
        };
        let mut request = Request::new(Method::POST, url);
        *request.body_mut() = Some(self.body.clone().into());
        let headers = request.headers_mut();
        for (name, value) in &self.headers {
            let text = name.as_str();
            let is_added = more_headers.iter().any(|it| it.eq_ignore_ascii_case(text));
            if HEADERS.contains(&text) || text.starts_with("x-consul-iam-") || is_added {
                headers.insert(name, value.clone());
            } else if text.starts_with("x-amz-") {
                return Err(refused(
                    "the request has an X-Amz header that is not allowed",
                ));
            }
        }
        headers.insert(HOST, host.try_into().map_err(|_invalid| malformed())?);
        Ok(request)
    }
}
