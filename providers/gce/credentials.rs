//! Finds credentials, and gets a token with them.
//!
//! The search order is that of Google's libraries (<https://google.aip.dev/auth/4110>, accessed in
//! 2026). Files are read through [`Io`](crate::Io), so that tests never pick up the machine's real
//! credentials.

use std::path::Path;

use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

use crate::{File, FileError, Kind, Lookup, ResolveError, Rest, Secret};

use super::{NAME, metadata, sdk};

/// Maximum size of a credentials file. A service account key is about 3 KiB.
const FILE_BYTES_MAX: usize = 64 << 10;

/// The credentials file that `gcloud` writes, relative to the home directory.
const GCLOUD_FILE: &str = ".config/gcloud/application_default_credentials.json";

const READ: &str = "read the credentials file";
const REFRESH: &str = "refresh the user's token";

/// The default URL for refreshing a user's token.
const TOKEN_URI: &str = "https://oauth2.googleapis.com/token";

/// Where access tokens come from. `Debug` prints only the variant name, to hide secrets.
pub(super) enum Source {
    /// The metadata server.
    Machine,
    /// A user's credentials, created by `gcloud`.
    User(User),
    /// Credentials that are passed to Google's auth library: a service account key, a workload
    /// identity or an impersonated account.
    Library {
        json: Value,
        project: Option<String>,
    },
}

#[derive(Deserialize)]
pub(super) struct User {
    client_id: String,
    client_secret: String,
    refresh_token: String,
    token_uri: Option<String>,
}

impl Source {
    /// Finds the first of these: the configured file, `gcloud`'s credentials file, the metadata
    /// server.
    pub(super) async fn find(lookup: Lookup<'_>) -> Result<Self, ResolveError> {
        if let Some(path) = lookup.value("credentials_file") {
            let file = open(lookup, &path).await.map_err(|error| match error {
                FileError::Absent { .. } => wrong(&path).with("cause", "there is no such file"),
                error => wrong(&path).with_source(error),
            })?;
            return parse(&path, &file);
        }
        let Some(home) = lookup.io.environment().value("HOME") else {
            return Ok(Self::Machine);
        };
        let path = format!("{}/{GCLOUD_FILE}", home.trim_end_matches('/'));
        // Ignore read errors, because this path is only a default and the user did not ask for it.
        // For example, `HOME` may point to another user's directory.
        let file = open(lookup, &path).await;
        file.map_or(Ok(Self::Machine), |file| parse(&path, &file))
    }

    /// The project id from the credentials file, if it has one.
    pub(super) fn project(&self) -> Option<&str> {
        match self {
            Self::Library { project, .. } => project.as_deref(),
            Self::Machine | Self::User(_) => None,
        }
    }

    /// Fetches a new access token. Only that of a credentials file can be limited to `scope`.
    pub(super) async fn token(
        &self,
        rest: &Rest<'_>,
        scope: &'static str,
    ) -> Result<Secret, ResolveError> {
        match self {
            Self::Machine => metadata::token(rest).await,
            Self::User(user) => refresh(user, rest).await,
            Self::Library { json, .. } => {
                sdk::token(json.clone(), scope, rest.lookup().limits.deadline).await
            }
        }
    }
}

fn wrong(path: &str) -> ResolveError {
    ResolveError::new(Kind::Credentials, NAME, READ).with("file", path)
}

async fn open(lookup: Lookup<'_>, path: &str) -> Result<File, FileError> {
    let files = lookup.io.files();
    files.read(Path::new(path), FILE_BYTES_MAX).await
}

/// Parses a credentials file.
fn parse(path: &str, file: &File) -> Result<Source, ResolveError> {
    let text = crate::decode_text(&file.bytes);
    let text = text.map_err(|why| wrong(path).with("cause", &format!("it {why}")))?;
    // Report only the line number, because the parse error could quote secrets from the file.
    let json: Value = serde_json::from_str(&text).map_err(|error| {
        wrong(path).with("cause", &format!("invalid JSON at line {}", error.line()))
    })?;
    let text = |name: &str| json.get(name).and_then(Value::as_str).map(str::to_owned);
    let source = match text("type").as_deref() {
        Some("authorized_user") => {
            let user = User::deserialize(&json);
            Source::User(user.map_err(|_shows_values| {
                wrong(path).with("cause", "it lacks the client or the refresh token")
            })?)
        }
        Some("service_account" | "external_account" | "impersonated_service_account") => {
            let project = text("project_id");
            Source::Library { json, project }
        }
        Some(other) => {
            let cause = format!("credentials of the type `{other}` are not supported");
            return Err(wrong(path).with("cause", &cause));
        }
        None => return Err(wrong(path).with("cause", "it has no `type`")),
    };
    Ok(source)
}

/// Refreshes a user's token (RFC 6749, section 6).
async fn refresh(user: &User, rest: &Rest<'_>) -> Result<Secret, ResolveError> {
    let error = |kind| rest.error(kind, REFRESH);
    let uri = user.token_uri.as_deref().unwrap_or(TOKEN_URI);
    let uri = Url::parse(uri).map_err(|_no_url| {
        error(Kind::Credentials).with("cause", "`token_uri` in the file is not a URL")
    })?;
    let server = rest
        .at(&uri.origin().ascii_serialization())?
        .knowing(&Secret::new(&user.client_secret))
        .knowing(&Secret::new(&user.refresh_token));
    let form = [
        ("grant_type", "refresh_token"),
        ("client_id", &user.client_id),
        ("client_secret", &user.client_secret),
        ("refresh_token", &user.refresh_token),
    ];
    let call = server.post(REFRESH, uri.path()).form(&form);
    let reply = call.exchange().await?;
    if matches!(reply.status, 400 | 401) {
        let cause = "the refresh token was rejected; log in again";
        return Err(error(Kind::Credentials).with("cause", cause));
    }
    let token = reply.access_token().filter(|_| reply.status == 200);
    token.ok_or_else(|| {
        error(Kind::Answer)
            .with("status", &reply.status.to_string())
            .with("reply", "no token")
    })
}
