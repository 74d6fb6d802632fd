//! Tracks *claims*. A claim arises when a member is listed as alive at one address, and a newer
//! process announces the same node id from another address.
//!
//! Either the member has moved, or its data directory was copied and both processes run. So the
//! announcement waits until the known process is found to be down (ADR 11).
//!
//! A restarted agent has an empty member list, and would accept whichever of the two processes it
//! heard from first. It therefore remembers each member's *home*, the address that the member had
//! before the restart, and probes that address first.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::gossip::call::Call;
use crate::gossip::wire::Record;
use crate::types::{Announcement, ClusterId, NodeId};

/// How long an announcement from a member's new address stays valid after it was last received.
/// This leaves time to detect that the process at the old address is hung (`Tuning::hung`). It is
/// short enough that a duplicate process that has stopped is not admitted later.
const CLAIM_TTL: Duration = Duration::from_secs(10);

/// How long to wait for the probe of a member's previous address. Three times the probe's own
/// timeout, because the probe may be queued.
const OLD_ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Announcements from a member's new address, held until the member is known to be gone from its
/// previous address. Also holds the previous addresses that have not been probed yet.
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

    /// Whether to hold an announcement back because the member had a different address before this
    /// agent restarted. That old address is probed first; this queues the probe if necessary.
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

    /// Stores an announcement from a member's new address until the member is gone from its old
    /// one. Does nothing if a newer announcement for that node id is already stored.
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

    /// The cluster ids in the announcements that are waiting to be admitted. Expired announcements
    /// count too: they still show that a cluster exists, and forgetting that could let this agent
    /// bootstrap a second one.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = ClusterId> {
        self.waiting.values().filter_map(|(it, _)| it.says.cluster)
    }
}
