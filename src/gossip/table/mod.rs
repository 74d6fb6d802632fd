//! The member table. It keeps the member list up to date as members announce themselves, leave or
//! fail.
//!
//! The table does no I/O and reads no clock. It tells the failure detector about a member only
//! after the member passes the checks in `rules`. Members of other clusters are therefore never
//! probed.

mod claims;
mod entry;
mod list;
mod roster;
pub(super) mod rules;

#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use self::claims::Claims;
use super::call::{Call, FollowUps};
use super::conflict::Conflict;
use super::identity::Identity;
use super::wire::swim::{Member, State};
use super::wire::{Intent, IntentKind, Record};
pub(crate) use entry::Entry;
pub(crate) use list::{List, NameOwners};
use quorate_base::types::{Announcement, MemberStatus, NodeId};
pub use roster::Roster;

/// How many failed members are kept, and how many that have left: as many as the largest tested
/// cluster has. Beyond that, the clients that went down first are forgotten early.
const DOWN_MAX: usize = 10_000;

/// How long a client that is down stays listed, hidden, once a newer member has its name. Its entry
/// only refutes late news that it is alive, so this covers several exchanges of member lists.
const REPLACED_KEPT: Duration = Duration::from_mins(10);

/// Whether a gossiped update changed the member table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Update {
    /// The member table changed, so the update should be gossiped to other members.
    New,
    /// The member table did not change. The update is a duplicate, is outdated, or cannot be
    /// applied yet.
    Old,
}

/// Work, such as sending broadcasts, that results from changes to the member table. The gossip
/// state machine carries out this work later.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// Updates for the failure detector.
    pub(crate) feed: Vec<Member>,
    /// Members that the table itself has marked as down, to be gossiped.
    pub(crate) verdicts: Vec<Member>,
    /// Other agents' reports that a live member is suspect or down, for the failure detector to
    /// judge.
    pub(crate) accusations: Vec<Member>,
    /// Refusals to report.
    pub(crate) conflicts: Vec<Conflict>,
    /// Members whose entries have changed and should be broadcast.
    pub(crate) spread: Vec<NodeId>,
    pub(crate) calls: Vec<Call>,
    /// The address of an agent that sent a datagram but is not in the member list.
    pub(crate) unknown_sender: Option<SocketAddr>,
    /// Whether this agent must announce that it is alive, because an operator marked it as left.
    pub(crate) refute: bool,
}

/// Applies gossip updates to the member list. Also stores follow-up work, such as broadcasts, and
/// any announcements that cannot be applied yet.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) list: List,
    pub(crate) claims: Claims,
    pub(crate) pending: Pending,
    pub(crate) follow_ups: FollowUps,
    now: Instant,
    failed_kept: Duration,
}

impl Table {
    /// A table with only this agent.
    pub(crate) fn new(info: Announcement, now: Instant, failed_kept: Duration) -> Self {
        Self {
            list: List::new(info),
            claims: Claims::default(),
            pending: Pending::default(),
            follow_ups: FollowUps::default(),
            now,
            failed_kept,
        }
    }

    /// Sets the current time for subsequent method calls.
    pub(crate) const fn set_now(&mut self, now: Instant) {
        self.now = now;
    }

    pub(crate) fn take_pending(&mut self) -> Pending {
        std::mem::take(&mut self.pending)
    }

    /// All entries, as a push/pull sends them.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> {
        self.list.iter().map(|entry| entry.record(self.now))
    }

    /// One entry, as a push/pull sends it.
    pub(crate) fn record(&self, node_id: NodeId) -> Option<Record> {
        self.list.get(node_id).map(|entry| entry.record(self.now))
    }

    /// Replaces this agent's own announcement.
    ///
    /// While this agent had no cluster id, it may have admitted members of any cluster. If `info`
    /// has a cluster id, members of other clusters are now marked for removal.
    pub(crate) fn set_own(&mut self, info: Announcement) {
        let (node_id, ours) = (info.node_id, info.cluster);
        if let Some(own) = self.list.get(info.node_id) {
            self.list.insert(own.with(Arc::new(info)));
        }
        let is_foreign = |entry: &&Entry| entry.info.cluster.zip(ours).is_some_and(|(a, b)| a != b);
        let foreigners = self.list.iter().filter(is_foreign).map(Entry::identity);
        for foreign in foreigners.collect::<Vec<_>>() {
            self.prune(foreign);
        }
        self.pending.spread.push(node_id);
    }

    /// Changes this agent's own state.
    pub(crate) fn update_own(&mut self, change: impl FnOnce(&mut Entry)) {
        self.list.update(self.list.own().node_id, change);
    }

    /// Applies an announcement from a datagram. On a conflict, the member list is unchanged.
    pub(crate) fn apply(
        &mut self,
        info: Announcement,
        renewal: u32,
    ) -> Result<Update, Box<Conflict>> {
        self.upsert(Record::alive(info, renewal))
    }

    /// Merges one record from a peer's member list into the local list. On a conflict, such as a
    /// duplicate node name, the local list is unchanged.
    pub(crate) fn apply_record(&mut self, record: Record) -> Result<Update, Box<Conflict>> {
        let (identity, intent, down_for_s) = (record.identity(), record.intent, record.down_for_s);
        let member = Member::new(identity, record.incarnation, record.state);
        let enters_down = record.state == State::Down && self.list.get(identity.node_id).is_none();
        if enters_down && !self.has_room_for(&Entry::of_down(&record, self.now)) {
            return Ok(Update::Old);
        }
        let update = self.upsert(record)?;
        if enters_down {
            self.list
                .update(identity.node_id, |entry| entry.backdate(down_for_s));
        }
        let intent = intent.map(|intent| self.apply_intent(intent));
        if self.is_news_to_detector(&member) && self.screen(&member) {
            self.pending.feed.push(member);
        }
        Ok(intent.filter(|it| *it == Update::New).unwrap_or(update))
    }

    /// Whether a member that is down would be kept.
    fn has_room_for(&self, entry: &Entry) -> bool {
        let is_full = self.list.down(entry.status()).len() >= DOWN_MAX;
        !entry.is_expired(self.now, self.failed_kept)
            && !self.is_long_replaced(entry)
            && (!is_full || entry.info.server().is_some())
    }

    fn is_long_replaced(&self, entry: &Entry) -> bool {
        entry.info.node_id != self.list.own().node_id
            && entry.down_for(self.now) >= REPLACED_KEPT
            && self.list.is_replaced(entry)
    }

    /// Stores another member's state if it is newer than the known one, and returns whether it is.
    pub(crate) fn merge_state(&mut self, update: &Member) -> bool {
        let node_id = update.id.node_id;
        let is_new = node_id != self.list.own().node_id
            && self.list.contains(&update.id)
            && self
                .list
                .get(node_id)
                .is_some_and(|it| it.is_outdated_by(update));
        if is_new {
            self.observe(&update.id, update.incarnation, update.state);
        }
        is_new
    }

    /// Returns whether another agent's report about `member` may be applied as it is, and queues it
    /// if it is an accusation.
    ///
    /// A report that a live member is down is held back, because its sender may be the one that
    /// was cut off. The exception is a member that has announced its leave.
    pub(crate) fn screen(&mut self, member: &Member) -> bool {
        let node_id = member.id.node_id;
        if !self.list.contains(&member.id) {
            return false;
        }
        let is_accusation = member.state != State::Alive
            && node_id != self.list.own().node_id
            && self.list.get(node_id).map(Entry::status) == Some(MemberStatus::Alive);
        if is_accusation {
            self.pending.accusations.push(member.clone());
        }
        !is_accusation || member.state == State::Suspect
    }

    /// Records that a member is leaving deliberately. Does nothing if the member is unknown or
    /// `intent` is outdated.
    pub(crate) fn apply_intent(&mut self, intent: Intent) -> Update {
        let entry = self.list.get(intent.node_id);
        let Some(entry) = entry.filter(|entry| intent.life >= entry.life()) else {
            return Update::Old;
        };
        if intent.node_id == self.list.own().node_id {
            let is_mine = entry.intent == Some(intent);
            self.pending.refute |= !is_mine && entry.status() == MemberStatus::Alive;
            return Update::Old;
        }
        if entry.intent.is_some_and(|known| !intent.is_newer(&known)) {
            return Update::Old;
        }
        self.list
            .update(intent.node_id, |entry| entry.intent = Some(intent));
        Update::New
    }

    /// Stores the announcement in `record`, provided that it is newer than the stored announcement
    /// and passes the checks in `rules`.
    fn upsert(&mut self, record: Record) -> Result<Update, Box<Conflict>> {
        let (info, own) = (&record.info, self.list.own());
        let is_up = record.state != State::Down;
        if info.node_id == own.node_id {
            // If an older process used this agent's node id at another address, that process may
            // still be running. Schedule a member list exchange with its address to find out.
            if info.generation < own.generation && info.gossip_addr != own.gossip_addr && is_up {
                self.follow_ups.conflicting = Some(info.gossip_addr);
            }
            return rules::admit_own(&self.list, info).map(|()| Update::Old);
        }
        let (known, calls) = (self.list.get(info.node_id), &mut self.pending.calls);
        let has_to_wait = match known {
            Some(known) if !info.is_newer(&known.info) => return Ok(Update::Old),
            Some(known) => known.is_claimed_by(info),
            None => is_up && self.claims.waits_for_old_address(self.now, info, calls),
        };
        if has_to_wait {
            self.claims.hold(self.now, record);
            return Ok(Update::Old);
        }
        rules::admit(&self.list, info, record.state)?;
        match known.filter(|known| known.info.generation == info.generation) {
            Some(known) => self.list.insert(known.with(record.info)),
            None => self.add_process(record),
        }
        Ok(Update::New)
    }

    /// Adds a new member, or replaces a member's entry after that member has restarted.
    fn add_process(&mut self, record: Record) {
        // An agent that restarts with a wiped data directory keeps its name and address, but gets a
        // new node id. Mark its old entry as down now, rather than wait seconds for the failure
        // detector. A holder that the enrolment has replaced may still run, and then refutes this.
        //
        // Skip this if the new member is down. Members that are down bypass the name check, so the
        // name may rightfully belong to the live member.
        if record.state != State::Down {
            let holders = self
                .list
                .same_name(&record.info)
                .filter(|holder| !holder.is_down());
            let holders = holders.filter(|holder| holder.info.node_id != self.list.own().node_id);
            for holder in holders.map(Entry::identity).collect::<Vec<_>>() {
                self.mark_down(&holder);
            }
        }
        // A scaling group that reuses its names would otherwise fill the list with hidden entries.
        let former = self.list.same_name(&record.info);
        let former = former.filter(|it| self.is_long_replaced(it));
        for node_id in former.map(|holder| holder.info.node_id).collect::<Vec<_>>() {
            self.list.remove(node_id);
        }
        let identity = record.identity();
        let mut entry = Entry::new(record.info, record.renewal);
        // Carry over any leave notice (`intent`) from the entry being replaced. Gossip can arrive
        // out of order, so the notice may be about the restarted process.
        entry.intent = self.list.get(identity.node_id).and_then(|old| old.intent);
        entry.observe(record.renewal, record.incarnation, record.state, self.now);
        self.list.insert(entry);
    }

    /// Returns whether the failure detector should receive `member`, a gossiped state. Another
    /// member's state is passed on if it has changed. This agent's own state is passed on only if
    /// it is suspect or down, so that the detector can refute it.
    fn is_news_to_detector(&self, member: &Member) -> bool {
        let (node_id, renewal) = (member.id.node_id, member.id.life.renewal);
        self.list.get(node_id).is_some_and(|it| {
            if node_id == self.list.own().node_id {
                return it.renewal == renewal && member.state != State::Alive;
            }
            (it.renewal, it.incarnation, it.state) != (renewal, member.incarnation, member.state)
        })
    }

    /// Stores the failure detector's view of another member.
    fn observe(&mut self, identity: &Identity, incarnation: u16, state: State) {
        let (node_id, renewal, now) = (identity.node_id, identity.life.renewal, self.now);
        if node_id == self.list.own().node_id || !self.list.contains(identity) {
            return;
        }
        let was_down = self.list.get(node_id).is_some_and(Entry::is_down);
        self.list
            .update(node_id, |it| it.observe(renewal, incarnation, state, now));
        match (was_down, state == State::Down, self.list.get(node_id)) {
            // The member was down and is alive again. Another member may have taken its name in the
            // meantime. Check that here, because no new announcement will arrive to trigger the
            // usual name check.
            (true, false, Some(entry)) => {
                let conflict = rules::admit_name(&self.list, &entry.info).err();
                self.pending.conflicts.extend(conflict.map(|it| *it));
            }
            (false, true, _) => self.grant_claim(node_id),
            _ => {}
        }
    }

    /// Stores the failure detector's view of this agent.
    pub(crate) fn observe_own(&mut self, renewal: u32, state: State) {
        let now = self.now;
        self.update_own(|own| own.observe(renewal, 0, state, now));
    }

    /// Returns the live member whose node id is being claimed by the announcement `info`, if any.
    /// An announcement is a claim if it comes from a newer process at a different address.
    pub(crate) fn claimed(&self, info: &Announcement) -> Option<Identity> {
        let known = self.list.get(info.node_id)?;
        let is_claim = known.is_claimed_by(info) && info.is_newer(&known.info);
        (is_claim && info.node_id != self.list.own().node_id).then(|| known.identity())
    }

    /// Declares a member down, unless another process has since taken over its node id.
    pub(crate) fn mark_down(&mut self, member: &Identity) {
        let incarnation = self.list.get(member.node_id).map_or(0, |it| it.incarnation);
        let down = Member::new(*member, incarnation, State::Down);
        if self.merge_state(&down) {
            self.pending.verdicts.push(down);
        }
    }

    /// Marks a member as suspect in the failure detector. A live member will refute the suspicion.
    pub(crate) fn suspect(&mut self, member: &Identity) {
        let known = self.list.get(member.node_id);
        if let Some(entry) = known.filter(|it| !it.is_down() && it.identity() == *member) {
            let suspect = Member::new(*member, entry.incarnation, State::Suspect);
            self.pending.feed.push(suspect);
        }
    }

    /// Stops waiting for a member to answer at its old address, the one saved before this agent
    /// restarted. Call this when the probe of that address ends. If the member was not found there,
    /// it can now be admitted at its new address.
    pub(crate) fn forget_old_address(&mut self, node_id: NodeId) {
        self.claims.forget_old_address(node_id);
        if self.list.get(node_id).is_none() {
            self.grant_claim(node_id);
        }
    }

    fn grant_claim(&mut self, node_id: NodeId) {
        match self
            .claims
            .take(self.now, node_id)
            .map(|it| self.upsert(it))
        {
            Some(Ok(Update::New)) => self.pending.spread.push(node_id),
            Some(Err(conflict)) => self.pending.conflicts.push(*conflict),
            Some(Ok(Update::Old)) | None => {}
        }
    }

    /// Removes the members that have been down for long enough, and those beyond `DOWN_MAX`.
    pub(crate) fn reap(&mut self) {
        for status in [MemberStatus::Failed, MemberStatus::Left] {
            let down = self.list.down(status);
            let oldest = || down.iter().filter_map(|(_, id)| self.list.get(*id));
            let expired = oldest().take_while(|it| it.is_expired(self.now, self.failed_kept));
            let clients = oldest().filter(|entry| entry.info.server().is_none());
            let surplus = clients.take(down.len().saturating_sub(DOWN_MAX));
            let removed: Vec<_> = expired
                .chain(surplus)
                .map(|entry| entry.info.node_id)
                .collect();
            for node_id in removed {
                self.list.remove(node_id);
                self.claims.take(self.now, node_id);
            }
        }
    }

    /// Declares a member down, and tells all other agents to remove it from their member lists.
    pub(crate) fn prune(&mut self, member: Identity) {
        self.mark_down(&member);
        self.announce(member, IntentKind::Prune);
    }

    /// Marks the members named `name` as left. With `prune`, marks them for removal from all member
    /// lists instead. The mark shows once a member is down, and a running member refutes it. Returns
    /// `false` if no member has that name.
    pub(crate) fn force_leave(&mut self, name: &str, prune: bool) -> bool {
        let named: Vec<_> = self
            .list
            .named(name)
            .filter(|it| !it.is_pruned())
            .map(Entry::identity)
            .collect();
        let kind = if prune {
            IntentKind::Prune
        } else {
            IntentKind::Forced
        };
        for member in &named {
            self.announce(*member, kind);
        }
        !named.is_empty()
    }

    /// Records that a member has left or is to be removed, and tells all other agents.
    pub(crate) fn announce(&mut self, member: Identity, kind: IntentKind) {
        self.apply_intent(Intent::about(member, kind));
        self.pending.spread.push(member.node_id);
    }
}
