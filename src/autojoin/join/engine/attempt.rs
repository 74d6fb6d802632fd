//! One attempt to join through one source: look up its addresses, join them, handle the result.

use std::collections::BTreeSet;

use quorate_base::types::Address;

use super::super::{
    Action, Actions, Activity, Ended, Failure, Found, Notice, Reason, Retry, Source, SourceId,
    Token, backoff,
};
use super::Engine;

/// The failures that a lookup with addresses disproves.
const LOOKUP_FAILURES: [Reason; 6] = [
    Reason::OnlySelf,
    Reason::DiscoveryEmpty,
    Reason::DiscoveryGaps,
    Reason::DiscoveryFailed,
    Reason::DiscoveryTimeout,
    Reason::Throttled,
];

impl Engine {
    pub(super) fn on_resolved(
        &mut self,
        token: Token,
        answer: Result<Found, Failure>,
        actions: &mut Actions,
    ) {
        let Some((id, Activity::Resolving { attempt })) = self.awaiting(token) else {
            return;
        };
        match answer {
            Ok(found) => self.on_addresses(id, attempt, found, actions),
            Err(failure) => self.fail(id, attempt, failure, actions),
        }
    }

    fn on_addresses(&mut self, id: SourceId, attempt: u32, found: Found, actions: &mut Actions) {
        let spare_members = self.is_joined_with_leader();
        let Some(source) = self.source_mut(id) else {
            return;
        };
        source.listing.note(&found);
        let (complete, has_own) = (found.complete, found.has_own);
        let addresses = deduplicate(found.addresses);
        let count = addresses.len();
        actions.push(Action::Notice(Notice::Resolved {
            source: id,
            count,
            complete,
        }));
        if addresses.is_empty() {
            let reason = match (has_own, complete) {
                (true, _) => Reason::OnlySelf,
                (false, true) => Reason::DiscoveryEmpty,
                (false, false) => Reason::DiscoveryGaps,
            };
            self.fail(id, attempt, Failure::transient(reason), actions);
        } else {
            // An earlier search may have ended with such a failure, because others reached this
            // agent. It would be reported for as long as the new addresses take to time out.
            source
                .last_failure
                .take_if(|reason| attempt == 1 && LOOKUP_FAILURES.contains(reason));
            let token = source.token();
            source.activity = Activity::Joining { attempt };
            actions.push(Action::Join {
                source: id,
                token,
                addresses,
                spare_members,
            });
        }
        self.forget_unlisted();
    }

    pub(super) fn on_joined(
        &mut self,
        token: Token,
        reached: Vec<Address>,
        own: Vec<Address>,
        actions: &mut Actions,
    ) {
        let Some((id, Activity::Joining { attempt })) = self.awaiting(token) else {
            return;
        };
        if let (Some(source), false) = (self.source_mut(id), own.is_empty()) {
            source.listing.has_own = true;
        }
        let (count, only_self) = (reached.len(), !own.is_empty());
        self.contacts.note(reached, own);
        self.forget_unlisted();
        if count == 0 {
            let reason = if only_self {
                Reason::OnlySelf
            } else {
                Reason::PeersUnreachable
            };
            self.fail(id, attempt, Failure::transient(reason), actions);
            return;
        }
        actions.push(Action::Notice(Notice::Joined { source: id, count }));
        self.note_joined(actions);
        if let Some(source) = self.source_mut(id) {
            source.last_failure = None;
        }
        self.schedule_retry(id, attempt, Retry::Soon, actions);
    }

    pub(super) fn on_join_failed(&mut self, token: Token, failure: Failure, actions: &mut Actions) {
        if let Some((id, Activity::Joining { attempt })) = self.awaiting(token) {
            self.fail(id, attempt, failure, actions);
        }
    }

    pub(super) fn on_woke(&mut self, token: Token, actions: &mut Actions) {
        if let Some((id, Activity::Sleeping { attempt })) = self.awaiting(token)
            && let Some(source) = self.source_mut(id)
        {
            actions.push(source.resolve(attempt.saturating_add(1)));
        }
    }

    /// Handles a failed attempt to join through one `retry_join` entry. This either schedules a
    /// retry or gives up on that entry.
    ///
    /// If the entry's addresses include this agent's own, `retry_max` does not apply.
    /// This lets the first server wait indefinitely for the others to start. Consul
    /// behaves the same way, because it counts reaching its own address as a join.
    fn fail(&mut self, id: SourceId, attempt: u32, failure: Failure, actions: &mut Actions) {
        let is_used_up = !self.was_joined && self.policy.is_used_up(attempt);
        let Some(source) = self.source_mut(id) else {
            return;
        };
        let reason = failure.reason;
        source.last_failure = Some(reason);
        let lists_self = source.listing.has_own;
        let ended = match failure.retry {
            Retry::Never => Some(Ended::Misconfigured),
            Retry::Backoff | Retry::Soon | Retry::After(_) => {
                (is_used_up && !lists_self).then_some(Ended::Exhausted)
            }
        };
        if let Some(ended) = ended {
            source.activity = Activity::Ended(ended);
            actions.push(Action::Notice(Notice::Ended {
                source: id,
                ended,
                reason,
            }));
            return;
        }
        actions.push(Action::Notice(Notice::Failed {
            source: id,
            attempt,
            reason,
        }));
        self.schedule_retry(id, attempt, failure.retry, actions);
    }

    /// Schedules the source's next attempt, unless the agent has joined and knows a leader.
    fn schedule_retry(&mut self, id: SourceId, attempt: u32, retry: Retry, actions: &mut Actions) {
        let is_joined_with_leader = self.is_joined_with_leader();
        // A bootstrapping server normally retries with shortened delays. Avoid that while
        // `retry_max` applies, because the server would use up its attempts too soon.
        let is_limited = self.policy.retry_max.is_some() && !self.was_joined;
        let (mut policy, budget) = (self.policy.clone(), self.budget);
        let Some(source) = self.source_mut(id) else {
            return;
        };
        if source.polls && !is_limited {
            policy.interval = policy.interval.min(backoff::POLL_DELAY);
        }
        let is_soon = retry == Retry::Soon && (!is_limited || source.listing.has_own);
        let window = if is_soon && source.take_fast_retry(attempt) {
            backoff::fast_retry(&policy, attempt)
        } else if is_limited {
            backoff::counted(&policy, source.backoff_step(attempt), retry)
        } else {
            backoff::after_attempt(&policy, source.backoff_step(attempt), retry)
        };
        if is_joined_with_leader {
            source.activity = Activity::Idle;
            return;
        }
        let window = budget.map_or(window, |budget| budget.stretch(window));
        let token = source.token();
        source.activity = Activity::Sleeping { attempt };
        actions.push(Action::Sleep { token, window });
    }

    /// The source whose latest attempt has this token, and what it is doing.
    fn awaiting(&self, token: Token) -> Option<(SourceId, Activity)> {
        let id = token.source()?;
        let source = self.sources.get(usize::from(id.0))?;
        (source.token() == token).then_some((id, source.activity))
    }

    fn source_mut(&mut self, id: SourceId) -> Option<&mut Source> {
        self.sources.get_mut(usize::from(id.0))
    }

    fn forget_unlisted(&mut self) {
        let sources = self.sources.iter();
        let listed: BTreeSet<&Address> = sources.flat_map(|s| s.listing.addresses()).collect();
        self.contacts.retain(|address| listed.contains(address));
    }
}

impl Failure {
    const fn transient(reason: Reason) -> Self {
        Self {
            reason,
            retry: Retry::Soon,
        }
    }
}

/// Removes duplicate addresses, preserving order.
fn deduplicate(mut addresses: Vec<Address>) -> Vec<Address> {
    let mut seen = BTreeSet::new();
    addresses.retain(|address| seen.insert(address.clone()));
    addresses
}
