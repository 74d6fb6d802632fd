//! Spares a service that fails, so that its load does not grow with the number of callers who wait
//! for it. While it fails, one request at a time finds out whether it is back.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::ExponentialBackoff;
use tokio::time::Instant;

use super::Failure;

/// So many failures in a row are an outage. Fewer may be chance, and cost other callers nothing.
const FAILURES_MIN: u32 = 3;
/// The pauses between two requests during an outage. They are short because logins fail meanwhile.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// Maximum number of hosts that are remembered. A proof chooses among the regions of STS.
const HOSTS_MAX: usize = 64;

/// The hosts whose last request has failed, by their origin.
#[derive(Default)]
pub(super) struct Outages(BTreeMap<String, Outage>);

struct Outage {
    last: Failure,
    failures: u32,
    next_at: Instant,
    pauses: ExponentialBackoff,
}

impl Outages {
    /// Takes a turn for one request, or else returns the host's last failure.
    pub(super) fn take_turn(&mut self, origin: &str) -> Result<(), Failure> {
        let known = self.0.get_mut(origin);
        let Some(outage) = known.filter(|outage| outage.failures >= FAILURES_MIN) else {
            return Ok(());
        };
        if Instant::now() < outage.next_at {
            return Err(outage.last.clone());
        }
        outage.next_at = Instant::now() + outage.pauses.next_pause();
        Ok(())
    }

    /// Takes the outcome of a request. A refusal is an answer too.
    pub(super) fn note(&mut self, origin: String, failure: Option<&Failure>) {
        let Some(failure) = failure.filter(|failure| !failure.is_refusal()) else {
            self.0.remove(&origin);
            return;
        };
        if self.0.len() >= HOSTS_MAX && !self.0.contains_key(&origin) {
            self.0.pop_first();
        }
        let outage = self.0.entry(origin).or_insert_with(|| Outage {
            last: failure.clone(),
            failures: 0,
            next_at: Instant::now(),
            pauses: ExponentialBackoff::new(FIRST_PAUSE, LONGEST_PAUSE),
        });
        outage.last = failure.clone();
        outage.failures = outage.failures.saturating_add(1);
        outage.next_at = outage.next_at.max(Instant::now() + FIRST_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "https://sts.test";

    /// Lets `callers` ask each second for a minute, and returns the number of requests.
    async fn minute(outages: &mut Outages, callers: usize, outcome: Option<&Failure>) -> usize {
        let mut requests = 0;
        for _second in 0..60 {
            for _ in 0..callers {
                match outages.take_turn(HOST) {
                    Ok(()) => {
                        requests += 1;
                        outages.note(HOST.to_owned(), outcome);
                    }
                    Err(failure) => assert!(!failure.is_refusal()),
                }
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        requests
    }

    #[tokio::test(start_paused = true)]
    async fn requests_to_a_failing_host_do_not_grow_with_the_callers() {
        for failure in [Failure::Throttled, Failure::Unavailable] {
            for callers in [1, 200] {
                let (mut outages, failure) = (Outages::default(), failure("no".to_owned()));
                assert!(minute(&mut outages, callers, Some(&failure)).await <= 14);
                assert!(minute(&mut outages, callers, Some(&failure)).await <= 8);
                assert_eq!(outages.take_turn("https://other.test"), Ok(()));
                assert!(minute(&mut outages, callers, None).await >= 52 * callers);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_and_single_failures_hold_nobody_up() {
        let mut outages = Outages::default();
        let refusal = Failure::Refused("no".to_owned());
        assert_eq!(minute(&mut outages, 5, Some(&refusal)).await, 300);
        let failure = Failure::Unavailable("no".to_owned());
        for outcome in [Some(&failure), Some(&failure), None, Some(&failure)] {
            outages.note(HOST.to_owned(), outcome);
            assert_eq!(outages.take_turn(HOST), Ok(()));
        }
    }
}
