//! Reads the list of a rule's `machines` on demand. All who ask share one lookup, and a pause follows
//! each, so the calls to the provider grow neither with the fleet nor during an outage.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_providers::{Cost, Io, Query, ResolveError, Retry};
use tokio::time::{Instant, sleep_until, timeout};

use super::machine_list::MachineList;
use crate::acl::Secret;
use crate::host::lock;
use crate::types::{NodeId, chain};
use crate::why::Warning;

/// The pause for each page of a list. That makes 900 calls an hour, a quarter of Hetzner's quota. A
/// caller waits this long for the next lookup, and is otherwise told when to come back.
const PAUSE: Duration = Duration::from_secs(4);
/// The number of machines on a page, as in Hetzner.
const PAGE: usize = 50;
/// After failed lookups, the pause doubles up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(32);
/// How long after its pause a list still serves those who asked for it. Clients of version 0.6 come
/// back only after their own backoff.
const KEPT: Duration = Duration::from_mins(1);
/// Maximum number of callers that are remembered: twice the largest supported cluster.
const WAITING_MAX: usize = 20_000;

const REMEDY: &str = "Let the servers reach that provider, or correct `machines` in \
    `secure_join.rules`, and run `quorate reload` on each. `quorate preflight` tries the lookup.";

/// Who needs a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reader {
    Joiner(IpAddr, NodeId),
    /// The leader's search for terminated clients.
    Leader,
}

/// A list, or why there is none.
pub(crate) type Listing = Result<Arc<MachineList>, Warning>;

/// What a reader gets.
pub(super) struct Turn {
    /// `None` if no lookup has begun since the reader first asked.
    pub(super) listing: Option<Listing>,
    /// The time until the next lookup may begin.
    pub(super) next_in: Duration,
}

#[derive(Debug)]
pub(super) struct Inventory {
    query: Secret,
    /// When each reader first asked. An older list may name an earlier holder of its address.
    waiting: Mutex<BTreeMap<Reader, Instant>>,
    /// Locked during a lookup.
    last: tokio::sync::Mutex<LastLookup>,
}

#[derive(Debug)]
struct LastLookup {
    began: Instant,
    listing: Option<Listing>,
    pause: Duration,
    next: Instant,
}

impl Inventory {
    pub(super) fn new(query: Secret) -> Self {
        let last = LastLookup {
            began: Instant::now(),
            listing: None,
            pause: PAUSE,
            next: Instant::now(),
        };
        Self {
            query,
            waiting: Mutex::default(),
            last: last.into(),
        }
    }

    /// Returns a list that was begun after `reader` first asked for it.
    pub(super) async fn ask(&self, reader: Reader, io: &Io) -> Turn {
        let asked = self.first_asked(reader);
        let Ok(mut last) = timeout(PAUSE * 2, self.last.lock()).await else {
            return Turn {
                listing: None,
                next_in: PAUSE,
            };
        };
        if !last.serves(asked) && last.next <= Instant::now() + PAUSE {
            sleep_until(last.next).await;
            lock(&self.waiting).retain(|_, since| *since + KEPT > last.began);
            Box::pin(self.look_up(&mut last, io)).await;
        }
        let is_served = last.serves(asked);
        if is_served {
            lock(&self.waiting).remove(&reader);
        }
        let listing = last.listing.clone();
        Turn {
            listing: listing.filter(|listing| is_served || listing.is_err()),
            next_in: last.next.saturating_duration_since(Instant::now()),
        }
    }

    fn first_asked(&self, reader: Reader) -> Instant {
        let mut waiting = lock(&self.waiting);
        if waiting.len() > WAITING_MAX {
            waiting.clear();
        }
        *waiting.entry(reader).or_insert_with(Instant::now)
    }

    async fn look_up(&self, last: &mut LastLookup, io: &Io) {
        let began = Instant::now();
        // The pause must also follow a lookup that is cancelled with its enrolment.
        last.next = began + last.pause;
        let listing = match Query::parse(self.query.expose()) {
            Ok(query) => {
                let read = MachineList::read(&query, io).await;
                // Some providers need a call for each machine, which shows only in the time.
                last.pause = pause(&query, &read, last.pause).max(began.elapsed() * 2);
                read.map(Arc::new).map_err(|error| trouble(&error))
            }
            Err(error) => Err(Warning::new(chain(&error), REMEDY)),
        };
        last.listing = Some(listing);
        last.began = began;
        last.next = Instant::now() + last.pause;
    }
}

impl LastLookup {
    fn serves(&self, asked: Instant) -> bool {
        self.listing.is_some() && asked <= self.began && Instant::now() < self.next + KEPT
    }
}

/// The provider's error, with its own remedy if it has one.
pub(super) fn trouble(error: &ResolveError) -> Warning {
    let own = error.remedy().map(|own| format!("On the servers: {own} "));
    Warning::new(chain(error), own.unwrap_or_default() + REMEDY)
}

fn pause(query: &Query, read: &Result<MachineList, ResolveError>, before: Duration) -> Duration {
    let is_free = matches!(quorate_providers::cost(query), Cost::Nothing | Cost::Names);
    let usual = match read {
        _ if is_free => PAUSE,
        Ok(list) => PAUSE * u32::try_from(list.len().div_ceil(PAGE).max(1)).unwrap_or(u32::MAX),
        Err(_) => (before * 2).min(BACKOFF_MAX),
    };
    let error = read.as_ref().map_or_else(Some, |list| list.gap.as_ref());
    let asked = match error.map(ResolveError::retry) {
        Some(Retry::After(asked)) => asked,
        _ => Duration::ZERO,
    };
    let least = quorate_providers::pace(query).interval;
    usual.max(asked).max(least)
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use quorate_providers::FakeFiles;

    use super::*;

    async fn ask(inventory: &Inventory, number: u8, file: &str) -> Arc<MachineList> {
        let io = Io::real().with_files(FakeFiles::default().with("/list", file));
        let reader = Reader::Joiner([192, 0, 2, 1].into(), NodeId::new(number.into()));
        inventory.ask(reader, &io).await.listing.unwrap().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn later_callers_share_one_new_list_after_the_pause() {
        let inventory = Inventory::new("provider=file path=/list".into());
        let began = Instant::now();
        assert!(ask(&inventory, 1, "192.0.2.1").await.has("192.0.2.1"));
        tokio::time::advance(PAUSE / 4).await;
        let lists = join_all((1..100).map(|number| ask(&inventory, number, "192.0.2.2"))).await;
        assert!(lists.iter().all(|list| Arc::ptr_eq(list, &lists[0])));
        assert!(!lists[0].has("192.0.2.1"));
        assert_eq!(began.elapsed().as_secs(), PAUSE.as_secs());
    }
}
