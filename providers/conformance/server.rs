//! An in-memory fake of a cloud's HTTP API. It opens no socket.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::{Bad, Sample, Subject};
use crate::{
    Answer, BoxFuture, Environment, FakeClock, FakeDns, FakeFiles, Http, HttpError, Io, Limits,
    Reply, Request, ResolveError,
};

/// The host of the endpoint.
pub(super) const HOST: &str = "api.conformance.example";

/// The limits for lookups under test. The deadline can be short, because the fake clock skips
/// delays and only a hanging request uses up time.
pub(super) const LIMITS: Limits = Limits {
    deadline: Duration::from_secs(1),
    pages: 20,
    body_bytes: 1 << 20,
};

/// The fake server stops responding after this many requests, to end a lookup that loops forever.
const REQUESTS_MAX: usize = 1_000;

/// How the server answers.
#[derive(Debug, Clone)]
pub(super) enum Behavior {
    /// Answers with the pages of the sample.
    Good,
    /// Always answers with this bad response.
    Always(Bad),
    /// Sends these faulty responses first, then the sample's successful ones.
    First(Vec<Bad>),
    /// Always answers with this body.
    Body(String),
    /// Simulates endless pagination. Holds a response body and its next-page marker, such as
    /// `page=2`. The server appends a counter to the marker, so each response links to a new page.
    Numbered(String, String),
    /// Responds with status 403 and echoes the whole request in the error message.
    Repeat,
}

#[derive(Debug)]
struct State {
    behavior: Behavior,
    pages: Vec<(String, String)>,
    before: Vec<(String, String)>,
    asked: AtomicUsize,
    is_asked_elsewhere: AtomicBool,
    /// Each request in progress holds a clone.
    open: Arc<()>,
}

/// The simulated server.
#[derive(Debug, Clone)]
pub(super) struct FakeServer(Arc<State>);

impl FakeServer {
    pub(super) fn new(sample: &Sample, behavior: Behavior) -> Self {
        Self(Arc::new(State {
            behavior,
            pages: sample.pages.clone(),
            before: sample.before.clone(),
            asked: AtomicUsize::new(0),
            is_asked_elsewhere: AtomicBool::new(false),
            open: Arc::default(),
        }))
    }

    /// An [`Io`] that reaches this server and nothing else.
    pub(super) fn io(&self, sample: &Sample) -> Io {
        let variables = sample.variables.iter();
        let environment = Environment::fixed(variables.map(|(n, v)| (n.as_str(), v.as_str())));
        let mut files = FakeFiles::default();
        for (path, text) in &sample.files {
            files = files.with(path.as_str(), text.as_str());
        }
        Io::new(environment, FakeDns::default())
            .with_http(self.clone())
            .with_files(files)
            .with_clock(FakeClock::default())
    }

    /// The number of requests received, not counting setup requests for tokens or metadata.
    pub(super) fn requests(&self) -> usize {
        self.0.asked.load(Ordering::SeqCst)
    }

    /// How many requests are in progress.
    pub(super) fn open(&self) -> usize {
        Arc::strong_count(&self.0.open) - 1
    }

    /// Whether a request went to the host that the sample's links were changed to.
    pub(super) fn is_asked_elsewhere(&self) -> bool {
        self.0.is_asked_elsewhere.load(Ordering::SeqCst)
    }

    fn answer(&self, request: &Request) -> Option<Result<Reply, HttpError>> {
        if request.url.host_str() == Some(super::pages::ELSEWHERE) {
            self.0.is_asked_elsewhere.store(true, Ordering::SeqCst);
        }
        let target = format!(
            "{}?{} {}",
            request.url.path(),
            request.url.query().unwrap_or_default(),
            String::from_utf8_lossy(&request.body)
        );
        if let Some(body) = fitting(&self.0.before, &target) {
            return Some(Ok(json(200, body)));
        }
        let number = self.0.asked.fetch_add(1, Ordering::SeqCst);
        if number > REQUESTS_MAX {
            return None;
        }
        match &self.0.behavior {
            Behavior::Always(bad) => bad.reply(request),
            Behavior::First(bad) if number < bad.len() => bad.get(number)?.reply(request),
            Behavior::Good | Behavior::First(_) => {
                let body = fitting(&self.0.pages, &target);
                let none = || json(404, "{\"message\":\"the sample has no page for this\"}");
                Some(Ok(body.map_or_else(none, |body| json(200, body))))
            }
            Behavior::Body(body) => Some(Ok(json(200, body))),
            Behavior::Numbered(body, next) => {
                let numbered = body.replace(next, &format!("{next}{number}"));
                Some(Ok(json(200, &numbered)))
            }
            Behavior::Repeat => Some(Ok(json(403, &repeated(request)))),
        }
    }
}

fn fitting<'a>(pages: &'a [(String, String)], target: &str) -> Option<&'a str> {
    let found = pages.iter().find(|(within, _)| target.contains(within));
    found.map(|(_, body)| body.as_str())
}

pub(super) fn json(status: u16, body: &str) -> Reply {
    // Google's metadata server sends this header, and clients check it.
    let google = ("metadata-flavor", "Google");
    // OpenStack's identity service returns the token in this header.
    let openstack = ("x-subject-token", "token");
    let body = body.replace("{addr}", HOST);
    super::bad::reply(status, &[google, openstack], body.as_bytes())
}

pub(super) fn repeated(request: &Request) -> String {
    let mut text = format!("{} ", request.url);
    for value in request.headers.values() {
        text.push_str(value.to_str().unwrap_or_default());
        text.push(' ');
    }
    text.push_str(&String::from_utf8_lossy(&request.body));
    serde_json::json!({ "message": text }).to_string()
}

impl Http for FakeServer {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let open = Arc::clone(&self.0.open);
        Box::pin(async move {
            // Yield once, so that tests can drop a lookup while its request is in flight.
            tokio::task::yield_now().await;
            let Some(reply) = self.answer(&request) else {
                return std::future::pending().await;
            };
            drop(open);
            reply
        })
    }
}

impl Subject<'_> {
    /// Resolves a query with the simulated server.
    pub(super) async fn ask(
        &self,
        text: &str,
        server: &FakeServer,
        limits: Limits,
    ) -> Result<Answer, ResolveError> {
        let text = format!("{text} endpoint=http://{HOST}");
        let query = self.parse(&text).map_err(|error| {
            ResolveError::new(crate::Kind::Query, self.provider.name(), "parse").with_source(error)
        })?;
        let io = server.io(self.sample);
        self.registry.resolve(&query, &io, &limits).await
    }
}
