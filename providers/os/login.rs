//! Logs in to `OpenStack`, and finds the URL of the compute API for a region.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::machine::{self, Cloud};
use crate::{Kind, Lookup, ResolveError, Rest, Secret};

const LOG_IN: &str = "log in to the identity service";

const FIND: &str = "find the compute service";

#[derive(Debug, Deserialize)]
struct Issued {
    token: Token,
}

#[derive(Debug, Deserialize)]
struct Token {
    /// The services that the token can access; `None` if the token is not scoped to a project.
    catalog: Option<Vec<Service>>,
}

#[derive(Debug, Deserialize)]
struct Service {
    #[serde(rename = "type")]
    kind: String,
    endpoints: Vec<Endpoint>,
}

#[derive(Debug, Deserialize)]
struct Endpoint {
    interface: String,
    region: Option<String>,
    region_id: Option<String>,
    url: String,
}

#[derive(Debug, Deserialize)]
struct InstanceMetadata {
    project_id: String,
}

/// Logs in, and returns an authenticated client for the compute service.
pub(super) async fn compute(lookup: Lookup<'_>) -> Result<Rest<'_>, ResolveError> {
    let given = lookup
        .value("auth_url")
        .or_else(|| lookup.value("endpoint"));
    let Some(auth_url) = given else {
        let error = ResolveError::new(Kind::Query, super::NAME, LOG_IN);
        return Err(error.with("cause", "neither `auth_url` nor OS_AUTH_URL is set"));
    };
    let rest = Rest::open(lookup, &auth_url).await?;
    let has_version = rest.base().path().trim_end_matches('/').ends_with("/v3");
    let path = if has_version {
        "auth/tokens"
    } else {
        "v3/auth/tokens"
    };
    let (identity, secret) = identity(&rest).await?;
    let rest = rest.knowing(&secret);
    let auth = match scope(&rest).await? {
        Some(scope) => json!({"identity": identity, "scope": scope}),
        None => json!({"identity": identity}),
    };
    let call = rest.post(LOG_IN, path).body(&json!({"auth": auth}))?;
    let reply = call.send().await?;
    let issued: Issued = call.parse(&reply)?;
    let Some(token) = reply.header("x-subject-token").map(Secret::new) else {
        let error = rest.error(Kind::Answer, LOG_IN);
        return Err(error.with("reply", "no token in the header"));
    };
    let region = lookup.value("region");
    let (url, region) = endpoint(&rest, issued.token, region.as_deref())?;
    match lookup.value("region") {
        Some(_configured) => machine::searched(lookup, "region", &region),
        None => lookup
            .io
            .searched(&format!("region {region} (the cloud's only region)")),
    }
    Ok(rest.at(&url)?.with_header("x-auth-token", &token))
}

/// Builds the `identity` object of a login request. That object contains a password or other
/// secret. Also returns the secret separately, so that the caller can redact it from errors.
async fn identity(rest: &Rest<'_>) -> Result<(Value, Secret), ResolveError> {
    let lookup = rest.lookup();
    if let Some(id) = lookup.value("application_credential_id") {
        let secret = lookup
            .needed_secret("application_credential_secret")
            .await?;
        let credential = json!({"id": id, "secret": secret.reveal()});
        let identity = json!({
            "methods": ["application_credential"],
            "application_credential": credential,
        });
        return Ok((identity, secret));
    }
    let user = lookup
        .value("username")
        .or_else(|| lookup.value("user_name"));
    if let Some(user) = user {
        let secret = lookup.needed_secret("password").await?;
        let domain = domain(lookup, "OS_USER_DOMAIN_NAME");
        let user = json!({"name": user, "domain": domain, "password": secret.reveal()});
        return Ok((
            json!({"methods": ["password"], "password": {"user": user}}),
            secret,
        ));
    }
    let secret = lookup.needed_secret("token").await?;
    let token = json!({"id": secret.reveal()});
    Ok((json!({"methods": ["token"], "token": token}), secret))
}

/// Builds the `scope` object that selects the project in a login request. Returns `None` for an
/// application credential, because such a credential is already tied to one project.
async fn scope(rest: &Rest<'_>) -> Result<Option<Value>, ResolveError> {
    let lookup = rest.lookup();
    if lookup.value("application_credential_id").is_some() {
        return Ok(None);
    }
    let by_id = |id: String| {
        machine::searched(lookup, "project_id", &id);
        Some(json!({"project": {"id": id}}))
    };
    if let Some(id) = lookup.value("project_id") {
        return Ok(by_id(id));
    }
    if let Some(name) = lookup.value("project_name") {
        machine::searched(lookup, "project_name", &name);
        let domain = domain(lookup, "OS_PROJECT_DOMAIN_NAME");
        return Ok(Some(json!({"project": {"name": name, "domain": domain}})));
    }
    let Some(metadata) = machine::inside(rest, Cloud::OpenStack).await? else {
        return Ok(None);
    };
    let own: InstanceMetadata = metadata.json("openstack/latest/meta_data.json").await?;
    Ok(by_id(own.project_id))
}

/// The domain of a user or project.
fn domain(lookup: Lookup<'_>, variable: &str) -> Value {
    let name = lookup.value("domain_name");
    match (lookup.value("domain_id"), name) {
        (Some(id), _) => json!({"id": id}),
        (None, Some(name)) => json!({"name": name}),
        (None, None) => match lookup.io.environment().value(variable) {
            Some(name) => json!({"name": name}),
            // No identity domain is configured. Use `default`, which OpenStack creates during
            // installation.
            None => json!({"id": "default"}),
        },
    }
}

/// Finds the compute service in the token's service catalogue. Returns the compute service's public
/// URL and region.
fn endpoint(
    rest: &Rest<'_>,
    token: Token,
    region: Option<&str>,
) -> Result<(String, String), ResolveError> {
    let Some(catalog) = token.catalog else {
        let error = rest.error(Kind::Query, FIND);
        return Err(error.with(
            "cause",
            "the token is not scoped to a project; set `project_id`",
        ));
    };
    let services = catalog.into_iter().filter(|one| one.kind == "compute");
    let endpoints = services.flat_map(|service| service.endpoints);
    let public = endpoints.filter(|endpoint| endpoint.interface == "public");
    let mut found: Vec<(String, String)> = public
        .map(|endpoint| {
            let region = endpoint.region_id.or(endpoint.region);
            (endpoint.url, region.unwrap_or_default())
        })
        .collect();
    let known: Vec<String> = found.iter().map(|(_, region)| region.clone()).collect();
    found.retain(|(_, found)| region.is_none_or(|wanted| found == wanted));
    match (found.pop(), found.is_empty()) {
        (Some(only), true) => Ok(only),
        _ => Err(rest
            .error(Kind::Query, FIND)
            .with("region", region.unwrap_or("not given"))
            .with("regions of the cloud", &known.join(", "))),
    }
}
