//! Notices that a credential was retired after the last backup, whose restore would bring it back.
//!
//! Some programs delete tokens all the time. So a backup for that reason replaces the one before it,
//! which keeps the scheduled backups from being pruned early.

use std::time::Duration;

use quorate_backup::Name;
use quorate_backup::bucket::Label;
use quorate_gossip::Key;
use quorate_state::State;
use quorate_state::enrolment::{Digest, Groups};
use tokio::time::Instant;

/// The pause before the first such backup in an interval, which gathers the steps of one change.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// The pause before each further one.
const NEXT_PAUSE: Duration = Duration::from_secs(20);
/// These backups take at most one part in so many of the leader's time.
const SHARE: u32 = 10;

/// The credentials in the last backup at one destination.
#[derive(Debug, Default)]
pub(super) struct Revocations {
    gossip_key: Option<Key>,
    join_tokens: Vec<Digest>,
    /// Any change counts, because a lost group would keep out every machine of its image.
    groups: Groups,
    /// The last backup, if only a revocation has caused it.
    extra: Option<Name>,
    /// When the last backup was stored that stays for its whole time.
    lasting_at: Option<Instant>,
    took: Duration,
}

impl Revocations {
    pub(super) fn note_credentials(&mut self, state: &State, label: &Label) {
        self.gossip_key.clone_from(&label.gossip_key);
        self.groups = state.groups().clone();
        self.join_tokens = state
            .enrolment()
            .tokens(label.taken_ms)
            .map(|(digest, _)| *digest)
            .collect();
    }

    /// Whether a backup is needed, if the last one has the state up to `saved_index` and is so old.
    pub(super) fn is_due(
        &self,
        state: &State,
        gossip_key: Option<&Key>,
        saved_index: u64,
        age: Duration,
    ) -> bool {
        let pause = self.extra.map_or(FIRST_PAUSE, |_| NEXT_PAUSE);
        age >= pause.max(self.took * SHARE)
            && (state.acls().rights_index() > saved_index
                || gossip_key != self.gossip_key.as_ref()
                || *state.groups() != self.groups
                || !self
                    .join_tokens
                    .iter()
                    .all(|digest| state.enrolment().has_token(digest)))
    }

    /// Notes a new backup, and returns the one that it replaces. Once in each `interval`, one stays.
    pub(super) fn note_backup(
        &mut self,
        name: Name,
        is_extra: bool,
        took: Duration,
        interval: Duration,
    ) -> Option<Name> {
        self.took = took;
        let lasting_at = self.lasting_at.get_or_insert_with(Instant::now);
        if is_extra && lasting_at.elapsed() < interval {
            return self.extra.replace(name);
        }
        *lasting_at = Instant::now();
        self.extra = None;
        None
    }
}
