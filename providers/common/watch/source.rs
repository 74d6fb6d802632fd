//! The task that polls one query, and sends an update whenever the result changes.

use std::time::Duration;

use tokio::sync::mpsc::Sender;

use super::pace::{self, Bounds};
use super::update::{merged, missing_in};
use super::{Shared, Update};
use crate::{Answer, Gap, ResolveError};

/// Runs until the query fails permanently or the receiver is dropped.
pub(super) async fn run(mut state: Update, shared: Shared, sender: Sender<Update>) {
    let Shared { registry, io, .. } = &shared;
    let bounds = Bounds {
        min: registry.pace(&state.query).interval,
        refresh: shared.refresh,
    };
    let mut reported: Option<Update> = None;
    let mut failures = 0;
    // Report the answer cached on disk first, if there is one. A real lookup follows at once.
    let mut cached = match &shared.cache {
        Some(cache) => cache.load(&state.query).await,
        None => None,
    };
    while !sender.is_closed() {
        let delay = if let Some((contacts, since)) = cached.take() {
            (state.contacts, state.since, state.is_cached) = (contacts, Some(since), true);
            Some(Duration::ZERO)
        } else {
            let outcome = registry.resolve(&state.query, io, &shared.limits).await;
            let is_complete = outcome.as_ref().is_ok_and(Answer::is_complete);
            failures = if is_complete { 0 } else { failures + 1 };
            let delay = pace::delay(outcome.as_ref(), failures, bounds, io.clock().chance());
            match outcome {
                Ok(answer) => apply(&mut state, answer, &shared).await,
                Err(error) => (state.error, state.gaps) = (Some(error), Vec::new()),
            }
            delay
        };
        if reported.as_ref().map(compared) != Some(compared(&state)) {
            let before = reported.replace(state.clone());
            let before = before.map_or_default(|update| update.contacts);
            let update = Update {
                added: missing_in(&state.contacts, &before),
                removed: missing_in(&before, &state.contacts),
                next: delay.map(|delay| io.clock().now() + delay),
                ..state.clone()
            };
            if sender.send(update).await.is_err() {
                return;
            }
        }
        let Some(delay) = delay else { return };
        io.clock().sleep(delay).await;
    }
}

/// Applies a lookup's answer to `state`. A complete answer replaces the known addresses and is
/// cached on disk. A partial answer removes no addresses.
async fn apply(state: &mut Update, answer: Answer, shared: &Shared) {
    (state.error, state.is_cached, state.gaps) = (None, false, answer.gaps);
    if !state.gaps.is_empty() {
        state.contacts = merged(answer.contacts, &state.contacts);
        return;
    }
    let now = shared.io.clock().now();
    (state.contacts, state.since) = (answer.contacts, Some(now));
    if let Some(cache) = &shared.cache {
        state.cache_error = cache.store(&state.query, now, &state.contacts).await.err();
    }
}

/// Returns the parts of `state` that matter for change detection. The watch sends an update when a
/// lookup changes any of them.
fn compared(state: &Update) -> impl PartialEq {
    let part = |gap: &Gap| (gap.part.clone(), gap.error.kind());
    let gaps: Vec<_> = state.gaps.iter().map(part).collect();
    let error = state.error.as_ref().map(ResolveError::kind);
    (&state.contacts, gaps, error, state.is_cached)
}
