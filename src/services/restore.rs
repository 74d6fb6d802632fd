//! Loads services and checks at startup: from configuration files, and from the API registrations
//! persisted before the restart. Also decides which earlier results of checks still count.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::log::{debug, warn};
use quorate_base::types::{Health, Loose};
use quorate_definitions::{
    CheckDefinition, DefinitionError, Probe, ServiceDefinition, StoredCheck, read_check,
    read_service,
};
use serde_json::Value;

use super::Services;
use super::files::{self, CHECKS, FileChange, RUNS, Runs, SERVICES, STATES};
use super::table::{Moment, Origin, Table};

/// For how many intervals, or TTLs, a check's last result counts after a restart. Chosen: one until
/// the next was due, and two for the restart.
const INTERVALS_MAX: u32 = 3;
/// Minimum pause between two writes of [`Runs`]. Chosen: many checks must not keep the disk busy.
const STORE_PAUSE: Duration = Duration::from_secs(1);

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
            table.loaded_services = services
                .iter()
                .map(|(it, _)| it.service.id.clone())
                .collect();
            let mut of_services = Vec::new();
            for (definition, caller) in services {
                let (service, checks) = (definition.service, definition.checks);
                if !old_services.remove(&service.id) {
                    overridden.push(FileChange::no_service(&service.id));
                }
                of_services.extend(checks.into_iter().map(|check| (check, caller.clone())));
                table.lacks_tags |= service.enable_tag_override;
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
                table.remove_check(id);
            }
            for id in &old_services {
                table.remove_service(id);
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

    /// Renames the files of an older Consul, which named them by MD5. Call it before
    /// [`Self::restore`], and only before the first join: later such files are outdated.
    pub async fn adopt_old_files(&self) {
        const MD5_DIGITS: usize = 32;
        for (folder, id_path) in [
            (SERVICES, "/Service/ID"),
            (CHECKS, "/Check/CheckID"),
            (STATES, "/CheckID"),
        ] {
            let stored = self.0.file_store.kept(folder).await.unwrap_or_default();
            let change = |name, content| FileChange {
                folder,
                name,
                content,
                is_synced: true,
            };
            for (old, bytes) in stored.iter().filter(|(name, _)| name.len() == MD5_DIGITS) {
                let value: Value = serde_json::from_slice(bytes).unwrap_or_default();
                let new = value
                    .pointer(id_path)
                    .and_then(Value::as_str)
                    .map(files::name_of);
                if let Some(new) = new.filter(|new| stored.iter().all(|(name, _)| name != new)) {
                    let renaming =
                        vec![change(new, Some(bytes.clone())), change(old.clone(), None)];
                    drop(self.persist(renaming).await);
                }
            }
        }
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
        self.load_runs().await;
        let (runs, now_ms) = (
            self.0.runs.borrow().ended_ms.clone(),
            self.0.file_store.now_ms(),
        );
        self.change(|table, at| {
            for (id, row) in &mut table.checks {
                let age = runs.get(id).and_then(|ended| now_ms.checked_sub(*ended));
                let interval = row.definition.as_ref().map(|check| match check.probe {
                    Probe::Ttl(ttl) => ttl,
                    _ => check.interval,
                });
                let known = interval.zip(age.map(Duration::from_millis));
                row.is_restored = known
                    .is_some_and(|(interval, age)| age < interval.saturating_mul(INTERVALS_MAX));
            }
            for state in &states {
                table.restore_ttl(state, now_ms, at);
            }
            table.has_stale_aliases = true;
        });
        drop(self.persist(outdated).await);
    }

    /// Names the machine's current boot. Call it before [`Self::restore`].
    pub fn set_boot(&self, boot: String) {
        self.0.runs.send_modify(|runs| runs.boot = boot);
    }

    /// Takes over the stored runs, unless the machine has booted since: that ended the services too.
    async fn load_runs(&self) {
        let files = self.0.file_store.kept(STATES).await.unwrap_or_default();
        let file = files.iter().find(|(name, _)| name == RUNS);
        let stored = file.and_then(|(_, bytes)| serde_json::from_slice::<Runs>(bytes).ok());
        if let Some(stored) = stored.filter(|it| it.boot == self.0.runs.borrow().boot) {
            self.0.runs.send_replace(stored);
        }
    }

    /// Notes that a check has just finished a run, or got a report.
    pub(super) fn note_run(&self, id: &str) {
        let run = [(id.to_owned(), self.0.file_store.now_ms())];
        self.0.runs.send_modify(|runs| runs.ended_ms.extend(run));
    }

    /// Stores when the checks last ran. Never returns.
    pub(super) async fn store_runs(&self) {
        let mut runs = self.0.runs.subscribe();
        while runs.changed().await.is_ok() {
            self.0.runs.send_if_modified(|runs| {
                self.read(|table| runs.ended_ms.retain(|id, _| table.checks.contains_key(id)));
                false
            });
            let file = FileChange::runs(&runs.borrow_and_update());
            // No warning each second: an outdated file only makes a restart distrust the results.
            if let Err(error) = self.0.file_store.keep(vec![file]).await {
                debug!(target: "agent", %error, "cannot store when the checks ran");
            }
            tokio::time::sleep(STORE_PAUSE).await;
        }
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

    /// Reads and parses the files in a directory. Invalid files, such as those truncated by a
    /// crash, are logged and skipped.
    async fn load<T>(
        &self,
        folder: &'static str,
        read: fn(Value) -> Result<T, DefinitionError>,
    ) -> Vec<(T, ApiCaller)> {
        let files = self
            .0
            .file_store
            .kept(folder)
            .await
            .unwrap_or_else(|error| {
                warn!(target: "agent", %error, folder, "failed to read stored registrations");
                Vec::new()
            });
        let is_own = |name: &str| name.len() == files::name_of("").len();
        let mut all = Vec::new();
        for (file, bytes) in files.into_iter().filter(|(name, _)| is_own(name)) {
            let value = serde_json::from_slice(&bytes).map_err(|error| error.to_string());
            let found = value.and_then(|mut value| {
                let setting = files::take_setting(&mut value);
                let caller = files::caller_of(&value, setting);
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

impl Table {
    /// Gives a TTL check its last report, unless that has expired. The TTL itself begins anew, as in
    /// Consul, because the restart may have swallowed a report.
    fn restore_ttl(&mut self, state: &Value, now_ms: u64, at: Moment) -> Option<()> {
        let text = |field: &str| state.get(field).and_then(Value::as_str);
        let (id, status) = (text("CheckID")?, text("Status")?.parse().ok()?);
        let expiry = Duration::from_secs(state.get("Expires")?.as_u64()?);
        let row = self
            .checks
            .get_mut(id)
            .filter(|row| row.expires.is_some())?;
        if expiry <= Duration::from_millis(now_ms) {
            // The definition's `status` holds only until the first report. After a quick restart,
            // the catalog will tell whether the report was still valid when the agent stopped.
            Arc::make_mut(&mut row.check).status = Health::Critical;
            return None;
        }
        self.set_state(id, status, text("Output").unwrap_or_default(), at);
        Some(())
    }
}
