//! Makes the errors with which limits refuse requests, and counts them for the operator.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_base::host::lock;
use quorate_base::types::Warning;
use quorate_state::limits::Rule;
use quorate_state::limits::callers::PERIOD;
use tokio::time::Instant;

use super::{ErrorKind, NodeError};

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
}

impl Refusals {
    /// Counts a refusal, and returns its error.
    pub fn refuse(&self, rule: Rule, why: &str) -> NodeError {
        self.note(rule);
        error(rule, why)
    }

    pub fn note(&self, rule: Rule) {
        let mut counts = lock(&self.0);
        let requests = counts.get(&rule).map_or(0, |count| count.requests) + 1;
        counts.insert(
            rule,
            Count {
                requests,
                latest: Instant::now(),
            },
        );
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

    pub fn warning(&self) -> Option<Warning> {
        let counts: Vec<_> = self
            .recent()
            .iter()
            .map(|(rule, count)| format!("{count} by the rule {rule}"))
            .collect();
        (!counts.is_empty()).then(|| {
            Warning::new(
                format!("this agent has lately refused requests: {}", counts.join(", ")),
                "Run `quorate operator limits show` to see the refused callers, the quota and the rates. \
                 Stop the program if it has run away; otherwise raise the limit.",
            )
        })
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
