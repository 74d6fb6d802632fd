//! Alias checks, which mirror the health of another service or of a node.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::acl::{ApiCaller, Authorizer, Level, Resource, Secret};
use quorate_base::types::{Check, Health};
use quorate_definitions::Probe;

use super::Services;
use super::table::{CheckRow, Moment, Table};

/// How often the tokens of local alias checks are resolved again. The agent caches them anyway.
const RESOLVE_EVERY: Duration = Duration::from_secs(5);

/// The rights of the tokens of local alias checks, as far as they are known.
pub(super) type AliasRights = HashMap<Option<Secret>, Arc<Authorizer>>;

impl Services {
    /// From now on, a local alias check sees only what its token may read. `resolve` returns `None`
    /// while no server can tell, and the check then keeps its last rights. Never returns.
    #[expect(clippy::infinite_loop, reason = "it ends by being dropped")]
    pub async fn guard_aliases<F>(&self, resolve: impl Fn(ApiCaller) -> F)
    where
        F: Future<Output = Option<Arc<Authorizer>>>,
    {
        let mut redefined = self.0.checks_changed.subscribe();
        self.change(|table, _| table.alias_rights = Some(AliasRights::new()));
        loop {
            let tokens: HashSet<_> = self.read(|table| {
                let rows = table.checks.values().filter(|row| row.aliased().is_some());
                rows.map(|row| table.tokens.token_of(&row.caller).cloned())
                    .collect()
            });
            let mut rights = self
                .read(|table| table.alias_rights.clone())
                .unwrap_or_default();
            let is_idle = rights.is_empty() && tokens.is_empty();
            rights.retain(|token, _| tokens.contains(token));
            for token in tokens {
                let caller = ApiCaller::with_token(token.as_ref().map_or("", Secret::expose));
                rights.extend(resolve(caller).await.map(|it| (token, it)));
            }
            if !is_idle {
                self.change(|table, _| {
                    table.alias_rights = Some(rights);
                    table.has_stale_aliases = true;
                });
            }
            drop(tokio::time::timeout(RESOLVE_EVERY, redefined.changed()).await);
        }
    }
}

impl CheckRow {
    /// The id of the local service that this check mirrors.
    fn aliased(&self) -> Option<&String> {
        match &self.definition.as_ref()?.probe {
            Probe::Alias { node, service } if node.is_empty() => Some(service),
            _ => None,
        }
    }
}

impl Table {
    /// The rights of an alias check; `None` until its token is resolved.
    fn rights_of(&self, row: &CheckRow) -> Option<Arc<Authorizer>> {
        let Some(known) = &self.alias_rights else {
            return Some(Authorizer::unrestricted());
        };
        known
            .get(&self.tokens.token_of(&row.caller).cloned())
            .cloned()
    }

    /// Updates the alias checks that mirror the health of a local service. One alias can depend on
    /// another, so this repeats until no state changes. The number of rounds is limited in case
    /// aliases form a cycle.
    pub(super) fn refresh_aliases(&mut self, at: Moment) {
        if !std::mem::take(&mut self.has_stale_aliases) {
            return;
        }
        let alias = |(id, row): (&String, &CheckRow)| {
            Some((id.clone(), row.aliased()?.clone(), self.rights_of(row)?))
        };
        let aliases: Vec<_> = self.checks.iter().filter_map(alias).collect();
        for _round in 0..aliases.len() {
            let mut is_settled = true;
            for (id, service, rights) in &aliases {
                let sees = |resource, name: &str| rights.allows(resource, Level::Read, name);
                let sees_node = sees(Resource::Node, self.node.name.as_str());
                let others = self.deciding_checks(service).filter(|row| {
                    row.check.id != *id && (sees_node || !row.check.service_id.is_empty())
                });
                let checks = others.map(|row| Arc::clone(&row.check));
                let checks: Vec<Arc<Check>> = checks.collect();
                let found = self.services.get(service);
                let exists = found.is_some_and(|row| sees(Resource::Service, &row.service.name));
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
