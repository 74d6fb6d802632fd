//! Runs one address lookup with a timeout, and builds its result.
//!
//! This module sorts and deduplicates the addresses for all providers, and decides whether a lookup
//! that failed midway returns a partial answer. An error never becomes an empty list.

use tokio::time::{Instant, timeout};

use crate::machine::explain_empty;
use crate::provider::{Lookup, Provider};
use crate::{AddressPolicy, Answer, Fate, Gap, Kind, ResolveError, Seen};

/// Runs a provider's lookup within the time limit. From the instances found, chooses the addresses
/// to join.
#[doc(hidden)]
pub async fn run(provider: &dyn Provider, lookup: Lookup<'_>) -> Result<Answer, ResolveError> {
    let policy = AddressPolicy::from_query(lookup.query, provider.order(lookup.query));
    let policy = policy.map_err(|error| ResolveError::query(provider.name(), error))?;
    let mut seen = Seen::default();
    let deadline = lookup.limits.deadline;
    let (io, skipped) = lookup.io.for_lookup();
    let lookup = Lookup { io: &io, ..lookup };
    let started = Instant::now();
    let failure = match timeout(deadline, provider.read(lookup, &mut seen)).await {
        Ok(outcome) => outcome.err(),
        Err(_elapsed) => Some(
            ResolveError::new(Kind::Timeout, provider.name(), "resolve")
                .with("deadline", &format!("{deadline:?}"))
                .with("instances so far", &seen.instances.len().to_string()),
        ),
    };
    // Whatever the provider made of the refusal, no part of an oversized answer is used.
    lookup.count_instances(&seen)?;
    seen.gaps.extend(skipped.try_iter());
    let outcome = finish(choose(provider, &policy, seen), failure);
    let outcome = outcome.map_err(|error| with_needs(error, provider));
    if let Ok(answer) = &outcome
        && answer.contacts.is_empty()
    {
        let left = deadline.saturating_sub(started.elapsed());
        Box::pin(explain_empty(lookup, left)).await;
        let mut instances = answer.seen.iter().map(|(instance, _)| instance);
        let other = instances.find_map(|instance| policy.other_kind(instance));
        if let Some(kind) = other {
            io.notes().set_remedy(&format!(
                "Set `addr={}` in the join string, if the agents listen on those addresses.",
                kind.as_str()
            ));
        }
    }
    let Some(hint) = lookup.query.quotes_hint() else {
        return outcome;
    };
    io.hint(&hint);
    outcome.map_err(|error| error.with("hint", &hint))
}

/// If nothing more exact is known about a refusal, its remedy is what the provider says it needs.
fn with_needs(error: ResolveError, provider: &dyn Provider) -> ResolveError {
    let about = provider.about();
    let (advice, needs) = match error.kind() {
        Kind::Denied => (
            "Check that the credentials have these permissions",
            about.permissions,
        ),
        Kind::Credentials => (
            "Give the agent valid credentials. It looks for",
            about.credentials,
        ),
        _ => return error,
    };
    if needs.is_empty() || needs.starts_with("none") || error.provider() != provider.name() {
        return error;
    }
    error.with_remedy(&format!("{advice}: {needs}."))
}

/// Chooses the addresses of each instance.
fn choose(provider: &dyn Provider, policy: &AddressPolicy, seen: Seen) -> Answer {
    let mut answer = Answer {
        gaps: seen.gaps,
        fresh_for: seen.fresh_for,
        ..Answer::default()
    };
    for instance in seen.instances {
        let fate = policy.choose(&instance);
        match &fate {
            Fate::Kept(contacts) => answer.contacts.extend(contacts.iter().cloned()),
            Fate::Dropped(_) => {}
            Fate::Unreachable(why) => {
                let label = instance.label();
                let error = ResolveError::new(Kind::Answer, provider.name(), instance.call)
                    .with("instance", &label)
                    .with("reply", &format!("the instance {why}"));
                let part = format!("instance {label}");
                answer.gaps.push(Gap { part, error });
            }
        }
        answer.seen.push((instance, fate));
    }
    answer
}

/// Builds the final result of a lookup. If the lookup failed midway, returns the addresses found so
/// far as a partial answer. Returns the error instead if no addresses were found or a response was
/// malformed.
fn finish(mut answer: Answer, failure: Option<ResolveError>) -> Result<Answer, ResolveError> {
    answer.sort_and_dedup();
    if let Some(error) = failure {
        // After a malformed response (`Kind::Answer`), none of the results are trusted. After any
        // other error, the results read so far are still valid.
        if answer.contacts.is_empty() || error.kind() == Kind::Answer {
            return Err(error);
        }
        let part = "remaining results".to_owned();
        answer.gaps.push(Gap { part, error });
    }
    match answer.gaps.first() {
        Some(gap) if answer.contacts.is_empty() => Err(gap.error.clone()),
        _ => Ok(answer),
    }
}
