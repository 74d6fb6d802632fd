//! Works out which of this agent's services and checks must be written to the catalog, and which
//! must be removed from it.
//!
//! The agent is authoritative for its own node, except for two entries that the leader manages. One
//! is the `serfHealth` check, which reports whether gossip reaches the node. The other is the
//! `consul` service, which marks the node as a server.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_base::log::info;
use quorate_base::types::META_ON_CONSUL;
use quorate_state::{NodeItems, SERF_HEALTH};

use super::table::{SyncStatus, Table};

/// Id of the service that the leader registers for each server.
pub(super) const SERVER_SERVICE: &str = "consul";

impl Table {
    /// Marks the local data as unsynced wherever it differs from the catalog. `found` is what the
    /// catalog holds for this node, or `None` if the node is not registered.
    ///
    /// Pending removals stay, because ACLs may have hidden their entries from `found`.
    pub(super) fn compare(&mut self, found: Option<&NodeItems>) {
        self.lacks_tags = false;
        let Some(found) = found else {
            self.mark_all_unsynced();
            return;
        };
        let is_same = found.node.info == self.node;
        self.node_sync = after_comparison(self.node_sync, is_same);
        self.compare_services(found);
        self.compare_checks(found);
    }

    /// Marks the local node and all its services and checks as unsynced. Used when the node is
    /// missing from the catalog.
    fn mark_all_unsynced(&mut self) {
        self.node_sync.synced = 0;
        for row in self.services.values_mut() {
            (row.sync.synced, row.is_listed) = (0, false);
        }
        for row in self.checks.values_mut() {
            row.sync.synced = 0;
        }
    }

    fn compare_services(&mut self, found: &NodeItems) {
        let mut remote_ids = BTreeSet::new();
        for remote in found.services.iter().map(|entry| &entry.service) {
            remote_ids.insert(remote.id.as_str());
            let Some(row) = self.services.get_mut(&remote.id) else {
                if remote.id != SERVER_SERVICE && self.gone_services.insert(remote.id.clone()) {
                    info!(target: "agent", service = remote.id,
                        "removing a service that this agent does not know from its node in the catalog; \
                         register services of an agent's node at /v1/agent/service/register");
                }
                continue;
            };
            if row.service.enable_tag_override && row.service.tags != remote.tags {
                let service = Arc::make_mut(&mut row.service);
                service.tags.clone_from(&remote.tags);
            }
            row.sync = after_comparison(row.sync, row.service == *remote);
        }
        // Only a write shows whether another token stands in for a grant that may have been lost.
        let has_new_rights = std::mem::take(&mut self.has_new_rights);
        for (id, row) in &mut self.services {
            row.is_listed = remote_ids.contains(id.as_str());
            if !row.is_listed || has_new_rights && row.is_ungranted() {
                row.sync.synced = 0;
            }
        }
    }

    fn compare_checks(&mut self, found: &NodeItems) {
        // Consul leaves no record of its runs, but has run the checks until now.
        let follows_consul = found.node.info.meta.contains_key(META_ON_CONSUL);
        let mut remote_ids = BTreeSet::new();
        for remote in found.checks.iter().map(|entry| &entry.check) {
            remote_ids.insert(remote.id.as_str());
            let Some(row) = self.checks.get_mut(&remote.id) else {
                let service = &remote.service_id;
                if remote.id != SERF_HEALTH && service != SERVER_SERVICE {
                    self.gone_checks.insert(remote.id.clone(), service.clone());
                }
                continue;
            };
            if row.is_restored || (follows_consul && row.awaits_first_run()) {
                // The check has not run since the agent restarted, so adopt its last known state
                // from the catalog.
                let check = Arc::make_mut(&mut row.check);
                check.status = remote.status;
                check.output.clone_from(&remote.output);
                row.is_restored = false;
            }
            let is_same = self.checks.get(&remote.id).is_some_and(|row| {
                let mut own = self.for_catalog(row);
                if row.output_due.is_some() {
                    own.output.clone_from(&remote.output);
                }
                own == **remote
            });
            if let Some(row) = self.checks.get_mut(&remote.id) {
                row.sync = after_comparison(row.sync, is_same);
            }
        }
        for (id, row) in &mut self.checks {
            if !remote_ids.contains(id.as_str()) {
                row.sync.synced = 0;
            }
        }
    }
}

/// Returns the new sync status of a local item after comparing it with the catalog's copy. The
/// item counts as synced only if `is_same` is true.
const fn after_comparison(mut sync: SyncStatus, is_same: bool) -> SyncStatus {
    if is_same {
        sync.confirm(sync.changed);
    } else {
        sync.synced = 0;
    }
    sync
}
