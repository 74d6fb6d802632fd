//! The gossip state machine, which ties together the member table, admission and the failure
//! detector.
//!
//! The inputs are datagrams, peers' member lists and the current time. The outputs are datagrams,
//! member list updates, and requests for member list exchanges.
//!
//! Each method is one atomic step, so the code that bootstraps a cluster never sees a partly merged
//! list. The machine uses no tasks, sockets or clocks, so tests can run many instances in virtual
//! time.

mod push_pull;
mod report;
mod schedule;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::types::{Announcement, ClusterId, MemberStatus, NodeId};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::time::Instant;

pub(crate) use self::push_pull::PushPull;
use self::report::Report;
use self::schedule::Schedule;
use super::admission::{Admission, Scope};
use super::call::Call;
use super::config::Tuning;
use super::conflict_log::SeenConflict;
use super::counters::Counters;
use super::detector::{Check, Detector, LARGE_CLUSTER, Phase, read_news};
use super::error::GossipError;
use super::identity::Identity;
use super::keys::{Keys, ShownKeys};
use super::table::{Entry, Roster, Table};
use super::wire::swim::State;
use super::wire::{
    Dropped, Encryption, MemberList, Message, Mismatch, check_size, has_cluster_tag,
};

/// How long an agent waits between announcing that it will leave and declaring itself down. This
/// allows four gossip rounds of 20 ms. The agent waits longer if the cluster has more than two
/// members.
const LEAVE_WAIT: Duration = Duration::from_millis(80);

/// A leaving agent waits for the news of its departure to spread. Each doubling of the cluster size
/// extends the wait by this duration (one gossip round).
const LEAVE_WAIT_PER_DOUBLING: Duration = Duration::from_millis(20);

/// What the caller of `begin_leave` must do before it calls `finish_leave`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeavePlan {
    /// The member to notify over TCP of this agent's departure, in case all datagrams are lost.
    pub(crate) notify: Option<SocketAddr>,
    /// How long to wait for gossip to spread the news that this agent is leaving. Zero if there are
    /// no other live members.
    pub(crate) wait: Duration,
}

/// The I/O that a state machine step asks `Driver` to perform, such as sending datagrams.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) datagrams: Vec<(SocketAddr, Vec<u8>)>,
    pub(crate) calls: Vec<Call>,
    /// The member list, if it has changed.
    pub(crate) roster: Option<Roster>,
    /// The recent conflicts, if they have changed.
    pub(crate) conflicts: Option<Arc<[SeenConflict]>>,
    /// Whether this agent and a member that it takes for alive have turned out to have other keys.
    pub(crate) doubts_keys: bool,
}

/// The gossip state of one agent.
#[derive(Debug)]
pub(crate) struct Machine {
    table: Table,
    pub(crate) admission: Admission,
    pub(crate) detector: Detector,
    schedule: Schedule,
    encryption: Encryption,
    /// A server that is listed as left, but has sent a datagram with another key since the last tick.
    locked_out: Option<Identity>,
    pub(crate) report: Report,
    effects: Effects,
}

impl Machine {
    /// Creates the state machine with this agent as the only member. Fails if the announcement is
    /// too large for a datagram.
    pub(crate) fn new(
        own: Announcement,
        encryption: Encryption,
        tuning: Tuning,
        (mut rng, now): (StdRng, Instant),
    ) -> Result<Self, GossipError> {
        check_size(&own)?;
        let table = Table::new(own, now, tuning.failed_kept);
        let probe_rng = StdRng::seed_from_u64(rng.next_u64());
        Ok(Self {
            detector: Detector::new(now, &table, tuning, probe_rng),
            table,
            admission: Admission::default(),
            schedule: Schedule::new(now, tuning.push_pull, rng),
            encryption,
            locked_out: None,
            report: Report::default(),
            effects: Effects::default(),
        })
    }

    /// Runs `change`, and then any follow-up work that `change` queued. The resulting I/O, such as
    /// datagrams to send, is collected in `self.effects`.
    fn step<T>(&mut self, now: Instant, change: impl FnOnce(&mut Self) -> T) -> T {
        self.table.set_now(now);
        let size = self.table.list.size();
        self.detector.swim.is_in_burst = size >= LARGE_CLUSTER && self.schedule.is_in_burst(size);
        let result = change(self);
        while self.run_pending(now) {}
        let is_changed = self.table.list.take_changed();
        if is_changed {
            self.effects.roster = Some(self.table.list.roster().clone());
        }
        let payloads = self.detector.flush(&self.table, now, is_changed);
        if !self.is_ambiguous(now) {
            if self.detector.swim.backlog() == 0 && self.detector.swim.phase() == Phase::Member {
                let call = self.schedule.after_burst(now, &self.table.list);
                self.effects.calls.extend(call);
            }
            for (to, payload) in payloads {
                match self.encryption.wrap(self.own().cluster, &payload) {
                    Some(datagram) => self.effects.datagrams.push((to, datagram)),
                    None => self.report.counters.datagrams_unsent += 1,
                }
            }
        }
        result
    }

    /// Carries out the actions that were queued when the member table changed, such as gossiping
    /// about a new member. Returns whether doing so may have queued further actions.
    fn run_pending(&mut self, now: Instant) -> bool {
        let table = &mut self.table;
        let pending = table.take_pending();
        if pending.unknown_sender.is_some() && !self.admission.is_deferring(&table.list) {
            table.follow_ups.unknown = pending.unknown_sender;
        }
        for conflict in pending.conflicts {
            self.report.conflict(now, conflict);
        }
        self.effects.calls.extend(pending.calls);
        for node_id in pending.spread {
            self.detector.swim.broadcast_member(&self.table, node_id);
        }
        for verdict in &pending.verdicts {
            self.detector.swim.broadcast_state(&self.table, verdict);
        }
        if pending.refute {
            self.detector.swim.rejoin(&mut self.table);
        }
        if self.detector.feed(&mut self.table, now, &pending.feed) {
            // Nobody gossips to a member that is down.
            self.schedule.note_behind(now);
        }
        for accusation in &pending.accusations {
            self.detector.judge(&mut self.table, now, accusation);
        }
        !pending.feed.is_empty() || !pending.accusations.is_empty()
    }

    /// Reads or modifies the member table in one atomic step.
    pub(crate) fn with_table<T>(&mut self, now: Instant, work: impl FnOnce(&mut Table) -> T) -> T {
        self.step(now, |this| work(&mut this.table))
    }

    pub(crate) fn take_effects(&mut self) -> Effects {
        self.effects.conflicts = self.report.unpublished.take();
        std::mem::take(&mut self.effects)
    }

    /// Handles a received datagram, which may contain arbitrary bytes.
    pub(crate) fn receive(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) {
        self.report.counters.datagrams_received += 1;
        if self.detector.swim.phase() == Phase::Left || self.is_ambiguous(now) {
            return;
        }
        let cluster = self.table.list.cluster();
        self.step(now, |this| match this.encryption.open(cluster, datagram) {
            Ok(payload) => {
                if let Some(key) = payload.by {
                    this.report.key_used(now, from, key);
                }
                this.read_payload(now, from, &payload.text, has_cluster_tag(datagram));
            }
            Err(Dropped::Malformed) => this.report.counters.turned_malformed += 1,
            Err(Dropped::Key(mismatch)) => this.key_mismatch(now, from, mismatch),
            Err(Dropped::OtherCluster) => {
                this.report.other_cluster(now, &mut this.table, from);
            }
        });
    }

    fn read_payload(&mut self, now: Instant, from: SocketAddr, payload: &[u8], has_cluster: bool) {
        let news = read_news(payload, self.own().node_id);
        if has_cluster && self.admission.is_deferring(&self.table.list) {
            return news
                .into_iter()
                .for_each(|it| self.admission.defer_news(it));
        }
        let changed = self.admission.apply_news(&mut self.table, news);
        self.schedule.hear(now, changed.len());
        for node_id in changed {
            self.detector.swim.broadcast_member(&self.table, node_id);
        }
        if let Err(error) = self.detector.receive(&mut self.table, now, payload) {
            self.report.datagram_rejected(from, error);
        }
    }

    pub(crate) fn next_wake(&self) -> Instant {
        let tick = self.schedule.next_tick();
        self.detector.next_wake().map_or(tick, |at| at.min(tick))
    }

    /// Runs the timers and periodic work that are due.
    pub(crate) fn wake(&mut self, now: Instant) {
        self.step(now, |this| {
            if this
                .detector
                .wake(&mut this.table, now, &mut this.effects.calls)
                || now >= this.schedule.next_tick()
            {
                this.tick(now);
            }
        });
    }

    fn tick(&mut self, now: Instant) {
        self.schedule.tick(now);
        self.table.reap();
        let is_active = self.detector.swim.phase() == Phase::Member && !self.is_ambiguous(now);
        self.detector.tick(&mut self.table, now, is_active);
        if !is_active {
            return;
        }
        let rejoined_at = self.detector.rejoined_at;
        let failed = self
            .schedule
            .random_failed(now, &self.table.list, rejoined_at);
        for member in failed.into_iter().chain(self.locked_out.take()) {
            self.detector.swim.reconnect(member);
        }
        let (table, calls) = (&mut self.table, &mut self.effects.calls);
        let size = table.list.size();
        let wanted = self.schedule.take_due(now, &mut table.follow_ups, size);
        calls.extend(self.schedule.follow_up(now, &wanted));
        calls.extend(self.schedule.push_pull(now, &table.list, size));
    }

    /// Builds the message that sends this agent's member list to a peer. Returns `None` once this
    /// agent has left the cluster.
    pub(crate) fn list(&self) -> Option<Message> {
        self.list_of(Scope::Recent)
    }

    /// Builds a ping for TCP: a list that is addressed to `member` and holds only this agent and
    /// that member. If the member is listed as suspect or down, its response refutes that.
    pub(crate) fn ping(&self, member: NodeId) -> Option<Message> {
        Some(self.list_of(Scope::Only(member))?.to(Some(member)))
    }

    fn list_of(&self, scope: Scope) -> Option<Message> {
        let list = self.admission.outgoing(&self.table, scope)?;
        (self.detector.swim.phase() != Phase::Left).then(|| Message::List(Box::new(list)))
    }

    /// Handles a member list that a peer has sent. Returns the response: this agent's own list, or
    /// the reason for declining the exchange.
    pub(crate) fn answer(&mut self, now: Instant, theirs: MemberList) -> Message {
        self.answer_with(now, theirs, None)
    }

    /// Like [`Self::answer`], for a list that was addressed to this agent. A [`Self::ping`] gets an
    /// equally short response.
    pub(crate) fn answer_addressed(&mut self, now: Instant, theirs: MemberList) -> Message {
        // The whole list of an agent that knows only this one is as short, but accuses nobody.
        let is_ping = matches!(&*theirs.others, [it]
            if it.info.node_id == self.own().node_id && it.state != State::Alive);
        let only = is_ping.then_some(theirs.from.info.node_id);
        self.answer_with(now, theirs, only)
    }

    fn answer_with(&mut self, now: Instant, theirs: MemberList, only: Option<NodeId>) -> Message {
        let scope = match only {
            Some(only) => Scope::Only(only),
            None if theirs.from.info.server().is_some() => Scope::All,
            None => Scope::Recent,
        };
        let declined = self.push_pull(now, |it| it.accept(theirs)).err();
        let answer = declined.or_else(|| self.list_of(scope));
        answer.unwrap_or(Message::Leaving)
    }

    /// Runs `work` as one atomic step of the state machine. `work` handles a request or response in
    /// a member list exchange (push/pull).
    pub(crate) fn push_pull<T>(&mut self, now: Instant, work: impl FnOnce(PushPull<'_>) -> T) -> T {
        self.step(now, |this| {
            let (before, mut listed) = (this.table.list.size(), 0);
            let result = work(PushPull {
                now,
                phase: this.detector.swim.phase(),
                table: &mut this.table,
                admission: &mut this.admission,
                report: &mut this.report,
                listed: &mut listed,
            });
            let size = this.table.list.size();
            let taught = size.saturating_sub(before);
            this.schedule.learn(now, listed, taught, size);
            result
        })
    }

    /// Handles the result of [`Call::CheckSuspect`].
    pub(crate) fn checked(&mut self, now: Instant, suspect: &Identity, check: Check) {
        self.step(now, |this| {
            if this.detector.checked(&mut this.table, now, suspect, check)
                && check == Check::Answered
            {
                let list = &this.table.list;
                this.report.answered_tcp_only(now, list, suspect.node_id);
            }
        });
    }

    /// Starts merging the member lists that other agents send.
    ///
    /// Lists that arrived during startup were set aside. They are now merged too, unless this agent
    /// has already found a cluster through its own join addresses.
    pub(crate) fn open(&mut self, now: Instant) {
        self.push_pull(now, |mut it| it.merge_deferred());
    }

    pub(crate) fn heard_of(&mut self, now: Instant) -> BTreeSet<ClusterId> {
        self.admission.heard_of(now, &self.table)
    }

    fn is_ambiguous(&mut self, now: Instant) -> bool {
        self.admission.is_ambiguous(now, &self.table.list)
    }

    pub(crate) fn own(&self) -> Arc<Announcement> {
        Arc::clone(self.table.list.own())
    }

    /// Applies `change` to this agent's description of itself, and gossips the result. Fails if the
    /// new description would not fit in a datagram.
    pub(crate) fn announce(
        &mut self,
        now: Instant,
        change: impl FnOnce(&mut Announcement),
    ) -> Result<(), GossipError> {
        let old = self.own();
        let mut new = Announcement::clone(&old);
        change(&mut new);
        (new.node_id, new.gossip_addr) = (old.node_id, old.gossip_addr);
        (new.generation, new.version) = (old.generation, old.version);
        if new != *old {
            new.version = old.version.saturating_add(1);
            check_size(&new)?;
            self.with_table(now, |table| table.set_own(new));
        }
        Ok(())
    }

    /// Broadcasts the same metadata under a new version.
    pub(crate) fn announce_again(&mut self, now: Instant) {
        let mut new = Announcement::clone(&self.own());
        new.version = new.version.saturating_add(1);
        self.with_table(now, |table| table.set_own(new));
    }

    /// Announces that this agent is leaving. Idempotent.
    pub(crate) fn begin_leave(&mut self, now: Instant) -> LeavePlan {
        if self.detector.swim.phase() == Phase::Member {
            self.step(now, |this| this.detector.swim.begin_leave(&mut this.table));
        }
        let doublings = (self.table.list.size() - 1).checked_ilog2();
        LeavePlan {
            notify: self.schedule.random_alive(&self.table.list),
            wait: doublings.map_or(Duration::ZERO, |n| LEAVE_WAIT + LEAVE_WAIT_PER_DOUBLING * n),
        }
    }

    /// Completes a graceful leave by telling other members that this agent is down. Calling this
    /// again repeats the message, in case a member missed it.
    pub(crate) fn finish_leave(&mut self, now: Instant) {
        self.step(now, |this| match this.detector.swim.phase() {
            Phase::Member | Phase::Leaving => this.detector.swim.finish_leave(&mut this.table),
            Phase::Left => this.detector.swim.gossip(&this.table),
        });
    }

    pub(crate) const fn encryption(&self) -> &Encryption {
        &self.encryption
    }

    /// Replaces the keys. An agent that was started without a key stays unencrypted.
    pub(crate) fn renew_keys(&mut self, keys: Keys) {
        self.report.key_uses.retain(|key, _| keys.accepts(*key));
        self.encryption.renew(keys);
    }

    /// Replaces the keys, and may turn encryption on or off.
    pub(crate) fn replace_keys(&mut self, keys: Option<Keys>) {
        self.report.key_uses.clear();
        self.report.awaits_keys = false;
        self.encryption.replace(keys);
    }

    pub(crate) fn shown_keys(&self) -> Option<ShownKeys> {
        Some(self.encryption.keys()?.shown(&self.report.key_uses))
    }

    pub(crate) fn key_mismatch(&mut self, now: Instant, from: SocketAddr, mismatch: Mismatch) {
        self.report
            .key_mismatch(now, &self.table.list, from, mismatch);
        if mismatch == Mismatch::WrongKey {
            self.doubt_keys(from);
            // Nobody contacts a server that autopilot has removed. Without a reply it could not
            // tell a retired key from a cut.
            let mut there = self
                .table
                .list
                .servers()
                .filter(|entry| entry.info.gossip_addr == from);
            let left = there.find(|it| it.member().status == MemberStatus::Left);
            self.locked_out = left.map(Entry::identity).or(self.locked_out);
        }
    }

    /// Notes that the agent at `addr` has other keys. Only live members count: those that are down
    /// or foreign may keep calling, and are no reason to burden the servers.
    pub(crate) fn doubt_keys(&mut self, addr: SocketAddr) {
        let mut up = self.table.list.iter().filter(|it| !it.is_down());
        let host = addr.ip().to_canonical();
        self.effects.doubts_keys |= up.any(|entry| entry.info.gossip_addr.ip() == host);
    }

    pub(crate) fn counters(&self) -> Counters {
        let roster = self.table.list.roster();
        Counters {
            members: roster.len(),
            failed: roster.count(MemberStatus::Failed),
            left: roster.count(MemberStatus::Left),
            health_score: self.detector.health_score(),
            is_torn: self.admission.was_ambiguous(),
            encrypted: self.encryption.keys().is_some(),
            queued: self.detector.swim.backlog(),
            ..self.report.counters
        }
    }
}
