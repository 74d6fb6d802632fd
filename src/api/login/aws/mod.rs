//! The method `aws-iam`: the proof is a signed `GetCallerIdentity` request, and STS says who signed.

pub(super) mod sign;
mod signed;
mod xml;

use quorate_base::host::Environment;
use quorate_base::types::{Loose, aws_domain};
use reqwest::{Method, Request, StatusCode, Url};

use super::fetch::{self, Fetcher, throttled, unavailable};
use super::{Claims, Failure, refused};
use signed::Signed;
use xml::Document;

/// The signed header that holds a challenge.
const CHALLENGE_HEADER: &str = "x-quorate-challenge";
/// The signed header that holds `ServerIDHeaderValue`.
const SERVER_ID_HEADER: &str = "x-consul-iam-serverid";

pub(super) struct Aws {
    /// The trusted principals. One may end in `*`.
    principals: Vec<String>,
    reads_entity: bool,
    tags: Vec<String>,
    server_id: String,
    sts: Option<Url>,
    iam: Option<Url>,
    /// Whether to reach STS at its hosts with IPv6. As with `sts`, the header `Host` stays as it was
    /// signed, so the signer need not know this server's network.
    is_dual_stack: bool,
    more_headers: Vec<String>,
    fetcher: Fetcher,
}

impl Aws {
    pub(super) fn new(config: &mut Loose, trusts_all: bool) -> Result<Self, String> {
        let mut endpoint = |name| match config.text(name)? {
            text if text.is_empty() => Ok(None),
            text => fetch::url(name, &text).map(Some),
        };
        let (sts, iam) = (endpoint("STSEndpoint")?, endpoint("IAMEndpoint")?);
        // The caller retries, which also works when the server is replaced meanwhile.
        config.number::<i64>("MaxRetries")?;
        let mut it = Self {
            principals: config.texts("BoundIAMPrincipalARNs")?,
            reads_entity: config.flag("EnableIAMEntityDetails")?,
            tags: config.texts("IAMEntityTags")?,
            server_id: config.text("ServerIDHeaderValue")?,
            more_headers: config.texts("AllowedSTSHeaderValues")?,
            fetcher: Fetcher::new("")?,
            is_dual_stack: sts.is_none() && Environment::Process.wants_aws_dual_stack(),
            sts,
            iam,
        };
        if trusts_all {
            it.principals = vec!["*".to_owned()];
            return Ok(it);
        }
        if it.principals.is_empty() {
            return Err("BoundIAMPrincipalARNs needs at least one entry".into());
        }
        for arn in &it.principals {
            let plain = arn.strip_suffix('*').unwrap_or(arn);
            if plain.contains('*') || Arn::parse(plain).is_none() {
                return Err(format!("invalid principal ARN {arn:?}"));
            }
        }
        let has_wildcard = it.principals.iter().any(|arn| arn.ends_with('*'));
        if !it.reads_entity && (has_wildcard || !it.tags.is_empty()) {
            return Err("wildcards and IAMEntityTags need EnableIAMEntityDetails".into());
        }
        Ok(it)
    }

    pub(super) fn blank_claims(&self) -> Claims {
        let mut claims = Claims::aws();
        for tag in &self.tags {
            claims.declare(&format!("entity_tags.{tag}"));
        }
        claims
    }

    /// Any answer will do, because verifying a proof needs no permission.
    pub(super) async fn reach(&self, region: &str) -> Result<(), Failure> {
        let regional = || Url::parse(&format!("https://sts.{region}.{}", aws_domain(region))).ok();
        let url = self
            .sts
            .clone()
            .or_else(regional)
            .ok_or_else(|| refused("the region is invalid"))?;
        let request = self.routed(Request::new(Method::GET, url));
        self.fetcher.send(request, |_status, _body| Ok(())).await
    }

    fn routed(&self, mut request: Request) -> Request {
        if let Some(url) = signed::with_ipv6(request.url()).filter(|_| self.is_dual_stack) {
            *request.url_mut() = url;
        }
        request
    }

    pub(super) async fn verify(
        &self,
        bearer: &str,
        challenge: Option<&str>,
        claims: &mut Claims,
    ) -> Result<(), Failure> {
        let signed = Signed::from_bearer(bearer)?;
        if !signed.is_action("GetCallerIdentity", None) {
            return Err(refused("the request is not GetCallerIdentity"));
        }
        if let Some(challenge) = challenge {
            signed.require(CHALLENGE_HEADER, challenge)?;
        }
        let request = self.rebuild(&signed, "sts", self.sts.as_ref())?;
        let response = send(&self.fetcher, request).await;
        let document = response.map_err(|failure| match (failure, signed.clock_difference()) {
            (Failure::Refused(reason), Some(clock)) => refused(format!("{reason}; {clock}")),
            (failure, _) => failure,
        })?;
        let mut arn = read_caller(&document, claims)
            .ok_or_else(|| refused("STS names no IAM user or role"))?;
        if self.reads_entity {
            arn = self.read_entity(&signed.entity_request()?, claims).await?;
        }
        let is_bound = |bound: &String| match bound.strip_suffix('*') {
            Some(prefix) => arn.starts_with(prefix),
            None => arn == *bound,
        };
        if !self.principals.iter().any(is_bound) {
            return Err(refused(format!("IAM principal {arn} is not trusted")));
        }
        Ok(())
    }

    /// Adds path and tags to the claims. Returns the ARN, which unlike that of STS has the path.
    async fn read_entity(&self, signed: &Signed, claims: &mut Claims) -> Result<String, Failure> {
        let is_for =
            |kind: &&str| signed.is_action(&format!("Get{kind}"), Some(&format!("{kind}Name")));
        let kind = ["Role", "User"].into_iter().find(is_for);
        let kind = kind.ok_or_else(|| refused("the request to IAM is not GetRole or GetUser"))?;
        let request = self.rebuild(signed, "iam", self.iam.as_ref())?;
        let document = send(&self.fetcher, request).await?;
        let path = |name: &str| format!("Get{kind}Response/Get{kind}Result/{kind}/{name}");
        let one = |name: &str| document.one(&path(name));
        // Anyone with the right to read a role can sign a request for it.
        let is_caller = one(&format!("{kind}Id")) == Some(claims.get("entity_id"));
        let arn = one("Arn").filter(|_| is_caller);
        let arn = arn.ok_or_else(|| refused("the request to IAM is for another entity"))?;
        claims.set("entity_path", one("Path").unwrap_or_default());
        let keys = document.all(&path("Tags/member/Key"));
        let values = document.all(&path("Tags/member/Value"));
        if keys.len() != values.len() {
            return Err(refused("IAM lists a tag without a value"));
        }
        for (key, value) in keys.into_iter().zip(values) {
            if self.tags.iter().any(|tag| tag == key) {
                claims.set(&format!("entity_tags.{key}"), value);
            }
        }
        Ok(arn.to_owned())
    }

    fn rebuild(
        &self,
        signed: &Signed,
        service: &str,
        to: Option<&Url>,
    ) -> Result<Request, Failure> {
        if !self.server_id.is_empty() {
            signed.require(SERVER_ID_HEADER, &self.server_id)?;
        }
        Ok(self.routed(signed.rebuild(service, to, &self.more_headers)?))
    }
}

async fn send(fetcher: &Fetcher, request: Request) -> Result<Document, Failure> {
    let url = request.url().clone();
    let read = |status, body: Vec<u8>| read_response(&url, status, &body);
    fetcher.send(request, read).await
}

fn read_response(url: &Url, status: StatusCode, body: &[u8]) -> Result<Document, Failure> {
    let document = Document::parse(body);
    if status == StatusCode::OK {
        return document.ok_or_else(|| unavailable(url, "invalid XML"));
    }
    // The message of an error may quote the request, so only the code is shown.
    let code = document.as_ref();
    let code = code.and_then(|it| it.one("ErrorResponse/Error/Code"));
    let code = code.filter(|code| code.len() < 64).unwrap_or_default();
    let reason = format!("status {} {code}", status.as_u16());
    Err(if code.starts_with("Throttl") {
        throttled(url, reason)
    } else if status.is_client_error() {
        refused(format!("AWS rejects the request: {reason}"))
    } else {
        unavailable(url, reason)
    })
}

/// Sets the claims that STS gives, and returns the ARN of the user or role.
fn read_caller(document: &Document, claims: &mut Claims) -> Option<String> {
    let one = |name| {
        document.one(&format!(
            "GetCallerIdentityResponse/GetCallerIdentityResult/{name}"
        ))
    };
    let arn = Arn::parse(one("Arn")?).filter(|arn| Some(arn.account) == one("Account"))?;
    let parts: Vec<&str> = arn.resource.split('/').collect();
    let (kind, name, session) = match parts[..] {
        ["assumed-role", role, session] => ("role", role, session),
        ["user", .., name] => ("user", name, ""),
        _ => return None,
    };
    let id = one("UserId")?.split(':').next();
    claims.set("entity_id", id.filter(|id| !id.is_empty())?);
    one("Arn")?.clone_into(&mut claims.subject);
    claims.set("entity_name", name);
    claims.set("partition", arn.partition);
    claims.set("account_id", arn.account);
    claims.set("session_name", session);
    let (partition, account) = (arn.partition, arn.account);
    Some(format!("arn:{partition}:iam::{account}:{kind}/{name}"))
}

struct Arn<'a> {
    partition: &'a str,
    account: &'a str,
    resource: &'a str,
}

impl<'a> Arn<'a> {
    /// Requires an account, so that no wildcard can cover other customers of AWS.
    fn parse(text: &'a str) -> Option<Self> {
        match text.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", partition, "iam" | "sts", "", account, resource] if !account.is_empty() => {
                Some(Self {
                    partition,
                    account,
                    resource,
                })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::tests::aws::bearer;

    #[test]
    fn dual_stack_changes_the_address_of_sts_and_keeps_the_signed_host() {
        let mut config = Loose::new(serde_json::json!({})).unwrap();
        let mut aws = Aws::new(&mut config, true).ok().unwrap();
        for (is_dual_stack, host, wanted) in [
            (
                false,
                "sts.eu-west-1.amazonaws.com",
                "sts.eu-west-1.amazonaws.com",
            ),
            (true, "sts.eu-west-1.amazonaws.com", "sts.eu-west-1.api.aws"),
            (
                true,
                "sts-fips.us-east-1.amazonaws.com",
                "sts-fips.us-east-1.api.aws",
            ),
            (true, "sts.amazonaws.com", "sts.amazonaws.com"),
        ] {
            aws.is_dual_stack = is_dual_stack;
            let signed =
                Signed::from_bearer(&bearer(&format!("https://{host}/"), "", &[])).unwrap();
            let request = aws.rebuild(&signed, "sts", None).unwrap();
            assert_eq!(request.url().as_str(), format!("https://{wanted}/"));
            assert_eq!(request.headers()["host"], host);
        }
    }

    /// Only builds the requests. Nothing is sent.
    #[test]
    fn only_hosts_of_sts_are_accepted_without_an_endpoint() {
        let is_accepted = |url: &str| {
            let signed = Signed::from_bearer(&bearer(url, "", &[]));
            signed.and_then(|it| it.rebuild("sts", None, &[])).is_ok()
        };
        assert!(is_accepted("https://sts.amazonaws.com/"));
        assert!(is_accepted("https://sts-fips.us-gov-west-1.amazonaws.com"));
        assert!(is_accepted("https://sts.cn-north-1.amazonaws.com.cn/"));
        assert!(is_accepted("https://sts.eusc-de-east-1.amazonaws.eu/"));
        assert!(is_accepted("https://sts.us-iso-east-1.c2s.ic.gov/"));
        assert!(is_accepted("https://sts.eu-west-1.api.aws/"));
        for url in [
            "https://sts.api.aws/",
            "https://sts.cn-north-1.api.aws/",
            "https://sts.eu-west-1.amazonaws.eu/",
            "https://sts.amazonaws.eu/",
            "http://sts.amazonaws.com/",
            "https://sts.amazonaws.com:8443/",
            "https://sts.amazonaws.com/other",
            "https://sts.amazonaws.com/?Action=AssumeRole",
            "https://sts.amazonaws.com.example.test/",
            "https://sts.amazonaws.com@example.test/",
            "https://sts.s3.amazonaws.com/",
            "https://sts.s3-us-west-2.amazonaws.com/",
            "https://iam.amazonaws.com/",
        ] {
            assert!(!is_accepted(url), "{url}");
        }
    }
}
