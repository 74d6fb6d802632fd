//! A client for the instance metadata service of the cloud that this machine runs in.
//!
//! Requests bypass any proxy, because only the machine itself can reach the service. If the service
//! offers session tokens, the client uses one. If the service identifies itself in a
//! response header, the client checks that header. Addresses, variables and tokens match those of the
//! vendors' own clients as of 2026.

use std::sync::OnceLock;
use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Cloud;
use super::endpoints::{Auth, ipv6_url, is_token_optional, metadata_url, service};
use crate::io::Reply;
use crate::{Kind, ResolveError, Rest, Secret};

const OPERATION: &str = "ask the machine's metadata service";

/// Maximum length of an id or name. Azure and Oracle ids reach 200 characters.
const TEXT_BYTES_MAX: usize = 512;

/// Timeout for one metadata request, including retries.
///
/// The service either responds within milliseconds or is unreachable, so waiting longer does not
/// help. For example, the service is unreachable from containers if its responses have a low IP hop
/// limit. After a timeout, the agent soon repeats the lookup.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the first try of each address, if the service has an IPv4 and an IPv6 address. It is
/// also how long the AWS SDK waits for a session token.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The lifetime to request for a metadata session token, in seconds. The token outlasts any lookup.
const TOKEN_SECONDS: &str = "300";

/// The version of IBM's metadata API.
const IBM_VERSION: &str = "2025-08-26";

/// What Azure's service reports about this machine.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AzureMachine {
    pub az_environment: Option<String>,
    pub resource_id: String,
    pub subscription_id: String,
    pub resource_group_name: String,
    pub vm_scale_set_name: Option<String>,
    pub tags_list: Option<Vec<AzureTag>>,
}

#[derive(Debug, Deserialize)]
pub struct AzureTag {
    pub name: String,
    pub value: String,
}

/// The metadata service, with its token.
#[derive(Debug, Clone)]
pub struct Metadata<'a> {
    rest: Rest<'a>,
    /// The client for the service's IPv6 address, if it has one and no variable names an address.
    ipv6: Option<Rest<'a>>,
    /// Whether it was `ipv6` that responded first.
    uses_ipv6: OnceLock<bool>,
    cloud: Cloud,
}

impl<'a> Metadata<'a> {
    /// Creates a client, and fetches a session token if needed. This machine must be in `cloud`.
    pub async fn open(rest: &Rest<'a>, cloud: Cloud) -> Result<Self, ResolveError> {
        let io = rest.lookup().io;
        let (url, (default, auth)) = (metadata_url(io, cloud), service(cloud));
        let client = |url: &str| rest.at(url).map(Rest::direct);
        let ipv6 = ipv6_url(cloud).filter(|_| url == default);
        let mut this = Self {
            rest: client(&url)?,
            ipv6: ipv6.map(client).transpose()?,
            uses_ipv6: OnceLock::new(),
            cloud,
        };
        if cloud == Cloud::Ibm {
            let token = this.ibm_token(Method::PUT, "identity/v1/token").await?;
            this.rest = this.rest.with_bearer(&token);
        }
        let Auth::Token(path, lifetime, header) = auth else {
            return Ok(this);
        };
        let is_optional = is_token_optional(io, cloud);
        let lifetime = Some((lifetime, TOKEN_SECONDS));
        let reply = this
            .exchange(Method::PUT, path, lifetime, !is_optional)
            .await;
        match reply.and_then(|reply| this.accept(reply)) {
            Ok(reply) => {
                let token = Secret::new(String::from_utf8_lossy(&reply.body).trim());
                this.rest = this.rest.with_header(header, &token);
                this.ipv6 = this.ipv6.map(|rest| rest.with_header(header, &token));
            }
            Err(_no_token) if is_optional => {}
            Err(error) => return Err(error),
        }
        Ok(this)
    }

    /// Sends a request. Until the service has responded once, tries both of its addresses briefly.
    /// If `is_needed`, the last try gets the full timeout.
    async fn exchange(
        &self,
        method: Method,
        target: &str,
        header: Option<(&'static str, &str)>,
        is_needed: bool,
    ) -> Result<Reply, ResolveError> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let send = |is_ipv6: bool, time| {
            let rest = self.ipv6.as_ref().filter(|_| is_ipv6).unwrap_or(&self.rest);
            let (rest, method) = (rest.clone().within(time), method.clone());
            async move {
                let mut call = rest.call(method, OPERATION, path);
                for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
                    call = call.query(name, value);
                }
                if let Some((name, value)) = header {
                    call = call.header(name, value);
                }
                let reply = call
                    .exchange()
                    .await
                    .map_err(|error| explain(error, self.cloud))?;
                self.uses_ipv6.get_or_init(|| is_ipv6);
                Ok(reply)
            }
        };
        if self.ipv6.is_some() && self.uses_ipv6.get().is_none() {
            let first = match send(false, PROBE_TIMEOUT).await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            match send(true, PROBE_TIMEOUT).await {
                Ok(reply) => return Ok(reply),
                Err(_) if !is_needed => return Err(first),
                Err(_) => {}
            }
        }
        let time = if is_needed { TIMEOUT } else { PROBE_TIMEOUT };
        send(self.uses_ipv6.get() == Some(&true), time).await
    }

    fn accept(&self, reply: Reply) -> Result<Reply, ResolveError> {
        let accepted = self.rest.get(OPERATION, "").accept(reply);
        accepted.map_err(|error| explain(error, self.cloud))
    }

    /// Requests an access token from IBM's metadata service.
    pub async fn ibm_token(&self, method: Method, path: &str) -> Result<Secret, ResolveError> {
        let asked = self.rest.clone().within(TIMEOUT);
        let call = asked
            .call(method, OPERATION, path)
            .query("version", IBM_VERSION);
        let call = call.header("metadata-flavor", "ibm").body(&json!({}))?;
        let token = call.access_token().await;
        token.map_err(|error| explain(error, self.cloud))
    }

    /// Fetches this machine's id. Supports AWS, Alibaba, Tencent, IBM, Exoscale and Hetzner.
    pub async fn id(&self) -> Result<String, ResolveError> {
        match self.cloud {
            Cloud::Ibm => self.ibm_field("/id").await,
            Cloud::Exoscale => self.needed("1.0/meta-data/instance-id").await,
            Cloud::Hetzner => self.needed("hetzner/v1/metadata/instance-id").await,
            _ => self.needed("latest/meta-data/instance-id").await,
        }
    }

    /// Fetches this machine's region. Supports AWS, Alibaba, Tencent and IBM. In Exoscale, returns
    /// the zone instead.
    pub async fn region(&self) -> Result<String, ResolveError> {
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
        let local: Value = self.json(&path).await?;
        let text = local
            .pointer(pointer)
            .and_then(Value::as_str)
            .map(str::to_owned);
        text.ok_or_else(|| self.malformed(&path, "unexpected format"))
    }

    /// Fetches Azure's description of this machine.
    pub async fn azure_machine(&self) -> Result<AzureMachine, ResolveError> {
        let path = "metadata/instance/compute?api-version=2021-08-01";
        self.json(path).await
    }

    /// Fetches the raw value at `path`; `None` if it does not exist.
    pub async fn bytes(&self, path: &str) -> Result<Option<Vec<u8>>, ResolveError> {
        let reply = self.request(path).await?;
        Ok(reply.map(|reply| reply.body))
    }

    /// Fetches a short single-line value, such as an id or name; `None` if it does not exist.
    pub async fn text(&self, path: &str) -> Result<Option<String>, ResolveError> {
        let Some(reply) = self.request(path).await? else {
            return Ok(None);
        };
        let text = String::from_utf8(reply.body).unwrap_or_default();
        let text = text.trim();
        let is_text = text.len() <= TEXT_BYTES_MAX && !text.contains(char::is_control);
        if is_text && !text.is_empty() && !text.starts_with('<') {
            return Ok(Some(text.to_owned()));
        }
        Err(self.malformed(path, "no id or name"))
    }

    /// Like [`Self::text`], but a missing value is an error.
    pub async fn needed(&self, path: &str) -> Result<String, ResolveError> {
        let text = self.text(path).await?;
        text.ok_or_else(|| self.malformed(path, "a required value is missing"))
    }

    /// Fetches and parses the JSON document at `path`.
    pub async fn json<T: DeserializeOwned>(&self, path: &str) -> Result<T, ResolveError> {
        let reply = self.request(path).await?;
        let body = reply.map_or_default(|reply| reply.body);
        // Discard the parse error, because it could quote credentials.
        serde_json::from_slice(&body).map_err(|_shape| self.malformed(path, "unexpected format"))
    }

    /// Fetches the JSON document at `path`, if it exists, with the present time. That time is the
    /// service's if it tells, because this machine's clock may be wrong.
    pub async fn dated<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<(T, std::time::SystemTime)>, ResolveError> {
        let Some(reply) = self.request(path).await? else {
            return Ok(None);
        };
        let date = reply.header("date").map(httpdate::parse_http_date);
        let now = date.and_then(Result::ok);
        let now = now.unwrap_or_else(|| self.rest.lookup().io.clock().now());
        let parsed = serde_json::from_slice(&reply.body);
        let parsed = parsed.map_err(|_shape| self.malformed(path, "unexpected format"))?;
        Ok(Some((parsed, now)))
    }

    async fn request(&self, path: &str) -> Result<Option<Reply>, ResolveError> {
        let header = match service(self.cloud).1 {
            Auth::Header(name, value) => Some((name, value)),
            // Ask for JSON, because this service responds with plain text by default.
            _ if self.cloud == Cloud::Linode => Some(("accept", "application/json")),
            _ => None,
        };
        let reply = self.exchange(Method::GET, path, header, true).await?;
        let is_google = reply.header("metadata-flavor") == Some("Google");
        if self.cloud == Cloud::Google && !is_google {
            return Err(self.malformed(path, "not from Google's metadata service"));
        }
        if reply.status == 404 {
            return Ok(None);
        }
        self.accept(reply).map(Some)
    }

    pub fn malformed(&self, path: &str, what: &str) -> ResolveError {
        let error = self.rest.error(Kind::Answer, OPERATION);
        error.with("path", path).with("reply", what)
    }
}

fn explain(error: ResolveError, cloud: Cloud) -> ResolveError {
    let error = error.with("cloud", cloud.title());
    let error = match (cloud, error.kind()) {
        (Cloud::Aws, Kind::Timeout | Kind::Unavailable | Kind::Denied) => error.with_remedy(
            "Let the agent reach the metadata service: `aws ec2 modify-instance-metadata-options \
             --instance-id ID --http-endpoint enabled`, and for a container \
             `--http-put-response-hop-limit 2`.",
        ),
        (_, Kind::Timeout | Kind::Unavailable) => {
            error.with_remedy("Let the agent reach this machine's metadata service.")
        }
        _ => error,
    };
    match cloud {
        Cloud::Aws | Cloud::Alibaba => error.with(
            "hint",
            "from a container the service answers only with a hop limit of 2",
        ),
        Cloud::Ibm => error.with(
            "hint",
            "turn the instance's metadata service on, with the protocol `http`, and give the instance a default trusted profile",
        ),
        Cloud::UpCloud => error.with("hint", "turn the server's metadata service on"),
        _ => error,
    }
}
