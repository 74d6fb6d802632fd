//! Limits the lookups of a whole fleet of clients
//! (see `docs/internals/adr/0043-a-budget-for-the-fleet.md`).
//!
//! Clients that gossip with each other need only one of them to find a server, so they share the
//! work. Servers have no budget: they are few, and nothing works without them.

use std::time::Duration;

use super::{Cost, Source, Window};

/// Up to this many live members, clients use the ordinary backoff. Each then makes about ten lookups
/// in the first minute of an outage, which is within the budget.
const SMALL_FLEET: usize = 8;

/// The mean time between two lookups of a whole fleet. That is a twentieth of EC2's quota, and
/// returning servers are still found within seconds.
const FLEET_INTERVAL: Duration = Duration::from_secs(1);

/// How long a restarted client tries its stored addresses before it calls an API.
const STORED_FIRST: Window = Window {
    from: Duration::from_secs(1),
    to: Duration::from_secs(2),
};

/// One client's share of the fleet's lookups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Budget {
    /// The mean time between this client's lookups of one source; zero in a small fleet.
    spread: Duration,
    /// The `spread` at which the pending delays were last drawn anew.
    drawn_for: Duration,
    /// Whether the client is starting, and has addresses from its last run.
    pub(super) has_stored: bool,
}

impl Budget {
    /// Sets the number of live members, and of sources that call an API. Returns whether the share
    /// has halved or doubled, so that the pending delays no longer fit.
    pub(super) fn resize(&mut self, members: usize, calls: usize) -> bool {
        let shares = u32::try_from(members.saturating_mul(calls.max(1))).unwrap_or(u32::MAX);
        self.spread = if members > SMALL_FLEET {
            FLEET_INTERVAL.saturating_mul(shares)
        } else {
            Duration::ZERO
        };
        let less = self.spread.min(self.drawn_for);
        let more = self.spread.max(self.drawn_for);
        let is_off = more > less && more >= less.saturating_mul(2);
        if is_off {
            self.drawn_for = self.spread;
        }
        is_off
    }

    /// Whether the fleet is so large that its clients share the lookups.
    pub(super) const fn is_shared(&self) -> bool {
        !self.spread.is_zero()
    }

    /// The delay before the first attempt of a round. It is spread evenly, because all clients
    /// notice an outage at the same moment.
    pub(super) fn before_first(&self, source: &Source) -> Window {
        if self.spread.is_zero() && self.has_stored && source.cost == Cost::Call {
            return STORED_FIRST;
        }
        Window {
            from: Duration::ZERO,
            to: self.spread,
        }
    }

    /// Lengthens the ordinary backoff `window` to this client's share.
    pub(super) fn stretch(&self, window: Window) -> Window {
        let half = self.spread.checked_div(2).unwrap_or_default();
        let from = window.from.max(half);
        Window {
            from,
            to: window.to.max(from.saturating_add(self.spread)),
        }
    }
}
