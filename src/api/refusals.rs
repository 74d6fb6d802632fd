//! Makes the errors with which limits refuse requests, and counts them for the operator.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::time::Instant;

use super::{ErrorKind, NodeError};
use crate::host::lock;
use crate::limits::Rule;
use crate::limits::callers::PERIOD;
use crate::why::Warning;

/// The error for a request that was not run because of `why`.
pub(crate) fn overloaded(why: &str) -> NodeError {
    ErrorKind::Overloaded.error(&format!(": {why}; retry later"))
}

/// What one agent has refused. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub(crate) struct Refusals(Arc<Mutex<BTreeMap<Rule, Count>>>);

#[derive(Debug)]
struct Count {
    requests: usize,
    latest: Instant,
}

impl Refusals {
    /// Counts a refusal, and returns its error.
    pub(crate) fn refuse(&self, rule: Rule, why: &str) -> NodeError {
        self.note(rule);
        error(rule, why)
    }

    pub(crate) fn note(&self, rule: Rule) {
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
    pub(crate) fn recent(&self) -> BTreeMap<String, usize> {
        let mut counts = lock(&self.0);
        counts.retain(|_, count| count.latest.elapsed() < PERIOD);
        counts
            .iter()
            .map(|(rule, count)| (rule.name().to_owned(), count.requests))
            .collect()
    }

    pub(crate) fn warning(&self) -> Option<Warning> {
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
        Rule::Quota | Rule::TopWriter => ErrorKind::QuotaExceeded.error(&format!(": {why}")),
        Rule::Rate => ErrorKind::RateLimited.error(&format!(": {why}")),
        Rule::Queue | Rule::Memory | Rule::Connections => overloaded(&why),
    }
}
