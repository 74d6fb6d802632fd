//! A simulated network, for the tests of metadata services and of the providers that ask them.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::{
    BoxFuture, Environment, FakeClock, FakeDns, FakeFiles, Http, HttpError, Io, Limits, Notes,
    Query, Reply, Request,
};

/// A network in which only the given requests are answered. It records all requests.
#[derive(Debug, Clone, Default)]
pub struct Network {
    replies: BTreeMap<String, (u16, String)>,
    asked: Arc<Mutex<Vec<String>>>,
    /// What its lookups noted.
    pub notes: Notes,
}

impl Network {
    /// Adds a reply to a request such as `GET http://169.254.169.254/v1.json`.
    #[must_use]
    pub fn with(mut self, request: &str, status: u16, body: &str) -> Self {
        self.replies
            .insert(request.to_owned(), (status, body.to_owned()));
        self
    }

    /// The requests so far, each with the headers that the client did not add itself.
    pub fn requests(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }

    /// Resolves a query on a machine with these variables and no files.
    pub async fn resolve(
        &self,
        text: &str,
        variables: &[(&str, &str)],
    ) -> Result<crate::Answer, crate::ResolveError> {
        let io = self.io(&FakeFiles::default(), variables);
        crate::resolve_within(&Query::parse(text).unwrap(), &io, &Limits::default()).await
    }

    /// An [`Io`] with this network, for a machine with these files and variables.
    pub fn io(&self, files: &FakeFiles, variables: &[(&str, &str)]) -> Io {
        Io::new(
            Environment::fixed(variables.iter().copied()),
            FakeDns::default(),
        )
        .with_http(self.clone())
        .with_files(files.clone())
        .with_clock(FakeClock::default())
        .with_notes(&self.notes)
    }
}

impl Http for Network {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let line = format!("{} {}", request.method, request.url);
        let headers = request.headers.iter();
        let headers = headers.map(|(name, value)| format!(" {name}={}", value.to_str().unwrap()));
        let message = format!("{line}{}", headers.collect::<String>());
        self.asked.lock().unwrap().push(message);
        let reply = self.replies.get(&line).map(|(status, body)| {
            let mut headers = HeaderMap::new();
            let google = HeaderName::from_static("metadata-flavor");
            headers.insert(google, HeaderValue::from_static("Google"));
            Reply {
                status: *status,
                headers,
                body: body.clone().into_bytes(),
            }
        });
        let cause = "nothing is there".to_owned();
        let reply = reply.ok_or(HttpError::Connect { cause });
        Box::pin(std::future::ready(reply))
    }
}
