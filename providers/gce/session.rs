//! The authenticated Compute Engine client for one lookup. It renews a rejected token once.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use tokio::sync::Mutex;

use crate::{Call, Kind, Lookup, Reply, ResolveError, Rest, Secret, judge_status};

use super::credentials::Source;
use super::project;
use super::sdk::LOOKUP_SCOPE;

/// The default URL of the API.
const ENDPOINT: &str = "https://compute.googleapis.com";

/// An API client for one project. Clones share the access token.
#[derive(Clone)]
pub(super) struct Session<'a> {
    rest: Rest<'a>,
    source: Arc<Source>,
    token: Arc<Mutex<Token>>,
    project: String,
}

#[derive(Debug)]
struct Token {
    text: Secret,
    is_refreshed: bool,
}

impl<'a> Session<'a> {
    /// Finds credentials, the project and a token.
    pub(super) async fn open(lookup: Lookup<'a>) -> Result<Self, ResolveError> {
        let rest = Rest::open(lookup, ENDPOINT).await?.with_judge(judge);
        let source = Source::find(lookup).await?;
        let project = project::find(&rest, &source).await?;
        let token = Token {
            text: source.token(&rest, LOOKUP_SCOPE).await?,
            is_refreshed: false,
        };
        Ok(Self {
            rest,
            source: Arc::new(source),
            token: Arc::new(Mutex::new(token)),
            project,
        })
    }

    /// The unauthenticated REST client.
    pub(super) const fn rest(&self) -> &Rest<'a> {
        &self.rest
    }

    /// Returns a clone with a shorter timeout. For example, `tenths(9)` allows 90% of the remaining
    /// time.
    pub(super) fn tenths(&self, tenths: u32) -> Self {
        let time = self.rest.left() / 10 * tenths;
        Self {
            rest: self.rest.clone().within(time),
            ..self.clone()
        }
    }

    /// The path of a resource in the project.
    pub(super) fn path(&self, rest: &str) -> String {
        format!(
            "compute/v1/projects/{}/{rest}",
            crate::escape(&self.project)
        )
    }

    /// Sends an API request. If the API rejects the access token, fetches a new token and retries
    /// once. This is needed because the metadata server may issue a token that is about to expire.
    pub(super) async fn request<T: DeserializeOwned>(
        &self,
        call: impl for<'r> Fn(&'r Rest<'r>) -> Call<'r>,
    ) -> Result<T, ResolveError> {
        let token = self.token.lock().await.text.clone();
        match call(&self.rest.clone().with_bearer(&token)).json().await {
            Err(error) if error.kind() == Kind::Credentials => {
                let token = self.renewed(&token).await?.ok_or(error)?;
                call(&self.rest.clone().with_bearer(&token)).json().await
            }
            outcome => outcome,
        }
    }

    /// Returns a replacement for `refused`, the token that the API rejected. A session renews its
    /// token only once, so this returns `None` if `refused` is already the renewed token.
    async fn renewed(&self, refused: &Secret) -> Result<Option<Secret>, ResolveError> {
        let mut token = self.token.lock().await;
        if token.text.reveal() != refused.reveal() {
            return Ok(Some(token.text.clone()));
        }
        if token.is_refreshed {
            return Ok(None);
        }
        token.is_refreshed = true;
        token.text = self.source.token(&self.rest, LOOKUP_SCOPE).await?;
        Ok(Some(token.text.clone()))
    }
}

/// Classifies a response. The API uses status 403 for an exceeded quota, and 400 for a wrong filter
/// (<https://cloud.google.com/compute/docs/troubleshooting/troubleshooting-api-errors>, accessed in
/// 2026).
fn judge(reply: &Reply) -> Option<Kind> {
    let by_status = judge_status(reply)?;
    let reason = reply.field("/error/errors/0/reason").unwrap_or_default();
    match (reply.status, reason.as_str()) {
        (
            403 | 429,
            "rateLimitExceeded" | "userRateLimitExceeded" | "quotaExceeded" | "dailyLimitExceeded",
        ) => Some(Kind::Throttled),
        (400, "invalid" | "invalidParameter") => Some(Kind::Query),
        (404, "notFound") => Some(Kind::Absent),
        _ => Some(by_status),
    }
}
