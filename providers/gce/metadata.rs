//! Reads this machine's project id and service account token from the GCE metadata server.
//!
//! Protocol: <https://cloud.google.com/compute/docs/metadata/querying-metadata>, accessed in 2026.
//! Requests do not use a proxy. A response is accepted only with Google's identifying header,
//! because captive portals respond to requests for every host.

use crate::common::machine::GOOGLE_VARIABLE;
use crate::{Kind, Reply, ResolveError, Rest, Secret};

use super::keys::PROJECT_CHARS_MAX;

/// The server's name within Google's cloud.
const HOST: &str = "metadata.google.internal";

/// Metadata requests get a third of the lookup timeout, because they may hang outside Google Cloud.
const TIMEOUT_DIVISOR: u32 = 3;

const PROJECT: &str = "ask the metadata server for the project";
const TOKEN: &str = "ask the metadata server for a token";

/// The project of the machine.
pub(super) async fn project(rest: &Rest<'_>) -> Result<String, ResolveError> {
    let reply = request(rest, PROJECT, "computeMetadata/v1/project/project-id").await?;
    let text = String::from_utf8(reply.body).unwrap_or_default();
    let project = text.trim();
    let is_letter = |c: char| c.is_ascii_alphanumeric() || "-.:".contains(c);
    if project.is_empty() || project.len() > PROJECT_CHARS_MAX || !project.chars().all(is_letter) {
        return Err(rest.malformed(PROJECT, "no project id"));
    }
    Ok(project.to_owned())
}

/// A token of the machine's own service account.
pub(super) async fn token(rest: &Rest<'_>) -> Result<Secret, ResolveError> {
    let path = "computeMetadata/v1/instance/service-accounts/default/token";
    let reply = request(rest, TOKEN, path).await?;
    let token = reply.access_token();
    token.ok_or_else(|| rest.malformed(TOKEN, "no token"))
}

async fn request(
    rest: &Rest<'_>,
    operation: &'static str,
    path: &str,
) -> Result<Reply, ResolveError> {
    let lookup = rest.lookup();
    let host = lookup.io.environment().value(GOOGLE_VARIABLE);
    let host = host.unwrap_or_else(|| HOST.to_owned());
    let server = rest.at(&format!("http://{host}"))?.direct();
    let server = server.within(lookup.limits.deadline / TIMEOUT_DIVISOR);
    let call = server
        .get(operation, path)
        .header("metadata-flavor", "Google");
    let reply = call.exchange().await.map_err(|error| {
        error.with(
            "hint",
            "outside Google Cloud set `credentials_file` and `project_name`",
        )
    })?;
    let error = |kind| rest.error(kind, operation);
    let is_google = reply.header("metadata-flavor") == Some("Google");
    match reply.status {
        200 if is_google => Ok(reply),
        404 if is_google => {
            Err(error(Kind::Credentials)
                .with("cause", "the machine has no default service account"))
        }
        401 | 403 => Err(error(Kind::Credentials).with("status", &reply.status.to_string())),
        status => Err(error(Kind::Answer)
            .with("status", &status.to_string())
            .with("reply", "not from a metadata server")),
    }
}
