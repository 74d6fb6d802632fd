//! Which failed members the leader asks about next, and when it believes that one is gone. It does no
//! I/O, and times are readings of one monotonic clock.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::NodeId;

use crate::{CONFIRMATION, Verdict};

/// A member that has been failed for this long is probably stopped, and is asked about less often.
const RECENT: Duration = Duration::from_mins(5);
const LATER_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
struct Failed {
    /// The run of the agent that has failed. Answers about an earlier one do not count.
    generation: u64,
    since: Duration,
    due: Duration,
    gone_since: Option<Duration>,
}

/// The failed members, and what is known about them.
#[derive(Debug, Default)]
pub struct Inquiry {
    failed: BTreeMap<NodeId, Failed>,
}

impl Inquiry {
    /// Notes that a member has failed in the run `generation`, or with `None` that it is not failed.
    pub fn note(&mut self, now: Duration, node: NodeId, generation: Option<u64>) {
        let known = self.failed.remove(&node);
        if let Some(generation) = generation {
            let new = Failed {
                generation,
                since: now,
                due: Duration::ZERO,
                gone_since: None,
            };
            let kept = known.filter(|member| member.generation == generation);
            self.failed.insert(node, kept.unwrap_or(new));
        }
    }

    /// The failed members, and for how long each has been failed.
    pub fn failed(&self, now: Duration) -> impl Iterator<Item = (NodeId, Duration)> {
        self.failed
            .iter()
            .map(move |(node, member)| (*node, now.saturating_sub(member.since)))
    }

    /// The members for the next round, the most urgent first.
    pub fn due(&self, now: Duration) -> Vec<NodeId> {
        let is_due = |(_, member): &(&NodeId, &Failed)| now >= member.due;
        let mut due: Vec<_> = self.failed.iter().filter(is_due).collect();
        // Members that have been stopped for days must not hold up a confirmation.
        let is_confirming = |member: &Failed| {
            member
                .gone_since
                .is_some_and(|at| member.due <= at + CONFIRMATION)
        };
        due.sort_by_key(|(_, member)| (!is_confirming(member), member.due));
        due.into_iter().map(|(node, _)| *node).collect()
    }

    /// Takes an answer. Returns whether the member's machine is now known to be gone.
    pub fn is_gone_after(&mut self, now: Duration, node: NodeId, verdict: Verdict) -> bool {
        let Some(member) = self.failed.get_mut(&node) else {
            return false;
        };
        let is_first_sign = member.gone_since.is_none() && verdict.is_gone();
        let is_soon = is_first_sign || now < member.since + RECENT;
        member.due = now
            + if is_soon {
                CONFIRMATION
            } else {
                LATER_INTERVAL
            };
        match verdict {
            Verdict::Gone(witness) => {
                return now >= *member.gone_since.get_or_insert(now) + witness.confirmation();
            }
            Verdict::Unknown => {}
            Verdict::Runs | Verdict::Starts | Verdict::Stopped | Verdict::Exists => {
                member.gone_since = None;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Witness;

    const GONE: Verdict = Verdict::Gone(Witness::List);
    const NODE: NodeId = NodeId::new(1);

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn machine_is_gone_only_after_two_answers_that_are_far_enough_apart() {
        type Answers<'a> = &'a [(u64, Verdict)];
        let lagging = Verdict::Gone(Witness::Cloud { lag: at(300) });
        let rows: [(Answers<'_>, bool); 7] = [
            (&[(0, GONE), (9, GONE)], false),
            (&[(0, GONE), (10, GONE)], true),
            (&[(0, GONE), (10, Verdict::Exists), (20, GONE)], false),
            (&[(0, GONE), (10, Verdict::Unknown)], false),
            (&[(0, GONE), (10, Verdict::Unknown), (20, GONE)], true),
            (&[(0, lagging), (299, lagging)], false),
            (&[(0, lagging), (300, lagging)], true),
        ];
        for (answers, expected) in rows {
            let mut inquiry = Inquiry::default();
            inquiry.note(at(0), NODE, Some(1));
            let mut verdicts = answers
                .iter()
                .map(|it| inquiry.is_gone_after(at(it.0), NODE, it.1));
            assert_eq!(verdicts.any(|it| it), expected, "{answers:?}");
        }
    }

    #[test]
    fn answer_from_before_a_return_does_not_count() {
        for between in [None, Some(2)] {
            let mut inquiry = Inquiry::default();
            inquiry.note(at(0), NODE, Some(1));
            inquiry.is_gone_after(at(0), NODE, GONE);
            inquiry.note(at(5), NODE, between);
            inquiry.note(at(6), NODE, between.or(Some(1)));
            assert!(!inquiry.is_gone_after(at(20), NODE, GONE));
        }
    }

    #[test]
    fn ten_thousand_stopped_machines_do_not_delay_a_terminated_one() {
        let mut inquiry = Inquiry::default();
        (2..10_002).for_each(|n| inquiry.note(at(0), NodeId::new(n), Some(1)));
        let removed = (0..2_000).step_by(5).find(|&now| {
            inquiry.note(at(now), NODE, (now >= 1_500).then_some(1));
            let asked: Vec<_> = inquiry.due(at(now)).into_iter().take(39).collect();
            let report = |node| if node == NODE { GONE } else { Verdict::Exists };
            asked
                .into_iter()
                .any(|it| inquiry.is_gone_after(at(now), it, report(it)))
        });
        assert_eq!(removed, Some(1_510));
    }
}
