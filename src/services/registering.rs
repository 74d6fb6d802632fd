//! API operations on services and checks.
//!
//! A registration is written to disk before it takes effect, so that a disk error changes nothing.
//! Removals and TTL updates take effect before they are written. Otherwise a broken disk would keep
//! traffic going to a service that is gone.

use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::log::{info, warn};
use quorate_base::types::{
    ADDRESS_FAULT, CLOUD_NOTICE, Check, Health, NODE_MAINTENANCE, SERVICE_MAINTENANCE, Service,
};
use quorate_definitions::{CheckDefinition, Probe, ServiceDefinition};

use super::batch::Mark;
use super::files::FileChange;
use super::on_drop::OnDrop;
use super::table::{Moment, Origin, ServiceRow, Table};
use super::{Services, run};

/// Why an operation on a service or check failed. Messages match Consul's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServicesError {
    /// The service or check doesn't exist.
    #[error("{0}")]
    NotFound(String),
    /// The operation was rejected, or its result could not be persisted.
    #[error("{0}")]
    Failed(String),
}

impl ServicesError {
    fn no_service(id: &str) -> Self {
        Self::NotFound(format!(
            "Unknown service ID {id:?}. Ensure that the service ID is passed, not the service name."
        ))
    }

    fn no_check(id: &str) -> Self {
        Self::NotFound(format!(
            "Unknown check ID {id:?}. Ensure that the check ID is passed, not the check name."
        ))
    }
}

type Done = Result<(), ServicesError>;

impl Services {
    /// Registers a service and its checks, replacing any service with the same id. The service may
    /// already have checks that `definition` does not list. Those checks are removed only if
    /// `replaces_checks` is set.
    ///
    /// # Errors
    /// The service has a script check but `enable_script_checks` is off, the agent has no room for it,
    /// or the files cannot be written.
    pub async fn register(&self, definition: ServiceDefinition, replaces_checks: bool) -> Done {
        for check in &definition.checks {
            self.may_run(check, Origin::Api)?;
        }
        let _in_order = self.0.persist_lock.lock().await;
        let ServiceDefinition {
            service, checks, ..
        } = definition;
        self.check_room(Some(&service), &checks)?;
        let mut removed = self.read(|table| table.checks_of(&service.id));
        removed.retain(|id| replaces_checks && checks.iter().all(|check| check.id != *id));
        // Write the checks' files before the service's, in case the agent crashes in between. A
        // check without its service is discarded at the next start. A service without its checks
        // would wrongly count as healthy.
        let mut files: Vec<_> = checks.iter().map(|check| self.check_file(check)).collect();
        files.push(FileChange::service(&service, &self.1));
        files.extend(removed.iter().flat_map(|id| FileChange::no_check(id)));
        self.store_and_apply(files, |table, at| {
            table.set_service(service, self.origin());
            for check in checks {
                table.set_check(check.check(), Some(check), self.origin(), at);
            }
            for id in &removed {
                table.remove_check(id);
            }
        })
        .await
    }

    /// Registers a check.
    ///
    /// # Errors
    /// The same errors as [`Self::register`]. Also fails if the check's service doesn't exist.
    pub async fn register_check(&self, check: CheckDefinition) -> Done {
        self.may_run(&check, Origin::Api)?;
        let _in_order = self.0.persist_lock.lock().await;
        let service = &check.service_id;
        if !service.is_empty() && self.service(service).is_none() {
            let text = format!("ServiceID {service:?} does not exist");
            return Err(ServicesError::NotFound(text));
        }
        self.check_room(None, std::slice::from_ref(&check))?;
        self.store_and_apply(vec![self.check_file(&check)], |table, at| {
            table.set_check(check.check(), Some(check), self.origin(), at);
        })
        .await
    }

    /// Deregisters a service and its checks.
    ///
    /// # Errors
    /// The service doesn't exist, or its files cannot be removed. In the second case, the service
    /// reappears after a restart.
    pub async fn deregister(&self, id: &str) -> Done {
        let _in_order = self.0.persist_lock.lock().await;
        let checks = self.change(|table, _| table.remove_service(id));
        let checks = checks.ok_or_else(|| ServicesError::no_service(id))?;
        let mut files = vec![FileChange::no_service(id)];
        files.extend(checks.iter().flat_map(|check| FileChange::no_check(check)));
        self.persist(files).await
    }

    /// Deregisters a check.
    ///
    /// # Errors
    /// As [`Self::deregister`].
    pub async fn deregister_check(&self, id: &str) -> Done {
        let _in_order = self.0.persist_lock.lock().await;
        if !self.change(|table, _| table.remove_check(id)) {
            return Err(ServicesError::no_check(id));
        }
        self.persist(FileChange::no_check(id).into()).await
    }

    /// Stores the state that a client reports for a TTL check. Returns whether the catalog must
    /// be updated immediately.
    ///
    /// # Errors
    /// The check doesn't exist, or isn't a TTL check.
    pub async fn update_ttl(
        &self,
        id: &str,
        status: Health,
        text: &str,
    ) -> Result<bool, ServicesError> {
        let definition = self.read(|table| {
            let row = table.checks.get(id);
            row.map(|row| row.definition.clone())
        });
        let definition = definition.ok_or_else(|| ServicesError::no_check(id))?;
        let Some((definition, ttl)) = definition.and_then(|it| match it.probe {
            Probe::Ttl(ttl) => Some((it, ttl)),
            _ => None,
        }) else {
            let text = format!("CheckID {id:?} does not have associated TTL");
            return Err(ServicesError::Failed(text));
        };
        let output = self.truncate_output(text, definition.output_max);
        let needs_sync = self.change(|table, at| table.update_ttl(id, status, &output, at));
        self.note_run(id);
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        let expires_ms = self.0.file_store.now_ms().saturating_add(ttl_ms);
        // The report counts already, so a slow disk lets no check expire. A later change may have
        // overtaken it since, and the file must have that one.
        let _in_order = self.0.persist_lock.lock().await;
        let latest = self.read(|table| {
            let check = &table.checks.get(id)?.check;
            Some(FileChange::state(
                id,
                check.status,
                &check.output,
                expires_ms,
            ))
        });
        self.persist(latest.into_iter().collect()).await?;
        Ok(needs_sync.unwrap_or(false))
    }

    /// Truncates a check's output to the size limit, and appends Consul's truncation notice.
    fn truncate_output(&self, text: &str, own_max: usize) -> String {
        let max = run::output_max(self.read(|table| table.rules.output_max), own_max);
        if text.len() <= max {
            return text.to_owned();
        }
        let kept = text.get(..text.floor_char_boundary(max));
        let kept = kept.unwrap_or_default();
        format!("{kept} ... (captured {max} of {} bytes)", text.len())
    }

    /// Waits until the catalog has the maintenance mode of the node or a service as this agent has it.
    ///
    /// # Errors
    /// The catalog lacks the change. The agent keeps trying in the background.
    pub async fn maintenance_synced(&self, service: Option<&str>) -> Done {
        let id = maintenance(service, "").id;
        let is_still_out = |(own, row): (&String, &ServiceRow)| {
            let is_meant = service == Some(own) || row.withheld_for.as_ref() == Some(&id);
            is_meant && !row.is_listed
        };
        let is_lacking = |table: &Table| match table.checks.get(&id) {
            Some(row) => !row.sync.is_accepted(),
            None => {
                table.gone_checks.contains_key(&id)
                    || table
                        .refused_removals
                        .contains(&Mark::GoneCheck(id.clone()))
                    || table.services.iter().any(is_still_out)
            }
        };
        // The caller may have repaired what an earlier attempt has failed for.
        self.change(|table, _| table.retry_all());
        match self.synced().await {
            Err(why) if self.read(is_lacking) => Err(ServicesError::Failed(format!(
                "this agent has made the change and keeps trying to write it, but the catalog \
                 does not have it: {why}"
            ))),
            _ => Ok(()),
        }
    }

    /// Turns maintenance mode on or off, for the node or for one of its services.
    ///
    /// # Errors
    /// The service doesn't exist, or the files cannot be written.
    pub async fn maintain(&self, service: Option<&str>, is_on: bool, reason: &str) -> Done {
        let _in_order = self.0.persist_lock.lock().await;
        if let Some(id) = service
            && self.service(id).is_none()
        {
            return Err(ServicesError::no_service(id));
        }
        let check = maintenance(service, reason);
        let id = check.id.clone();
        let exists = self.read(|table| table.checks.contains_key(&id));
        if exists == is_on {
            return Ok(());
        }
        info!(target: "agent", service, is_on, "changing maintenance mode");
        if is_on {
            let caller = match service {
                _ if self.1.setting == TokenSetting::Default => self.1.clone(),
                // The administrator has shown no token, so the check uses that of what it drains.
                Some(id) => self.read(|table| {
                    table
                        .services
                        .get(id)
                        .map_or_default(|row| row.caller.clone())
                }),
                None => ApiCaller::of(TokenSetting::Agent),
            };
            let files = vec![FileChange::check(&check, None, &caller)];
            let add =
                |table: &mut Table, at| table.set_check(check, None, (Origin::Api, caller), at);
            return self.store_and_apply(files, add).await;
        }
        self.change(|table, _| table.remove_check(&id));
        self.persist(FileChange::no_check(&id).into()).await
    }

    /// Whether the check of [`Self::set_cloud_notice`] exists. An operator may have deregistered it.
    pub fn has_cloud_notice(&self) -> bool {
        self.read(|table| table.checks.contains_key(CLOUD_NOTICE))
    }

    /// Takes all services out of DNS because of a notice, or with `None` puts them back. The check
    /// has its own id, so that an operator's maintenance is left alone. It is not stored, because
    /// the next start asks the cloud again. `kind` replaces the check's usual type.
    pub fn set_cloud_notice(&self, notice: Option<&str>, kind: Option<&str>) {
        self.set_outage(CLOUD_NOTICE, "Cloud Notice", notice, kind);
    }

    /// Takes all services out of DNS because nobody reaches the node's address, or with `None` puts
    /// them back. The check is not stored.
    pub fn set_address_fault(&self, fault: Option<&str>) {
        if self.read(|table| table.checks.contains_key(ADDRESS_FAULT)) != fault.is_some() {
            self.set_outage(ADDRESS_FAULT, "Node Address", fault, None);
        }
    }

    /// Replaces the agent's own critical check `id`, or without a reason removes it.
    fn set_outage(&self, id: &str, name: &str, reason: Option<&str>, kind: Option<&str>) {
        self.change(|table, at| {
            table.remove_check(id);
            if let Some(reason) = reason {
                let mut check = Check {
                    id: id.to_owned(),
                    name: name.to_owned(),
                    ..maintenance(None, reason)
                };
                if let Some(kind) = kind {
                    kind.clone_into(&mut check.kind);
                }
                let origin = (Origin::Api, ApiCaller::of(TokenSetting::Agent));
                table.set_check(check, None, origin, at);
            }
        });
    }

    /// Returns an error if `check` runs a script and scripts are disabled. Scripts are enabled
    /// separately for configuration files and for the API, and `origin` selects which setting
    /// applies.
    pub(super) fn may_run(&self, check: &CheckDefinition, origin: Origin) -> Done {
        if !check.probe.is_script() {
            return Ok(());
        }
        let rules = self.read(|table| table.rules);
        let text = match origin {
            Origin::File if !rules.files_run_scripts => {
                "Scripts are disabled on this agent; to enable, configure \
                 'enable_local_script_checks' to true"
            }
            Origin::Api if !rules.api_runs_scripts => {
                "Scripts are disabled on this agent from remote calls; define the check in a \
                 configuration file, and set 'enable_local_script_checks' to true. Avoid \
                 'enable_script_checks', which lets callers of the API run any program"
            }
            Origin::File | Origin::Api => return Ok(()),
        };
        Err(ServicesError::Failed(text.to_owned()))
    }

    fn check_room(&self, service: Option<&Service>, checks: &[CheckDefinition]) -> Done {
        let checked = self.read(|table| table.check_room(&self.1, service, checks));
        checked.map_err(ServicesError::Failed)
    }

    fn origin(&self) -> (Origin, ApiCaller) {
        (Origin::Api, self.1.clone())
    }

    fn check_file(&self, check: &CheckDefinition) -> FileChange {
        FileChange::check(&check.check(), Some(check), &self.1)
    }

    /// Persists `files`, then applies `change` to the in-memory table unless the write failed.
    ///
    /// If the future is dropped, the write still completes in the background. So `change` is also
    /// applied on drop, to keep memory consistent with the disk.
    async fn store_and_apply(
        &self,
        files: Vec<FileChange>,
        change: impl FnOnce(&mut Table, Moment) + Send,
    ) -> Done {
        let apply = OnDrop(Some(|| self.change(change)));
        let stored = self.persist(files).await;
        if stored.is_err() {
            apply.cancel();
        }
        stored
    }

    pub(super) async fn persist(&self, files: Vec<FileChange>) -> Done {
        if files.is_empty() {
            return Ok(());
        }
        let kept = self.0.file_store.keep(files).await;
        kept.map_err(|error| {
            warn!(target: "agent", %error, "failed to persist services and checks");
            ServicesError::Failed(error)
        })
    }
}

/// The check that marks maintenance mode.
fn maintenance(service: Option<&str>, reason: &str) -> Check {
    let (id, name, of) = match service {
        Some(id) => (
            format!("{SERVICE_MAINTENANCE}{id}"),
            "Service Maintenance Mode",
            "service",
        ),
        None => (NODE_MAINTENANCE.to_owned(), "Node Maintenance Mode", "node"),
    };
    let notes = if reason.is_empty() {
        format!(
            "Maintenance mode is enabled for this {of}, but no reason was provided. This is a \
             default message."
        )
    } else {
        reason.to_owned()
    };
    Check {
        id,
        name: name.to_owned(),
        status: Health::Critical,
        notes,
        service_id: service.unwrap_or_default().to_owned(),
        kind: "maintenance".to_owned(),
        ..Check::default()
    }
}
