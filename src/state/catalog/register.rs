//! Registers and deregisters nodes, services and checks in the catalog.
//!
//! Removals cascade: from a node to its services, checks and sessions, from a service to its
//! checks, and from a check to the sessions that depend on it.

use quorate_base::types::{Check, Health, NodeId, SessionId};

use crate::catalog::{Catalog, NodeDetails, lower};
use crate::changes::{Changes, Topic};
use crate::key::Key;
use crate::{Applied, Deregistration, NodeInfo, NodeRecord, Registration, State};

/// The id of the built-in check that shows whether gossip considers a node alive. The leader
/// updates this check.
pub const SERF_HEALTH: &str = "serfHealth";

/// The placeholder for `NodeRecord::address` when a node is registered with a host name instead of
/// an IP address. The host name is stored in `NodeDetails`.
const NO_IP: std::net::IpAddr = std::net::IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED);

impl State {
    /// Applies every registration that is valid, and returns the first refusal.
    pub(crate) fn register_all(
        &mut self,
        index: u64,
        registrations: &[Registration],
        changes: &mut Changes,
    ) -> Applied {
        let mut refusal = None;
        for registration in registrations {
            if let Err(text) = self.register(index, registration, changes) {
                refusal.get_or_insert(text);
            }
        }
        refusal.map_or(Applied::Done, Applied::Refused)
    }

    pub(crate) fn register_node(&mut self, index: u64, record: &NodeRecord, changes: &mut Changes) {
        let name = lower(record.name.as_str());
        if let Some(old) = self.nodes.name_of(record.id).filter(|old| *old != name) {
            self.clear_node(index, &old, changes);
        }
        self.write_record(index, record, false, changes);
    }

    pub(crate) fn deregister(&mut self, index: u64, what: &Deregistration, changes: &mut Changes) {
        let node = lower(&what.node);
        match (&what.service_id, &what.check_id) {
            (Some(id), _) => self.remove_service(index, &node, id, changes),
            (None, Some(id)) => self.remove_check(index, &node, id, changes),
            (None, None) => self.remove_node(index, &node, changes),
        }
    }

    /// Applies a registration atomically. If any part is refused, nothing changes.
    fn register(
        &mut self,
        index: u64,
        registration: &Registration,
        changes: &mut Changes,
    ) -> Result<(), String> {
        let name = registration.node.name.as_str();
        let node = lower(name);
        let bad_check = |error| format!("failed inserting check on node {name:?}: {error}");
        // Refuse before the first write. Keeping a copy to roll back to would make each write copy
        // its path in the tree again.
        let own = registration.service.as_ref().map(|it| it.id.as_str());
        for check in &registration.checks {
            if !own.is_some_and(|id| id.eq_ignore_ascii_case(&check.service_id)) {
                let found = self.tables.catalog.require_service_of(&node, check);
                found.map_err(bad_check)?;
            }
        }
        // A server may have the name of a revoked client. The leader registers it with this service.
        if own != Some("consul") {
            self.check_not_revoked(&registration.node)?;
        }
        if !registration.skip_node_update || !self.has_node(node.as_str()) {
            self.set_node(index, &registration.node, changes)
                .map_err(|error| format!("failed inserting node: {error}"))?;
        }
        if let Some(service) = &registration.service {
            let tables = &mut self.tables;
            tables.catalog.set_service(index, &node, service, changes);
        }
        for check in &registration.checks {
            self.set_check(index, name, check, changes)
                .map_err(bad_check)?;
        }
        Ok(())
    }

    /// Writes a node. Fails if the name already belongs to a healthy node with a different id.
    pub(crate) fn set_node(
        &mut self,
        index: u64,
        info: &NodeInfo,
        changes: &mut Changes,
    ) -> Result<(), String> {
        let name = lower(info.name.as_str());
        let same_name = self.nodes.get(name.as_str());
        let own_id = info.id.unwrap_or_default();
        if let Some(same_name) = same_name
            && info.id.is_some_and(|id| id != same_name.record.id)
            && same_name.record.id != NodeId::default()
            && self.is_healthy(&name)
        {
            let (id, old) = (same_name.record.id, &same_name.record.name);
            return Err(format!(
                "Error while renaming Node ID: \"{own_id}\": Node name {} is reserved by node {id} \
                 with name {old} ({})",
                info.name, same_name.record.address
            ));
        }
        let kept = same_name.map_or(own_id, |old| old.record.id);
        if let Some(id) = info.id
            && let Some(old) = self.nodes.name_of(id).filter(|old| *old != name)
        {
            self.clear_node(index, &old, changes);
        }
        let (record, details) = stored_form(info, kept);
        let has_other_details = self.tables.catalog.set_details(&name, details);
        self.write_record(index, &record, has_other_details, changes);
        Ok(())
    }

    /// Whether [`Self::set_node`] would change an existing node.
    pub(crate) fn changes_node(&self, info: &NodeInfo) -> bool {
        let name = lower(info.name.as_str());
        self.nodes.get(name.as_str()).is_some_and(|old| {
            let (record, details) = stored_form(info, old.record.id);
            let (stored, none) = (
                self.tables.catalog.details(name.as_str()),
                NodeDetails::default(),
            );
            record != old.record || details != *stored.unwrap_or(&none)
        })
    }

    /// Writes a node's `NodeRecord`. Some node data, such as tagged addresses, is stored elsewhere.
    /// If that data has changed, set `is_changed` to mark the node as modified even when the record
    /// is identical.
    pub(crate) fn write_record(
        &mut self,
        index: u64,
        record: &NodeRecord,
        is_changed: bool,
        changes: &mut Changes,
    ) {
        let is_written = self.nodes.register(index, record);
        if is_changed {
            self.nodes.touch(index, record.name.as_str());
        }
        if is_written || is_changed {
            changes.note(Topic::Nodes);
            let name = record.name.as_str();
            self.tables.catalog.node_changed(index, name, changes);
        }
    }

    /// Returns whether the node is alive according to `serfHealth`, the built-in check that
    /// reflects gossip. Returns `false` if the node has no such check.
    fn is_healthy(&self, node: &Key) -> bool {
        let health = self.tables.catalog.health(node, SERF_HEALTH);
        health.is_some_and(|health| health != Health::Critical)
    }

    /// Writes a check. If the check is critical, ends the sessions that depend on it.
    pub(crate) fn set_check(
        &mut self,
        index: u64,
        node_name: &str,
        check: &Check,
        changes: &mut Changes,
    ) -> Result<(), String> {
        let node = lower(node_name);
        if !self.has_node(node.as_str()) {
            return Err("Missing node registration".to_owned());
        }
        let catalog = &mut self.tables.catalog;
        catalog.set_check(index, &node, check, changes)?;
        if check.status == Health::Critical {
            self.end_dependent(index, &node, &check.id, changes);
        }
        Ok(())
    }

    /// Removes a check, and ends the sessions that depend on it.
    pub(crate) fn remove_check(&mut self, index: u64, node: &Key, id: &str, changes: &mut Changes) {
        if self.tables.catalog.remove_check(index, node, id, changes) {
            self.end_dependent(index, node, id, changes);
        }
    }

    /// Removes a service instance and its checks.
    pub(crate) fn remove_service(
        &mut self,
        index: u64,
        node: &Key,
        id: &str,
        changes: &mut Changes,
    ) {
        let checks = self.tables.catalog.remove_service(index, node, id, changes);
        for check in checks {
            self.end_dependent(index, node, check.as_str(), changes);
        }
    }

    /// Removes a node, given by its lower-case name, and everything registered on it.
    pub(crate) fn remove_node(&mut self, index: u64, node: &Key, changes: &mut Changes) {
        if self.nodes.remove(index, node.as_str()) {
            changes.note(Topic::Nodes);
            self.clear_node(index, node, changes);
        }
    }

    /// Removes everything registered on a node, but not the node itself.
    pub(crate) fn clear_node(&mut self, index: u64, node: &Key, changes: &mut Changes) {
        self.tables.catalog.remove_node(index, node, changes);
        self.tables.coordinates.forget(index, node, changes);
        let sessions = self.tables.sessions.of_node(node);
        let ids: Vec<SessionId> = sessions.iter().map(|entry| entry.session.id).collect();
        for id in ids {
            self.end_session(index, id, changes);
        }
    }

    /// Ends every session on `node` that depends on `check`.
    fn end_dependent(&mut self, index: u64, node: &Key, check: &str, changes: &mut Changes) {
        for id in self.tables.sessions.depending_on(node, check) {
            self.end_session(index, id, changes);
        }
    }
}

/// How a node is stored. It keeps the id `kept` unless it has its own.
fn stored_form(info: &NodeInfo, kept: NodeId) -> (NodeRecord, NodeDetails) {
    let ip = info.address.parse();
    let record = NodeRecord {
        id: info.id.unwrap_or(kept),
        name: info.name.clone(),
        address: ip.clone().unwrap_or(NO_IP),
        datacenter: info.datacenter.clone(),
        meta: info.meta.clone().into_iter().collect(),
    };
    let details = NodeDetails {
        host: ip.is_err().then(|| info.address.clone()),
        tagged_addresses: info.tagged_addresses.clone(),
        locality: info.locality.clone(),
    };
    (record, details)
}

impl Catalog {
    /// Sets the create index of an imported service instance.
    pub(crate) fn backdate_service(&mut self, index: u64, node: &Key, id: &str) {
        self.services
            .edit(&(node.clone(), lower(id)), |it| it.create_index = index);
    }

    /// Sets the create index of an imported check.
    pub(crate) fn backdate_check(&mut self, index: u64, node: &Key, id: &str) {
        self.checks
            .edit(&(node.clone(), lower(id)), |it| it.create_index = index);
    }
}
