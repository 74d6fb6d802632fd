//! Which failed members the leader asks its cloud about, how often, and when it believes that one
//! is gone.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::NodeId;

/// The pause between two rounds. A round has a fixed size, so the load on the cloud does not grow
/// with the number of failed members.
pub const ROUND_PAUSE: Duration = Duration::from_secs(5);
/// After failed rounds, the pause doubles up to this.
const PAUSE_MAX: Duration = Duration::from_secs(40);
/// A machine is gone once two answers say so that are this far apart, with no other between them.
pub const CONFIRMATION: Duration = Duration::from_secs(10);
/// A member that has been failed for this long is probably stopped, and is asked about less often.
const RECENT: Duration = Duration::from_mins(5);
const LATER_INTERVAL: Duration = Duration::from_secs(30);

/// What the cloud has said about one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Report {
    Exists,
    /// For up to `lag`, the cloud may say this of a machine that exists.
    Gone {
        lag: Duration,
    },
    Unknown,
}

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
    next_round: Duration,
    pause: Duration,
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
            let kept = known.filter(|it| it.generation == generation);
            self.failed.insert(node, kept.unwrap_or(new));
        }
    }

    /// The failed members, and for how long each has been failed.
    pub fn failed(&self, now: Duration) -> impl Iterator<Item = (NodeId, Duration)> {
        self.failed
            .iter()
            .map(move |(node, it)| (*node, now.saturating_sub(it.since)))
    }

    /// The members for the next round, the most urgent first. Empty until that round is due.
    pub fn due(&self, now: Duration) -> Vec<NodeId> {
        let is_due = |(_, it): &(&NodeId, &Failed)| now >= self.next_round.max(it.due);
        let mut due: Vec<_> = self.failed.iter().filter(is_due).collect();
        // Members that have been stopped for days must not hold up a confirmation.
        let is_confirming =
            |it: &Failed| it.gone_since.is_some_and(|at| it.due <= at + CONFIRMATION);
        due.sort_by_key(|(_, it)| (!is_confirming(it), it.due));
        due.into_iter().map(|(node, _)| *node).collect()
    }

    /// Ends a round. `failure` holds the pause that the cloud has asked for, if the round failed.
    pub fn end_round(&mut self, now: Duration, failure: Option<Duration>) {
        self.pause = failure.map_or(ROUND_PAUSE, |_| {
            (self.pause.max(ROUND_PAUSE) * 2).min(PAUSE_MAX)
        });
        self.next_round = now + self.pause.max(failure.unwrap_or_default());
    }

    /// Takes an answer. Returns whether the member's machine is now known to be gone.
    pub fn is_gone_after(&mut self, now: Duration, node: NodeId, report: Report) -> bool {
        let Some(it) = self.failed.get_mut(&node) else {
            return false;
        };
        let is_first_sign = it.gone_since.is_none() && matches!(report, Report::Gone { .. });
        let is_soon = is_first_sign || now < it.since + RECENT;
        it.due = now
            + if is_soon {
                CONFIRMATION
            } else {
                LATER_INTERVAL
            };
        match report {
            Report::Gone { lag } => {
                return now >= *it.gone_since.get_or_insert(now) + lag.max(CONFIRMATION);
            }
            Report::Exists => it.gone_since = None,
            Report::Unknown => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GONE: Report = Report::Gone {
        lag: Duration::ZERO,
    };
    const NODE: NodeId = NodeId::new(1);

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn machine_is_gone_only_after_two_answers_that_are_far_enough_apart() {
        type Answers<'a> = &'a [(u64, Report)];
        let lagging = Report::Gone { lag: at(300) };
        let rows: [(Answers<'_>, bool); 7] = [
            (&[(0, GONE), (9, GONE)], false),
            (&[(0, GONE), (10, GONE)], true),
            (&[(0, GONE), (10, Report::Exists), (20, GONE)], false),
            (&[(0, GONE), (10, Report::Unknown)], false),
            (&[(0, GONE), (10, Report::Unknown), (20, GONE)], true),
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
        let (mut inquiry, mut rounds) = (Inquiry::default(), 0);
        (2..10_002).for_each(|n| inquiry.note(at(0), NodeId::new(n), Some(1)));
        let removed = (0..2_000).find(|&now| {
            inquiry.note(at(now), NODE, (now >= 1_500).then_some(1));
            let asked: Vec<_> = inquiry.due(at(now)).into_iter().take(39).collect();
            if !asked.is_empty() {
                rounds += 1;
                inquiry.end_round(at(now), None);
            }
            let report = |node| if node == NODE { GONE } else { Report::Exists };
            asked
                .into_iter()
                .any(|it| inquiry.is_gone_after(at(now), it, report(it)))
        });
        assert_eq!((removed, rounds), (Some(1_510), 303));
    }

    #[test]
    fn failed_rounds_come_further_apart_and_honour_the_clouds_pause() {
        let mut inquiry = Inquiry::default();
        inquiry.note(at(0), NODE, Some(1));
        let pauses = [Some(0), Some(0), Some(0), Some(0), Some(600), None].map(|failure| {
            inquiry.end_round(at(0), failure.map(at));
            (0..1_000)
                .find(|now| !inquiry.due(at(*now)).is_empty())
                .unwrap()
        });
        assert_eq!(pauses, [10, 20, 40, 40, 600, 5]);
    }
}
