//! The SWIM protocol: probes, their answers, and gossip of members' states and announcements.
//!
//! The member table is the only store of states, and no step for another member walks it (ADR 44).
//! Only agents in the table are probed or believed, so members of another cluster never are.

use std::net::SocketAddr;

use quorate_base::types::{Announcement, NodeId};
use rand::rngs::StdRng;
use tokio::time::Instant;

use super::pace::{Pace, Urgency, transmissions};
use super::payload::{PREFIX_BYTES, add_item, add_states, encode};
use super::queue::Queue;
use super::{LARGE_CLUSTER, SERVERS_CONTACTED};
use crate::config::Spread;
use crate::identity::Identity;
use crate::table::{Entry, Table};
use crate::wire::swim::{Header, Member, Message, State};
use crate::wire::{Broadcast, Intent, IntentKind, PAYLOAD_BYTES_MAX, encode_news};

/// How many members are drawn at a time to be probed in turn. In a cluster up to this size, each
/// member is thus probed once per round.
const ROUND: usize = 64;

/// How many states the answer to a reconnection holds. So many fit a datagram with IPv6 addresses.
const FEED: usize = 16;

/// This agent's progress in leaving the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Member,
    /// This agent has announced that it is leaving.
    Leaving,
    /// This agent has left, and ignores all messages.
    Left,
}

/// Why a datagram was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejected {
    #[error("malformed datagram")]
    Malformed,
    #[error("the sender is not in the member list")]
    UnknownSender,
}

/// One agent's part in SWIM.
#[derive(Debug)]
pub(crate) struct Swim {
    /// Payloads to send.
    pub(super) payloads: Vec<(SocketAddr, Vec<u8>)>,
    /// Whether this agent has just rejoined after being declared down.
    pub(super) has_rejoined: bool,
    /// How many refutations of other members this agent has heard since the detector last looked.
    pub(super) refutations: usize,
    pub(super) pace: Pace,
    /// Whether many clients are joining a large cluster. Their announcements are then relayed
    /// slowly and only a few times.
    pub(crate) is_in_burst: bool,
    rng: StdRng,
    spread: Spread,
    phase: Phase,
    /// This agent, with the incarnation that its last refutation gave it.
    own: Member,
    states: Queue<NodeId>,
    /// Keyed by the member, and by whether the news is a leave intent.
    news: Queue<(NodeId, bool)>,
    /// The members that this round has yet to probe.
    round: Vec<Identity>,
    /// The member that has not answered the current probe.
    probed: Option<Member>,
    /// The number of the current probe. Pings outside this cycle have the number 0.
    number: u8,
}

impl Swim {
    pub(super) fn new(now: Instant, table: &Table, rng: StdRng) -> Self {
        let own = Member::new(Identity::of(table.list.own(), 0), 0, State::Alive);
        Self {
            payloads: Vec::new(),
            has_rejoined: false,
            refutations: 0,
            pace: Pace::new(now),
            is_in_burst: false,
            rng,
            spread: Spread::default(),
            phase: Phase::Member,
            own,
            states: Queue::default(),
            news: Queue::default(),
            round: Vec::new(),
            probed: None,
            number: 0,
        }
    }

    pub(crate) const fn set_spread(&mut self, spread: Spread) {
        self.spread = spread;
        self.pace.interval = spread.interval;
    }

    pub(crate) const fn phase(&self) -> Phase {
        self.phase
    }

    pub(crate) const fn identity(&self) -> Identity {
        self.own.id
    }

    /// The number of states and broadcasts that are still being retransmitted.
    pub(crate) fn backlog(&self) -> usize {
        self.states.len() + self.news.len()
    }

    /// The state of another member. Returns `None` if the member is unknown or down.
    pub(super) fn member(&self, table: &Table, node_id: NodeId) -> Option<Member> {
        let entry = table.list.get(node_id).filter(|it| !it.is_down())?;
        (node_id != self.identity().node_id).then(|| entry.swim_state())
    }

    /// Handles a datagram's header and states.
    pub(super) fn receive(
        &mut self,
        table: &mut Table,
        header: &Header,
        states: &[Member],
    ) -> Result<(), Rejected> {
        let (own, src, dst) = (self.identity(), header.src, header.dst);
        let is_for_node = dst.node_id == own.node_id;
        let is_for_process = is_for_node && table.list.contains(&dst);
        if !table.list.contains(&src) {
            // Any other datagram may be meant for an agent that used to have this address, and
            // responding could pull this one into the wrong cluster.
            if is_for_node {
                table.pending.unknown_sender = Some(src.addr);
            }
            // A new member probes before all have heard of it, and would suspect those. A process
            // that another has replaced gets no answer, so that it finds out.
            let is_replaced = (table.list.get(src.node_id))
                .is_some_and(|entry| entry.info.generation >= src.life.generation);
            if let (Message::Ping(number), true) = (&header.message, is_for_process && !is_replaced)
            {
                self.send_with(src, Message::Ack(*number), &[]);
            }
            return Err(Rejected::UnknownSender);
        }
        if src.node_id == own.node_id {
            return Err(Rejected::Malformed);
        }
        let is_for_us = match header.message {
            Message::Announce => is_for_node,
            Message::TurnUndead => dst == own,
            _ => is_for_process,
        };
        if is_for_us {
            self.accept(table, header, states);
        }
        Ok(())
    }

    fn accept(&mut self, table: &mut Table, header: &Header, states: &[Member]) {
        let src = header.src;
        self.apply(
            table,
            &Member::new(src, header.src_incarnation, State::Alive),
        );
        if header.message == Message::TurnUndead {
            self.rejoin(table);
        }
        // What an agent that was declared down believes is probably stale.
        if self
            .member(table, src.node_id)
            .is_none_or(|it| it.id != src)
        {
            let payload = self.header(src, Message::TurnUndead);
            return self.payloads.push((src.addr, payload));
        }
        for state in states {
            if table.screen(state) {
                self.apply(table, state);
            }
        }
        self.respond(table, src, &header.message);
    }

    /// Answers a probe, or passes an indirect one on by one step.
    fn respond(&mut self, table: &mut Table, src: Identity, message: &Message) {
        match *message {
            Message::Ping(number) => self.send(src, Message::Ack(number)),
            Message::Ack(number) => self.answered(src, number),
            Message::PingReq {
                target,
                probe_number,
            } => {
                self.send(
                    target,
                    Message::IndirectPing {
                        origin: src,
                        probe_number,
                    },
                );
            }
            Message::IndirectPing {
                origin,
                probe_number,
            } => {
                self.send(
                    src,
                    Message::IndirectAck {
                        target: origin,
                        probe_number,
                    },
                );
            }
            Message::IndirectAck {
                target,
                probe_number,
            } => {
                self.send(
                    target,
                    Message::ForwardedAck {
                        origin: src,
                        probe_number,
                    },
                );
            }
            Message::ForwardedAck {
                origin,
                probe_number,
            } => self.answered(origin, probe_number),
            Message::Announce => {
                let some = self.sample(table, FEED).into_iter();
                let states: Vec<_> = some
                    .filter_map(|it| self.member(table, it.node_id))
                    .collect();
                self.send_with(src, Message::Feed, &states);
            }
            Message::Feed | Message::Gossip | Message::Broadcast | Message::TurnUndead => {}
        }
    }

    fn answered(&mut self, by: Identity, number: u8) {
        if number == self.number {
            self.probed.take_if(|it| it.id.node_id == by.node_id);
        }
    }

    /// Pings `first`, or else the next member of the round. Returns the previous one if it has not
    /// answered.
    pub(super) fn probe(&mut self, table: &Table, first: Option<NodeId>) -> Option<Member> {
        let first = first.and_then(|node_id| self.member(table, node_id));
        let mut next = first.or_else(|| self.next_of_round(table));
        if next.is_none() {
            self.round = self.sample(table, ROUND);
            next = self.next_of_round(table);
        }
        self.number = self.number.checked_add(1).unwrap_or(1);
        if let Some(next) = &next {
            self.send(next.id, Message::Ping(self.number));
        }
        std::mem::replace(&mut self.probed, next)
    }

    fn next_of_round(&mut self, table: &Table) -> Option<Member> {
        loop {
            let next = self.round.pop()?;
            if let Some(member) = self.member(table, next.node_id) {
                return Some(member);
            }
        }
    }

    /// Asks other members to ping the probed one, unless it has answered.
    pub(super) fn probe_indirectly(&mut self, table: &Table) {
        let probed = self.probed.as_ref();
        let Some(member) = probed.and_then(|it| self.member(table, it.id.node_id)) else {
            return;
        };
        let (target, probe_number, count) = (member.id, self.number, self.spread.nodes.max(1));
        let others = self.sample(table, count.saturating_add(1)).into_iter();
        for other in others.filter(|it| *it != target).take(count) {
            self.send(
                other,
                Message::PingReq {
                    target,
                    probe_number,
                },
            );
        }
    }

    /// Sends a ping outside the cycle of probes. It can carry one state.
    pub(super) fn ping(&mut self, dst: Identity, state: Option<&Member>) {
        self.send_with(dst, Message::Ping(0), state.cloned().as_slice());
    }

    /// Contacts a member that was declared failed. If the member is still running, it learns that
    /// it was declared failed, and rejoins.
    pub(crate) fn reconnect(&mut self, member: Identity) {
        let payload = self.header(member, Message::Announce);
        self.payloads.push((member.addr, payload));
    }

    /// Stores and gossips a member's state if it is new. Refutes an accusation of this agent.
    pub(super) fn apply(&mut self, table: &mut Table, update: &Member) {
        if update.id != self.identity() {
            if table.merge_state(update) {
                self.refutations +=
                    usize::from(update.state == State::Alive && update.incarnation > 0);
                self.broadcast_state(table, update);
            }
            return;
        }
        match (update.state, update.incarnation.checked_add(1)) {
            (State::Alive, _) => {}
            // Every header carries the incarnation that has refuted this already.
            (State::Suspect, Some(next)) if next <= self.own.incarnation => self.gossip(table),
            (State::Suspect, Some(next)) => self.refute(table, self.identity(), next),
            (State::Suspect | State::Down, _) => self.rejoin(table),
        }
    }

    /// Rejoins the cluster under a new identity, to which no earlier verdict or intent applies.
    pub(crate) fn rejoin(&mut self, table: &mut Table) {
        if let Some(identity) = self.identity().renewed() {
            (self.has_rejoined, self.probed) = (true, None);
            self.refute(table, identity, 0);
        }
    }

    fn refute(&mut self, table: &mut Table, identity: Identity, incarnation: u16) {
        if self.phase != Phase::Left {
            self.set_own(table, Member::new(identity, incarnation, State::Alive));
        }
    }

    fn set_own(&mut self, table: &mut Table, own: Member) {
        table.observe_own(own.id.life.renewal, own.state);
        table.update_own(|it| it.incarnation = own.incarnation);
        self.broadcast_state(table, &own);
        self.own = own;
        self.gossip(table);
    }

    /// Queues a member's state to be gossiped.
    pub(crate) fn broadcast_state(&mut self, table: &Table, state: &Member) {
        let times = transmissions(&self.spread, table.list.size(), Urgency::High);
        self.states.add(state.id.node_id, encode(state), times);
        if self.is_in_burst {
            self.pace.start_quick_rounds();
        }
    }

    /// Queues `news` to be gossiped.
    pub(crate) fn broadcast(&mut self, table: &Table, news: &Broadcast) {
        let own = self.identity().node_id;
        let (key, urgency) = match news {
            Broadcast::Announced { info, .. } if info.server().is_some() => {
                ((info.node_id, false), Urgency::High)
            }
            Broadcast::Announced { info, .. } if self.is_in_burst && info.node_id != own => {
                ((info.node_id, false), Urgency::Bulk)
            }
            Broadcast::Announced { info, .. } => ((info.node_id, false), Urgency::Low),
            Broadcast::Intent(intent) => ((intent.node_id, true), Urgency::High),
        };
        if let Some(bytes) = encode_news(news) {
            let times = transmissions(&self.spread, table.list.size(), urgency);
            if key == (own, false) && table.list.size() >= LARGE_CLUSTER {
                self.tell_servers(table, &bytes);
            }
            self.news.add(key, bytes, times);
            if urgency != Urgency::Bulk {
                self.pace.start_quick_rounds();
            }
        }
    }

    /// Sends news straight to the servers, which must not miss it during a burst.
    fn tell_servers(&mut self, table: &Table, news: &[u8]) {
        // `List::servers` lacks those that this step has added, which for a new agent are all. This
        // walk is rare, or comes with an exchange of lists that costs more.
        let up = table.list.iter().filter(|it| !it.is_down());
        let servers = up.filter(|entry| entry.info.server().is_some());
        let servers = servers.map(Entry::identity).take(SERVERS_CONTACTED);
        let own = self.identity();
        for server in servers.filter(|it| *it != own) {
            self.send_with(server, Message::Gossip, &[]);
            if let Some((_, payload)) = self.payloads.last_mut() {
                add_item(payload, news);
            }
        }
    }

    /// Gossips what this agent knows about a member: the member's description of itself, and its
    /// leave notice, if any.
    ///
    /// If the member is down, its description is not sent. Agents that have already removed the
    /// member would take the description as a sign of life, and add the member back.
    pub(crate) fn broadcast_member(&mut self, table: &Table, node_id: NodeId) {
        let Some(entry) = table.list.get(node_id) else {
            return;
        };
        if !entry.is_down() {
            let (info, renewal) = (Announcement::clone(&entry.info), entry.renewal);
            self.broadcast(table, &Broadcast::Announced { info, renewal });
        }
        if let Some(intent) = entry.intent {
            self.broadcast(table, &Broadcast::Intent(intent));
        }
    }

    pub(super) fn gossip_if_due(&mut self, table: &Table, now: Instant) {
        let size = table.list.size();
        self.pace.set_size(size);
        if self.backlog() > 0 && size > 1 && self.pace.take_round(now) {
            self.gossip(table);
        }
        self.pace.plan(self.backlog() > 0 && size > 1);
    }

    /// Sends the queued broadcasts to a few random members.
    pub(crate) fn gossip(&mut self, table: &Table) {
        for member in self.sample(table, self.spread.nodes.max(1)) {
            self.send(member, Message::Gossip);
        }
    }

    /// Announces that this agent is leaving.
    pub(crate) fn begin_leave(&mut self, table: &mut Table) {
        let intent = Intent::about(self.identity(), IntentKind::Leave);
        table.update_own(|own| own.intent = Some(intent));
        self.broadcast(table, &Broadcast::Intent(intent));
        self.phase = Phase::Leaving;
    }

    /// Completes a graceful leave by telling the cluster that this agent is down. The datagrams
    /// also repeat that the agent chose to leave, so that no member mistakes this for a failure.
    pub(crate) fn finish_leave(&mut self, table: &mut Table) {
        self.begin_leave(table);
        self.set_own(
            table,
            Member::new(self.identity(), self.own.incarnation, State::Down),
        );
        self.gossip(table);
        self.phase = Phase::Left;
    }

    fn sample(&mut self, table: &Table, count: usize) -> Vec<Identity> {
        let some = table.list.sample(&mut self.rng, count);
        some.into_iter().map(Entry::identity).collect()
    }

    fn header(&self, dst: Identity, message: Message) -> Vec<u8> {
        encode(&Header {
            src: self.identity(),
            src_incarnation: self.own.incarnation,
            dst,
            message,
        })
    }

    /// Sends a message with these states, and nothing from the queues.
    fn send_with(&mut self, to: Identity, message: Message, states: &[Member]) {
        let mut payload = self.header(to, message);
        add_states(&mut payload, &states.iter().map(encode).collect::<Vec<_>>());
        self.payloads.push((to.addr, payload));
    }

    /// Sends a message, and fills its datagram from the queues. States leave half of it to news:
    /// nobody can use the state of a member before its announcement has arrived.
    fn send(&mut self, to: Identity, message: Message) {
        let mut payload = self.header(to, message);
        let room = PAYLOAD_BYTES_MAX.saturating_sub(payload.len() + PREFIX_BYTES);
        let room = if self.news.len() > 0 { room / 2 } else { room };
        add_states(&mut payload, &self.states.take(room, 0));
        let room = PAYLOAD_BYTES_MAX.saturating_sub(payload.len());
        for item in self.news.take(room, PREFIX_BYTES) {
            add_item(&mut payload, &item);
        }
        self.payloads.push((to.addr, payload));
    }
}
