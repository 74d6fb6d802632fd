//! The ring probe: every second, each agent pings the next member in the order of node ids.
//!
//! Random probes alone sometimes miss a member of a large cluster for several seconds. With the
//! ring, every member is probed every second.

use quorate_base::types::NodeId;
use tokio::time::Instant;

use crate::identity::Identity;
use crate::table::List;

/// Ring probing requires at least this many other live members. In ring probing, each agent pings
/// the next member in node id order. With one other member, every random probe goes to it.
const OTHERS_MIN: usize = 2;

/// Tracks an unanswered ping to this agent's successor, the next live member in node id order.
#[derive(Debug, Default)]
pub(super) struct RingProbe {
    awaited: Option<Identity>,
    retry: Option<Instant>,
}

impl RingProbe {
    /// Starts probing the live member that follows this agent in node id order. `retry` is the time
    /// at which to send a second ping if the member has not responded.
    ///
    /// Suspects are skipped, so that neighbours that fail together are found one second apart.
    pub(super) fn start(list: &List, retry: Instant, is_suspect: impl Fn(NodeId) -> bool) -> Self {
        let next = list
            .successors()
            .find(|entry| !is_suspect(entry.info.node_id));
        let next = next.filter(|_| list.size() > OTHERS_MIN);
        next.map_or_else(Self::default, |next| Self {
            awaited: Some(next.identity()),
            retry: Some(retry),
        })
    }

    pub(super) const fn awaited(&self) -> Option<Identity> {
        self.awaited
    }

    pub(super) const fn next(&self) -> Option<Instant> {
        self.retry
    }

    /// Records a received datagram. Any datagram from the probed member completes the probe.
    pub(super) fn received_from(&mut self, sender: NodeId) {
        if self.awaited.is_some_and(|it| it.node_id == sender) {
            *self = Self::default();
        }
    }

    /// Returns the probed member if it has not responded and a second ping is due.
    pub(super) fn take_retry(&mut self, now: Instant) -> Option<Identity> {
        self.retry.take_if(|at| now >= *at).and(self.awaited)
    }
}
