//! Fetches managed identity tokens on Azure VMs, in hosted services such as App Service, and on
//! Azure Arc servers.
//!
//! Protocols:
//! <https://learn.microsoft.com/entra/identity/managed-identities-azure-resources/how-to-use-vm-token>,
//! <https://learn.microsoft.com/azure/app-service/overview-managed-identity> and
//! <https://learn.microsoft.com/azure/azure-arc/servers/managed-identity-authentication>, accessed
//! in 2026. The platform is detected from the same environment variables as in Microsoft's
//! libraries.

use std::path::Path;

use reqwest::Url;

use crate::common::machine;
use crate::{Call, FileError, Kind, Reply, ResolveError, Rest, Secret, judge_status};

use super::keys::Cloud;

const GET_TOKEN: &str = "get a managed identity token";

/// Metadata requests get a third of the lookup timeout, because they hang outside Azure.
pub(super) const TIMEOUT_DIVISOR: u32 = 3;

/// Path of the Azure Arc agent. If the file exists, Arc manages this server.
const ARC_PROGRAM: &str = "/opt/azcmagent/bin/himds";

/// The default address of Azure Arc's local token service.
const ARC_ENDPOINT: &str = "http://127.0.0.1:40342/metadata/identity/oauth2/token";

/// The directory that an Azure Arc key file must be in. An HTTP response names the file, so without
/// this restriction a forged response could request any local file.
const ARC_KEYS: &str = "/var/opt/azcmagent/tokens";

/// Maximum size of an Azure Arc key file, as in Microsoft's libraries.
const ARC_KEY_BYTES_MAX: usize = 4 << 10;

/// The local service that issues managed identity tokens.
#[derive(Debug)]
enum Service {
    /// The metadata service of a machine in Azure.
    Machine(Url),
    /// A hosted platform such as App Service. Holds the token URL and the secret from the
    /// `IDENTITY_HEADER` environment variable.
    Hosted(Url, Secret),
    /// Azure Arc on a server outside Azure.
    Arc(Url),
}

/// Fetches an access token for the managed identity of the Azure VM or service that this program
/// runs on.
pub(super) async fn token(
    rest: &Rest<'_>,
    cloud: Cloud,
    client: Option<&str>,
) -> Result<Secret, ResolveError> {
    let service = service(rest).await?;
    let resource = format!("{}/", cloud.manager);
    let token = match request(rest, &service, &resource, client).await {
        // Retry without the client id, because go-discover would ignore it. The id might not name a
        // managed identity at all: the user may have set an application's id but no secret.
        Err(error) if error.kind() == Kind::Credentials && client.is_some() => {
            request(rest, &service, &resource, None).await
        }
        outcome => outcome,
    };
    token.map_err(|error| {
        let hint = "outside Azure set `tenant_id`, `client_id` and `secret_access_key`";
        let error = error.with("hint", hint);
        if error.kind() != Kind::Credentials {
            return error;
        }
        error.with_remedy(
            "Give this machine a managed identity. If it has several, choose one with `client_id`.",
        )
    })
}

async fn service(rest: &Rest<'_>) -> Result<Service, ResolveError> {
    let variable = |name: &str| rest.lookup().io.environment().value(name);
    let url = |name: &str, text: &str| {
        Url::parse(text).map_err(|_no_url| {
            let cause = format!("{name} is not a URL");
            rest.error(Kind::Credentials, GET_TOKEN)
                .with("cause", &cause)
        })
    };
    let unsupported = |what: &str| {
        let cause = format!("managed identities of {what} are not supported");
        rest.error(Kind::Credentials, GET_TOKEN)
            .with("cause", &cause)
    };
    let endpoint = variable("IDENTITY_ENDPOINT");
    if let Some((text, proof)) = endpoint.clone().zip(variable("IDENTITY_HEADER")) {
        if variable("IDENTITY_SERVER_THUMBPRINT").is_some() {
            return Err(unsupported("Service Fabric"));
        }
        let url = url("IDENTITY_ENDPOINT", &text)?;
        return Ok(Service::Hosted(url, Secret::new(proof)));
    }
    if variable("MSI_ENDPOINT").is_some() {
        return Err(unsupported("Azure Machine Learning and Cloud Shell"));
    }
    let is_configured = endpoint.is_some() && variable("IMDS_ENDPOINT").is_some();
    if is_configured || has_arc(rest).await {
        let text = endpoint.filter(|_| is_configured);
        let text = text.as_deref().unwrap_or(ARC_ENDPOINT);
        return Ok(Service::Arc(url("IDENTITY_ENDPOINT", text)?));
    }
    let host = machine::metadata_url(rest.lookup().io, machine::Cloud::Azure);
    let text = format!(
        "{}/metadata/identity/oauth2/token",
        host.trim_end_matches('/')
    );
    Ok(Service::Machine(url(machine::AZURE_VARIABLE, &text)?))
}

/// Whether the Azure Arc agent is installed.
async fn has_arc(rest: &Rest<'_>) -> bool {
    let files = rest.lookup().io.files();
    let found = files.read(Path::new(ARC_PROGRAM), 0).await;
    matches!(found, Ok(_) | Err(FileError::TooLarge { .. }))
}

async fn request(
    rest: &Rest<'_>,
    service: &Service,
    resource: &str,
    client: Option<&str>,
) -> Result<Secret, ResolveError> {
    let (url, version) = match service {
        Service::Machine(url) => (url, "2018-02-01"),
        Service::Hosted(url, _) => (url, "2019-08-01"),
        Service::Arc(url) => (url, "2020-06-01"),
    };
    let mut query = vec![("api-version", version), ("resource", resource)];
    // Omit the client id on Azure Arc. The id selects a user-assigned identity, and Arc supports
    // only the system-assigned one.
    let client = client.filter(|_| !matches!(service, Service::Arc(_)));
    query.extend(client.map(|client| ("client_id", client)));
    let server = rest.at(&url.origin().ascii_serialization())?.direct();
    let server = server
        .within(rest.lookup().limits.deadline / TIMEOUT_DIVISOR)
        .with_judge(classify);
    let server = match service {
        Service::Machine(_) => server,
        Service::Hosted(_, proof) => server.with_header("x-identity-header", proof),
        Service::Arc(_) => {
            let refusal = call(&server, url, &query).exchange().await?;
            let key = arc_key(rest, &refusal).await?;
            server.with_header("authorization", &key)
        }
    };
    call(&server, url, &query).access_token().await
}

fn call<'r>(server: &'r Rest<'_>, url: &Url, query: &[(&str, &str)]) -> Call<'r> {
    let call = server.get(GET_TOKEN, url.path()).header("metadata", "true");
    let add = |call: Call<'r>, (name, value): &(&str, &str)| call.query(name, value);
    query.iter().fold(call, add)
}

/// Builds the `Authorization` value for Azure Arc. Arc rejects the first request with a challenge
/// that names a key file, which only privileged users can read.
async fn arc_key(rest: &Rest<'_>, refusal: &Reply) -> Result<Secret, ResolveError> {
    let challenge = refusal.header("www-authenticate").unwrap_or_default();
    let path = challenge
        .split_once("realm=")
        .map(|(_, path)| Path::new(path));
    let is_key = |path: &&Path| {
        path.parent() == Some(Path::new(ARC_KEYS)) && path.extension() == Some("key".as_ref())
    };
    let Some(path) = path.filter(is_key) else {
        let error = rest.error(Kind::Answer, GET_TOKEN);
        return Err(error
            .with("status", &refusal.status.to_string())
            .with("reply", "no Azure Arc key file in the challenge"));
    };
    let file = rest.lookup().io.files().read(path, ARC_KEY_BYTES_MAX).await;
    let file = file.map_err(|failed| {
        let error = rest.error(Kind::Credentials, GET_TOKEN);
        let cause = "only members of the group `himds` can read Azure Arc keys";
        error.with("cause", cause).with_source(failed)
    })?;
    let key = String::from_utf8(file.bytes).unwrap_or_default();
    Ok(Secret::new(format!("Basic {}", key.trim())))
}

/// Maps a response from Azure's managed identity service to an error kind. The service returns 404
/// or 410 while it is starting. It returns 400 if the identity does not exist.
fn classify(reply: &Reply) -> Option<Kind> {
    match reply.status {
        400 | 401 | 403 => Some(Kind::Credentials),
        404 | 410 => Some(Kind::Unavailable),
        _ => judge_status(reply),
    }
}
