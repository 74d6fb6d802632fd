//! The access that a registration needs to the ids that it takes.
//!
//! The servers check a registration too, but the agent keeps one that they refuse, and later removes
//! its ids with the agent's own token. So an id must be the caller's to take before it is stored.

use quorate_base::acl::Level::Write;
use quorate_base::acl::{Authorizer, Denial, Resource};
use quorate_base::types::{ADDRESS_FAULT, CLOUD_NOTICE, NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use quorate_state::SERF_HEALTH;

use super::Services;
use super::difference::SERVER_SERVICE;

impl Services {
    /// Requires write access to the services that have this id. The catalog ignores case.
    pub fn permit_service_id(&self, id: &str, authorizer: &Authorizer) -> Result<(), Denial> {
        if id.eq_ignore_ascii_case(SERVER_SERVICE) {
            authorizer.require(Resource::Service, Write, SERVER_SERVICE)?;
        }
        self.read(|table| {
            let rows = table.services.iter();
            let mut same = rows.filter(|(own, _)| own.eq_ignore_ascii_case(id));
            same.try_for_each(|(_, row)| {
                authorizer.require(Resource::Service, Write, &row.service.name)
            })
        })
    }

    /// Requires write access to the checks that have this id, for a check of `service_id`. The ids
    /// of gossip's check and of maintenance belong to the node, except for the service's own.
    pub fn permit_check_id(
        &self,
        id: &str,
        service_id: &str,
        authorizer: &Authorizer,
    ) -> Result<(), Denial> {
        let lower = id.to_ascii_lowercase();
        let maintained = lower.strip_prefix(SERVICE_MAINTENANCE);
        let is_reserved = id.eq_ignore_ascii_case(SERF_HEALTH)
            || lower == NODE_MAINTENANCE
            || lower == CLOUD_NOTICE
            || lower == ADDRESS_FAULT
            || maintained.is_some_and(|it| !it.eq_ignore_ascii_case(service_id));
        self.read(|table| {
            let node = table.node.name.as_str();
            if is_reserved {
                authorizer.require_check(node, None)?;
            }
            let rows = table.checks.iter();
            let mut same = rows.filter(|(own, _)| own.eq_ignore_ascii_case(id));
            same.try_for_each(|(_, row)| {
                let service = table.services.get(&row.check.service_id);
                authorizer.require_check(node, service.map(|row| &*row.service))
            })
        })
    }
}
