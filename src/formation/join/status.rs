//! Tracks the join status of each address source, such as a `retry_join` entry, for
//! `/v1/agent/why`. The status includes the last error, which peers refused the join, and when the
//! next attempt is due.
//!
//! The state machine `join::Engine` knows what each source is doing. This module adds error
//! messages and timestamps.

use std::collections::BTreeSet;

use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::join::{self, Activity, SourceId};
use quorate_autojoin::why::{Listing, LookupNotes, Source};
use quorate_base::types::Reason;
use quorate_cluster::membership::evidence::{Evidence, Instances, note_awaited};
use tokio::time::Instant;

use super::lookup::{self, Listed, Unresolved};
use super::work::JoinOutcome;

/// Maximum number of addresses that the status report shows for each `retry_join` entry. An
/// operator needs only a sample to recognise the hosts. The report also shows the total count.
const ADDRESSES_SHOWN: usize = 50;
/// Maximum number of errors that the status report shows for a lookup that partly failed, for
/// example on some DNS names. Such errors usually have the same cause.
const GAPS_SHOWN: usize = 8;

/// The last known status of a join source, such as a `retry_join` entry. Times are stored as
/// `Instant`s and converted to durations whenever the status is read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceStatus {
    pub(super) name: String,
    activity: Activity,
    failure: Option<Reason>,
    /// The last error in full.
    pub(super) error: String,
    /// Why the last lookup failed, if it did.
    lookup_error: Option<String>,
    /// The last successful lookup and when it finished.
    listing: Option<(Listing, Instant)>,
    pub notes: LookupNotes,
    /// The machines that this lookup has described.
    machines: BTreeSet<Addresses>,
    is_partial: bool,
    /// The machines that the source has shown as starting, and still lists.
    awaited: Instances,
    /// Whether a provider's complete answer lacks this machine; `None` for other sources.
    lacks_self: Option<bool>,
    pub last_join: JoinOutcome,
    pub(super) busy_at: Option<Instant>,
    pub(super) failed_at: Option<Instant>,
    pub(super) next_at: Option<Instant>,
}

/// The first provider's name, if the complete answers of all providers lack this machine.
pub fn provider_lacking_self(statuses: &[SourceStatus]) -> Option<&str> {
    let providers = || statuses.iter().filter(|status| status.lacks_self.is_some());
    let is_missing = providers().all(|status| status.lacks_self == Some(true));
    if !is_missing {
        return None;
    }
    let first = providers().next()?;
    Some(&first.name)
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
    pub(super) fn new(source: &lookup::Source) -> Self {
        // A client that rejoins by its stored addresses may never look the source up.
        let unloaded = matches!(source, lookup::Source::Undescribed(..))
            .then(|| "its plug-in failed at the start; the log says why".to_owned());
        Self {
            name: source.to_string(),
            activity: Activity::Resolving { attempt: 1 },
            lookup_error: unloaded,
            busy_at: Some(Instant::now()),
            ..Self::default()
        }
    }

    /// The source's name and its error, if its last lookup failed.
    pub fn failed_lookup(&self) -> Option<String> {
        let error = self.lookup_error.as_ref()?;
        Some(format!("{}: {error}", self.name))
    }

    /// The state of the source now.
    pub fn now(&self) -> Source {
        let until = |at: Instant| at.saturating_duration_since(Instant::now());
        let busy_at = self.activity.running_attempt().and(self.busy_at);
        let is_waiting = matches!(self.activity, Activity::Sleeping { .. });
        let mut source = Source {
            name: self.name.clone(),
            activity: self.activity,
            busy_for: busy_at.map(|at| at.elapsed()),
            failure: self.failure,
            error: self.failure.map_or_default(|_| self.error.clone()),
            refused: self.last_join.refused.clone(),
            failed_ago: self.failure.and(self.failed_at).map(|at| at.elapsed()),
            next_in: if is_waiting {
                self.next_at.map(until)
            } else {
                None
            },
            listing: self
                .listing
                .clone()
                .map(|(found, at)| (found, at.elapsed())),
        };
        // Whomever the readable part lists, the rest is what a bootstrap waits for.
        let gap = self
            .listing
            .as_ref()
            .and_then(|(listing, _)| listing.gaps.first());
        let is_worst = matches!(
            source.failure,
            None | Some(Reason::OnlySelf | Reason::DiscoveryGaps)
        );
        if is_worst && let Some(gap) = gap {
            source.failure = Some(Reason::DiscoveryGaps);
            source.error = format!("{}: {}", gap.part, gap.error);
        }
        source
    }

    pub(super) fn note_listed(&mut self, listed: Listed) {
        let shown = listed.addresses.iter().take(ADDRESSES_SHOWN);
        let listing = Listing {
            count: listed.addresses.len(),
            is_complete: listed.is_complete,
            gaps: listed.gaps.into_iter().take(GAPS_SHOWN).collect(),
            addresses: shown.map(ToString::to_string).collect(),
        };
        if listing.count == 0
            && let Some(why) = listed.why_empty
        {
            self.error = why;
        }
        self.listing = Some((listing, Instant::now()));
        self.lookup_error = None;
        self.machines = listed.machines;
        self.is_partial = listed.is_partial;
        note_awaited(&mut self.awaited, listed.instances, listed.is_partial);
        let awaited = self.awaited.iter();
        let commands = awaited.map(|(label, one)| (label.clone(), one.command.clone()));
        self.notes = LookupNotes {
            remedy: listed.remedy,
            auto_query: listed.auto_query,
            awaited: commands.collect(),
        };
    }

    pub(super) fn note_unresolved(&mut self, unresolved: Unresolved) {
        self.error.clone_from(&unresolved.reason);
        self.lookup_error = Some(unresolved.reason);
        self.notes.remedy = unresolved.remedy;
        self.notes.auto_query = None;
        self.last_join = JoinOutcome::default();
    }

    pub(super) fn note_join(&mut self, outcome: JoinOutcome) {
        if let Some(error) = &outcome.error {
            self.error.clone_from(error);
        }
        self.last_join = outcome;
    }

    /// Takes what the engine knows of this source. `own` are this agent's addresses.
    pub(super) fn follow(&mut self, source: &join::Source, own: &Addresses) {
        self.activity = source.activity();
        self.failure = source.last_failure();
        let is_complete = matches!(&self.listing, Some((listing, _)) if listing.is_complete);
        let lacks_own = is_complete
            && self.lookup_error.is_none()
            && self.machines.iter().all(|machine| machine.is_disjoint(own));
        let is_listed = source.provider_lists_self();
        self.lacks_self = is_listed.map(|is_listed| !is_listed && lacks_own);
    }

    /// Adds what the last lookup means for a bootstrap.
    pub(super) fn add_to(&self, evidence: &mut Evidence) {
        evidence.machines.extend(self.machines.iter().cloned());
        evidence.awaited.extend(self.awaited.clone());
        if self.is_partial {
            evidence.partial_sources.insert(self.name.clone());
        }
    }
}
