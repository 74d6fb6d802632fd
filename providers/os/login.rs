//! Logs in to `OpenStack`, and finds the URL of the compute API for a region.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::machine::{self, Cloud};
use crate::{Kind, Lookup, ResolveError, Rest, Secret};

const LOG_IN: &str = "log in to the identity service";

const FIND: &str = "find the compute service";

/// The region to use if the cloud has several and none is given, as in go-discover.
const DEFAULT_REGION: &str = "RegionOne";

const CREDENTIAL: &str = "application_credential_id";
const CREDENTIAL_SECRET: &str = "application_credential_secret";

/// The ways to log in, each with its keys.
const LOGINS: &[&[&str]] = &[
    &[CREDENTIAL, CREDENTIAL_SECRET],
    &["user_name", "username", "password"],
    &["token"],
];

#[derive(Debug, Deserialize)]
struct Issued {
    token: Token,
}

#[derive(Debug, Deserialize)]
struct Token {
    /// The services that the token can access; `None` if the token is not scoped to a project.
    catalog: Option<Vec<Service>>,
    project: Option<Project>,
}

#[derive(Debug, Deserialize)]
struct Project {
    id: Option<String>,
    name: Option<String>,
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
    let (method, proof, secret) = identity(lookup).await?;
    let identity = json!({"methods": [method], method: proof});
    let rest = rest.knowing(&secret);
    // An application credential is tied to one project, and may not name a scope.
    let scope = if method == "application_credential" {
        None
    } else {
        scope(&rest).await?
    };
    let auth = match &scope {
        Some(scope) => json!({"identity": identity, "scope": scope}),
        None => json!({"identity": identity}),
    };
    let call = rest.post(LOG_IN, path).body(&json!({"auth": auth}))?;
    let reply = call.send().await?;
    let issued: Issued = call.parse(&reply)?;
    let token = reply.header("x-subject-token").map(Secret::new);
    let token = token.ok_or_else(|| rest.malformed(LOG_IN, "no token in the header"))?;
    if let Some(project) = issued.token.project.as_ref().filter(|_| scope.is_none()) {
        check_project(lookup, project)?;
    }
    let url = endpoint(lookup, issued.token)?;
    Ok(rest.at(&url)?.with_header("x-auth-token", &token))
}

/// Returns the method of a login request and the method's object, which contains a password or
/// other secret. Also returns the secret separately, so that the caller can redact it from errors.
async fn identity(lookup: Lookup<'_>) -> Result<(&'static str, Value, Secret), ResolveError> {
    let missing = |cause| lookup.error(Kind::Credentials, LOG_IN).with("cause", cause);
    let user = user(lookup);
    let credential_name = lookup
        .io
        .environment()
        .value("OS_APPLICATION_CREDENTIAL_NAME");
    let in_query = |key: &&str| lookup.is_in_query(key);
    let login = match lookup.choose(LOGINS) {
        Some(login) if LOGINS.iter().copied().flatten().any(in_query) => login,
        // No key stands for the name of a credential, or for the id of a user.
        login if login == Some(CREDENTIAL) || credential_name.is_some() => CREDENTIAL,
        _ if user.is_some() => "user_name",
        _ => "token",
    };
    let (method, mut proof, field, secret) = match login {
        CREDENTIAL => {
            let proof = match (lookup.value(CREDENTIAL), credential_name.zip(user)) {
                (Some(id), _) => json!({"id": id}),
                (None, Some((name, user))) => json!({"name": name, "user": user}),
                (None, None) => return Err(missing("no `application_credential_id`")),
            };
            let secret = lookup.needed_secret_of(CREDENTIAL_SECRET, CREDENTIAL);
            ("application_credential", proof, "secret", secret.await?)
        }
        "token" => (
            "token",
            json!({}),
            "id",
            lookup.needed_secret("token").await?,
        ),
        _ => {
            let user = user.ok_or_else(|| missing("no `user_name` or OS_USERNAME"))?;
            let owner = if lookup.is_in_query("username") {
                "username"
            } else {
                "user_name"
            };
            (
                "password",
                user,
                "password",
                lookup.needed_secret_of("password", owner).await?,
            )
        }
    };
    if let Some(fields) = proof.as_object_mut() {
        fields.insert(field.to_owned(), secret.reveal().into());
    }
    if method == "password" {
        proof = json!({"user": proof});
    }
    Ok((method, proof, secret))
}

/// The object that names the user in a login request.
fn user(lookup: Lookup<'_>) -> Option<Value> {
    let variable = |name| lookup.io.environment().value(name);
    let name = lookup.query.value("username").map(str::to_owned);
    if let Some(name) = name.or_else(|| lookup.value("user_name")) {
        return Some(json!({"name": name, "domain": domain(lookup, "OS_USER_DOMAIN")}));
    }
    let id = variable("OS_USER_ID").or_else(|| variable("OS_USERID"))?;
    Some(json!({"id": id}))
}

/// Builds the `scope` object that selects the project in a login request.
async fn scope(rest: &Rest<'_>) -> Result<Option<Value>, ResolveError> {
    let lookup = rest.lookup();
    let key = lookup.choose(&[&["project_id"], &["project_name"]]);
    let (key, value) = if let Some(given) = key.and_then(|key| Some((key, lookup.value(key)?))) {
        given
    } else if let Some(metadata) = machine::inside(rest, Cloud::OpenStack).await? {
        let local: InstanceMetadata = metadata.json("openstack/latest/meta_data.json").await?;
        ("project_id", local.project_id)
    } else {
        return Ok(None);
    };
    machine::searched(lookup, key, &value);
    Ok(Some(if key == "project_id" {
        json!({"project": {"id": value}})
    } else {
        json!({"project": {"name": value, "domain": domain(lookup, "OS_PROJECT_DOMAIN")}})
    }))
}

/// Refuses a login that is tied to another project than the one in the `provider=...` string.
fn check_project(lookup: Lookup<'_>, project: &Project) -> Result<(), ResolveError> {
    for (key, actual) in [("project_id", &project.id), ("project_name", &project.name)] {
        if let Some((wanted, actual)) = lookup.query.value(key).zip(actual.as_deref())
            && wanted != actual
        {
            let cause = format!("the credential belongs to project {actual}, not {wanted}");
            return Err(lookup
                .error(Kind::Credentials, LOG_IN)
                .with("cause", &cause));
        }
    }
    Ok(())
}

/// The domain of a user or project. `prefix` begins the names of the variables for only that one.
fn domain(lookup: Lookup<'_>, prefix: &str) -> Value {
    let key = |name| lookup.query.value(name).map(str::to_owned);
    let variable = |name: &str| lookup.io.environment().value(name);
    let candidates = [
        ("id", key("domain_id")),
        ("name", key("domain_name")),
        ("id", variable(&format!("{prefix}_ID"))),
        ("name", variable(&format!("{prefix}_NAME"))),
        ("id", lookup.value("domain_id")),
        ("name", lookup.value("domain_name")),
        ("id", variable("OS_DEFAULT_DOMAIN")),
    ];
    let found = candidates
        .into_iter()
        .find_map(|(field, value)| Some(json!({field: value?})));
    // OpenStack creates the domain `default` during installation.
    found.unwrap_or_else(|| json!({"id": "default"}))
}

/// Finds the URL of the compute service in the token's catalog. All errors are retried, because the
/// catalog may change.
fn endpoint(lookup: Lookup<'_>, token: Token) -> Result<String, ResolveError> {
    let absent = || lookup.error(Kind::Absent, FIND);
    let Some(catalog) = token.catalog else {
        return Err(absent().with(
            "cause",
            "the token is not scoped to a project; set `project_id`",
        ));
    };
    let services = catalog.into_iter().filter(|one| one.kind == "compute");
    let mut all: Vec<Endpoint> = services.flat_map(|service| service.endpoints).collect();
    let mut variables = ["OS_INTERFACE", "OS_ENDPOINT_TYPE"].into_iter();
    let interface = variables.find_map(|name| lookup.io.environment().value(name));
    let interface = interface
        .as_deref()
        .unwrap_or("public")
        .trim_end_matches("URL");
    all.retain(|one| one.interface == interface || one.interface == "public");
    all.sort_by_key(|one| one.interface != interface);
    let regions: BTreeSet<&str> = all.iter().map(Endpoint::region).collect();
    let given = lookup.value("region");
    let region = match (&given, regions.first()) {
        (Some(region), _) => region,
        (None, Some(only)) if regions.len() == 1 => *only,
        (None, _) => DEFAULT_REGION,
    };
    let Some(found) = all.iter().find(|one| one.region() == region) else {
        let error = absent().with("region", given.as_deref().unwrap_or("not given"));
        return Err(error.with("regions of the cloud", &Vec::from_iter(regions).join(", ")));
    };
    if given.is_some() {
        machine::searched(lookup, "region", region);
    } else {
        lookup
            .io
            .searched(&format!("region {region} (as no `region` is given)"));
    }
    Ok(found.url.clone())
}

impl Endpoint {
    fn region(&self) -> &str {
        self.region_id
            .as_deref()
            .or(self.region.as_deref())
            .unwrap_or_default()
    }
}
