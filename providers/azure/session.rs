//! The authenticated client for all Resource Manager requests in a lookup, including requests built
//! by the Azure SDK.
//!
//! The client owns a clone of the lookup's [`Io`](crate::Io), because the SDK requires a `'static`
//! transport. All requests share one token, which is renewed once if it is rejected.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::Url;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;

use crate::common::provider::OwnedLookup;
use crate::{Kind, Lookup, Reply, ResolveError, Rest, Secret, code, judge_status};

use super::keys::Cloud;
use super::login;

/// A client for one Azure cloud, valid until the lookup's deadline. Clones share the token.
#[derive(Debug, Clone)]
pub(super) struct Session {
    inputs: OwnedLookup,
    cloud: Cloud,
    cache: Arc<TokenCache>,
    /// This client's deadline, which may be earlier than that of the whole lookup.
    until: Duration,
}

#[derive(Debug, Default)]
struct TokenCache {
    token: Mutex<Option<Secret>>,
    is_renewed: AtomicBool,
}

impl Session {
    pub(super) fn open(lookup: Lookup<'_>, cloud: Cloud) -> Self {
        Self {
            inputs: lookup.into(),
            cloud,
            cache: Arc::default(),
            until: lookup.io.clock().elapsed() + lookup.limits.deadline,
        }
    }

    /// Returns a clone with a fraction of the remaining time. For example, `share(2)` gets half.
    pub(super) fn share(&self, of: u32) -> Self {
        self.within(self.left() / of.max(1))
    }

    /// Returns a clone whose timeout is 90% of the remaining time. A slow request then reports a
    /// specific error before the whole lookup times out.
    pub(super) fn with_margin(&self) -> Self {
        self.within(self.left() / 10 * 9)
    }

    fn left(&self) -> Duration {
        self.until.saturating_sub(self.inputs.io.clock().elapsed())
    }

    fn within(&self, time: Duration) -> Self {
        Self {
            until: self.inputs.io.clock().elapsed() + time,
            ..self.clone()
        }
    }

    /// Returns an unauthenticated REST client for Resource Manager.
    pub(super) async fn rest(&self) -> Result<Rest<'_>, ResolveError> {
        let lookup = self.inputs.lookup();
        let left = self.left();
        let rest = Rest::open(lookup, self.cloud.manager).await?;
        Ok(rest.within(left).with_judge(classify))
    }

    /// See [`crate::Io::searched`].
    pub(super) fn searched(&self, place: &str) {
        self.inputs.io.searched(place);
    }

    /// Keeps the first remedy, in case the lookup finds too little.
    pub(super) fn advise(&self, remedy: &str) {
        let notes = self.inputs.io.notes();
        if notes.remedy().is_none() {
            notes.set_remedy(remedy);
        }
    }

    /// Requests a token, unless one was fetched already.
    pub(super) async fn log_in(&self) -> Result<(), ResolveError> {
        self.token(None).await.map(drop)
    }

    /// Returns an access token, from the cache if possible. If the API has just rejected a token,
    /// pass it as `refused` so that it is not reused.
    async fn token(&self, refused: Option<&Secret>) -> Result<Secret, ResolveError> {
        let mut kept = self.cache.token.lock().await;
        let is_good = |kept: &&Secret| refused.is_none_or(|bad| bad.reveal() != kept.reveal());
        if let Some(token) = kept.as_ref().filter(is_good) {
            return Ok(token.clone());
        }
        let token = login::token(&self.rest().await?, self.cloud).await?;
        *kept = Some(token.clone());
        Ok(token)
    }

    /// Builds the URL for the resource at `path`, requesting API version `version`.
    pub(super) async fn url(&self, path: &str, version: &str) -> Result<Url, ResolveError> {
        let rest = self.rest().await?;
        let call = rest.get("find the endpoint", path);
        Ok(call.query("api-version", version).url().clone())
    }

    /// Sends a request, and parses the response as JSON.
    pub(super) async fn json<T: DeserializeOwned>(
        &self,
        operation: &'static str,
        url: &Url,
    ) -> Result<T, ResolveError> {
        let rest = self.rest().await?;
        let reply = self.get(operation, url).await?;
        rest.get(operation, "").parse(&reply)
    }

    /// Like [`Session::json`], but lookups reuse a valid response for `time`, as long as they pass
    /// the same `circumstances`.
    pub(super) async fn remembered<T: DeserializeOwned>(
        &self,
        operation: &'static str,
        url: &Url,
        circumstances: &str,
        time: Duration,
    ) -> Result<T, ResolveError> {
        let key = format!("{url} {circumstances}");
        let now = self.inputs.io.clock().elapsed();
        let rest = self.rest().await?;
        if let Some(reply) = self.inputs.io.memory.get(&key, now) {
            return rest.get(operation, "").parse(&reply);
        }
        let reply = self.get(operation, url).await?;
        let parsed = rest.get(operation, "").parse(&reply)?;
        self.inputs.io.memory.keep(key, reply, now + time);
        Ok(parsed)
    }

    /// Sends a GET request to a URL on the API's server, and returns a successful response.
    pub(super) async fn get(
        &self,
        operation: &'static str,
        url: &Url,
    ) -> Result<Reply, ResolveError> {
        let token = self.token(None).await?;
        match self.with_token(operation, url, &token).await {
            Err(error)
                if error.kind() == Kind::Credentials
                    && !self.cache.is_renewed.swap(true, Ordering::Relaxed) =>
            {
                let token = self.token(Some(&token)).await?;
                self.with_token(operation, url, &token).await
            }
            outcome => outcome,
        }
    }

    async fn with_token(
        &self,
        operation: &'static str,
        url: &Url,
        token: &Secret,
    ) -> Result<Reply, ResolveError> {
        let rest = self.rest().await?.with_bearer(token);
        rest.link(operation, url.as_str())?.send().await
    }
}

/// Classifies a response. If the status is 404 and the body has an Azure error code, then a
/// subscription, resource group or scale set does not exist.
fn classify(reply: &Reply) -> Option<Kind> {
    match judge_status(reply) {
        Some(Kind::Answer) if reply.status == 404 && code(&reply.body).is_some() => {
            Some(Kind::Absent)
        }
        verdict => verdict,
    }
}
