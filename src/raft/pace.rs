//! Schedules a leader's heartbeats and a voter's elections.
//!
//! This module replaces openraft's timers, which use one value as both the interval and the timeout
//! of heartbeats. Fast failure detection needs a short interval, but slow links need a long
//! timeout. [`config`](super::config) explains the values used here. openraft still handles votes,
//! terms and logs, so an election that starts too early fails harmlessly in [Pre-Vote].
//!
//! When heartbeats stop, a voter sends the leader a request. If the connection fails or the peer no
//! longer leads, elections can start as soon as the leader's lease expires. If the request times
//! out, the leader may just be slow, so the voter waits longer.
//!
//! To avoid split votes, the remaining voters start their elections one after another, in the order
//! of their ids. A server that is still saving a vote neither starts nor supports another election,
//! so an election on slow disks gets the time that it needs.
//!
//! [Pre-Vote]: https://openraft.rs/docs/

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use quorate_base::types::RaftId;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use super::config::Timers;
use super::lease;
use super::machine::Machine;
use super::network::{Connector, Inbox};
use super::status::ServerMetrics;
use super::type_config::{Peer, TypeConfig};

/// Drives the timers of one raft node.
pub(super) struct Pace {
    pub(super) raft: openraft::Raft<TypeConfig, Machine>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) connector: Connector,
    pub(super) timers: Timers,
}

/// The inputs of a voter's election timer.
#[derive(Debug, Clone, Copy)]
struct ElectionTimer {
    /// The earliest time at which this node may vote after starting.
    since: Instant,
    /// The time at which this node last heard from a leader.
    heard: Option<Instant>,
    /// True if no leader is known, a connection to the leader failed, or the leader stepped down.
    /// Otherwise the leader may just be slow, so this node waits a little longer before it starts
    /// an election.
    is_gone: bool,
    /// The time at which this voter last granted a vote or started an election.
    voted: Option<Instant>,
}

impl ElectionTimer {
    /// When to start an election. Voters take turns to avoid split votes; `turn` is the number of
    /// voters that go before this one.
    fn expires_at(self, timers: Timers, turn: u32) -> Instant {
        let margin = if self.is_gone {
            timers.skew()
        } else {
            timers.grace_period()
        };
        let free = self
            .heard
            .map_or(self.since, |heard| heard + timers.lease() + margin);
        let voted = self.voted.map(|voted| voted + timers.vote());
        voted.map_or(free, |voted| free.max(voted)) + timers.vote() * turn
    }
}

/// A voter's position in the order in which voters start elections.
#[derive(Debug, PartialEq, Eq)]
struct ElectionSlot {
    turn: u32,
    /// The last known leader.
    leader: Option<(RaftId, Peer)>,
}

impl Pace {
    /// Runs until raft stops.
    pub(super) async fn run(self) {
        let mut node = self.raft.server_metrics();
        let mut voted = None;
        // `follow` and `lead` return `None` once raft has stopped.
        while self.follow(&mut node, voted).await.is_some() && self.lead(&mut node).await.is_some()
        {
            // This node just lost leadership to a candidate. Delay our own election, so that the
            // candidate has time to win.
            voted = Some(Instant::now());
        }
    }

    /// Sends heartbeats for as long as this node leads.
    async fn lead(&self, node: &mut ServerMetrics) -> Option<()> {
        let mut beat = interval(self.timers.heartbeat());
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let metrics = self.raft.metrics();
        while leads(node) {
            // openraft forgets the last acknowledgement when this node steps down.
            let acked = lease::since_quorum_ack(&metrics.borrow_watched());
            if let Some(at) = acked.and_then(|ago| Instant::now().checked_sub(ago)) {
                self.inbox.record_quorum_contact(at);
            }
            tokio::select! {
                changed = node.changed() => changed.ok()?,
                // A leader saves a vote only when it is being replaced.
                _ = beat.tick() => if !self.inbox.disks.is_saving_vote() {
                    self.raft.trigger().heartbeat().await.ok()?;
                },
            }
        }
        Some(())
    }

    /// Runs the election timer until this node becomes the leader.
    async fn follow(&self, node: &mut ServerMetrics, voted: Option<Instant>) -> Option<()> {
        let mut timer = ElectionTimer {
            since: self.inbox.votes_from(),
            heard: None,
            is_gone: true,
            voted,
        };
        while !leads(node) {
            let heard = self.inbox.last_contact();
            if heard != timer.heard {
                (timer.heard, timer.is_gone) = (heard, false);
            }
            let election_slot = election_slot(node, heard.is_some());
            tokio::select! {
                changed = node.changed() => {
                    changed.ok()?;
                    timer.voted = Some(Instant::now());
                }
                waited = self.wait(&mut timer, election_slot) => waited?,
            }
        }
        Some(())
    }

    /// Waits for the election timeout, then starts an election, unless a leader has made contact.
    ///
    /// If heartbeats have stopped, this first sends the leader a request. The timeout is shorter if
    /// the result shows that the leader is down or no longer leads.
    async fn wait(
        &self,
        timer: &mut ElectionTimer,
        election_slot: Option<ElectionSlot>,
    ) -> Option<()> {
        let Some(election_slot) = election_slot else {
            return std::future::pending().await;
        };
        if let (Some(heard), Some((leader, peer)), false) =
            (timer.heard, &election_slot.leader, timer.is_gone)
        {
            sleep_until(heard + self.timers.probe_delay()).await;
            if self.inbox.last_contact() != timer.heard {
                return Some(());
            }
            let client = self.connector.client(*leader, peer);
            timer.is_gone = client.is_gone(self.timers.grace_period()).await;
        } else {
            timer.is_gone = true;
        }
        sleep_until(timer.expires_at(self.timers, election_slot.turn)).await;
        let inbox = &self.inbox;
        let may_stand = inbox.vote_gate.may_stand(inbox.last_quorum_contact()).await;
        if inbox.last_contact() == timer.heard {
            let now = Instant::now();
            if !may_stand || inbox.disks.delays_election() || inbox.lacks_committed_entries() {
                // The voters' intervals are multiples of each other. Without jitter, two voters
                // that have split one vote would try again at the same moment, and split it again.
                timer.voted = Some(now + self.timers.vote().mul_f64(rand::random_range(0.0..0.5)));
            } else {
                timer.voted = Some(now);
                self.raft.trigger().elect(true).await.ok()?;
            }
        }
        Some(())
    }
}

fn leads(node: &ServerMetrics) -> bool {
    node.borrow_watched().state == ServerState::Leader
}

/// Returns this node's place in the order in which voters start elections, or `None` if it is not a
/// voter. A node whose loss of the vote is not committed comes last. It may be the only one with that
/// entry, and then refuses all other candidates.
///
/// `has_leader` is true if this node has heard from a leader since startup. That leader is left out
/// of the order, because the election is meant to replace it.
fn election_slot(node: &ServerMetrics, has_leader: bool) -> Option<ElectionSlot> {
    let node = node.borrow_watched();
    let membership = &node.membership_config;
    let leader = node
        .current_leader
        .filter(|leader| has_leader && *leader != node.id);
    let voters: BTreeSet<RaftId> = membership.voter_ids().collect();
    let committed: BTreeSet<RaftId> = node.committed_membership_config.voter_ids().collect();
    let all = voters.iter().chain(committed.difference(&voters));
    let mut line = all.filter(|voter| Some(**voter) != leader);
    let turn = line.position(|voter| *voter == node.id)?;
    Some(ElectionSlot {
        turn: u32::try_from(turn).ok()?,
        leader: leader.and_then(|id| Some((id, membership.get_node(&id)?.clone()))),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn after(timer: ElectionTimer, turn: u32) -> Duration {
        timer.expires_at(Timers::new(5), turn) - timer.since
    }

    #[test]
    fn dead_leader_is_replaced_sooner_than_silent_one() {
        let since = Instant::now();
        let mut timer = ElectionTimer {
            since,
            heard: Some(since),
            is_gone: true,
            voted: None,
        };
        assert_eq!(after(timer, 0), Duration::from_millis(515));
        assert_eq!(after(timer, 1), Duration::from_millis(515 + 375));
        timer.is_gone = false;
        assert_eq!(after(timer, 0), Duration::from_millis(700));
    }

    #[test]
    fn granted_vote_delays_own_election() {
        let since = Instant::now();
        let voted = Some(since + Duration::from_millis(500));
        let timer = ElectionTimer {
            since,
            heard: Some(since),
            is_gone: true,
            voted,
        };
        assert_eq!(after(timer, 0), Duration::from_millis(500 + 375));
        assert_eq!(after(timer, 2), Duration::from_millis(500 + 3 * 375));
    }

    #[test]
    fn voters_without_leader_start_elections_in_turn() {
        let timer = ElectionTimer {
            since: Instant::now(),
            heard: None,
            is_gone: true,
            voted: None,
        };
        assert_eq!(after(timer, 0), Duration::ZERO);
        assert_eq!(after(timer, 1), Duration::from_millis(375));
    }
}
