//! Makes the errors with which limits refuse requests, and counts them for the operator.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::types::{Warning, WarningCode};
use quorate_state::limits::Rule;
use quorate_state::limits::callers::PERIOD;
use tokio::time::Instant;

use super::{ErrorKind, NodeError};

/// How long a warning quotes the same refusal. Each new text causes a report to the leader.
const QUOTE_KEPT: Duration = Duration::from_secs(30);

/// The error for a request that was not run because of `why`.
pub fn overloaded(why: &str) -> NodeError {
    NodeError::of_kind(ErrorKind::Overloaded, &format!(": {why}; retry later"))
}

/// What one agent has refused. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub struct Refusals(Arc<Mutex<BTreeMap<Rule, Count>>>);

#[derive(Debug)]
struct Count {
    requests: usize,
    latest: Instant,
    /// Why one of the last requests was refused.
    quote: String,
    quoted_at: Instant,
}

impl Refusals {
    /// Counts a refusal, and returns its error.
    pub fn refuse(&self, rule: Rule, why: &str) -> NodeError {
        self.note(rule, why);
        error(rule, why)
    }

    /// Counts a refusal whose error was made elsewhere.
    pub fn note(&self, rule: Rule, why: impl Display) {
        let (mut counts, now) = (lock(&self.0), Instant::now());
        let count = counts.entry(rule).or_insert_with(|| Count {
            requests: 0,
            latest: now,
            quote: why.to_string(),
            quoted_at: now,
        });
        if count.latest.elapsed() >= PERIOD {
            count.requests = 0;
        }
        if count.quoted_at.elapsed() >= QUOTE_KEPT {
            (count.quote, count.quoted_at) = (why.to_string(), now);
        }
        count.requests += 1;
        count.latest = now;
    }

    /// The refusals by the name of their rule. A rule that has refused nothing for five minutes is
    /// forgotten.
    pub fn recent(&self) -> BTreeMap<String, usize> {
        let mut counts = lock(&self.0);
        counts.retain(|_, count| count.latest.elapsed() < PERIOD);
        counts
            .iter()
            .map(|(rule, count)| (rule.name().to_owned(), count.requests))
            .collect()
    }

    /// Quotes a refusal of each rule, because only that names the limit.
    pub fn warning(&self) -> Option<Warning> {
        let counts = lock(&self.0);
        Warning::joined(counts.iter().map(|(rule, count)| {
            let is_current = count.latest.elapsed() < WarningCode::RequestsRefused.clear_after();
            is_current.then(|| {
                let line = format!("this agent has refused requests: {}", count.quote);
                Warning::new(line, Self::advice(*rule))
            })
        }))
    }

    /// What an operator can do about the refusals of a rule.
    pub const fn advice(rule: Rule) -> &'static str {
        match rule {
            Rule::Quota | Rule::TopWriter | Rule::Queue => {
                "`quorate operator limits show` lists the busiest callers. Stop one that has run \
                 away, or limit its rate."
            }
            Rule::Memory => {
                "Stop the program if it has run away. Otherwise give this agent more memory."
            }
            Rule::Connections => {
                "Stop the program if it has run away. Otherwise raise that limit; the one for an \
                 address is `limits.http_max_conns_per_client`."
            }
            Rule::Rate => {
                "Stop the program if it has run away. Otherwise raise the named setting and reload, \
                 or change the rate of a token or node with `quorate operator limits set`."
            }
        }
    }
}

/// The error with which a rule refuses a request.
pub(super) fn error(rule: Rule, why: &str) -> NodeError {
    let why = format!("{why} (rule: {})", rule.name());
    match rule {
        Rule::Quota | Rule::TopWriter => {
            NodeError::of_kind(ErrorKind::QuotaExceeded, &format!(": {why}"))
        }
        Rule::Rate => NodeError::of_kind(ErrorKind::RateLimited, &format!(": {why}")),
        Rule::Queue | Rule::Memory | Rule::Connections => overloaded(&why),
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn warning_quotes_a_recent_refusal_and_ends_at_the_time_of_its_code() {
        let refusals = Refusals::default();
        let line = || refusals.warning().unwrap().line;
        refusals.note(Rule::Rate, "first limit");
        refusals.note(Rule::Rate, "second limit");
        assert_eq!(line(), "this agent has refused requests: first limit");
        advance(QUOTE_KEPT).await;
        refusals.note(Rule::Rate, "second limit");
        advance(QUOTE_KEPT).await;
        assert_eq!(line(), "this agent has refused requests: second limit");
        advance(
            WarningCode::RequestsRefused
                .clear_after()
                .saturating_sub(QUOTE_KEPT),
        )
        .await;
        assert_eq!(refusals.warning(), None);
        assert_eq!(refusals.recent()["rate"], 3);
        advance(PERIOD).await;
        refusals.note(Rule::Rate, "first limit");
        assert_eq!(refusals.recent()["rate"], 1);
    }
}
