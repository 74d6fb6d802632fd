//! Loads services and checks at startup: from configuration files, and from the API registrations
//! persisted before the restart.

use std::collections::BTreeSet;

use serde_json::Value;
use tracing::{debug, warn};

use super::Services;
use super::files::{self, CHECKS, FileChange, SERVICES, STATES};
use super::table::{Origin, Table};
use crate::acl::{ApiCaller, TokenSetting};
use crate::definition::{
    CheckDefinition, DefinitionError, ServiceDefinition, StoredCheck, read_check, read_service,
};
use crate::types::{Health, Loose};

impl Services {
    /// Loads the services and checks from the configuration files, replacing those loaded earlier.
    /// Unchanged checks keep running. A definition in a file overrides an API registration with the
    /// same id.
    ///
    /// A definition that cannot be used is logged and skipped. That is rare, since the
    /// configuration has already been validated.
    pub async fn take_files(&self, services: &[Value], checks: &[Value]) {
        let _in_order = self.0.persist_lock.lock().await;
        let services = self.usable(services, ServiceDefinition::read, |it| it.checks.as_slice());
        let checks = self.usable(checks, CheckDefinition::read, std::slice::from_ref);
        let own = |table: &Table| {
            let services = table.services.iter();
            let services = services.filter(|(_, row)| row.origin == Origin::File);
            let checks = table.checks.iter();
            let checks = checks.filter(|(_, row)| row.origin == Origin::File);
            (
                services.map(|(id, _)| id.clone()).collect::<BTreeSet<_>>(),
                checks.map(|(id, _)| id.clone()).collect::<BTreeSet<_>>(),
            )
        };
        let (mut old_services, mut old_checks) = self.read(own);
        let mut overridden = Vec::new();
        self.change(|table, at| {
            let mut of_services = Vec::new();
            for (
                ServiceDefinition {
                    service, checks, ..
                },
                caller,
            ) in services
            {
                if !old_services.remove(&service.id) {
                    overridden.push(FileChange::no_service(&service.id));
                }
                of_services.extend(checks.into_iter().map(|check| (check, caller.clone())));
                table.set_service(service, (Origin::File, caller));
            }
            for (check, caller) in of_services.into_iter().chain(checks) {
                if !old_checks.remove(&check.id) {
                    // This check may also have been registered over the API. The configuration
                    // takes precedence, so delete the definition that the API saved. Keep the saved
                    // TTL state, because `restore` reads it later.
                    let [definition, _state] = FileChange::no_check(&check.id);
                    overridden.push(definition);
                }
                let service = &check.service_id;
                if !service.is_empty() && !table.services.contains_key(service) {
                    warn!(target: "agent", check = check.id, service,
                        "skipping check of unknown service");
                    continue;
                }
                table.set_check(check.check(), Some(check), (Origin::File, caller), at);
            }
            for id in &old_checks {
                table.remove_check(id, at);
            }
            for id in &old_services {
                table.remove_service(id, at);
            }
        });
        // Delete any saved API registration that is now overridden by a configuration file. A
        // failed delete is harmless, because the registration is overridden again at the next
        // start. `persist` logs the error.
        drop(self.persist(overridden).await);
    }

    fn usable<T>(
        &self,
        values: &[Value],
        read: fn(Loose) -> Result<T, DefinitionError>,
        checks: fn(&T) -> &[CheckDefinition],
    ) -> Vec<(T, ApiCaller)> {
        let read = |value: &Value| {
            let definition = Loose::new(value.clone()).map_err(DefinitionError::from);
            let definition = definition.and_then(read).map_err(|why| why.to_string())?;
            for check in checks(&definition) {
                let may = self.may_run(check, Origin::File);
                may.map_err(|why| why.to_string())?;
            }
            Ok::<_, String>((
                definition,
                files::caller_of(value, TokenSetting::ConfigFile),
            ))
        };
        let all = values.iter().map(read);
        let valid = all.filter_map(|one| {
            one.inspect_err(|error| warn!(target: "agent", %error, "skipping invalid definition"))
                .ok()
        });
        valid.collect()
    }

    /// Reloads the services and checks that were registered over the API before the agent
    /// restarted. If a configuration file defines one of their ids, the configuration file takes
    /// precedence.
    pub async fn restore(&self) {
        let _in_order = self.0.persist_lock.lock().await;
        let mut outdated = Vec::new();
        for (service, caller) in self.load(SERVICES, read_service).await {
            if self.service(&service.id).is_some() {
                outdated.push(FileChange::no_service(&service.id));
                continue;
            }
            debug!(target: "agent", service = service.id, "restored service definition from file");
            self.change(|table, _| table.set_service(service, (Origin::Api, caller)));
        }
        for (kept, caller) in self.load(CHECKS, read_check).await {
            let id = kept.check.id.clone();
            if !self.restore_check(kept, caller) {
                outdated.extend(FileChange::no_check(&id));
            }
        }
        let states = self.load(STATES, Ok).await.into_iter();
        let states: Vec<Value> = states.map(|(state, _)| state).collect();
        self.change(|table, at| {
            let ids: Vec<String> = table.checks.keys().cloned().collect();
            for id in ids {
                let has_ttl = table
                    .checks
                    .get(&id)
                    .is_some_and(|row| row.expires.is_some());
                if has_ttl && let Some((status, output)) = self.last_ttl_state(&id, &states) {
                    // Restore the check's last status, and restart its TTL from now, as Consul
                    // does. Clients had no way to renew the check while the agent was down.
                    table.set_state(&id, status, &output, at);
                } else if let Some(row) = table.checks.get_mut(&id) {
                    let definition = row.definition.as_ref();
                    row.is_restored = definition.is_some_and(|it| !it.interval.is_zero());
                }
            }
            table.refresh_aliases(at);
        });
        drop(self.persist(outdated).await);
    }

    /// Restores a persisted check. Returns false if the check already exists, its service is gone,
    /// or it is a script check and scripts are now disabled.
    fn restore_check(&self, kept: StoredCheck, caller: ApiCaller) -> bool {
        let StoredCheck {
            mut check,
            definition,
        } = kept;
        let may_run = definition.as_ref().map(|it| self.may_run(it, Origin::Api));
        let service = &check.service_id;
        let has_service = service.is_empty() || self.service(service).is_some();
        let exists = self.read(|table| table.checks.contains_key(&check.id));
        if exists || !has_service || matches!(may_run, Some(Err(_))) {
            return false;
        }
        if definition.is_some() {
            check.status = Health::Critical;
            check.output.clear();
        }
        debug!(target: "agent", check = check.id, "restored health check from file");
        self.change(|table, at| table.set_check(check, definition, (Origin::Api, caller), at));
        true
    }

    /// The latest reported state of a TTL check, unless that state has expired.
    fn last_ttl_state(&self, id: &str, states: &[Value]) -> Option<(Health, String)> {
        let text = |state: &Value, field: &str| {
            let value = state.get(field).and_then(Value::as_str);
            value.unwrap_or_default().to_owned()
        };
        let state = states.iter().find(|state| text(state, "CheckID") == id)?;
        let expires = state.get("Expires").and_then(Value::as_u64)?;
        let is_fresh = self.0.keeper.now_ms() / 1000 < expires;
        let health = text(state, "Status").parse().ok()?;
        is_fresh.then(|| (health, text(state, "Output")))
    }

    /// Reads and parses the files in a directory. Invalid files, such as those truncated by a
    /// crash, are logged and skipped.
    async fn load<T>(
        &self,
        folder: &'static str,
        read: fn(Value) -> Result<T, DefinitionError>,
    ) -> Vec<(T, ApiCaller)> {
        let files = self.0.keeper.kept(folder).await.unwrap_or_else(|error| {
            warn!(target: "agent", %error, folder, "failed to read stored registrations");
            Vec::new()
        });
        let is_own = |name: &str| name.len() == files::name_of("").len();
        let mut all = Vec::new();
        for (file, bytes) in files.into_iter().filter(|(name, _)| is_own(name)) {
            let value = serde_json::from_slice(&bytes).map_err(|error| error.to_string());
            let found = value.and_then(|value| {
                let caller = files::caller_of(&value, TokenSetting::Default);
                Ok((read(value).map_err(|error| error.to_string())?, caller))
            });
            match found {
                Ok(found) => all.push(found),
                Err(error) => {
                    warn!(target: "agent", %error, folder, file, "skipping invalid registration");
                }
            }
        }
        all
    }
}
