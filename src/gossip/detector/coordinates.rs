//! Measures round-trip times in order to compute this agent's network coordinate.
//!
//! No extra messages are needed. The agent times the failure detector's regular pings, and attaches
//! its own coordinate when it acks a ping.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::{Coordinate, NodeId, Real};
use tokio::time::Instant;

use super::payload::{add_item, items, take_header};
use super::vivaldi::Vivaldi;
use crate::wire::Position;
use crate::wire::swim::{Header, Message};

/// For how many members round-trip times are kept. In a larger cluster, earlier times are minutes
/// old when a member is probed again.
const RECENT_MAX: usize = 256;

/// The target and sequence number of a probe.
type Probe = (NodeId, u8);

/// Holds this agent's network coordinate, and the round-trip times used to update it.
#[derive(Debug)]
pub(crate) struct Coordinates {
    vivaldi: Vivaldi,
    /// The probe in flight, and when it was sent.
    probe: Option<(Probe, Instant)>,
    /// The last three round-trip times to each member.
    recent: BTreeMap<NodeId, [Duration; 3]>,
}

impl Coordinates {
    /// Creates the initial coordinate. The random number generator is seeded with this agent's node
    /// id, so that simulations are repeatable.
    pub(super) fn new(own: NodeId) -> Self {
        let seed = u64::try_from(own.bits() % u128::from(u64::MAX));
        Self {
            vivaldi: Vivaldi::new(seed.unwrap_or_default()),
            probe: None,
            recent: BTreeMap::new(),
        }
    }

    pub(crate) fn own(&self) -> Coordinate {
        let own = &self.vivaldi.own;
        Coordinate {
            vec: own.vec.map(Real).to_vec(),
            error: Real(own.error),
            adjustment: Real(own.adjustment),
            height: Real(own.height),
        }
    }

    /// Inspects an outgoing payload. For a ping, records the send time. For an ack, appends this
    /// agent's network coordinate.
    ///
    /// Pings and acks with sequence number 0 are ignored. Many pings share that number, so an ack
    /// cannot be matched to its ping.
    pub(super) fn sending(&mut self, now: Instant, payload: &mut Vec<u8>) {
        let header = take_header(&mut payload.as_slice());
        match header.map(|it| (it.dst.node_id, it.message)) {
            Some((to, Message::Ping(number @ 1..))) => self.probe = Some(((to, number), now)),
            Some((_, Message::Ack(1..))) => add_item(payload, &self.vivaldi.own.encode()),
            _ => {}
        }
    }

    /// Updates this agent's network coordinate from an incoming ack. Does nothing unless the ack
    /// answers the most recently timed ping and carries the sender's coordinate.
    pub(super) fn received(&mut self, now: Instant, header: &Header, payload: &[u8]) {
        let from = header.src.node_id;
        if let Message::Ack(number) = header.message
            && let Some((_, sent)) = self.probe.take_if(|(it, _)| *it == (from, number))
            && let Some(position) = items(payload, header.dst.node_id).find_map(Position::parse)
        {
            let rtt = now.saturating_duration_since(sent);
            if self.recent.len() >= RECENT_MAX && !self.recent.contains_key(&from) {
                self.recent.pop_first();
            }
            let recent = self.recent.entry(from).or_insert([rtt; 3]);
            let [a, b, _] = *recent;
            *recent = [rtt, a, b];
            // Use the shortest of the last three round trips. CPU load can only add delay, so the
            // shortest is closest to the true network latency.
            self.vivaldi
                .update(&position, rtt.min(a).min(b).as_secs_f64());
        }
    }
}
