//! Tracks the join status of each address source, such as a `retry_join` entry, for
//! `/v1/agent/why`. The status includes the last error, which peers refused the join, and when the
//! next attempt is due.
//!
//! The state machine `join::Engine` knows what each source is doing. This module adds error
//! messages and timestamps.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::join::{Activity, Engine, Event, Notice, SourceId};
use quorate_autojoin::why::{Doing, Listing, LookupNotes, Refused, Source};
use quorate_base::types::Reason;
use tokio::time::Instant;

use super::{Entry, Sources, lookup};
use crate::membership::evidence::{Instances, note_awaited};

/// The last known status of a join source, such as a `retry_join` entry. Times are stored as
/// `Instant`s and converted to durations whenever the status is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceStatus {
    source: Source,
    busy_at: Option<Instant>,
    failed_at: Option<Instant>,
    next_at: Option<Instant>,
    listing: Option<(Listing, Instant)>,
    pub(crate) notes: LookupNotes,
    /// Addresses that accepted a connection, but did not speak the gossip protocol.
    pub(crate) foreign: Vec<SocketAddr>,
    /// Addresses that have neither accepted nor refused a connection.
    pub(crate) timed_out: Vec<SocketAddr>,
    lookup_error: Option<String>,
    /// Whether a provider's complete answer lacks this machine; `None` for other sources.
    lacks_self: Option<bool>,
}

/// The first provider's name, if the complete answers of all providers lack this machine.
pub(crate) fn provider_lacking_self(statuses: &[SourceStatus]) -> Option<&str> {
    let providers = || statuses.iter().filter(|status| status.lacks_self.is_some());
    let is_missing = providers().all(|status| status.lacks_self == Some(true));
    Some(
        providers()
            .next()
            .filter(|_| is_missing)?
            .source
            .name
            .as_str(),
    )
}

/// The sources that the agent warns about.
pub(super) fn warned_about(statuses: &[SourceStatus], is_server: bool) -> Vec<SourceId> {
    let is_missing = is_server && provider_lacking_self(statuses).is_some();
    let numbered = (0..=u16::MAX).map(SourceId).zip(statuses);
    numbered
        .filter(|(_, status)| {
            status.lookup_error.is_some() || (is_missing && status.lacks_self.is_some())
        })
        .map(|(id, _)| id)
        .collect()
}

impl SourceStatus {
    /// The status of a join source that has not been queried yet.
    pub(super) fn initial_status(name: String) -> Self {
        Self {
            source: Source {
                name,
                doing: Doing::Resolving,
                attempt: 1,
                busy_for: None,
                failure: None,
                error: String::new(),
                refused: Vec::new(),
                failed_ago: None,
                next_in: None,
                listing: None,
            },
            busy_at: Some(Instant::now()),
            failed_at: None,
            next_at: None,
            listing: None,
            notes: LookupNotes::default(),
            foreign: Vec::new(),
            timed_out: Vec::new(),
            lookup_error: None,
            lacks_self: None,
        }
    }

    /// The source's name and its error, if its last lookup failed.
    pub(crate) fn failed_lookup(&self) -> Option<String> {
        let error = self.lookup_error.as_ref()?;
        Some(format!("{}: {error}", self.source.name))
    }

    /// The state of the source now.
    pub(crate) fn now(&self) -> Source {
        let until = |at: Instant| at.saturating_duration_since(Instant::now());
        let mut source = Source {
            busy_for: self.busy_at.map(|at| at.elapsed()),
            failed_ago: self.failed_at.map(|at| at.elapsed()),
            next_in: self.next_at.map(until),
            listing: self.listing.clone().map(|(listing, at)| Listing {
                ago: at.elapsed(),
                ..listing
            }),
            ..self.source.clone()
        };
        // Whomever the readable part lists, the rest is what a bootstrap waits for.
        let gap = self.listing.as_ref().and_then(|it| it.0.gaps.first());
        let is_worst = matches!(
            source.failure,
            None | Some(Reason::OnlySelf | Reason::DiscoveryGaps)
        );
        if let Some(gap) = gap.filter(|_| is_worst) {
            source.failure = Some(Reason::DiscoveryGaps);
            source.error = format!("{}: {}", gap.part, gap.error);
        }
        source
    }
}

/// Records the latest attempts to join through one address source, such as a `retry_join` entry.
#[derive(Debug, Default)]
struct History {
    /// The last error in full.
    error: String,
    /// Why the last lookup failed, if it did.
    lookup_error: Option<String>,
    refused: Vec<Refused>,
    machines: BTreeSet<Addresses>,
    is_partial: bool,
    awaited: Instances,
    silent: Vec<SocketAddr>,
    foreign: Vec<SocketAddr>,
    timed_out: Vec<SocketAddr>,
    /// The last successful lookup and when it finished.
    listing: Option<(Listing, Instant)>,
    notes: LookupNotes,
    busy_at: Option<Instant>,
    failed_at: Option<Instant>,
    next_at: Option<Instant>,
}

impl History {
    /// Whether the last lookup was complete, and described no machine with one of these addresses.
    fn lacks(&self, own: &Addresses) -> bool {
        self.lookup_error.is_none()
            && self
                .listing
                .as_ref()
                .is_some_and(|(listing, _)| listing.is_complete)
            && self.machines.iter().all(|machine| machine.is_disjoint(own))
    }
}

/// The history of each join source.
#[derive(Debug, Default)]
pub(super) struct StatusTracker(BTreeMap<SourceId, History>);

impl StatusTracker {
    /// Records the result of a lookup or join.
    pub(super) fn note(&mut self, source: SourceId, detail: super::Detail) {
        let history = self.0.entry(source).or_default();
        if let Some(error) = detail.error {
            history.error = error;
        }
        if let Some(refused) = detail.refused {
            history.refused = refused;
        }
        if let Some(listing) = detail.listing {
            history.listing = Some((listing, Instant::now()));
        }
        if let Some(notes) = detail.notes {
            history.notes = notes;
        }
        if let Some(machines) = detail.machines {
            history.machines = machines;
            history.is_partial = detail.is_partial;
            note_awaited(&mut history.awaited, detail.instances, detail.is_partial);
        }
        if let Some(silent) = detail.silent {
            history.silent = silent;
        }
        if let Some(timed_out) = detail.timed_out {
            history.timed_out = timed_out;
        }
        if let Some(foreign) = detail.foreign {
            history.foreign = foreign;
        }
    }

    /// Records whether a lookup has failed. [`Self::note`] must have recorded its error.
    pub(super) fn note_lookup(&mut self, event: &Event) {
        if let Event::Resolved { token, answer } = event
            && let Some(source) = token.source()
        {
            let history = self.0.entry(source).or_default();
            history.lookup_error = answer.is_err().then(|| history.error.clone());
        }
    }

    /// Records a failed attempt.
    pub(super) fn notice(&mut self, notice: Notice) {
        if let Notice::Failed { source, .. } | Notice::Ended { source, .. } = notice {
            self.0.entry(source).or_default().failed_at = Some(Instant::now());
        }
    }

    /// Records the start of an attempt.
    pub(super) fn note_start(&mut self, source: SourceId) {
        self.0.entry(source).or_default().busy_at = Some(Instant::now());
    }

    /// Records the backoff before the next attempt.
    pub(super) fn note_backoff(&mut self, source: Option<SourceId>, pause: Duration) {
        if let Some(source) = source {
            self.0.entry(source).or_default().next_at = Some(Instant::now() + pause);
        }
    }

    /// The machines that the last lookups have described.
    pub(super) fn machines(&self) -> BTreeSet<Addresses> {
        self.0
            .values()
            .flat_map(|history| &history.machines)
            .cloned()
            .collect()
    }

    /// The machines that a source has shown as starting, and still lists.
    pub(super) fn awaited(&self) -> Instances {
        self.0
            .values()
            .flat_map(|history| history.awaited.clone())
            .collect()
    }

    /// The names of the providers whose last answer lacked a part.
    pub(super) fn partial_sources(&self, sources: &Sources) -> BTreeSet<String> {
        let partial = self.0.iter().filter(|(_, history)| history.is_partial);
        partial.map(|(id, _)| sources.name(*id)).collect()
    }

    /// The addresses that accepted no connection at the last attempt.
    pub(super) fn silent(&self, source: Option<SourceId>) -> Vec<SocketAddr> {
        let history = source.and_then(|source| self.0.get(&source));
        history.map_or_else(Vec::new, |history| history.silent.clone())
    }

    /// The full message of a join source's last error; empty if there was none.
    pub(super) fn error(&self, source: SourceId) -> &str {
        self.0.get(&source).map_or("", |history| &history.error)
    }

    /// The current state of all sources.
    pub(super) fn source_statuses(
        &self,
        sources: &Sources,
        engine: &Engine,
        own: &Addresses,
    ) -> Vec<SourceStatus> {
        let numbered = (0..=u16::MAX).map(SourceId).zip(engine.sources());
        let none = History::default();
        let status_of = |(id, source): (SourceId, &quorate_autojoin::join::Source)| {
            let history = self.0.get(&id).unwrap_or(&none);
            let (doing, attempt) = doing(source.activity());
            let failure = source.last_failure();
            // A client that rejoins by its stored addresses may never look the source up.
            let is_unloaded = history.listing.is_none()
                && matches!(
                    sources.entry(id),
                    Some(Entry::Retry(lookup::Source::Undescribed(..)))
                );
            let unloaded =
                is_unloaded.then(|| "its plug-in failed at the start; the log says why".to_owned());
            let starting = history.awaited.iter();
            let commands = starting.map(|(label, one)| (label.clone(), one.command.clone()));
            SourceStatus {
                source: Source {
                    name: sources.name(id),
                    doing,
                    attempt,
                    busy_for: None,
                    failure,
                    error: failure.map_or_else(String::new, |_| history.error.clone()),
                    refused: history.refused.clone(),
                    failed_ago: None,
                    next_in: None,
                    listing: None,
                },
                listing: history.listing.clone(),
                notes: LookupNotes {
                    awaited: commands.collect(),
                    ..history.notes.clone()
                },
                foreign: history.foreign.clone(),
                timed_out: history.timed_out.clone(),
                lookup_error: history.lookup_error.clone().or(unloaded),
                lacks_self: source
                    .provider_lists_self()
                    .map(|is_listed| !is_listed && history.lacks(own)),
                busy_at: history.busy_at.filter(|_| doing.is_busy()),
                failed_at: failure.and(history.failed_at),
                next_at: history.next_at.filter(|_| doing == Doing::Waiting),
            }
        };
        numbered.map(status_of).collect()
    }
}

const fn doing(activity: Activity) -> (Doing, u32) {
    match activity {
        Activity::Idle => (Doing::Resting, 0),
        Activity::Resolving { attempt } => (Doing::Resolving, attempt),
        Activity::Joining { attempt } => (Doing::Joining, attempt),
        Activity::Sleeping { attempt } => (Doing::Waiting, attempt),
        Activity::Ended(_) => (Doing::Ended, 0),
    }
}
