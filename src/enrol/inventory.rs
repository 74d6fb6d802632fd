//! Reads the list of a rule's `machines` on demand. All who ask share one lookup, and a pause follows
//! each, so the calls to the provider grow neither with the fleet nor during an outage.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::acl::Secret;
use quorate_base::host::{lock, run_blocking};
use quorate_base::types::{NodeId, Warning, chain};
use quorate_config::{JoinSource, TokenRule};
use quorate_providers::internal::plugins;
use quorate_providers::{Cost, Io, Query, ResolveError, Retry};
use tokio::time::{Instant, sleep_until, timeout};

use super::listing::read_list;
use super::machine_list::MachineList;

/// The pause for each page of a list. That makes 900 calls an hour, a quarter of Hetzner's quota. A
/// caller waits this long for the next lookup, and is otherwise told when to come back.
const PAUSE: Duration = Duration::from_secs(4);
/// The number of machines on a page, as in Hetzner.
const PAGE: usize = 50;
/// After failed lookups, the pause doubles up to this.
const BACKOFF_MAX: Duration = Duration::from_secs(32);
/// How long after its pause a list still serves those who asked for it. A client may come back
/// only after its own backoff.
const KEPT: Duration = Duration::from_mins(1);
/// Maximum number of callers that are remembered: twice the largest supported cluster.
const WAITING_MAX: usize = 20_000;

const REMEDY: &str = "Let the servers reach that provider, or correct the group's `machines`: with \
    `quorate secure-join admit -replace-conditions`, or for a rule in `secure_join.rules`, edit it and run \
    `quorate reload` on each server. `quorate preflight` tries the lookup of such a rule.";

/// Who needs a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reader {
    Joiner(IpAddr, NodeId),
    /// The leader's search for terminated clients.
    Removal,
    Review,
}

/// What a lookup has found.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    pub list: Arc<MachineList>,
    /// Why the list is incomplete.
    pub trouble: Option<Warning>,
}

/// What a reader gets.
pub(super) struct Turn {
    /// `None` if no lookup has begun since the reader first asked.
    pub(super) listing: Option<Listing>,
    /// The time until the next lookup may begin.
    pub(super) next_in: Duration,
}

/// A rule with a lasting token, and the lookups of its machines.
#[derive(Debug)]
pub(super) struct Inventory {
    pub(super) rule: TokenRule,
    provider_dir: Option<PathBuf>,
    /// Why the plug-in that the rule names could not be loaded.
    pub(super) plugin_fault: Mutex<Option<Warning>>,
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
    pub(super) fn new(rule: TokenRule, provider_dir: Option<PathBuf>) -> Self {
        let last = LastLookup {
            began: Instant::now(),
            listing: None,
            pause: PAUSE,
            next: Instant::now(),
        };
        Self {
            rule,
            provider_dir,
            plugin_fault: Mutex::default(),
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
            listing: listing.filter(|listing| is_served || listing.has_failed()),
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
        let mut listing = Listing::default();
        match self.query() {
            Ok(query) => {
                let (found, error) = read_list(&query, io).await;
                // Some providers need a call for each machine, which shows only in the time.
                last.pause =
                    pause(&query, &found, error.as_ref(), last.pause).max(began.elapsed() * 2);
                listing = Listing {
                    list: found.into(),
                    trouble: error.as_ref().map(trouble),
                };
            }
            Err(trouble) => listing.trouble = Some(trouble),
        }
        last.listing = Some(listing);
        last.began = began;
        last.next = Instant::now() + last.pause;
    }

    fn query(&self) -> Result<Query, Warning> {
        if let Some(key) = self.rule.empty_filter() {
            let advice = "Give that key a value on all servers, or remove it, and run `quorate reload` on each.";
            return Err(Warning::new(
                format!("`{key}` in its `machines` is empty"),
                advice,
            ));
        }
        let text = self.rule.machines.as_ref().map_or("", Secret::expose);
        Query::parse(text).map_err(|error| {
            let fault = lock(&self.plugin_fault).clone();
            fault.unwrap_or_else(|| Warning::new(chain(&error), REMEDY))
        })
    }

    /// Loads the rule's plug-in, if that was missing or broken so far.
    pub(super) async fn load_plugin(&self) -> Option<()> {
        let text = self
            .rule
            .machines
            .clone()
            .filter(|text| JoinSource::needs_plugin(text.expose()))?;
        let folder = self.provider_dir.clone()?;
        let loading = run_blocking(move || match plugins::load(&folder, text.expose()) {
            Ok(()) => plugins::hint(&folder, text.expose())
                .map(|hint| format!("unknown provider; {hint}")),
            Err(error) => Some(chain(&error)),
        });
        let advice =
            "Install or repair that plug-in on this server, which then loads it by itself.";
        *lock(&self.plugin_fault) = loading.await?.map(|why| Warning::new(why, advice));
        Some(())
    }
}

impl Listing {
    /// Whether no part of the list could be read.
    fn has_failed(&self) -> bool {
        self.trouble.is_some() && self.list.machines.is_empty()
    }
}

impl LastLookup {
    fn serves(&self, asked: Instant) -> bool {
        self.listing.is_some() && asked <= self.began && Instant::now() < self.next + KEPT
    }
}

/// The provider's error, with its own remedy if it has one.
fn trouble(error: &ResolveError) -> Warning {
    let own = error.remedy().map(|own| format!("On the servers: {own} "));
    Warning::new(chain(error), own.unwrap_or_default() + REMEDY)
}

fn pause(
    query: &Query,
    list: &MachineList,
    error: Option<&ResolveError>,
    before: Duration,
) -> Duration {
    let is_free = matches!(
        quorate_providers::internal::cost(query),
        Cost::Nothing | Cost::Names
    );
    let usual = match list.machines.len() {
        _ if is_free => PAUSE,
        0 if error.is_some() => (before * 2).min(BACKOFF_MAX),
        count => PAUSE * u32::try_from(count.div_ceil(PAGE).max(1)).unwrap_or(u32::MAX),
    };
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
    use quorate_config::JoinRule;
    use quorate_providers::internal::FakeFiles;
    use serde_json::json;

    use super::*;

    async fn ask(inventory: &Inventory, number: u8, file: &str) -> Arc<MachineList> {
        let io = Io::real().with_files(FakeFiles::default().with("/list", file));
        let reader = Reader::Joiner([192, 0, 2, 1].into(), NodeId::new(number.into()));
        inventory.ask(reader, &io).await.listing.unwrap().list
    }

    #[tokio::test(start_paused = true)]
    async fn later_callers_share_one_new_list_after_the_pause() {
        let digest = format!("sha256:{:064}", 0);
        let rule =
            json!({"group": "web", "token_digest": digest, "machines": "provider=file path=/list"});
        let rule = JoinRule::parse(rule).unwrap();
        let inventory = Inventory::new(rule.of_token().unwrap().clone(), None);
        let began = Instant::now();
        assert!(
            ask(&inventory, 1, "192.0.2.1")
                .await
                .machines
                .contains_key("192.0.2.1")
        );
        tokio::time::advance(PAUSE / 4).await;
        let lists = join_all((1..100).map(|number| ask(&inventory, number, "192.0.2.2"))).await;
        assert!(lists.iter().all(|list| Arc::ptr_eq(list, &lists[0])));
        assert!(!lists[0].machines.contains_key("192.0.2.1"));
        assert_eq!(began.elapsed().as_secs(), PAUSE.as_secs());
    }
}
