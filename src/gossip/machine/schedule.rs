//! Schedules periodic gossip work: exchanging member lists with live members, and reconnecting to
//! failed members.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::MemberStatus;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use tokio::time::Instant;

use crate::admission::TAUGHT_MAX;
use crate::call::{Call, FollowUps};
use crate::config::TICK;
use crate::detector::LARGE_CLUSTER;
use crate::identity::Identity;
use crate::table::{Entry, List};

/// For this long after a member's failure, the agent makes frequent reconnection attempts, one per
/// second. The goal is to recover within 10 s once a network partition ends.
const RECENT_FAILURE: Duration = Duration::from_mins(5);

/// Seconds between attempts to reconnect to members that have been down for longer than
/// `RECENT_FAILURE`. The schedule ticks once a second.
const SLOW_TICKS: u64 = 10;

/// How many agents try to reach one failed member in a second, on average, at any size.
const RECONNECTING: usize = 3;

/// An agent that was declared down has probably misjudged others too, and may be the only one that
/// lists them as failed. So for this long after it has rejoined, it does not leave them to others.
const REJOINED_FOR: Duration = Duration::from_mins(1);

/// A burst is this many broadcasts, and one more for each so many members.
const BURST: usize = 8;

/// In a large cluster, a burst has ended after a second without news for each so many members,
/// but after 2 to 8 s.
const MEMBERS_PER_QUIET_SECOND: usize = 160;

/// An agent waits a second for each so many members between two exchanges with unknown senders.
/// These are common while many agents join, and the cost of an exchange grows with the list.
const MEMBERS_PER_TICK: usize = 32;

/// The cluster size above which member lists are exchanged less often. The configured interval is
/// doubled for 33 to 64 members, tripled for 65 to 128, and so on. This is memberlist's
/// `pushPullScaleThreshold`.
const PUSH_PULL_SCALE: usize = 32;

/// Minimum time between two follow-ups to the same address. A follow-up is a member list exchange
/// with an unknown or conflicting peer; see [`FollowUps`].
const FOLLOW_UP_INTERVAL: Duration = Duration::from_secs(5);

/// When this agent hears from an unknown or conflicting peer, it exchanges member lists with that
/// peer. This is the maximum number of such exchanges per `FOLLOW_UP_INTERVAL`.
const FOLLOW_UPS_MAX: usize = 16;

/// When periodic work is due.
#[derive(Debug)]
pub(super) struct Schedule {
    rng: StdRng,
    next_tick: Instant,
    ticks: u64,
    push_pull: Duration,
    next_push_pull: Instant,
    followed_up: Vec<(SocketAddr, Instant)>,
    next_unknown: Instant,
    /// How many new broadcasts have arrived since this agent last began an exchange.
    heard: usize,
    last_heard: Instant,
    /// Whether this agent has rejoined since then, or a list has taught it many members.
    was_behind: bool,
    /// Whether the exchange after a burst in a large cluster has yet to bring a list.
    is_catching_up: bool,
}

impl Schedule {
    /// Creates the schedule. The first member list exchange is delayed by a random amount, so that
    /// agents that start together do not all exchange lists at once.
    pub(super) fn new(now: Instant, push_pull: Duration, mut rng: StdRng) -> Self {
        Self {
            next_tick: now + TICK,
            ticks: 0,
            push_pull,
            next_push_pull: now + push_pull.mul_f64(rng.random_range(0.5..1.0)),
            followed_up: Vec::new(),
            next_unknown: now,
            heard: 0,
            last_heard: now,
            was_behind: false,
            is_catching_up: false,
            rng,
        }
    }

    pub(super) const fn next_tick(&self) -> Instant {
        self.next_tick
    }

    pub(super) fn tick(&mut self, now: Instant) {
        self.next_tick = now + TICK;
        self.ticks = self.ticks.wrapping_add(1);
    }

    pub(super) fn random_alive(&mut self, list: &List) -> Option<SocketAddr> {
        let other = list.sample(&mut self.rng, 1).pop();
        other.map(|entry| entry.info.gossip_addr)
    }

    /// Picks a random failed member for a reconnection attempt, if it is this agent's turn. Members
    /// that failed long ago are considered only once every `SLOW_TICKS` ticks.
    pub(super) fn random_failed(
        &mut self,
        now: Instant,
        list: &List,
        rejoined_at: Option<Instant>,
    ) -> Option<Identity> {
        let (failed, is_slow_tick) = (
            list.down(MemberStatus::Failed),
            self.ticks.is_multiple_of(SLOW_TICKS),
        );
        let old =
            failed.partition_point(|(since, _)| !is_slow_tick && *since + RECENT_FAILURE <= now);
        let failed = failed.get(old..)?;
        let (_, node_id) = failed.choose(&mut self.rng)?;
        let is_turn = rejoined_at.is_some_and(|at| now < at + REJOINED_FOR)
            || self.rng.random_range(0..list.size()) < failed.len() * RECONNECTING;
        list.get(*node_id).filter(|_| is_turn).map(Entry::identity)
    }

    /// Counts new broadcasts.
    pub(super) fn hear(&mut self, now: Instant, count: usize) {
        if count > 0 {
            (self.heard, self.last_heard) = (self.heard + count, now);
        }
    }

    /// Notes that this agent has probably missed news, which calls for an exchange.
    pub(super) fn note_behind(&mut self, now: Instant) {
        self.was_behind = true;
        self.hear(now, 1);
    }

    /// Records a merged list of `listed` members, of which `taught` were new.
    ///
    /// After a burst, both sides of an exchange can lack the same member. So the exchange is repeated
    /// until it teaches nothing. That one counts as the periodic exchange: otherwise a fleet that
    /// has just started would send all its lists once more within half a minute.
    pub(super) fn learn(&mut self, now: Instant, listed: usize, taught: usize, size: usize) {
        // The short list of a ping or of a new agent cannot show that no member is missing.
        let is_catching_up = listed > size / 2 && std::mem::take(&mut self.is_catching_up);
        if taught > if is_catching_up { 0 } else { TAUGHT_MAX } {
            self.note_behind(now);
        } else if is_catching_up {
            // All agents see a burst end together, hence the wide jitter.
            let jitter = self.rng.random_range(0.5..1.5);
            self.next_push_pull = now + self.push_pull_interval(size).mul_f64(jitter);
        }
    }

    fn push_pull_interval(&self, size: usize) -> Duration {
        let doublings = size.div_ceil(PUSH_PULL_SCALE).next_power_of_two().ilog2();
        self.push_pull.saturating_mul(doublings + 1)
    }

    /// Whether an exchange is due once gossip has calmed down.
    pub(super) const fn is_in_burst(&self, size: usize) -> bool {
        self.was_behind || self.heard >= BURST + size / BURST
    }

    /// Requests an exchange after a burst of joins, or after its own join or rejoin. Call this when
    /// gossip has calmed down.
    ///
    /// Only those who were members before it gossip a join. If the cluster has grown fast since,
    /// they were too few to reach everybody. And news that was on its way when this agent joined is
    /// neither in the list that it got, nor sent to it.
    pub(super) fn after_burst(&mut self, now: Instant, list: &List) -> Option<Call> {
        // A large list costs as much as hundreds of datagrams, so a short lull is not enough.
        let calm = TICK
            * u32::try_from(list.size() / MEMBERS_PER_QUIET_SECOND).map_or(8, |it| it.clamp(2, 8));
        let is_lull = list.size() >= LARGE_CLUSTER && now < self.last_heard + calm;
        if is_lull || !self.is_in_burst(list.size()) {
            return None;
        }
        let partner = self.random_alive(list)?;
        self.is_catching_up = list.size() >= LARGE_CLUSTER;
        (self.heard, self.was_behind) = (0, false);
        Some(Call::Exchange(partner))
    }

    /// Takes the follow-ups that are due. An unknown sender may have to wait.
    pub(super) fn take_due(&mut self, now: Instant, all: &mut FollowUps, size: usize) -> FollowUps {
        let mut due = std::mem::take(all);
        // The exchange after a burst will bring the unknown senders too.
        due.unknown
            .take_if(|_| size >= LARGE_CLUSTER && self.is_in_burst(size));
        all.unknown = due.unknown.take_if(|_| now < self.next_unknown);
        if due.unknown.is_some() {
            self.next_unknown = now + TICK * u32::try_from(size / MEMBERS_PER_TICK).unwrap_or(1);
        }
        due
    }

    /// If a member list exchange is due, requests one with a random live member. The interval
    /// between exchanges grows with `size`, the number of members.
    pub(super) fn push_pull(&mut self, now: Instant, list: &List, size: usize) -> Option<Call> {
        if now < self.next_push_pull {
            return None;
        }
        let interval = self.push_pull_interval(size);
        self.next_push_pull = now + interval.mul_f64(self.rng.random_range(0.9..1.1));
        (self.heard, self.was_behind) = (0, false);
        self.random_alive(list).map(Call::Exchange)
    }

    /// Requests member list exchanges with the unknown or conflicting agents in `wanted`, skipping
    /// addresses that were contacted recently.
    pub(super) fn follow_up(&mut self, now: Instant, wanted: &FollowUps) -> Vec<Call> {
        let recent = &mut self.followed_up;
        recent.retain(|(_, at)| now.saturating_duration_since(*at) < FOLLOW_UP_INTERVAL);
        let any = wanted.unknown.into_iter().chain(wanted.conflicting);
        let named = wanted
            .same_name
            .map(|(addr, id)| (addr, Call::ExchangeWith(addr, id)));
        let mut calls = Vec::new();
        for (addr, call) in any.map(|addr| (addr, Call::Exchange(addr))).chain(named) {
            if recent.len() < FOLLOW_UPS_MAX && recent.iter().all(|(it, _)| *it != addr) {
                recent.push((addr, now));
                calls.push(call);
            }
        }
        calls
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// The seconds at which an unknown sender is called, given datagrams by second and port.
    fn called(datagrams: impl Iterator<Item = (u64, u16)>) -> Vec<u64> {
        let start = Instant::now();
        let mut schedule = Schedule::new(start, TICK, StdRng::seed_from_u64(1));
        let called = datagrams.filter(|(second, port)| {
            let unknown = Some(SocketAddr::from(([127, 0, 0, 1], *port)));
            let wanted = FollowUps {
                unknown,
                ..FollowUps::default()
            };
            let now = start + Duration::from_secs(*second);
            !schedule.follow_up(now, &wanted).is_empty()
        });
        called.map(|(second, _)| second).collect()
    }

    #[test]
    fn short_list_does_not_end_the_exchanges_after_a_burst() {
        let now = Instant::now();
        let mut schedule = Schedule::new(now, TICK, StdRng::seed_from_u64(1));
        schedule.is_catching_up = true;
        schedule.learn(now, 2, 0, 100);
        assert!(!schedule.is_in_burst(100));
        schedule.learn(now, 101, 1, 101);
        assert!(schedule.is_in_burst(101));
    }

    #[test]
    fn calls_to_unknown_senders_are_limited_per_address_and_in_total() {
        assert_eq!(called((0..12).map(|second| (second, 1))), [0, 5, 10]);
        assert_eq!(
            called((0..1_000).map(|port| (0, port))).len(),
            FOLLOW_UPS_MAX
        );
    }
}
