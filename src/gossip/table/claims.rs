//! Tracks *claims*. A claim arises when a member is listed as alive at one address, and a newer
//! process announces the same node id from another address.
//!
//! Either the member has moved, or its data directory was copied and both processes are running.
//! The new process is therefore not admitted until the old process is found to be down (ADR 11).
//!
//! After a restart, this agent's member list is empty, so it cannot tell which of two such
//! processes is the original. The agent therefore saves each member's address, called its *home*,
//! across restarts. It probes the home address before it admits the member at any other address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{Announcement, ClusterId, NodeId};
use tokio::time::Instant;

use crate::call::Call;
use crate::wire::Record;

/// How long to remember that a live member's node id was announced from a new address. The time
/// counts from the most recent such announcement.
///
/// This leaves enough time to detect that the process at the old address is hung (`Tuning::hung`).
/// With a much longer time, the new process could be admitted even though it exited long ago.
const CLAIM_TTL: Duration = Duration::from_secs(10);

/// Maximum time to wait for a probe of a member's old address before admitting the member at a new
/// address. This is three times the probe's own timeout, because the probe may have to wait in a
/// queue.
const OLD_ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a server's claim waits before this agent probes the old address out of turn. Usually the
/// other members have found that process down by then. They do not if only this agent still lists it,
/// and in a large cluster its turn comes long after the claim has expired.
const PROBE_AFTER: Duration = Duration::from_secs(3);

/// Tracks members that appear to have changed address. The new address is not accepted until the
/// member is known to be gone from its old address.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// The announcements of members that are waiting to be admitted at a new address. Only the
    /// newest announcement per member is kept, with its arrival time.
    waiting: BTreeMap<NodeId, (Record, Instant)>,
    /// The servers among them that have not been probed, each with the time when that is due.
    probes: BTreeMap<NodeId, Instant>,
    former_addresses: BTreeMap<NodeId, FormerAddress>,
}

#[derive(Debug)]
struct FormerAddress {
    addr: SocketAddr,
    called: Option<Instant>,
}

impl Claims {
    pub(crate) fn remember_old_addresses(&mut self, former_addresses: &[(NodeId, SocketAddr)]) {
        let former = |&(node_id, addr)| (node_id, FormerAddress { addr, called: None });
        self.former_addresses = former_addresses.iter().map(former).collect();
    }

    pub(super) fn forget_old_address(&mut self, node_id: NodeId) {
        self.former_addresses.remove(&node_id);
    }

    /// Returns whether to delay admitting a member until its previous address has been probed.
    ///
    /// The probe is needed if the address in `info` differs from the address saved before this
    /// agent restarted. The first time this happens for a member, the probe is queued in `calls`.
    pub(super) fn waits_for_old_address(
        &mut self,
        now: Instant,
        info: &Announcement,
        calls: &mut Vec<Call>,
    ) -> bool {
        let former = self.former_addresses.get_mut(&info.node_id);
        let Some(former) = former.filter(|former| former.addr != info.gossip_addr) else {
            return false;
        };
        if former.called.is_none() {
            calls.push(Call::CheckOldAddress(former.addr, info.node_id));
        }
        now.saturating_duration_since(*former.called.get_or_insert(now)) < OLD_ADDRESS_TIMEOUT
    }

    /// Stores an announcement from a member's new address, to be applied once the member is gone
    /// from its old address. Only the newest announcement for each node id is kept.
    pub(crate) fn hold(&mut self, now: Instant, claim: Record) {
        let waiting = self.waiting.get(&claim.info.node_id);
        let is_new = waiting.is_none_or(|(_, arrived)| now > *arrived + CLAIM_TTL);
        if is_new && claim.info.server().is_some() {
            self.probes.insert(claim.info.node_id, now + PROBE_AFTER);
        }
        if waiting.is_none_or(|(known, _)| !known.info.is_newer(&claim.info)) {
            self.waiting.insert(claim.info.node_id, (claim, now));
        }
    }

    /// Takes a claimed server whose old address should be probed now.
    pub(crate) fn take_due_probe(&mut self, now: Instant) -> Option<NodeId> {
        let mut due = self.probes.extract_if(.., |_, at| now >= *at);
        due.next().map(|(node_id, _)| node_id)
    }

    /// Takes the announcement of a member that was waiting to be admitted at a new address. Returns
    /// `None` if there is no such announcement or it has expired.
    pub(super) fn take(&mut self, now: Instant, node_id: NodeId) -> Option<Record> {
        self.probes.remove(&node_id);
        let (claim, arrived) = self.waiting.remove(&node_id)?;
        (now.saturating_duration_since(arrived) <= CLAIM_TTL).then_some(claim)
    }

    /// Returns the cluster ids of the members that are waiting to be admitted at a new address.
    ///
    /// Expired entries are included, because they still prove that a cluster exists. Without them,
    /// this agent might bootstrap a second cluster.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = ClusterId> {
        let claims = self.waiting.values();
        claims.filter_map(|(claim, _)| claim.info.cluster)
    }
}
