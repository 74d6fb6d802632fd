//! Wraps foca's SWIM implementation. It takes membership updates and broadcasts, and produces
//! payloads to send and timers to set.

use foca::{Header, Identity as _, Member, State, Timer};
use rand::rngs::StdRng;
use tokio::time::Instant;
use tracing::debug;

use super::adapter::{self, Foca, Output};
use super::pace::Pace;
use crate::gossip::config::{Spread, Tuning};
use crate::gossip::identity::Identity;
use crate::gossip::table::SharedTable;
use crate::gossip::wire::{Intent, IntentKind, News, encode_news};
use crate::types::{Announcement, NodeId};

/// This agent's progress in leaving the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Member,
    /// This agent has announced that it is leaving.
    Leaving,
    /// This agent has left, and ignores all messages.
    Left,
}

/// A foca instance that is kept in sync with the member table.
pub(crate) struct Swim {
    foca: Foca,
    pub(super) output: Output,
    pub(super) pace: Pace,
    table: SharedTable,
    tuning: Tuning,
    spread: Spread,
    phase: Phase,
    /// The cluster size that foca is configured for.
    configured_for: usize,
}

impl Swim {
    pub(super) fn new(now: Instant, table: SharedTable, tuning: Tuning, rng: StdRng) -> Self {
        let identity = Identity::of(table.lock().list.own(), 0);
        Self {
            foca: adapter::new(identity, &tuning, rng, &table),
            output: Output::default(),
            pace: Pace::new(now),
            table,
            tuning,
            spread: Spread::default(),
            phase: Phase::Member,
            configured_for: 1,
        }
    }

    pub(crate) fn set_spread(&mut self, spread: Spread) {
        (self.spread, self.pace.interval) = (spread, spread.interval);
        self.configure();
    }

    fn configure(&mut self) {
        self.configured_for = self.size();
        let config = adapter::config(&self.tuning, &self.spread, self.configured_for);
        log(self.foca.set_config(config));
    }

    pub(super) fn receive(&mut self, payload: &[u8]) -> Result<(), foca::Error> {
        self.foca.handle_data(payload, &mut self.output)
    }

    pub(super) fn run_timer(&mut self, timer: Timer<Identity>) {
        if self.phase != Phase::Left {
            log(self.foca.handle_timer(timer, &mut self.output));
        }
    }

    pub(super) fn apply(&mut self, updates: Vec<Member<Identity>>) {
        let updates = updates.into_iter();
        log(self.foca.apply_many(updates, true, &mut self.output));
    }

    /// Applies an update without gossiping it.
    pub(super) fn apply_locally(&mut self, update: Member<Identity>) {
        let update = std::iter::once(update);
        log(self.foca.apply_many(update, false, &mut self.output));
    }

    pub(super) fn gossip_if_due(&mut self, now: Instant) {
        if self.backlog() > 0 && self.size() > 1 && self.pace.take_round(now) {
            self.gossip();
        }
        self.pace.plan(self.backlog() > 0 && self.size() > 1);
    }

    pub(crate) const fn phase(&self) -> Phase {
        self.phase
    }

    /// The number of live members, including this agent.
    pub(crate) fn size(&self) -> usize {
        self.foca.num_members().saturating_add(1)
    }

    /// The number of membership updates and broadcasts that are still being retransmitted.
    pub(crate) fn backlog(&self) -> usize {
        self.foca.updates_backlog() + self.foca.custom_broadcast_backlog()
    }

    /// Contacts a member that was declared failed. If the member is still running, it learns that
    /// it was declared failed, and rejoins.
    pub(crate) fn reconnect(&mut self, member: Identity) {
        log(self.foca.announce(member, &mut self.output));
    }

    /// Rejoins the cluster under a new SWIM identity. Earlier gossip about this agent's departure
    /// refers to the old identity, so that gossip no longer has any effect.
    pub(crate) fn rejoin(&mut self) {
        if let Some(identity) = self.foca.identity().renew() {
            self.output.rejoined = Some(identity);
            log(self.foca.change_identity(identity, &mut self.output));
        }
    }

    /// Copies member states from foca, the SWIM library, to the member table. Also reconfigures
    /// foca if the cluster has grown or shrunk by at least 20% since foca was last configured.
    pub(crate) fn update_table(&mut self) {
        if !std::mem::take(&mut self.output.changed) {
            return;
        }
        let size = self.size();
        if size.abs_diff(self.configured_for).saturating_mul(5) >= self.configured_for {
            self.configure();
        }
        self.copy_states();
    }

    /// Copies the state of every member from foca to the member table. Copying also picks up the
    /// `Suspect` state, for which foca sends no notification.
    pub(crate) fn copy_states(&self) {
        let mut table = self.table.lock();
        for member in self.foca.iter_membership_state() {
            table.observe(member.id(), member.incarnation(), member.state());
        }
    }

    /// Queues `news` to be gossiped. News is a member's description of itself, or a notice that a
    /// member is leaving.
    pub(crate) fn broadcast(&mut self, news: &News) {
        if let Some(bytes) = encode_news(news) {
            log(self.foca.add_broadcast(&bytes).map(drop));
            self.pace.start_quick_rounds();
        }
    }

    /// Gossips what this agent knows about a member: the member's description of itself, and its
    /// leave notice, if any.
    ///
    /// If the member is down, its description is not sent. Agents that have already removed the
    /// member would take the description as a sign of life, and add the member back.
    pub(crate) fn broadcast_member(&mut self, node_id: NodeId) {
        let Some(entry) = self.table.lock().list.get(node_id).cloned() else {
            return;
        };
        if !entry.is_down() {
            let (says, renewal) = (Announcement::clone(&entry.says), entry.renewal);
            self.broadcast(&News::Says { says, renewal });
        }
        if let Some(intent) = entry.intent {
            self.broadcast(&News::Intent(intent));
        }
    }

    /// Sends the queued broadcasts to a few random members.
    pub(crate) fn gossip(&mut self) {
        log(self.foca.gossip(&mut self.output));
    }

    /// Announces that this agent is leaving.
    pub(crate) fn begin_leave(&mut self) {
        let intent = Intent::about(*self.foca.identity(), IntentKind::Leave);
        self.table
            .lock()
            .update_own(|own| own.intent = Some(intent));
        self.broadcast(&News::Intent(intent));
        self.phase = Phase::Leaving;
    }

    /// Completes a graceful leave by telling the cluster that this agent is down. The datagrams
    /// also repeat that the agent chose to leave, so that no member mistakes this for a failure.
    pub(crate) fn finish_leave(&mut self) {
        self.begin_leave();
        log(self.foca.leave_cluster(&mut self.output));
        self.gossip();
        let renewal = self.foca.identity().life.renewal;
        self.table.lock().observe_own(renewal, State::Down);
        self.phase = Phase::Left;
    }

    /// Returns foca's state for a member. Returns `None` if the member is unknown or down.
    pub(super) fn member(&self, node_id: NodeId) -> Option<Member<Identity>> {
        let mut members = self.foca.iter_members();
        members.find(|it| it.id().node_id == node_id).cloned()
    }

    /// Sends an extra ping that foca did not schedule. All such pings use sequence number 0.
    pub(super) fn ping(&mut self, dst: Identity, update: Option<&Member<Identity>>) {
        let (src, table) = (*self.foca.identity(), self.table.lock());
        let header = Header {
            src,
            src_incarnation: table.list.get(src.node_id).map_or(0, |own| own.incarnation),
            dst,
            message: foca::Message::Ping(0),
        };
        let payload = adapter::encode_ping(&header, update);
        self.output.payloads.extend(Some(dst.addr).zip(payload));
    }
}

/// Logs a foca error. No recovery is needed: foca remains usable, and the protocol retransmits lost
/// updates.
fn log(result: Result<(), foca::Error>) {
    if let Err(error) = result {
        debug!(%error, "failure detector reported an error");
    }
}

impl std::fmt::Debug for Swim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Swim").finish_non_exhaustive()
    }
}

#[cfg(test)]
impl Swim {
    pub(crate) const fn foca(&self) -> &Foca {
        &self.foca
    }

    pub(crate) const fn configured_for(&self) -> usize {
        self.configured_for
    }
}
