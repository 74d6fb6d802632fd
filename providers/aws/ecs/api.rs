//! A minimal ECS client. It uses the JSON 1.1 protocol and signs requests with `aws-sigv4`.
//!
//! The SDK's ECS crate is not used: it has fifty thousand lines, and only three calls are needed.

use std::time::SystemTime;

use aws_sdk_ec2::config::Credentials;
use aws_sdk_ec2::config::endpoint::{DefaultResolver, Params, ResolveEndpoint as _};
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use aws_smithy_async::time::TimeSource as _;
use aws_smithy_runtime_api::client::identity::Identity;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Kind, Pages, ResolveError};

use super::super::NAME;
use super::super::search::RegionSearch;
use super::super::transport::Signed;
use super::BATCH;

/// The beginning of the header `X-Amz-Target`.
const TARGET: &str = "AmazonEC2ContainerServiceV20141113";

/// The name of the service in signatures.
const SERVICE: &str = "ecs";

const FIND: &str = "find the endpoint";

/// A page of `ListClusters` or `ListTasks`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    #[serde(rename = "clusterArns", alias = "taskArns")]
    arns: Vec<String>,
    next_token: Option<String>,
}

/// An ECS client for one region.
#[derive(Debug, Clone)]
pub(super) struct Api<'a> {
    pub(super) search: RegionSearch<'a>,
    url: Url,
}

impl<'a> Api<'a> {
    pub(super) async fn open(search: &RegionSearch<'a>) -> Result<Self, ResolveError> {
        let base = match endpoint(search) {
            Some(base) => base,
            None => regional_endpoint(search).await?,
        };
        let url = search.transport.rest(&base).await?.base().clone();
        let search = search.clone();
        Ok(Self { search, url })
    }

    /// Returns a clone with a fraction of the remaining time. For example, `share(2)` gets half.
    pub(super) fn share(&self, of: u32) -> Self {
        let transport = &self.search.transport;
        let mut share = self.clone();
        share.search.transport = transport.within(transport.left() / of.max(1));
        share
    }

    /// Reads every page of a list.
    pub(super) async fn all(
        &self,
        operation: &'static str,
        mut input: Value,
    ) -> Result<Vec<String>, ResolveError> {
        let rest = self.search.transport.rest(self.url.as_str()).await?;
        let mut pages = Pages::new(&rest, operation);
        let mut found = Vec::new();
        loop {
            if let Some(input) = input.as_object_mut() {
                input.insert("maxResults".to_owned(), json!(BATCH));
            }
            let page: Page = self.request(operation, &input).await?;
            found.extend(page.arns);
            let Some(next) = page.next_token.filter(|next| !next.is_empty()) else {
                return Ok(found);
            };
            pages.turn(&next)?;
            if let Some(input) = input.as_object_mut() {
                input.insert("nextToken".to_owned(), json!(next));
            }
        }
    }

    /// Calls the ECS API. If AWS rejects the credentials, reloads them and retries once.
    pub(super) async fn request<T: DeserializeOwned>(
        &self,
        operation: &'static str,
        input: &Value,
    ) -> Result<T, ResolveError> {
        let account = self.search.account;
        let credentials = account.credentials().await;
        let transport = &self.search.transport;
        let request = || self.once(operation, input, &credentials);
        match transport.retry_on_skew(request).await {
            Err(error) if error.kind() == Kind::Credentials => {
                let others = account.renewed(&credentials).await?.ok_or(error)?;
                self.once(operation, input, &others).await
            }
            outcome => outcome,
        }
    }

    async fn once<T: DeserializeOwned>(
        &self,
        operation: &'static str,
        input: &Value,
        credentials: &Credentials,
    ) -> Result<T, ResolveError> {
        let transport = &self.search.transport;
        let now = transport.clock().now();
        let signed = self.signed(operation, input, credentials, now);
        let reply = transport.send(operation, signed?).await?;
        let rest = transport.rest(self.url.as_str()).await?;
        rest.post(operation, "").parse(&reply)
    }

    /// Builds the request and signs it with the timestamp `now`.
    fn signed(
        &self,
        operation: &'static str,
        input: &Value,
        credentials: &Credentials,
        now: SystemTime,
    ) -> Result<Signed, ResolveError> {
        let internal = |cause: &dyn ToString| {
            let error = ResolveError::new(Kind::Internal, NAME, operation);
            error.with("cause", &cause.to_string())
        };
        let body = input.to_string().into_bytes();
        let target = format!("{TARGET}.{operation}");
        let own = [
            (CONTENT_TYPE.as_str(), "application/x-amz-json-1.1"),
            ("x-amz-target", target.as_str()),
        ];
        let identity: Identity = credentials.clone().into();
        let params = SigningParams::builder()
            .identity(&identity)
            .region(self.search.region)
            .name(SERVICE)
            .time(now)
            .settings(SigningSettings::default())
            .build()
            .map_err(|error| internal(&error))?;
        let bytes = SignableBody::Bytes(&body);
        let request = SignableRequest::new("POST", self.url.as_str(), own.into_iter(), bytes);
        let request = request.map_err(|error| internal(&error))?;
        let signed = sign(request, &params.into()).map_err(|error| internal(&error))?;
        let (signed, _signature) = signed.into_parts();
        let mut headers = HeaderMap::new();
        for (name, value) in own.into_iter().chain(signed.headers()) {
            let name = HeaderName::from_bytes(name.as_bytes()).map_err(|error| internal(&error))?;
            let mut value = HeaderValue::from_str(value).map_err(|error| internal(&error))?;
            value.set_sensitive(true);
            headers.insert(name, value);
        }
        let (method, url) = (Method::POST, self.url.clone());
        Ok(Signed {
            method,
            url,
            headers,
            body,
        })
    }
}

/// The configured endpoint: from the query, or else the environment, or else the profile.
fn endpoint(search: &RegionSearch<'_>) -> Option<String> {
    let value = |name| search.transport.lookup().io.environment().value(name);
    let own = search.settings.endpoint.clone();
    own.or_else(|| value("AWS_ENDPOINT_URL_ECS"))
        .or_else(|| search.account.shared.endpoint_url().map(str::to_owned))
}

/// Derives a region's ECS endpoint from its EC2 endpoint. This reuses the EC2 SDK's endpoint rules,
/// which also cover special regions such as China and `GovCloud`.
async fn regional_endpoint(search: &RegionSearch<'_>) -> Result<String, ResolveError> {
    let shared = &search.account.shared;
    let invalid = |cause: &dyn ToString| {
        let error = ResolveError::new(Kind::Internal, NAME, FIND);
        error.with("cause", &cause.to_string())
    };
    let params = Params::builder()
        .region(search.region)
        .use_dual_stack(shared.use_dual_stack().unwrap_or_default())
        .use_fips(shared.use_fips().unwrap_or_default())
        .build()
        .map_err(|error| invalid(&error))?;
    let found = DefaultResolver::new().resolve_endpoint(&params).await;
    let found = found.map_err(|error| invalid(&error))?;
    let is_fips = shared.use_fips().unwrap_or_default();
    match found.url().split_once("://ec2") {
        // Add the `-fips` suffix. In GovCloud, EC2's FIPS endpoint has no suffix, but ECS's does.
        Some((scheme, rest)) if is_fips && !rest.starts_with("-fips") => {
            Ok(format!("{scheme}://{SERVICE}-fips{rest}"))
        }
        Some((scheme, rest)) => Ok(format!("{scheme}://{SERVICE}{rest}")),
        None => Err(invalid(&found.url())),
    }
}
