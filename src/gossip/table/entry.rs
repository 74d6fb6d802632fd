//! An entry in the gossip member table: what this agent knows about one member.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::types::{Announcement, Member, MemberStatus};
use tokio::time::Instant;

use crate::identity::{Identity, Life};
use crate::wire::swim::{self, State};
use crate::wire::{Intent, IntentKind, Record};

/// How long to keep a member in the member list after it has left. Serf calls this
/// `TombstoneTimeout`.
pub(super) const LEFT_KEPT: Duration = Duration::from_hours(24);

/// A member's announcement and liveness state.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    /// The member's newest announcement.
    pub(crate) info: Arc<Announcement>,
    /// How many times the member's process has rejoined after being declared down.
    pub(crate) renewal: u32,
    /// The SWIM incarnation number, which the member increments to refute a suspicion.
    pub(crate) incarnation: u16,
    /// The member's state in the failure detector.
    pub(crate) state: State,
    /// The newest leave intent for the member.
    pub(crate) intent: Option<Intent>,
    pub(super) down_since: Option<Instant>,
    /// When this agent learnt of the suspicion that the member has not refuted since.
    pub(crate) suspected_since: Option<Instant>,
}

impl Entry {
    /// Creates the entry for a live member.
    pub(super) const fn new(info: Arc<Announcement>, renewal: u32) -> Self {
        Self {
            info,
            renewal,
            incarnation: 0,
            state: State::Alive,
            intent: None,
            down_since: None,
            suspected_since: None,
        }
    }

    /// Creates the entry for a member that is down according to a peer's member list.
    pub(super) fn of_down(record: &Record, now: Instant) -> Self {
        let mut entry = Self::new(Arc::clone(&record.info), record.renewal);
        entry.observe(record.renewal, 0, record.state, now);
        entry.backdate(record.down_for_s);
        entry.intent = record.intent;
        entry
    }

    /// Returns a copy of this entry with `info` as its announcement. The member must not have
    /// restarted between the two announcements. The gossip address in `info` is ignored, because a
    /// running process cannot change its address.
    pub(super) fn with(&self, mut info: Arc<Announcement>) -> Self {
        Arc::make_mut(&mut info).gossip_addr = self.info.gossip_addr;
        Self { info, ..*self }
    }

    /// Whether the member has been down for long enough to be removed.
    pub(super) fn is_expired(&self, now: Instant, failed_kept: Duration) -> bool {
        match self.status() {
            MemberStatus::Left => self.down_for(now) >= LEFT_KEPT,
            MemberStatus::Failed => self.down_for(now) >= failed_kept,
            MemberStatus::Alive | MemberStatus::Leaving => false,
        }
    }

    pub(crate) fn life(&self) -> Life {
        self.identity().life
    }

    /// The member's identity in the failure detector.
    pub(crate) fn identity(&self) -> Identity {
        Identity::of(&self.info, self.renewal)
    }

    /// The member's state, as datagrams carry it.
    pub(crate) fn swim_state(&self) -> swim::Member {
        swim::Member::new(self.identity(), self.incarnation, self.state)
    }

    /// Whether `update` is newer than this entry, by the order of SWIM. Only a member that has
    /// rejoined is no longer down.
    pub(super) fn is_outdated_by(&self, update: &swim::Member) -> bool {
        let rank = |it: &swim::Member| {
            let state = match it.state {
                State::Down => (true, 0, false),
                state => (false, it.incarnation, state == State::Suspect),
            };
            (it.id.life, state)
        };
        rank(update) > rank(&self.swim_state())
    }

    /// The member as users see it.
    pub(crate) fn member(&self) -> Member {
        Member {
            info: Arc::clone(&self.info),
            status: self.status(),
        }
    }

    /// Whether the failure detector has declared the member down.
    pub(crate) fn is_down(&self) -> bool {
        self.state == State::Down
    }

    /// Returns whether the announcement `info` comes from a second process that uses this member's
    /// node id. This is the case only if the member is live and the second process has a different
    /// address. A new process at the same address is just a restart.
    pub(crate) fn is_claimed_by(&self, info: &Announcement) -> bool {
        !self.is_down()
            && info.generation != self.info.generation
            && info.gossip_addr != self.info.gossip_addr
    }

    /// Whether the member is down and marked for removal from all member lists, as by
    /// `force-leave -prune`.
    pub(crate) fn is_pruned(&self) -> bool {
        self.is_down() && self.current_intent() == Some(IntentKind::Prune)
    }

    /// Whether the member itself has said that it leaves.
    pub(crate) fn has_announced_leave(&self) -> bool {
        self.current_intent() == Some(IntentKind::Leave)
    }

    /// Returns the member status that is shown to users. As in Consul, a live member stays `Alive`
    /// even if an operator runs `force-leave` on it.
    pub(crate) fn status(&self) -> MemberStatus {
        match (self.is_down(), self.current_intent()) {
            (false, Some(IntentKind::Leave)) => MemberStatus::Leaving,
            (false, Some(IntentKind::Forced | IntentKind::Prune) | None) => MemberStatus::Alive,
            (true, Some(_)) => MemberStatus::Left,
            (true, None) => MemberStatus::Failed,
        }
    }

    /// How long the member has been down; zero while it is up.
    pub(crate) fn down_for(&self, now: Instant) -> Duration {
        let since = self.down_since.unwrap_or(now);
        now.saturating_duration_since(since)
    }

    /// Converts the entry to the form that is sent to peers in a member list.
    ///
    /// The member's downtime is rounded up to whole seconds. Rounding down would lose a little
    /// downtime each time agents pass the record on, so the member might never expire.
    pub(super) fn record(&self, now: Instant) -> Record {
        let down_for = self.down_for(now);
        let begun = u64::from(down_for.subsec_nanos() > 0);
        let down_for_s = down_for.as_secs().saturating_add(begun);
        Record {
            info: Arc::clone(&self.info),
            renewal: self.renewal,
            incarnation: self.incarnation,
            state: self.state,
            intent: self.intent,
            down_for_s: u32::try_from(down_for_s).unwrap_or(u32::MAX),
        }
    }

    /// Stores the failure detector's view.
    pub(super) fn observe(&mut self, renewal: u32, incarnation: u16, state: State, now: Instant) {
        let has_refuted = (renewal, incarnation) > (self.renewal, self.incarnation);
        let since = self.suspected_since.filter(|_| !has_refuted).unwrap_or(now);
        self.suspected_since = (state != State::Alive).then_some(since);
        (self.renewal, self.incarnation, self.state) = (renewal, incarnation, state);
        if self.is_down() {
            self.down_since.get_or_insert(now);
        } else {
            self.down_since = None;
        }
    }

    /// Records that the member had already been down for `down_for_s` seconds when this agent first
    /// heard of it.
    pub(super) fn backdate(&mut self, down_for_s: u32) {
        let before = Duration::from_secs(u64::from(down_for_s));
        self.down_since = self
            .down_since
            .map(|it| it.checked_sub(before).unwrap_or(it));
    }

    /// Why the member is leaving or has left. Returns `None` if no leave was announced, or if the
    /// member has restarted or rejoined since.
    fn current_intent(&self) -> Option<IntentKind> {
        let intent = self.intent.filter(|intent| intent.life >= self.life());
        intent.map(|intent| intent.kind)
    }
}
