//! Tracks *claims*. A claim arises when a member is listed as alive at one address, and a newer
//! process announces the same node id from another address.
//!
//! Either the member has moved, or its data directory was copied and both processes are running.
//! The new process is therefore not admitted until the old process is found to be down (ADR 11).
//!
//! When this agent restarts, its member list is empty, so it would admit whichever process it heard
//! from first. To prevent that, the agent remembers each member's address across restarts. It
//! probes this *home* address before it admits the member at any other address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::gossip::call::Call;
use crate::gossip::wire::Record;
use crate::types::{Announcement, ClusterId, NodeId};

/// How long a claim stays valid after it was last received. A claim is an announcement that uses a
/// live member's node id from a new address.
///
/// This is long enough to detect a hung process at the old address (`Tuning::hung`). It is also
/// short enough that a duplicate process is not admitted long after it has stopped.
const CLAIM_TTL: Duration = Duration::from_secs(10);

/// How long to delay admitting a member at a new address while its old address is probed. The probe
/// may wait in a queue, so this is three times the probe's timeout.
const OLD_ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Tracks members that appear to have changed address. An announcement from the new address waits
/// here until the member is known to be gone from the old address.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// For each member, the newest announcement from its new address, and when it arrived.
    waiting: BTreeMap<NodeId, (Record, Instant)>,
    homes: BTreeMap<NodeId, Home>,
}

#[derive(Debug)]
struct Home {
    addr: SocketAddr,
    called: Option<Instant>,
}

impl Claims {
    pub(crate) fn remember_old_addresses(&mut self, homes: &[(NodeId, SocketAddr)]) {
        let home = |&(node_id, addr)| (node_id, Home { addr, called: None });
        self.homes = homes.iter().map(home).collect();
    }

    pub(super) fn forget_old_address(&mut self, node_id: NodeId) {
        self.homes.remove(&node_id);
    }

    /// Returns whether the announcement `says` must wait for a probe of the member's old address.
    ///
    /// This applies if the member had a different address before this agent restarted. The first
    /// call for such a member adds the probe to `calls`.
    pub(super) fn waits_for_old_address(
        &mut self,
        now: Instant,
        says: &Announcement,
        calls: &mut Vec<Call>,
    ) -> bool {
        let home = self.homes.get_mut(&says.node_id);
        let Some(home) = home.filter(|home| home.addr != says.gossip_addr) else {
            return false;
        };
        if home.called.is_none() {
            calls.push(Call::CheckOldAddress(home.addr, says.node_id));
        }
        now.saturating_duration_since(*home.called.get_or_insert(now)) < OLD_ADDRESS_TIMEOUT
    }

    /// Stores an announcement from a member's new address, to be applied once the member is gone
    /// from its old address. Only the newest announcement for each node id is kept.
    pub(crate) fn hold(&mut self, now: Instant, claim: Record) {
        let waiting = self.waiting.get(&claim.says.node_id);
        if waiting.is_none_or(|(known, _)| !known.says.is_newer(&claim.says)) {
            self.waiting.insert(claim.says.node_id, (claim, now));
        }
    }

    /// Removes the held announcement for a node id, and returns it unless it has expired.
    pub(super) fn take(&mut self, now: Instant, node_id: NodeId) -> Option<Record> {
        let (claim, arrived) = self.waiting.remove(&node_id)?;
        (now.saturating_duration_since(arrived) <= CLAIM_TTL).then_some(claim)
    }

    /// Returns the cluster ids of the members that are waiting to be admitted at a new address.
    ///
    /// Expired entries are included, because they still prove that a cluster exists. Without them,
    /// this agent might bootstrap a second cluster.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = ClusterId> {
        self.waiting.values().filter_map(|(it, _)| it.says.cluster)
    }
}
