//! Limits the rate of requests to cloud APIs. A lookup that comes too early gets the previous
//! result from a cache.
//!
//! Many events trigger a lookup: a backoff expires, the leader is lost, or an unreachable address
//! comes back. All agents share the API's quota with other programs, and these lookups could
//! exhaust it. So each provider defines a minimum interval between requests. The limit does not
//! apply when the agent joins addresses that it already knows.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::host::lock;
use quorate_providers::{Answer, Kind, Query, ResolveError, Retry};
use tokio::time::Instant;

/// Each provider's minimum interval between API requests assumes a cluster of this many agents.
/// With twice as many agents, the interval doubles.
const AGENTS: usize = 3;

/// How long an answer is kept for [`RateLimiter::reuse`]: longer than the longest backoff.
const KEPT_FOR: Duration = Duration::from_mins(10);

/// How long a reused answer is valid. The lookup follows at once.
const REUSED_FOR: Duration = Duration::from_millis(100);

/// The result of a lookup.
type Outcome = Result<Answer, ResolveError>;

/// Caches the result of each query until the query may be sent again. Clones share the cache.
#[derive(Debug, Clone, Default)]
pub(crate) struct RateLimiter {
    cache: Arc<Mutex<Vec<Cached>>>,
}

#[derive(Debug)]
struct Cached {
    query: Query,
    outcome: Outcome,
    until: Instant,
}

impl RateLimiter {
    /// If `query` is still rate limited, returns its previous result. Returns `None` once a new
    /// request is allowed. A cached error includes the remaining time to wait.
    pub(crate) fn cached(&self, query: &Query) -> Option<Outcome> {
        let now = Instant::now();
        let mut cache = lock(&self.cache);
        cache.retain(|one| one.until + KEPT_FOR > now);
        let mut valid = cache.iter().filter(|one| one.until > now);
        let one = valid.find(|one| one.query == *query)?;
        let left = one.until.saturating_duration_since(now);
        Some(one.outcome.clone().map_err(|error| error.with_pause(left)))
    }

    /// Caches a lookup's result until the rate limit allows another request. Returns the same
    /// result, but adds the time to wait if the result is an error.
    pub(crate) fn keep(&self, query: &Query, agents: usize, outcome: Outcome) -> Outcome {
        let pause = pause(query, agents, &outcome);
        let outcome = match outcome {
            Err(error) if !pause.is_zero() => Err(error.with_pause(pause)),
            outcome => outcome,
        };
        let one = Cached {
            query: query.clone(),
            outcome: outcome.clone(),
            until: Instant::now() + pause,
        };
        let mut cache = lock(&self.cache);
        cache.retain(|known| known.query != *query);
        cache.push(one);
        outcome
    }

    /// Makes the last result of `query` valid again for a moment, unless it was an error.
    pub(crate) fn reuse(&self, query: &Query) {
        let mut cache = lock(&self.cache);
        let found = cache.iter_mut().find(|one| one.query == *query);
        if let Some(one) = found.filter(|one| one.outcome.is_ok()) {
            one.until = one.until.max(Instant::now() + REUSED_FOR);
        }
    }

    /// Drops cached authentication and permission errors, because an operator may have corrected
    /// the credentials.
    pub(crate) fn clear_auth_errors(&self) {
        let is_refusal = |one: &Cached| {
            let kind = one.outcome.as_ref().map_err(ResolveError::kind);
            matches!(kind, Err(Kind::Credentials | Kind::Denied))
        };
        lock(&self.cache).retain(|one| !is_refusal(one));
    }
}

/// Minimum delay before the next request. This is the provider's interval, scaled by the number of
/// agents that share the quota. If the API asked for a longer delay, the longer delay applies.
fn pause(query: &Query, agents: usize, outcome: &Outcome) -> Duration {
    let times = u32::try_from(agents.div_ceil(AGENTS)).unwrap_or(u32::MAX);
    let own = quorate_providers::pace(query).interval;
    let own = own.saturating_mul(times.max(1));
    let errors: Vec<&ResolveError> = match outcome {
        Ok(answer) => answer.gaps.iter().map(|gap| &gap.error).collect(),
        Err(error) => vec![error],
    };
    let asked = errors.into_iter().filter_map(|error| match error.retry() {
        Retry::After(asked) => Some(asked),
        Retry::Never | Retry::Backoff => None,
    });
    asked.fold(own, Duration::max)
}

#[cfg(test)]
mod tests {
    use quorate_providers::Gap;

    use super::*;

    const ROBOT: &str = "provider=hetzner role=robot robot_user=u robot_password=p name=*";
    const CLOUD: &str = "provider=hetzner api_token=t";

    fn query(text: &str) -> Query {
        Query::parse(text).unwrap()
    }

    fn error(kind: Kind) -> ResolveError {
        ResolveError::new(kind, "hetzner", "list")
    }

    /// How many seconds a result stays cached.
    async fn counts_for(text: &str, agents: usize, outcome: Outcome) -> u64 {
        let (rate_limiter, query) = (RateLimiter::default(), query(text));
        let begun = Instant::now();
        drop(rate_limiter.keep(&query, agents, outcome));
        while rate_limiter.cached(&query).is_some() {
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        begun.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn cache_time_grows_with_agent_count() {
        for (text, agents, seconds) in [
            (ROBOT, 0, 60),
            (ROBOT, 3, 60),
            (ROBOT, 4, 120),
            (ROBOT, 20, 420),
            (CLOUD, 20, 0),
            ("provider=k8s", 3, 1),
            ("provider=k8s", 300, 100),
            ("provider=auto", 3, 1),
            #[cfg(feature = "aws")]
            ("provider=aws tag_key=a tag_value=b", 3, 1),
            #[cfg(feature = "azure")]
            ("provider=azure tag_name=a tag_value=b", 3, 3),
            #[cfg(feature = "gce")]
            ("provider=gce tag_value=b", 3, 1),
        ] {
            let found = counts_for(text, agents, Ok(Answer::default())).await;
            assert_eq!(found, seconds, "{text} {agents}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requested_retry_delay_blocks_lookups() {
        let throttled = error(Kind::Throttled).with_pause(Duration::from_mins(20));
        assert_eq!(counts_for(CLOUD, 3, Err(throttled.clone())).await, 1_200);
        let gap = Gap {
            part: "region b".to_owned(),
            error: throttled.clone(),
        };
        let partial = Answer {
            gaps: vec![gap],
            ..Answer::default()
        };
        assert_eq!(counts_for(CLOUD, 3, Ok(partial)).await, 1_200);
        assert_eq!(counts_for(CLOUD, 3, Err(error(Kind::Timeout))).await, 0);
        let (rate_limiter, query) = (RateLimiter::default(), query(CLOUD));
        drop(rate_limiter.keep(&query, 3, Err(throttled)));
        tokio::time::advance(Duration::from_mins(5)).await;
        let again = rate_limiter.cached(&query).unwrap().unwrap_err();
        assert_eq!(again.retry(), Retry::After(Duration::from_mins(15)));
    }

    #[tokio::test(start_paused = true)]
    async fn reload_clears_only_credential_errors() {
        let (rate_limiter, robot, cloud) = (RateLimiter::default(), query(ROBOT), query(CLOUD));
        let pause = Duration::from_mins(15);
        let refused = Err(error(Kind::Credentials).with_pause(pause));
        let throttled = Err(error(Kind::Throttled).with_pause(pause));
        drop(rate_limiter.keep(&robot, 1, refused));
        drop(rate_limiter.keep(&cloud, 1, throttled));
        rate_limiter.clear_auth_errors();
        assert!(rate_limiter.cached(&robot).is_none());
        assert!(rate_limiter.cached(&cloud).is_some());
    }
}
