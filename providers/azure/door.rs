//! Sends all requests of a lookup, whether Microsoft's crate or this crate makes them.
//!
//! It holds clones of the lookup's [`Io`](crate::Io), because Microsoft's crate keeps its transport
//! as long as it likes. One token is used for all requests, and renewed once if it is refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::Url;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;

use crate::{
    Io, Kind, Limits, Lookup, Pages, Query, Reply, ResolveError, Rest, Secret, code, judge_status,
};

use super::keys::Cloud;
use super::login;

/// Access to one cloud within the time limit of a lookup. Clones share the token.
#[derive(Debug, Clone)]
pub(super) struct Door {
    query: Query,
    io: Io,
    limits: Limits,
    cloud: Cloud,
    session: Arc<Session>,
    /// When the time limit of the lookup, or of this part of it, ends.
    until: Duration,
}

#[derive(Debug, Default)]
struct Session {
    token: Mutex<Option<Secret>>,
    is_renewed: AtomicBool,
}

impl Door {
    pub(super) fn open(lookup: Lookup<'_>, cloud: Cloud) -> Self {
        Self {
            query: lookup.query.clone(),
            io: lookup.io.clone(),
            limits: *lookup.limits,
            cloud,
            session: Arc::default(),
            until: lookup.io.clock().elapsed() + lookup.limits.deadline,
        }
    }

    /// A copy of this client that gets only a fraction of the remaining time.
    pub(super) fn share(&self, of: u32) -> Self {
        self.within(self.left() / of.max(1))
    }

    /// A copy of this client that gets most of the remaining time. A part must time out before the
    /// whole lookup does, or its own error would be lost.
    pub(super) fn almost(&self) -> Self {
        self.within(self.left() / 10 * 9)
    }

    fn left(&self) -> Duration {
        self.until.saturating_sub(self.io.clock().elapsed())
    }

    fn within(&self, time: Duration) -> Self {
        Self {
            until: self.io.clock().elapsed() + time,
            ..self.clone()
        }
    }

    /// The API, without a token.
    pub(super) async fn rest(&self) -> Result<Rest<'_>, ResolveError> {
        let lookup = Lookup {
            query: &self.query,
            io: &self.io,
            limits: &self.limits,
        };
        let left = self.left();
        let rest = Rest::open(lookup, self.cloud.manager).await?;
        Ok(rest.within(left).with_judge(judge))
    }

    /// Requests a token, unless one was fetched already.
    pub(super) async fn log_in(&self) -> Result<(), ResolveError> {
        self.token(None).await.map(drop)
    }

    /// The token. `refused` is the previous one, if it was refused; then a new one is requested.
    async fn token(&self, refused: Option<&Secret>) -> Result<Secret, ResolveError> {
        let mut kept = self.session.token.lock().await;
        let is_good = |kept: &&Secret| refused.is_none_or(|bad| bad.reveal() != kept.reveal());
        if let Some(token) = kept.as_ref().filter(is_good) {
            return Ok(token.clone());
        }
        let token = login::token(&self.rest().await?, self.cloud).await?;
        *kept = Some(token.clone());
        Ok(token)
    }

    /// The URL of a path below the base URL, with a query string.
    pub(super) async fn url(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Url, ResolveError> {
        let rest = self.rest().await?;
        let call = rest.get("find the endpoint", path);
        let call = query
            .iter()
            .fold(call, |call, (name, value)| call.query(name, value));
        Ok(call.url().clone())
    }

    /// Sends a request, and parses the reply as JSON.
    pub(super) async fn json<T: DeserializeOwned>(
        &self,
        operation: &'static str,
        url: &Url,
    ) -> Result<T, ResolveError> {
        let rest = self.rest().await?;
        let reply = self.get(operation, url).await?;
        rest.get(operation, "").parse(&reply)
    }

    /// Sends a GET request to a URL on the API's server, and returns a successful reply.
    pub(super) async fn get(
        &self,
        operation: &'static str,
        url: &Url,
    ) -> Result<Reply, ResolveError> {
        let token = self.token(None).await?;
        match self.with_token(operation, url, &token).await {
            Err(error)
                if error.kind() == Kind::Credentials
                    && !self.session.is_renewed.swap(true, Ordering::Relaxed) =>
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
        // The page limit applies to the list, and this is a single page.
        let alone = Self {
            limits: Limits {
                pages: usize::MAX,
                ..self.limits
            },
            ..self.clone()
        };
        let rest = alone.rest().await?.with_bearer(token);
        let mut pages = Pages::new(&rest, operation);
        pages.follow(url.as_str())?.send().await
    }
}

/// The kind of error in a reply. Status 404 with one of Azure's codes means that a subscription,
/// resource group or scale set does not exist.
fn judge(reply: &Reply) -> Option<Kind> {
    match judge_status(reply) {
        Some(Kind::Answer) if reply.status == 404 && code(&reply.body).is_some() => {
            Some(Kind::Absent)
        }
        verdict => verdict,
    }
}
