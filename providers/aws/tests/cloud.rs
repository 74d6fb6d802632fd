//! A simulated cloud that answers every HTTP request, for any host, and records it.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use reqwest::header::{DATE, HeaderMap};

use crate::tests::mock::RuntimeClock;
use crate::{
    Answer, BoxFuture, Environment, FakeDns, FakeFiles, Http, HttpError, Io, Kind, Limits, Query,
    Reply, Request, ResolveError, Route, resolve_within,
};

/// How a request is answered.
pub(super) enum Response {
    /// With this status and body.
    Status(u16, String),
    /// The same, with this time in the `Date` header.
    StatusAt(u16, String, SystemTime),
    /// With status 200 and this body, after a delay.
    Slow(Duration, String),
    /// Never.
    Hang,
    /// No connection.
    Refuse,
}

/// Status 200 with this body.
pub(super) fn good(body: &str) -> Response {
    Response::Status(200, body.to_owned())
}

/// An error of the APIs that use JSON.
pub(super) fn error_response(status: u16, code: &str) -> Response {
    let body = format!(r#"{{"__type":"{code}","message":"the cloud says no"}}"#);
    Response::Status(status, body)
}

/// A received request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Received {
    pub(super) url: String,
    pub(super) route: Arc<Route>,
    pub(super) headers: HeaderMap,
    pub(super) body: String,
}

impl Received {
    pub(super) fn host(&self) -> &str {
        let rest = self.url.split("://").nth(1).unwrap_or_default();
        rest.split('/').next().unwrap_or_default()
    }

    pub(super) fn header(&self, name: &str) -> &str {
        let value = self.headers.get(name);
        value.map_or("", |value| value.to_str().unwrap())
    }

    /// The name of the call, in both protocols.
    pub(super) fn action(&self) -> &str {
        let target = self.header("x-amz-target").rsplit('.').next();
        match target.filter(|target| !target.is_empty()) {
            Some(target) => target,
            None => self.field("Action"),
        }
    }

    /// The value of a form field, percent-encoded.
    pub(super) fn field(&self, name: &str) -> &str {
        let mut pairs = self.body.split('&').filter_map(|pair| pair.split_once('='));
        pairs
            .find(|(key, _)| *key == name)
            .map_or("", |(_, value)| value)
    }

    /// The access key id of the signature.
    pub(super) fn signer(&self) -> &str {
        self.scope().split('/').next().unwrap()
    }

    /// The scope of the signature: `key/date/region/service`.
    pub(super) fn scope(&self) -> &str {
        let (_, rest) = self
            .header("authorization")
            .split_once("Credential=")
            .unwrap();
        rest.split_once("/aws4_request").unwrap().0
    }
}

/// Answers each request.
type Script = dyn Fn(&Received) -> Response + Send + Sync;

/// A bad reply to every request, and the kind of error that it must become.
pub(super) type FailureCase = (fn() -> Response, Kind);

/// The cloud.
#[derive(Clone)]
pub(super) struct Cloud {
    play: Arc<Script>,
    asked: Arc<Mutex<Vec<Received>>>,
    pub(super) files: FakeFiles,
    pub(super) notes: crate::Notes,
}

impl fmt::Debug for Cloud {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cloud")
    }
}

impl Cloud {
    pub(super) fn new(play: impl Fn(&Received) -> Response + Send + Sync + 'static) -> Self {
        Self {
            play: Arc::new(play),
            asked: Arc::default(),
            files: FakeFiles::default(),
            notes: crate::Notes::default(),
        }
    }

    /// The requests so far, oldest first.
    pub(super) fn requests(&self) -> Vec<Received> {
        self.asked.lock().unwrap().clone()
    }

    /// The names of the calls so far.
    pub(super) fn actions(&self) -> Vec<String> {
        let actions = self.requests().into_iter();
        actions.map(|asked| asked.action().to_owned()).collect()
    }

    /// Resolves a query with an access key and these keys.
    pub(super) async fn ask(&self, more: &str) -> Result<Answer, ResolveError> {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "AKIDENV"),
            ("AWS_SECRET_ACCESS_KEY", "secret-of-env"),
        ];
        self.resolve_with(&variables, more).await
    }

    /// Resolves a query with these environment variables.
    pub(super) async fn resolve_with(
        &self,
        variables: &[(&str, &str)],
        more: &str,
    ) -> Result<Answer, ResolveError> {
        let text = format!("provider=aws tag_key=role tag_value=server {more}");
        let query = Query::parse(&text).unwrap();
        let environment = Environment::fixed(variables.iter().copied());
        let io = Io::new(environment, FakeDns::default())
            .with_http(self.clone())
            .with_files(self.files.clone())
            .with_notes(&self.notes)
            .with_clock(RuntimeClock::start());
        resolve_within(&query, &io, &Limits::default()).await
    }
}

impl Http for Cloud {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let received = Received {
            url: request.url.to_string(),
            route: request.route,
            headers: request.headers,
            body: String::from_utf8(request.body).unwrap(),
        };
        self.asked.lock().unwrap().push(received.clone());
        let play = (self.play)(&received);
        let reply = |status, body: String, headers| Reply {
            status,
            headers,
            body: body.into_bytes(),
        };
        Box::pin(async move {
            match play {
                Response::Status(status, body) => Ok(reply(status, body, HeaderMap::new())),
                Response::StatusAt(status, body, time) => {
                    let date = httpdate::fmt_http_date(time).parse().unwrap();
                    let headers = HeaderMap::from_iter([(DATE, date)]);
                    Ok(reply(status, body, headers))
                }
                Response::Slow(delay, body) => {
                    tokio::time::sleep(delay).await;
                    Ok(reply(200, body, HeaderMap::new()))
                }
                Response::Hang => std::future::pending().await,
                Response::Refuse => Err(HttpError::Connect {
                    cause: "nobody is there".to_owned(),
                }),
            }
        })
    }
}
