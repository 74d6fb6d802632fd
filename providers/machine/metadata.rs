//! A client for the instance metadata service of the cloud that this machine runs in.
//!
//! Requests bypass any proxy, because only the machine itself can reach the service. If the service
//! offers session tokens, the client always uses one. If the service identifies itself in a
//! response header, the client checks that header. Addresses, headers and tokens match those of the
//! vendors' own clients as of 2026.

use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Cloud;
use crate::io::Reply;
use crate::{Kind, ResolveError, Rest, Secret};

const ASK: &str = "ask the machine's metadata service";

/// Maximum length of an id or name. Azure and Oracle ids reach 200 characters.
const TEXT_BYTES_MAX: usize = 512;

/// Timeout for one metadata request, including retries.
///
/// The service either responds within milliseconds or is unreachable, so waiting longer does not
/// help. For example, the service is unreachable from containers if its responses have a low IP hop
/// limit. After a timeout, the agent soon repeats the lookup.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The lifetime to request for a metadata session token, in seconds. The token outlasts any lookup.
const TOKEN_SECONDS: &str = "300";

/// The address that most clouds use.
const DEFAULT_ENDPOINT: &str = "http://169.254.169.254";

/// The version of IBM's metadata API.
const IBM_VERSION: &str = "2025-08-26";

/// A token as IBM issues it.
#[derive(Deserialize)]
struct Issued {
    access_token: String,
}

/// How requests to a metadata service are authenticated.
#[derive(Debug, Clone, Copy)]
enum Auth {
    Nothing,
    /// Requests carry a header with this name and value. The metadata service requires the header
    /// to prevent server-side request forgery.
    Header(&'static str, &'static str),
    /// Requests carry a session token. The first field is the path that issues tokens. The second
    /// names the header that sets a new token's lifetime. The third names the header that carries
    /// the token.
    Token(&'static str, &'static str, &'static str),
}

const fn service(cloud: Cloud) -> (&'static str, Auth) {
    match cloud {
        Cloud::Aws => (
            DEFAULT_ENDPOINT,
            Auth::Token(
                "latest/api/token",
                "x-aws-ec2-metadata-token-ttl-seconds",
                "x-aws-ec2-metadata-token",
            ),
        ),
        Cloud::Azure => (DEFAULT_ENDPOINT, Auth::Header("metadata", "true")),
        Cloud::Google => (DEFAULT_ENDPOINT, Auth::Header("metadata-flavor", "Google")),
        Cloud::Oracle => (
            DEFAULT_ENDPOINT,
            Auth::Header("authorization", "Bearer Oracle"),
        ),
        Cloud::Alibaba => (
            "http://100.100.100.200",
            Auth::Token(
                "latest/api/token",
                "x-aliyun-ecs-metadata-token-ttl-seconds",
                "x-aliyun-ecs-metadata-token",
            ),
        ),
        Cloud::Tencent => ("http://metadata.tencentyun.com", Auth::Nothing),
        Cloud::Linode => (
            DEFAULT_ENDPOINT,
            Auth::Token(
                "v1/token",
                "metadata-token-expiry-seconds",
                "metadata-token",
            ),
        ),
        Cloud::Scaleway => ("http://169.254.42.42", Auth::Nothing),
        _ => (DEFAULT_ENDPOINT, Auth::Nothing),
    }
}

/// The metadata service, with its token.
#[derive(Debug, Clone)]
pub(crate) struct Metadata<'a> {
    rest: Rest<'a>,
    cloud: Cloud,
}

impl<'a> Metadata<'a> {
    /// Creates a client, and fetches a session token if needed. This machine must be in `cloud`.
    pub(crate) async fn open(rest: &Rest<'a>, cloud: Cloud) -> Result<Self, ResolveError> {
        let (base, auth) = service(cloud);
        let rest = rest.at(base)?.direct();
        if cloud == Cloud::Ibm {
            let service = Self { rest, cloud };
            let token = service.ibm_token(Method::PUT, "identity/v1/token").await?;
            let rest = service.rest.with_bearer(&token);
            return Ok(Self { rest, cloud });
        }
        let Auth::Token(path, lifetime, header) = auth else {
            return Ok(Self { rest, cloud });
        };
        let asked = rest.clone().within(TIMEOUT);
        let call = asked.call(Method::PUT, ASK, path);
        let reply = call.header(lifetime, TOKEN_SECONDS).send().await;
        let reply = reply.map_err(|error| explain(error, cloud))?;
        let token = Secret::new(String::from_utf8_lossy(&reply.body).trim());
        let rest = rest.with_header(header, &token);
        Ok(Self { rest, cloud })
    }

    /// Requests an access token from IBM's metadata service.
    pub(crate) async fn ibm_token(
        &self,
        method: Method,
        path: &str,
    ) -> Result<Secret, ResolveError> {
        let asked = self.rest.clone().within(TIMEOUT);
        let call = asked.call(method, ASK, path).query("version", IBM_VERSION);
        let call = call.header("metadata-flavor", "ibm").body(&json!({}))?;
        let issued: Issued = call
            .json()
            .await
            .map_err(|error| explain(error, self.cloud))?;
        Ok(Secret::new(issued.access_token))
    }

    /// Fetches this machine's id. Supports AWS, Alibaba, Tencent, IBM, Exoscale and Hetzner.
    pub(crate) async fn id(&self) -> Result<String, ResolveError> {
        match self.cloud {
            Cloud::Ibm => self.ibm_field("/id").await,
            Cloud::Exoscale => self.needed("1.0/meta-data/instance-id").await,
            Cloud::Hetzner => self.needed("hetzner/v1/metadata/instance-id").await,
            _ => self.needed("latest/meta-data/instance-id").await,
        }
    }

    /// Fetches this machine's region. Supports AWS, Alibaba, Tencent and IBM. In Exoscale, returns
    /// the zone instead.
    pub(crate) async fn region(&self) -> Result<String, ResolveError> {
        match self.cloud {
            Cloud::Alibaba => self.needed("latest/meta-data/region-id").await,
            Cloud::Exoscale => self.needed("1.0/meta-data/availability-zone").await,
            Cloud::Ibm => {
                let zone = self.ibm_field("/zone/name").await?;
                let region = zone.rsplit_once('-').map_or(&*zone, |(region, _)| region);
                Ok(region.to_owned())
            }
            _ => self.needed("latest/meta-data/placement/region").await,
        }
    }

    async fn ibm_field(&self, pointer: &str) -> Result<String, ResolveError> {
        let path = format!("metadata/v1/instance?version={IBM_VERSION}");
        let own: Value = self.json(&path).await?;
        let text = own
            .pointer(pointer)
            .and_then(Value::as_str)
            .map(str::to_owned);
        text.ok_or_else(|| self.wrong(&path, "unexpected format"))
    }

    /// Fetches the raw value at `path`; `None` if it does not exist.
    pub(crate) async fn bytes(&self, path: &str) -> Result<Option<Vec<u8>>, ResolveError> {
        let reply = self.ask(path).await?;
        Ok(reply.map(|reply| reply.body))
    }

    /// Fetches a short single-line value, such as an id or name; `None` if it does not exist.
    pub(crate) async fn text(&self, path: &str) -> Result<Option<String>, ResolveError> {
        let Some(reply) = self.ask(path).await? else {
            return Ok(None);
        };
        let text = String::from_utf8(reply.body).unwrap_or_default();
        let text = text.trim();
        let is_text = text.len() <= TEXT_BYTES_MAX && !text.contains(char::is_control);
        if is_text && !text.is_empty() && !text.starts_with('<') {
            return Ok(Some(text.to_owned()));
        }
        Err(self.wrong(path, "no id or name"))
    }

    /// Like [`Self::text`], but a missing value is an error.
    pub(crate) async fn needed(&self, path: &str) -> Result<String, ResolveError> {
        let text = self.text(path).await?;
        text.ok_or_else(|| self.wrong(path, "a required value is missing"))
    }

    /// Fetches and parses the JSON document at `path`.
    pub(crate) async fn json<T: DeserializeOwned>(&self, path: &str) -> Result<T, ResolveError> {
        let reply = self.ask(path).await?;
        let body = reply.map(|reply| reply.body).unwrap_or_default();
        // Discard the parse error, because it could quote credentials.
        serde_json::from_slice(&body).map_err(|_shape| self.wrong(path, "unexpected format"))
    }

    async fn ask(&self, path: &str) -> Result<Option<Reply>, ResolveError> {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let asked = self.rest.clone().within(TIMEOUT);
        let mut call = asked.get(ASK, path);
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            call = call.query(name, value);
        }
        let (_, auth) = service(self.cloud);
        if let Auth::Header(name, value) = auth {
            call = call.header(name, value);
        }
        if self.cloud == Cloud::Linode {
            // Ask for JSON, because this service responds with plain text by default.
            call = call.header("accept", "application/json");
        }
        let reply = call.exchange().await;
        let reply = reply.map_err(|error| explain(error, self.cloud))?;
        let is_google = reply.header("metadata-flavor") == Some("Google");
        if self.cloud == Cloud::Google && !is_google {
            return Err(self.wrong(path, "not from Google's metadata service"));
        }
        if reply.status == 404 {
            return Ok(None);
        }
        call.accept(reply).map(Some)
    }

    fn wrong(&self, path: &str, what: &str) -> ResolveError {
        let error = self.rest.error(Kind::Answer, ASK);
        error.with("path", path).with("reply", what)
    }
}

fn explain(error: ResolveError, cloud: Cloud) -> ResolveError {
    let error = error.with("cloud", cloud.title());
    match cloud {
        Cloud::Aws | Cloud::Alibaba => error.with(
            "hint",
            "from a container the service answers only with a hop limit of 2",
        ),
Cloud::Ibm => error.with("hint", "turn the instance's metadata service on, with the protocol `http`, and give the instance a default trusted profile"),
Cloud::UpCloud => error.with("hint", "turn the server's metadata service on"),
        _ => error,
    }
}
