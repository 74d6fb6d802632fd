//! Defines the update that is sent when the result of a watched query changes.
//!
//! This module does no I/O.

use std::collections::BTreeSet;
use std::time::SystemTime;

use super::CacheError;
use crate::{Contact, Gap, Host, Query, ResolveError};

/// Reports the current result of a watched query, and what has changed. An update is sent whenever
/// a lookup's hosts or errors change. This includes errors in just one part of the lookup.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Update {
    /// The index of the query, counted from zero in the order of the `Watch::with_query` calls.
    pub source: usize,
    /// The query; it shows secrets as `****`.
    pub query: Query,
    /// All known addresses, sorted. An address is removed only when a fully successful lookup no
    /// longer finds it.
    pub contacts: Vec<Contact>,
    /// The partial failures in the latest lookup, such as one unreadable zone. While there are such
    /// failures, nothing is removed from `contacts`.
    pub gaps: Vec<Gap>,
    /// Contacts with a new host or port.
    pub added: Vec<Contact>,
    /// Contacts that were known before, but that the latest complete answer no longer lists.
    pub removed: Vec<Contact>,
    /// The time of the last complete answer; `None` if there was none yet.
    pub since: Option<SystemTime>,
    /// The error of the last lookup, if it failed.
    pub error: Option<ResolveError>,
    /// The time of the next lookup; `None` if the query failed permanently.
    pub next: Option<SystemTime>,
    /// Why the last answer could not be written to the disk cache.
    pub cache_error: Option<CacheError>,
    /// Whether `contacts` was loaded from the disk cache. Becomes `false` as soon as a lookup
    /// succeeds.
    pub is_cached: bool,
}

impl Update {
    /// The state before the first lookup.
    pub(super) const fn new(source: usize, query: Query) -> Self {
        Self {
            source,
            query,
            contacts: Vec::new(),
            gaps: Vec::new(),
            added: Vec::new(),
            removed: Vec::new(),
            since: None,
            error: None,
            next: None,
            cache_error: None,
            is_cached: false,
        }
    }

    /// Returns `true` if `contacts` may be outdated. That is the case if they come from the disk
    /// cache, or if the last lookup failed in whole or in part. [`Update::since`] says how old they
    /// are.
    pub const fn is_old(&self) -> bool {
        self.is_cached || self.error.is_some() || !self.gaps.is_empty()
    }
}

/// Returns the key that identifies a contact across lookups: its host and port.
fn contact_key(contact: &Contact) -> (Host, Option<u16>) {
    (contact.host.clone(), contact.port)
}

/// Returns the contacts in `list` that are missing from `other`, comparing only host and port.
pub(super) fn missing_in(list: &[Contact], other: &[Contact]) -> Vec<Contact> {
    let known: BTreeSet<_> = other.iter().map(contact_key).collect();
    let is_new = |contact: &&Contact| !known.contains(&contact_key(contact));
    list.iter().filter(is_new).cloned().collect()
}

/// Returns the sorted union of a partial lookup result (`now`) and the previously known hosts
/// (`before`). If a host is in both, the entry from `now` wins.
pub(super) fn merged(now: Vec<Contact>, before: &[Contact]) -> Vec<Contact> {
    let mut all = missing_in(before, &now);
    all.extend(now);
    all.sort_unstable();
    all
}
