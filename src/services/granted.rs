//! Chooses the token for each definition in a client's files: that of its enrolment if that may write the
//! definition, and otherwise the one that Consul would use. So a grant only adds rights.

use std::sync::Arc;

use quorate_base::acl::{ApiCaller, Authorizer, Level, Resource, Rule, TokenSetting};
use quorate_base::host::lock;
use quorate_base::types::{Check, Service};
use quorate_definitions::{CheckDefinition, Probe};

use super::Services;
use super::table::{ServiceRow, Table};

impl Services {
    /// Sets the rights of the token that the node's enrolment has issued.
    pub fn set_node_rights(&self, rights: Authorizer) {
        let mut table = lock(&self.0.table);
        let rights = Arc::new(rights);
        table.node_rights = Some(Arc::clone(&rights));
        table.has_new_rights = true;
        let Table {
            services, checks, ..
        } = &mut *table;
        for row in services.values_mut() {
            choose(
                &mut row.caller,
                rights.require_service(&row.service).is_ok(),
            );
        }
        for row in checks.values_mut() {
            let service = services.get(&row.check.service_id).map(|row| &*row.service);
            choose(
                &mut row.caller,
                grants_check(&rights, service, row.definition.as_deref()),
            );
        }
        drop(table);
        self.look_again();
    }

    /// The rule that each service in the files needs, if it has neither a grant nor a token of its own.
    pub fn ungranted(&self) -> Vec<Rule> {
        self.read(|table| {
            let rows = table.services.values();
            let rows = rows.filter(|row| table.node_rights.is_some() && row.is_ungranted());
            rows.map(|row| Rule::new(Resource::Service, &row.service.name, Level::Write))
                .collect()
        })
    }
}

impl ServiceRow {
    /// On an enrolled client, whether this service of the files has neither a grant nor a token of its own.
    pub(super) fn is_ungranted(&self) -> bool {
        self.caller.setting == TokenSetting::ConfigFile && self.caller.is_anonymous()
    }
}

impl Table {
    pub(super) fn choose_for_service(&self, caller: &mut ApiCaller, service: &Service) {
        if let Some(rights) = &self.node_rights {
            choose(caller, rights.require_service(service).is_ok());
        }
    }

    pub(super) fn choose_for_check(
        &self,
        caller: &mut ApiCaller,
        check: &Check,
        definition: Option<&CheckDefinition>,
    ) {
        if let Some(rights) = &self.node_rights {
            let service = self
                .services
                .get(&check.service_id)
                .map(|row| &*row.service);
            choose(caller, grants_check(rights, service, definition));
        }
    }
}

/// The node's own checks need no grant, unless they mirror other services.
fn grants_check(
    rights: &Authorizer,
    service: Option<&Service>,
    definition: Option<&CheckDefinition>,
) -> bool {
    let is_alias = definition.is_some_and(|it| matches!(it.probe, Probe::Alias { .. }));
    let may_write =
        service.is_none_or(|service| rights.allows(Resource::Service, Level::Write, &service.name));
    may_write && (!is_alias || rights.reads_all(Resource::Service))
}

const fn choose(caller: &mut ApiCaller, is_granted: bool) {
    if caller.setting.is_for_files() {
        caller.setting = if is_granted {
            TokenSetting::Granted
        } else {
            TokenSetting::ConfigFile
        };
    }
}
