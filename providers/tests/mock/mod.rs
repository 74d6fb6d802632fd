//! A mock HTTP server for provider tests.
//!
//! An `Exchange` is one expected request and the response to send. A `MockServer` is a server that works
//! through a list of `Exchange`s in order. It can also send faulty responses.
//!
//! ```ignore
//! let mock = MockServer::expecting([
//!     Exchange::get("/v1/servers?per_page=50").header("authorization", "Bearer t").json(PAGE_1),
//!     Exchange::get("/v1/servers?page=2").json(PAGE_2),
//! ]).await;
//! let answer = mock.resolve("provider=hetzner api_token=t").await; // adds endpoint=
//! mock.finish(); // checks that every recorded request came
//! ```
//!
//! If a request differs from the recorded one, it gets status 418, and `finish` fails the test.
//! Lookups use a [`FakeClock`], so delays between attempts take no time. With [`MockServer::always`],
//! every request gets the same bad response; each provider must handle all of [`BadResponse::ALL`].

mod bad;
#[cfg(any(feature = "aws", feature = "azure", feature = "gce"))]
mod clock;
mod exchange;
#[path = "../../common/io/dns/tests/server.rs"]
#[expect(dead_code, reason = "the tests of the resolver use the rest")]
pub(crate) mod name_server;
mod server;
mod states;
mod summary;

pub(crate) use bad::BadResponse;
#[cfg(any(feature = "aws", feature = "azure", feature = "gce"))]
pub(crate) use clock::RuntimeClock;
pub(crate) use exchange::Exchange;
pub(crate) use states::{Treated, assert_states};
pub(crate) use summary::{contact_list, dropped, fate, gaps, parts};

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::{
    Answer, Clock as _, Environment, FakeClock, FakeDns, FakeFiles, Io, Limits, Notes, Query,
    RealHttp, ResolveError, resolve_within,
};

/// The limits for lookups in provider tests. They are low, so that endless or oversized responses
/// fail quickly.
pub(crate) const LIMITS: Limits = Limits {
    deadline: Duration::from_secs(30),
    pages: 20,
    body_bytes: 1 << 20,
};

#[derive(Debug, Default)]
struct State {
    exchanges: VecDeque<Exchange>,
    always: Option<BadResponse>,
    /// The end of a target, and the response for it unless it is the next of `takes`.
    fallback: Option<Exchange>,
    asked: Vec<Received>,
    mismatches: Vec<String>,
}

/// A received request.
#[derive(Debug, Clone)]
pub(crate) struct Received {
    pub(crate) method: String,
    pub(crate) target: String,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

/// A mock HTTP server on loopback, and the environment for lookups against it.
#[derive(Debug)]
pub(crate) struct MockServer {
    addr: SocketAddr,
    state: Arc<Mutex<State>>,
    task: JoinHandle<()>,
    clock: FakeClock,
    pub(crate) environment: Environment,
    pub(crate) files: FakeFiles,
    pub(crate) limits: Limits,
    /// The decisions that providers logged during lookups against this server.
    pub(crate) notes: Notes,
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MockServer {
    /// Starts a mock server that expects exactly the requests in `takes`, in order, and sends their
    /// responses.
    pub(crate) async fn expecting(exchanges: impl IntoIterator<Item = Exchange>) -> Self {
        let exchanges = exchanges.into_iter().collect();
        Self::start(State {
            exchanges,
            ..State::default()
        })
        .await
    }

    /// Answers every request with one bad response.
    pub(crate) async fn always(bad_response: BadResponse) -> Self {
        let always = Some(bad_response);
        Self::start(State {
            always,
            ..State::default()
        })
        .await
    }

    async fn start(state: State) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        let task = tokio::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(server::serve(stream, addr, Arc::clone(&shared)));
            }
        });
        Self {
            addr,
            state,
            task,
            clock: FakeClock::default(),
            environment: Environment::fixed([]),
            files: FakeFiles::default(),
            limits: LIMITS,
            notes: Notes::default(),
        }
    }

    /// Adds environment variables.
    pub(crate) fn with_variables(mut self, variables: &[(&str, &str)]) -> Self {
        self.environment = Environment::fixed(variables.iter().copied());
        self
    }

    /// Responds to unrecorded requests whose target ends with that of `take`, and does not list
    /// them in [`MockServer::requests`].
    #[cfg(feature = "azure")]
    pub(crate) fn with_fallback(self, exchange: Exchange) -> Self {
        self.state.lock().unwrap().fallback = Some(exchange);
        self
    }

    /// Adds files.
    pub(crate) fn with_files(mut self, files: FakeFiles) -> Self {
        self.files = files;
        self
    }

    /// The base URL.
    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.addr)
    }

    /// An [`Io`] that reaches this server and nothing else.
    pub(crate) fn io(&self) -> Io {
        Io::new(self.environment.clone(), FakeDns::default())
            .with_http(RealHttp::default())
            .with_files(self.files.clone())
            .with_clock(self.clock.clone())
            .with_notes(&self.notes)
    }

    /// Runs the query `text` against this mock server, by appending `endpoint=<server URL>`.
    pub(crate) async fn resolve(&self, text: &str) -> Result<Answer, ResolveError> {
        let query = Query::parse(&format!("{text} endpoint={}", self.url())).unwrap();
        resolve_within(&query, &self.io(), &self.limits).await
    }

    /// Like [`MockServer::resolve`], but uses tokio's clock. The default fake clock would not count the
    /// time spent waiting for a response.
    #[cfg(any(feature = "azure", feature = "gce"))]
    pub(crate) async fn resolve_in_time(&self, text: &str) -> Result<Answer, ResolveError> {
        let query = Query::parse(&format!("{text} endpoint={}", self.url())).unwrap();
        let io = self.io().with_clock(RuntimeClock::start());
        resolve_within(&query, &io, &self.limits).await
    }

    /// Returns the total time that lookups have waited between retries, measured on the fake clock.
    pub(crate) fn waited(&self) -> Duration {
        self.clock.elapsed()
    }

    /// The requests so far.
    pub(crate) fn requests(&self) -> Vec<Received> {
        self.state.lock().unwrap().asked.clone()
    }

    /// Fails the test if a request did not match the next one in the recording, if there was an
    /// extra request, or if a recorded request never arrived.
    pub(crate) fn finish(self) {
        let state = self.state.lock().unwrap();
        assert!(
            state.mismatches.is_empty(),
            "{}",
            state.mismatches.join("\n")
        );
        let left: Vec<&str> = state
            .exchanges
            .iter()
            .map(|exchange| exchange.target.as_str())
            .collect();
        assert!(left.is_empty(), "never asked for: {left:?}");
    }
}
