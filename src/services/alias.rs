//! Alias checks, which mirror the health of another service or of a node.

use std::sync::Arc;

use super::table::{Moment, Table};
use crate::definition::Probe;
use crate::types::{Check, Health};

impl Table {
    /// Updates the alias checks that mirror the health of a local service. One alias can depend on
    /// another, so this repeats until no state changes. The number of rounds is limited in case
    /// aliases form a cycle.
    pub(super) fn refresh_aliases(&mut self, at: Moment) {
        let aliases: Vec<(String, String)> = self
            .checks
            .iter()
            .filter_map(|(id, row)| match &row.definition.as_ref()?.probe {
                Probe::Alias { node, service } if node.is_empty() => {
                    Some((id.clone(), service.clone()))
                }
                _ => None,
            })
            .collect();
        for _round in 0..aliases.len() {
            let mut is_settled = true;
            for (id, service) in &aliases {
                let others = self.checks.iter().filter(|(other, _)| *other != id);
                let checks = others.map(|(_, row)| Arc::clone(&row.check));
                let checks: Vec<Arc<Check>> = checks.collect();
                let exists = self.services.contains_key(service);
                let (health, output) = state_of(service, exists, "", &checks);
                is_settled &= !self.set_state(id, health, &output, at);
            }
            if is_settled {
                return;
            }
        }
    }
}

/// Computes the status and output of an alias check. An alias check mirrors the checks of `service`
/// and of that service's node. It reports the first critical check or, if none is critical, the
/// last check with a warning.
pub(super) fn state_of(
    service: &str,
    exists: bool,
    node: &str,
    checks: &[Arc<Check>],
) -> (Health, String) {
    if !service.is_empty() && !exists {
        let text = format!("Service {service} could not be found on node {node}");
        return (Health::Critical, text);
    }
    let counts = |check: &&Arc<Check>| check.service_id.is_empty() || check.service_id == service;
    let mut found = (Health::Passing, "No checks found.".to_owned());
    for check in checks.iter().filter(counts) {
        let failing = || format!("Aliased check {:?} failing: {}", check.name, check.output);
        match check.status {
            Health::Critical => return (Health::Critical, failing()),
            Health::Warning => found = (Health::Warning, failing()),
            Health::Passing if found.0 == Health::Passing => {
                "All checks passing.".clone_into(&mut found.1);
            }
            Health::Passing => {}
        }
    }
    found
}
