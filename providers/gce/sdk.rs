//! Fetches access tokens with Google's auth library, for service accounts, workload identities and
//! impersonation.
//!
//! The library spawns a background task to refresh each token, and propagates that task's panics.
//! Each call therefore runs on a temporary tokio runtime, and dropping the runtime stops the task.
//! The library also needs a process-wide rustls crypto provider. This module installs a crypto
//! provider if the process has none.

use std::time::Duration;

use google_cloud_auth::build_errors::Error as BuildError;
use google_cloud_auth::credentials::{
    AccessTokenCredentials, external_account, impersonated, service_account,
};
use serde_json::Value;

use crate::common::error::chain;
use crate::{Kind, ResolveError, Secret};

use super::NAME;

/// The OAuth scope of a lookup. It is read-only, because a lookup changes nothing.
pub(super) const LOOKUP_SCOPE: &str = "https://www.googleapis.com/auth/compute.readonly";
pub(super) const STORAGE_SCOPE: &str = "https://www.googleapis.com/auth/devstorage.read_write";

const OPERATION: &str = "get an access token";

/// Fetches an access token. `json` is the content of a credentials file.
pub(super) async fn token(
    json: Value,
    scope: &'static str,
    deadline: Duration,
) -> Result<Secret, ResolveError> {
    // Install the process-wide crypto provider that Google's auth library needs. An error only
    // means that a crypto provider is already installed.
    drop(crate::common::cryptography().install_default());
    let work = tokio::task::spawn_blocking(move || fetch_blocking(json, scope, deadline));
    work.await.unwrap_or_else(|_panicked| {
        Err(error(Kind::Internal).with("cause", "Google's library panicked"))
    })
}

const fn error(kind: Kind) -> ResolveError {
    ResolveError::new(kind, NAME, OPERATION)
}

fn fetch_blocking(
    json: Value,
    scope: &'static str,
    deadline: Duration,
) -> Result<Secret, ResolveError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|failed| error(Kind::Internal).with_source(failed))?;
    runtime.block_on(async {
        let outcome = tokio::time::timeout(deadline, fetch(json, scope)).await;
        outcome.unwrap_or_else(|_elapsed| Err(error(Kind::Timeout)))
    })
}

async fn fetch(json: Value, scope: &str) -> Result<Secret, ResolveError> {
    let credentials = build(json, scope)
        .map_err(|failed| error(Kind::Credentials).with("cause", &chain(&failed)))?;
    let token = credentials.access_token().await.map_err(|failed| {
        let kind = if failed.is_transient() {
            Kind::Unavailable
        } else {
            Kind::Credentials
        };
        error(kind).with("cause", &chain(&failed))
    })?;
    Ok(Secret::new(token.token))
}

fn build(json: Value, scope: &str) -> Result<AccessTokenCredentials, BuildError> {
    match json.get("type").and_then(Value::as_str) {
        Some("external_account") => external_account::Builder::new(json)
            .with_scopes([scope])
            .build_access_token_credentials(),
        Some("impersonated_service_account") => impersonated::Builder::new(json)
            .with_scopes([scope])
            .build_access_token_credentials(),
        _ => service_account::Builder::new(json)
            .with_access_specifier(service_account::AccessSpecifier::from_scopes([scope]))
            .build_access_token_credentials(),
    }
}
