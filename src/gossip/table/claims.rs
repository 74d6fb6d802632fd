//! Claims: a newer process announces the node id of a live member from another address.
//!
//! Either the member has moved, or its data directory was copied and both processes run. So the
//! announcement waits until the known process is found to be down (ADR 11).
//!
//! A restarted agent has an empty list and would believe the first of the two that it meets. So it
//! remembers each member's *home*, its address before the restart, and checks there first.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use crate::gossip::call::Call;
use crate::gossip::wire::Record;
use crate::types::{Announcement, ClusterId, NodeId};

/// How long a claim is kept unless it is repeated. Chosen: longer than it takes to find a hung
/// member (`Tuning::hung`), and short enough that a stopped copy is not admitted later.
const CLAIM_KEPT: Duration = Duration::from_secs(10);

/// How long to wait for the check of a home. Chosen: three times its timeout, as it may be queued.
const HOME_TIMEOUT: Duration = Duration::from_secs(3);

/// The waiting claims and the homes that have not been checked.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// The newest claim on each member, and when it arrived.
    waiting: BTreeMap<NodeId, (Record, Instant)>,
    homes: BTreeMap<NodeId, Home>,
}

#[derive(Debug)]
struct Home {
    addr: SocketAddr,
    called: Option<Instant>,
}

impl Claims {
    pub(crate) fn remember_homes(&mut self, homes: &[(NodeId, SocketAddr)]) {
        let home = |&(node_id, addr)| (node_id, Home { addr, called: None });
        self.homes = homes.iter().map(home).collect();
    }

    pub(super) fn forget_home(&mut self, node_id: NodeId) {
        self.homes.remove(&node_id);
    }

    /// Whether an announcement has to wait for the check of the member's home. Starts that check.
    pub(super) fn waits_for_home(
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
            calls.push(Call::CheckHome(home.addr, says.node_id));
        }
        now.saturating_duration_since(*home.called.get_or_insert(now)) < HOME_TIMEOUT
    }

    /// Keeps a claim, unless a newer one is waiting.
    pub(crate) fn hold(&mut self, now: Instant, claim: Record) {
        let waiting = self.waiting.get(&claim.says.node_id);
        if waiting.is_none_or(|(known, _)| !known.says.is_newer(&claim.says)) {
            self.waiting.insert(claim.says.node_id, (claim, now));
        }
    }

    /// Removes the claim on a member, and returns it unless it has expired.
    pub(super) fn take(&mut self, now: Instant, node_id: NodeId) -> Option<Record> {
        let (claim, arrived) = self.waiting.remove(&node_id)?;
        (now.saturating_duration_since(arrived) <= CLAIM_KEPT).then_some(claim)
    }

    /// The clusters that waiting claims name.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = ClusterId> {
        self.waiting.values().filter_map(|(it, _)| it.says.cluster)
    }
}
