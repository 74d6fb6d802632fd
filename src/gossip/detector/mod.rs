//! Detects failed members, with the SWIM protocol.
//!
//! Three submodules extend SWIM. `ring` makes each agent also probe its successor in node id order.
//! `suspicion` checks suspected members over TCP. `health` extends timeouts while the fault
//! may be this agent's own. Another agent's verdict is not simply believed: see `judge`.
//!
//! SWIM's datagrams also carry the messages in which members describe themselves or say that they
//! are leaving.

mod coordinates;
mod health;
mod pace;
mod payload;
mod queue;
mod ring;
mod suspicion;
mod swim;
mod timers;
mod vivaldi;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rand::rngs::StdRng;
use tokio::time::Instant;

use self::coordinates::Coordinates;
use self::health::{Health, LATE};
use self::ring::RingProbe;
use self::suspicion::{PING_INTERVAL, Suspicion, Timeouts};
use self::swim::Swim;
use self::timers::{Due, Timers};
use super::call::Call;
use super::config::{TICK, Tuning};
use super::identity::Identity;
use super::table::{Entry, Table};
use super::wire::swim::{Member, State};
pub(crate) use payload::read_news;
use quorate_base::types::{MemberStatus, NodeId};
pub(crate) use suspicion::Check;
pub(crate) use swim::{Phase, Rejected};

/// From this many members on, gossip saves datagrams during a burst of joins or of false suspicions.
pub(crate) const LARGE_CLUSTER: usize = 64;

/// How many servers an agent contacts at once: all voters of a usual cluster, and some that were
/// replaced.
const SERVERS_CONTACTED: usize = 8;

/// The failure detector of one agent.
#[derive(Debug)]
pub(crate) struct Detector {
    pub(crate) swim: Swim,
    /// `None` with `disable_coordinates`.
    pub(crate) coordinates: Option<Coordinates>,
    tuning: Tuning,
    timers: Timers,
    /// Whether the timer of the next random probe is set. An agent that is alone sets none.
    is_probing: bool,
    ring: RingProbe,
    ring_started: Instant,
    health: Health,
    /// When this agent last rejoined after being declared down.
    pub(crate) rejoined_at: Option<Instant>,
    /// The suspects that this agent is checking.
    suspicions: BTreeMap<NodeId, Suspicion>,
    /// Recent suspicions, raised here or heard of, and since when this agent knows each.
    suspected: BTreeMap<NodeId, (Member, Instant)>,
}

impl Detector {
    pub(crate) fn new(now: Instant, table: &Table, tuning: Tuning, rng: StdRng) -> Self {
        let own = table.list.own().node_id;
        Self {
            coordinates: Some(Coordinates::new(own)),
            swim: Swim::new(now, table, rng),
            tuning,
            timers: Timers::default(),
            is_probing: false,
            ring: RingProbe::default(),
            ring_started: now,
            health: Health::default(),
            rejoined_at: None,
            suspicions: BTreeMap::new(),
            suspected: BTreeMap::new(),
        }
    }

    pub(crate) const fn health_score(&self) -> u8 {
        self.health.score()
    }

    pub(crate) fn next_wake(&self) -> Option<Instant> {
        let times = [self.timers.next(), self.swim.pace.next(), self.ring.next()];
        times.into_iter().flatten().min()
    }

    pub(crate) fn receive(
        &mut self,
        table: &mut Table,
        now: Instant,
        bytes: &[u8],
    ) -> Result<(), Rejected> {
        let mut rest = bytes;
        let header = payload::take_header(&mut rest).ok_or(Rejected::Malformed)?;
        let states = payload::take_states(&header, &mut rest).ok_or(Rejected::Malformed)?;
        self.health.note_contact();
        self.ring.received_from(header.src.node_id);
        if let Some(coordinates) = &mut self.coordinates {
            coordinates.received(now, &header, bytes);
        }
        self.swim.receive(table, &header, &states)
    }

    /// Runs all expired timers.
    ///
    /// Returns `true` to ask the caller to run `tick` now, even ahead of schedule. This aligns
    /// `tick` with SWIM's probe of a random member. Both run once a second, so an idle agent then
    /// wakes once a second instead of twice.
    pub(crate) fn wake(&mut self, table: &mut Table, now: Instant, calls: &mut Vec<Call>) -> bool {
        let mut has_probed = false;
        while let Some((at, due)) = self.timers.pop(now) {
            let delay = now.saturating_duration_since(at);
            self.health.note_delay(delay);
            has_probed |= due == Due::Probe;
            match due {
                Due::Suspicion(suspect) => {
                    calls.extend(self.advance_suspicion(table, now, delay, suspect));
                }
                Due::Probe | Due::IndirectProbe if self.swim.phase() == Phase::Left => {}
                Due::Probe => self.probe(table, now),
                Due::IndirectProbe => self.swim.probe_indirectly(table),
            }
        }
        if let Some(member) = self.ring.take_retry(now) {
            self.swim.ping(member, None);
        }
        has_probed && self.tuning.probe_period == TICK && self.ring.awaited().is_none()
    }

    /// Probes a random member, and suspects the previous one if it has not answered.
    fn probe(&mut self, table: &mut Table, now: Instant) {
        let claimed = table.claims.take_due_probe(now);
        if let Some(silent) = self.swim.probe(table, claimed) {
            self.suspect(table, now, &silent);
        }
        self.timers
            .set(now + self.probe_timeout(), Due::IndirectProbe);
        self.is_probing = false;
    }

    /// Suspects a member, unless it has refuted a suspicion since it had the state `silent`.
    fn suspect(&mut self, table: &mut Table, now: Instant, silent: &Member) {
        let suspect = Member::new(silent.id, silent.incarnation, State::Suspect);
        self.swim.apply(table, &suspect);
        if self.swim.member(table, silent.id.node_id).as_ref() == Some(&suspect) {
            self.raise(now, suspect);
        }
    }

    /// Does the periodic work. Called once a second.
    pub(crate) fn tick(&mut self, table: &mut Table, now: Instant, is_probing: bool) {
        let period = self.probe_period();
        if period <= TICK || now >= self.ring_started + period {
            self.probe_ring(table, now, is_probing);
        }
        let own = table.list.get(table.list.own().node_id);
        let refutations = own.map_or((0, 0), |own| (own.renewal, own.incarnation));
        let refuted = std::mem::take(&mut self.swim.refutations);
        self.health.note_refutations(refuted, table.list.size());
        self.health.tick(self.suspicions.len(), refutations);
        // A suspicion that has outlived every timeout was refuted unheard, and supports no verdict.
        let kept = self.tuning.hung.saturating_mul(2);
        self.suspected.retain(|_, (_, since)| now < *since + kept);
    }

    /// Pings this agent's successor, the next live member in node id order.
    ///
    /// If the member pinged by the previous call has not responded, it becomes a suspect. If
    /// `is_probing` is false, no member is pinged or suspected.
    fn probe_ring(&mut self, table: &mut Table, now: Instant, is_probing: bool) {
        self.ring_started = now;
        let silent = std::mem::take(&mut self.ring).awaited();
        if !is_probing {
            return;
        }
        if let Some(member) = silent.and_then(|silent| self.swim.member(table, silent.node_id)) {
            self.suspect(table, now, &member);
        }
        let is_suspect = |node_id| self.suspicions.contains_key(&node_id);
        let retry = now + self.probe_timeout();
        self.ring = RingProbe::start(&table.list, retry, is_suspect);
        if let Some(member) = self.ring.awaited() {
            self.swim.ping(member, None);
        }
    }

    /// Applies states from a member list. If this agent has had to rejoin, for these or for a
    /// datagram, it forgets whom it suspected, and the result is true.
    pub(crate) fn feed(&mut self, table: &mut Table, now: Instant, updates: &[Member]) -> bool {
        for update in updates {
            self.swim.apply(table, update);
        }
        let has_rejoined = std::mem::take(&mut self.swim.has_rejoined);
        if has_rejoined {
            self.rejoined_at = Some(now);
            self.suspicions.clear();
            self.suspected.clear();
            self.reconnect_servers(table);
        }
        has_rejoined
    }

    /// An agent that has to rejoin was probably cut off, and may have declared healthy servers
    /// failed. It cannot serve without them, so they do not wait for their turn.
    fn reconnect_servers(&mut self, table: &Table) {
        let lost = table
            .list
            .servers()
            .filter(|it| it.status() == MemberStatus::Failed);
        for server in lost.map(Entry::identity).take(SERVERS_CONTACTED) {
            self.swim.reconnect(server);
        }
    }

    /// Handles another agent's report that a live member is suspect or down.
    ///
    /// "Down" is believed only if this agent has known the suspicion for long enough to have heard
    /// a refutation. Otherwise this agent checks the member itself. It does not gossip that
    /// suspicion, so that a stale list keeps only its receiver busy.
    pub(crate) fn judge(&mut self, table: &mut Table, now: Instant, report: &Member) {
        let node_id = report.id.node_id;
        let age = |it: &Member| (it.id.life, it.incarnation);
        let known = self.swim.member(table, node_id);
        let Some(known) = known.filter(|known| age(known) <= age(report)) else {
            return;
        };
        let suspect = Member::new(report.id, report.incarnation, State::Suspect);
        if report.state == State::Suspect && known != suspect {
            return;
        }
        let since = self.note_suspect(now, &suspect);
        if report.state == State::Suspect {
            return;
        }
        if known == suspect && now >= since + self.timeouts(table).refutation() {
            self.swim.apply(table, report);
            return;
        }
        table.merge_state(&suspect);
        self.raise(now, suspect);
        if let Some(suspicion) = self.suspicions.get_mut(&node_id) {
            suspicion.is_seconded = true;
        }
    }

    /// Records a suspicion, and returns since when this agent knows it.
    fn note_suspect(&mut self, now: Instant, suspect: &Member) -> Instant {
        let node_id = suspect.id.node_id;
        let known = self.suspected.get(&node_id).filter(|(it, _)| it == suspect);
        let since = known.map_or(now, |(_, since)| *since);
        self.suspected.insert(node_id, (suspect.clone(), since));
        since
    }

    /// Returns the datagram payloads that are ready to send. Also starts a gossip round if a round
    /// is due, and sets the timer of the next probe. Call this after each event.
    pub(crate) fn flush(
        &mut self,
        table: &Table,
        now: Instant,
        is_list_changed: bool,
    ) -> Vec<(SocketAddr, Vec<u8>)> {
        if is_list_changed && !self.swim.is_in_burst {
            self.swim.pace.start_quick_rounds();
        }
        self.swim.gossip_if_due(table, now);
        if !self.is_probing && table.list.size() > 1 {
            self.is_probing = true;
            self.timers.set(now + self.probe_period(), Due::Probe);
        }
        let mut payloads = std::mem::take(&mut self.swim.payloads);
        if let Some(coordinates) = &mut self.coordinates {
            for (_, payload) in &mut payloads {
                coordinates.sending(now, payload);
            }
        }
        payloads
    }

    /// Handles the result of a TCP check of a suspect. Returns whether the member was still
    /// suspected.
    pub(crate) fn checked(
        &mut self,
        table: &mut Table,
        now: Instant,
        suspect: &Identity,
        check: Check,
    ) -> bool {
        if matches!(check, Check::Answered | Check::Gone | Check::Silent) {
            self.health.note_contact();
        }
        let timeouts = self.timeouts(table);
        let open = self.suspicions.get_mut(&suspect.node_id);
        let Some(suspicion) = open.filter(|it| it.member.id == *suspect) else {
            return false;
        };
        if check == Check::Answered {
            self.suspicions.remove(&suspect.node_id);
        } else if suspicion.check_failed(now, check, &timeouts) {
            self.declare_failed(table, suspect.node_id);
        }
        true
    }

    fn raise(&mut self, now: Instant, suspect: Member) {
        let identity = suspect.id;
        let open = self.suspicions.get(&identity.node_id);
        if self.swim.phase() == Phase::Member && open.is_none_or(|it| it.member != suspect) {
            self.note_suspect(now, &suspect);
            let suspicion = Suspicion::new(now, suspect);
            self.suspicions.insert(identity.node_id, suspicion);
            self.timers.set(now, Due::Suspicion(identity));
            self.swim.pace.start_quick_rounds();
        }
    }

    /// Re-examines a suspected member when its timer fires.
    ///
    /// The suspicion ends if the member has turned out to be alive or dead. Otherwise, pings the
    /// member again. If a TCP check is due, returns that check for the caller to run.
    fn advance_suspicion(
        &mut self,
        table: &mut Table,
        now: Instant,
        delay: Duration,
        suspect: Identity,
    ) -> Option<Call> {
        let (current, timeouts) = (
            self.swim.member(table, suspect.node_id),
            self.timeouts(table),
        );
        let open = self.suspicions.get_mut(&suspect.node_id);
        let suspicion = open.filter(|it| it.member.id == suspect)?;
        if current.as_ref() != Some(&suspicion.member) || self.swim.phase() != Phase::Member {
            self.suspicions.remove(&suspect.node_id);
            return None;
        }
        if delay > LATE {
            suspicion.restart(now);
        }
        if suspicion.is_confirmed(now, &timeouts) {
            self.declare_failed(table, suspect.node_id);
            return None;
        }
        let is_due = suspicion.take_check(now, &timeouts);
        self.swim.ping(suspect, current.as_ref());
        self.timers
            .set(now + PING_INTERVAL, Due::Suspicion(suspect));
        is_due.then_some(Call::CheckSuspect(suspect))
    }

    /// Declares a suspected member failed, unless it has since shown that it is alive.
    fn declare_failed(&mut self, table: &mut Table, node_id: NodeId) {
        if let Some(Suspicion { member, .. }) = self.suspicions.remove(&node_id)
            && self.swim.member(table, node_id).as_ref() == Some(&member)
        {
            let down = Member::new(member.id, member.incarnation, State::Down);
            self.swim.apply(table, &down);
        }
    }

    fn probe_period(&self) -> Duration {
        self.tuning.probe_period * self.health.slowdown()
    }

    fn probe_timeout(&self) -> Duration {
        self.tuning.probe_timeout * self.health.slowdown()
    }

    fn timeouts(&self, table: &Table) -> Timeouts {
        Timeouts::new(&self.tuning, table.list.size(), self.health.score())
    }
}

#[cfg(test)]
impl Detector {
    pub(crate) fn has_suspicions(&self) -> bool {
        !self.suspicions.is_empty()
    }
}
