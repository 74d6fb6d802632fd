//! The directory of machines: the one place at which an agent asks a provider which machines exist
//! (ADR 80).
//!
//! ```text
//!  joining, the choice of an address --list--------+
//!  enrolment -------------------------list_since---+--> the last answer, or a call --> Verdict
//!  the restore -----------------------new_list-----+    if the pace allows it
//!  removals, the restore -------------verdicts-----+
//! ```
//!
//! [`Verdict::of`] says what an answer means for a machine, and [`quorate_autojoin::join::Pace`] when
//! the next call may follow. The providers limit the size of a whole answer.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod inquiry;
mod machine_list;
mod names;
mod paced;
mod provider_list;
#[cfg(test)]
mod tests;
mod verdict;

// The tests need the built-in providers, which register themselves when they are linked.
#[cfg(test)]
use quorate_providers as _;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_autojoin::join::{Call, Pace};
use quorate_base::host::lock;
use quorate_base::types::Reason;
use quorate_discovery::{Io, Kind, MachineAnswer, MachineId, OwnCloud, Query, ResolveError, Retry};
use tokio::sync::Semaphore;
use tokio::time::Instant;

pub use inquiry::Inquiry;
pub use machine_list::{MachineList, RunningMachine};
pub use names::resolve_names;
use paced::Paced;
pub use paced::Turn;
pub use provider_list::{ProviderList, ips};
pub use quorate_autojoin::join::Asker;
pub use verdict::{CONFIRMATION, Observation, Verdict, Witness};

/// The pause between two questions about machines by their ids. A question has a limited size, so the
/// load on the cloud does not grow with the number of failed members.
const BY_ID_PAUSE: Duration = Duration::from_secs(5);
/// How long a duty waits behind the call of another, so that its own still fits into an enrolment.
const QUEUE_MAX: Duration = Duration::from_secs(8);
/// How many duties may wait like that. Lists that hang thus take at most half of a server's 512 enrolments.
const QUEUE_PLACES: usize = 256;
/// How old a list may be for [`Directory::reuse`]: older than the longest backoff.
const REUSED_FOR: Duration = Duration::from_mins(10);
/// A query that nobody asks for is forgotten after this, which is longer than any API's pause.
const FORGOTTEN_AFTER: Duration = Duration::from_hours(1);

type AnswersById = Result<Vec<MachineAnswer>, ResolveError>;

/// What the providers have last answered. Clones share it.
#[derive(Debug, Clone)]
pub struct Directory {
    io: Arc<Io>,
    queries: Arc<Mutex<Vec<Arc<Source>>>>,
    by_id: Arc<Paced<AnswersById>>,
    queue: Arc<Semaphore>,
}

/// One query, and its lists.
#[derive(Debug)]
struct Source {
    query: Query,
    asked_at: Mutex<Instant>,
    lists: Paced<Arc<ProviderList>>,
    /// Set once an enrolment needs them, because they may cost a request for each machine.
    needs_serials: AtomicBool,
    /// How old the last list may be to serve the next [`Directory::list`].
    reuse: Mutex<Option<Duration>>,
}

/// What the cloud has answered for one machine's id.
#[derive(Debug)]
pub struct Finding {
    pub verdict: Verdict,
    /// Why the verdict is unknown. Without an error, the cloud also denies the machine that asks.
    pub error: Option<ResolveError>,
}

impl Directory {
    pub fn new(io: Io) -> Self {
        Self {
            io: Arc::new(io),
            queries: Arc::default(),
            by_id: Arc::new(Paced::new()),
            queue: Arc::new(Semaphore::new(QUEUE_PLACES)),
        }
    }

    /// The way to the network for everything else that providers offer, such as host names.
    pub fn io(&self) -> &Io {
        &self.io
    }

    /// See [`OwnCloud::find`]. Whoever asks that cloud has to pause after a failure.
    pub async fn own_cloud(
        &self,
        named: Option<&str>,
        queries: &[Query],
    ) -> Result<OwnCloud, ResolveError> {
        OwnCloud::find(&self.paced_io(), named, queries).await
    }

    /// A provider that repeated a throttled request would multiply the calls that the pace allows.
    fn paced_io(&self) -> Io {
        Io::clone(&self.io).paced_by_caller()
    }

    /// A new list if the pace allows a call now, and otherwise the last one.
    pub async fn list(&self, query: &Query, asker: Asker) -> Turn<Arc<ProviderList>> {
        let source = self.source(query);
        let reuse = lock(&source.reuse).take();
        if let Some(age_max) = reuse {
            let known = source
                .lists
                .peek(asker, Instant::now().checked_sub(age_max));
            if known.is_fresh && known.last.as_ref().is_some_and(|list| list.answer.is_ok()) {
                return known;
            }
        }
        let call = self.read(&source, asker);
        source.lists.ask(asker, None, Duration::MAX, call).await
    }

    /// For a duty: a list that was begun at or after `since`, because an older one may name an earlier
    /// holder of an address. All who ask share one call, so the calls do not grow with the fleet.
    pub async fn list_since(&self, query: &Query, since: Instant) -> Turn<Arc<ProviderList>> {
        let source = self.source(query);
        source.needs_serials.store(true, Ordering::Relaxed);
        let call = self.read(&source, Asker::Duty);
        // Without a place in the queue, a duty still gets a list that needs no wait for another's call.
        let place = self.queue.try_acquire();
        let queue_max = place.as_ref().map_or_default(|_| QUEUE_MAX);
        let lists = &source.lists;
        lists.ask(Asker::Duty, Some(since), queue_max, call).await
    }

    /// For a server: waits for a list that is begun from now on, unless the provider fails meanwhile.
    pub async fn new_list(&self, query: &Query) -> Arc<ProviderList> {
        let (source, asker) = (self.source(query), Asker::Server { servers: 1 });
        let has_failed = |list: &Arc<ProviderList>| list.error().is_some();
        let call = || self.read(&source, asker);
        let since = Some(Instant::now());
        source.lists.renew(asker, since, has_failed, call).await
    }

    /// Waits for the next turn, and asks the cloud about `machines`. `own` is the machine that asks.
    ///
    /// # Errors
    /// The cloud has said nothing about any of them, now or at the last turn.
    pub async fn verdicts(
        &self,
        cloud: &OwnCloud,
        own: &MachineId,
        machines: &[MachineId],
    ) -> Result<Vec<Finding>, ResolveError> {
        let asked = [std::slice::from_ref(own), machines].concat();
        let call = || async {
            let answers = cloud.states(own, &asked).await;
            let call = Call {
                retry_after: answers.as_ref().err().map_or_default(retry_after),
                duty_pause: BY_ID_PAUSE,
                has_failed: answers.is_err(),
                ..Call::default()
            };
            (answers, call)
        };
        let answers = self
            .by_id
            .renew(Asker::Duty, None, Result::is_err, call)
            .await?;
        let whole = answers.split_first();
        let Some((own, others)) = whole.filter(|(_, others)| others.len() == machines.len()) else {
            let error = ResolveError::new(Kind::Answer, cloud.name(), "ask about machines");
            return Err(error.with("reply", "not one answer for each machine"));
        };
        let finding = |answer: &MachineAnswer| Finding {
            verdict: Verdict::of(Observation::ById { answer, own }),
            error: answer.as_ref().and(own.as_ref()).err().cloned(),
        };
        Ok(others.iter().map(finding).collect())
    }

    /// Whether [`Self::verdicts`] would not have to wait for its turn.
    pub fn may_ask_by_id(&self) -> bool {
        self.by_id.peek(Asker::Duty, None).next_in.is_zero()
    }

    /// Lets the next [`Self::list`] return the last list without a call, if that was one, and is at most
    /// `age_max` and ten minutes old.
    pub fn reuse(&self, query: &Query, age_max: Duration) {
        *lock(&self.source(query).reuse) = Some(age_max.min(REUSED_FOR));
    }

    /// Ends the pauses after refused credentials and any reuse, because an operator may have corrected them.
    pub fn forget_refusals(&self) {
        for source in lock(&self.queries).iter() {
            *lock(&source.reuse) = None;
            source.lists.change(|history| {
                if history.last.as_ref().is_some_and(|list| list.was_refused()) {
                    history.pace = Pace::default();
                }
            });
        }
    }

    /// See [`Pace::forget_throttling`].
    pub fn forget_throttling(&self) {
        for source in lock(&self.queries).iter() {
            let lists = &source.lists;
            lists.change(|history| history.pace.forget_throttling());
        }
    }

    fn source(&self, query: &Query) -> Arc<Source> {
        let mut queries = lock(&self.queries);
        queries.retain(|source| lock(&source.asked_at).elapsed() < FORGOTTEN_AFTER);
        if let Some(known) = queries.iter().find(|source| source.query == *query) {
            *lock(&known.asked_at) = Instant::now();
            return Arc::clone(known);
        }
        let source = Arc::new(Source {
            query: query.clone(),
            asked_at: Mutex::new(Instant::now()),
            lists: Paced::new(),
            needs_serials: AtomicBool::new(false),
            reuse: Mutex::default(),
        });
        queries.push(Arc::clone(&source));
        source
    }

    async fn read(&self, source: &Source, asker: Asker) -> (Arc<ProviderList>, Call) {
        let mut io = self.paced_io();
        if source.needs_serials.load(Ordering::Relaxed) {
            io = io.with_serials();
        }
        let list = ProviderList::read(&source.query, io, asker).await;
        let call = list.call(&source.query);
        (Arc::new(list), call)
    }
}

/// The pause that an API has asked for with this error.
pub const fn retry_after(error: &ResolveError) -> Duration {
    match error.retry() {
        Retry::After(pause) => pause,
        Retry::Backoff | Retry::Never => Duration::ZERO,
    }
}

/// What heals a provider's error, if that is known.
pub fn remedy(error: &ResolveError) -> Option<&str> {
    match error.kind() {
        Kind::Throttled => Some(Reason::Throttled.advice()),
        _ => error.remedy(),
    }
}
