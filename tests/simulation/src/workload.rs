//! The programs that run beside an agent and use it as users' programs do: through the HTTP API and
//! DNS. Each checks the responses that it gets.

mod access;
mod history;
mod keys;
mod locks;
mod registers;
mod services;
mod watchers;

use std::net::IpAddr;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::task::JoinSet;

use crate::checks::Check;
use crate::process::{Process, Response, Running};
use crate::security::{APPLICATION, Security};
use crate::story;
use history::Log;
pub use history::{Expectation, History, When};
pub use keys::{entry_of, read_all};
pub use locks::{BEHAVIORS, Renewals};
pub use registers::Registers;
pub use services::SERVICE;

/// How far a stale, cached or blocking read and DNS may be behind in a quiet cluster, in
/// milliseconds. Replication takes two round trips and a sync of up to 100 ms.
const FRESH_MS: u64 = 1_000;

/// Which programs use an agent, apart from the application with its service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    /// None.
    None,
    /// Writers and readers of keys.
    Keys,
    /// Also a contender for locks, a watcher, a job with a health check, a DNS client and, in a
    /// secured cluster, callers that lack the right.
    Everything,
}

/// The programs of one computer.
#[derive(Debug, Clone)]
pub struct Users {
    /// The computer's index.
    pub computer: usize,
    /// Its address.
    pub ip: IpAddr,
    /// Which programs run.
    pub load: Load,
    /// The longest value that they write.
    pub value_bytes_max: usize,
    /// Whether an application registers a service and holds a session.
    pub has_service: bool,
    /// Whether the agent denies by default from its first second.
    pub has_own_policy: bool,
    /// The cluster's secrets; none if it is open.
    pub security: Option<Arc<Security>>,
    /// Where all programs of the family record what they have done.
    pub history: History,
}

/// One round of a program: a few requests that belong together.
#[derive(Clone)]
struct Round {
    users: Arc<Users>,
    agent: Running,
    process: Process,
    began: u64,
    /// The [`Log::era`] at that time. Once it has passed, the round's results no longer count.
    era: u32,
}

impl Users {
    /// Starts the programs. They end when the result is dropped.
    pub fn start(&self, agent: &Running, process: &Process) -> JoinSet<()> {
        let first = Round {
            users: Arc::new(self.clone()),
            agent: agent.clone(),
            process: process.clone(),
            began: 0,
            era: 0,
        };
        let mut programs = JoinSet::new();
        if self.has_service {
            programs.spawn(services::serve(first.clone()));
        }
        if self.load != Load::None {
            programs.spawn(first.clone().repeat(900, keys::write));
            programs.spawn(first.clone().repeat(900, keys::read));
        }
        if self.load == Load::Everything {
            programs.spawn(first.clone().repeat(8_000, keys::create_and_delete));
            programs.spawn(first.clone().repeat(5_000, locks::contend));
            programs.spawn(first.clone().repeat(6_000, watchers::watch));
            programs.spawn(first.clone().repeat(3_000, services::run_job));
            programs.spawn(first.clone().repeat(2_000, services::look_up));
            if self.security.is_some() {
                programs.spawn(first.clone().repeat(1_200, access::intrude));
                programs.spawn(first.repeat(15_000, access::lose_token));
            }
        }
        programs
    }
}

impl Round {
    /// Runs rounds for ever, with pauses of up to `pause_ms`. A round ends early, with `None`, at a
    /// request that fails.
    async fn repeat<F: Future<Output = Option<()>>>(self, pause_ms: u64, round: fn(Self) -> F) {
        loop {
            self.pause(pause_ms).await;
            let (era, is_stopped) = self.users.history.with(|log| (log.era, log.is_stopped));
            let security = self.users.security.as_ref();
            if !is_stopped && security.is_none_or(|it| it.is_set_up()) {
                let (began, next) = (story::now(), self.clone());
                round(Self { began, era, ..next }).await;
            }
        }
    }

    async fn pause(&self, most_ms: u64) {
        let length = Duration::from_millis(rand::random_range(50..most_ms));
        self.process.pause(length).await;
    }

    /// The history, unless a restore has put this round's work in doubt.
    fn log(&self) -> Option<MutexGuard<'_, Log>> {
        Some(self.users.history.lock()).filter(|log| log.era == self.era)
    }

    /// The full name of a key.
    fn key(&self, name: &str) -> String {
        history::key(self.era, name)
    }

    /// Sends a request with the application's token. Returns `None` if the cluster could not
    /// serve it, which must not happen in a quiet one.
    async fn send(&self, request: &str, body: impl Into<Bytes>) -> Option<Response> {
        let response = self.agent.send(APPLICATION, request, body).await;
        let is_served = matches!(response.status, 200 | 404 | 409);
        self.expect(When::Quiet, Check::RequestIsServed, is_served, || {
            format!("{request} gave {response}")
        });
        is_served.then_some(response)
    }

    /// Checks something that holds under any fault.
    fn require(&self, check: Check, holds: bool, failure: impl FnOnce() -> String) {
        if self.log().is_some() {
            check.that(holds, failure);
        }
    }

    /// Checks something that holds only under a condition, which must have lasted for the whole
    /// round so far. The world decides about that at its next survey.
    fn expect(&self, when: When, check: Check, holds: bool, failure: impl FnOnce() -> String) {
        let expectation = Expectation {
            when,
            check,
            computer: self.users.computer,
            since: self.began,
            failure: (!holds).then(failure),
        };
        if let Some(mut log) = self.log() {
            log.expectations.push(expectation);
        }
    }
}

/// A random element.
fn any<T: Clone>(of: &[T]) -> T {
    of[rand::random_range(0..of.len())].clone()
}
