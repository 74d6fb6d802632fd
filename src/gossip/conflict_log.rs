//! Keeps a log of recent conflicts, such as duplicate node names. The agent uses the log to explain
//! why it cannot join.

use std::time::Duration;

use tokio::time::Instant;

use super::conflict::{Conflict, RefusedBy};

/// Maximum number of conflicts kept. The least recently seen conflict is evicted first.
const REMEMBERED_MAX: usize = 16;

/// While a conflict keeps recurring, subscribers are notified at this interval. The notifications
/// keep the agent's reported status current.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// An entry in the conflict log. Records when a conflict occurred, and how many times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenConflict {
    /// The conflict.
    pub conflict: Conflict,
    /// When the conflict was first seen. Reset whenever `conflict.refused_by` changes.
    pub first_seen: Instant,
    /// When the conflict last occurred.
    pub last_seen: Instant,
    /// How many times the conflict occurred.
    pub count: u64,
}

/// The most recent conflicts. Repeats of a conflict share one entry.
#[derive(Debug, Default)]
pub(crate) struct ConflictLog {
    seen: Vec<SeenConflict>,
    has_new: bool,
    published: Option<Instant>,
}

impl ConflictLog {
    /// Adds `conflict` to the log and returns the logged version. If `conflict` identifies the
    /// other agent only by address, the log keeps any fuller description from an earlier
    /// occurrence.
    pub(crate) fn note(&mut self, conflict: Conflict, now: Instant) -> Conflict {
        let known = self.seen.iter().position(|s| s.conflict.is_same(&conflict));
        let mut seen = match known {
            Some(at) => self.seen.swap_remove(at),
            None => SeenConflict {
                conflict: conflict.clone(),
                first_seen: now,
                last_seen: now,
                count: 0,
            },
        };
        self.has_new |= known.is_none();
        if conflict.is_named() || !seen.conflict.is_named() {
            let refused_by = seen.conflict.refused_by;
            seen.conflict = conflict;
            // If the conflicting agent has refused us directly, keep that on record: it proves that
            // the agent is alive. A later refusal by some other member is no such proof.
            if refused_by == Some(RefusedBy::Other) {
                seen.conflict.refused_by = refused_by;
            }
            if seen.conflict.refused_by != refused_by {
                seen.first_seen = now;
                self.has_new = true;
            }
        }
        seen.last_seen = now;
        seen.count = seen.count.saturating_add(1);
        if self.seen.len() >= REMEMBERED_MAX {
            self.seen.sort_by_key(|s| std::cmp::Reverse(s.last_seen));
            self.seen.truncate(REMEMBERED_MAX.saturating_sub(1));
        }
        let conflict = seen.conflict.clone();
        self.seen.push(seen);
        conflict
    }

    /// Returns whether the log already has the node id of the other agent in `conflict`, and not
    /// just that agent's address.
    pub(crate) fn is_named(&self, conflict: &Conflict) -> bool {
        let mut same = self.seen.iter().filter(|s| s.conflict.is_same(conflict));
        same.any(|s| s.conflict.is_named())
    }

    /// Returns the logged conflicts if it is time to update subscribers. An update is due
    /// immediately after a new conflict, and otherwise at most once a second.
    pub(crate) fn publish(&mut self, now: Instant) -> Option<Vec<SeenConflict>> {
        let is_soon = self
            .published
            .is_some_and(|at| now.saturating_duration_since(at) < PUBLISH_INTERVAL);
        if is_soon && !self.has_new {
            return None;
        }
        self.has_new = false;
        self.published = Some(now);
        Some(self.list())
    }

    /// The conflicts, most recent first.
    fn list(&self) -> Vec<SeenConflict> {
        let mut list = self.seen.clone();
        list.sort_by_key(|s| std::cmp::Reverse(s.last_seen));
        list
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conflict::tests::conflict;
    use crate::conflict::{ConflictKind, PeerIdentity};

    #[test]
    fn repeated_conflict_is_counted_and_not_listed_twice() {
        let mut log = ConflictLog::default();
        let now = Instant::now();
        log.note(conflict(ConflictKind::NodeId, true), now);
        log.note(conflict(ConflictKind::NodeId, true), now);
        log.note(conflict(ConflictKind::NodeName, true), now);
        let counts: Vec<u64> = log.list().iter().map(|s| s.count).collect();
        assert_eq!(counts, [2, 1]);
    }

    #[test]
    fn first_seen_is_reset_when_the_other_party_confirms_a_conflict() {
        let mut log = ConflictLog::default();
        let start = Instant::now();
        let refused_by = |by| Conflict {
            refused_by: Some(by),
            ..conflict(ConflictKind::NodeId, true)
        };
        let later = start + Duration::from_secs(9);
        log.note(refused_by(RefusedBy::Third), start);
        log.note(refused_by(RefusedBy::Other), later);
        log.note(refused_by(RefusedBy::Third), later + Duration::from_secs(1));
        assert_eq!(log.list()[0].first_seen, later);
    }

    #[test]
    fn remote_rejection_is_published_at_once_and_retained() {
        let mut log = ConflictLog::default();
        let now = Instant::now();
        let refused_by = |by| Conflict {
            refused_by: Some(by),
            ..conflict(ConflictKind::NodeId, true)
        };
        for by in [RefusedBy::Third, RefusedBy::Other, RefusedBy::Third] {
            log.note(refused_by(by), now);
            if by == RefusedBy::Other {
                assert!(log.publish(now).is_some());
            }
        }
        assert_eq!(log.list()[0].conflict, refused_by(RefusedBy::Other));
    }

    #[test]
    fn datagram_counts_towards_the_named_conflict_at_its_address() {
        let mut log = ConflictLog::default();
        let now = Instant::now();
        let named = conflict(ConflictKind::Cluster, true);
        let datagram = Conflict {
            theirs: PeerIdentity::unknown(named.theirs.addr),
            ..named.clone()
        };
        log.note(datagram.clone(), now);
        assert!(!log.is_named(&datagram));
        log.note(named.clone(), now);
        log.note(datagram, now);
        let list = log.list();
        assert_eq!((list.len(), list[0].count), (1, 3));
        assert_eq!(list[0].conflict, named);
    }

    #[test]
    fn conflicts_are_published_at_most_once_a_second() {
        let mut log = ConflictLog::default();
        let start = Instant::now();
        let mut shown = Vec::new();
        for ms in (0..2_500).step_by(100) {
            let now = start + Duration::from_millis(ms);
            log.note(conflict(ConflictKind::NodeName, true), now);
            if log.publish(now).is_some() {
                shown.push(ms);
            }
        }
        assert_eq!(shown, [0, 1_000, 2_000]);
        log.note(conflict(ConflictKind::NodeId, true), start);
        assert!(log.publish(start + Duration::from_millis(2_001)).is_some());
    }

    #[test]
    fn oldest_conflict_is_evicted() {
        let mut log = ConflictLog::default();
        let start = Instant::now();
        for port in 1..=40_u16 {
            let mut next = conflict(ConflictKind::NodeName, true);
            next.theirs.addr.set_port(port);
            log.note(next, start + Duration::from_secs(u64::from(port)));
        }
        let ports: Vec<u16> = log
            .list()
            .iter()
            .map(|s| s.conflict.theirs.addr.port())
            .collect();
        assert_eq!(ports, (25..=40).rev().collect::<Vec<u16>>());
    }
}
