//! What an agent does about the notices for its machine, and when.

use std::time::Duration;

/// Services leave DNS this long before the end. A spot instance's two minutes fit in, and a reboot
/// that is announced days ahead costs no capacity until then.
const DRAIN_LEAD: Duration = Duration::from_secs(150);
/// The agent leaves this long before the end, which is what a leave may take. Until then, the
/// machine's programs keep DNS and their sessions.
const LEAVE_LEAD: Duration = Duration::from_secs(15);
/// Locks pass on from this long before the end. Until the leave, `quorate lock` then has 5 s to learn
/// of it, 5 s to stop its program, and 5 s to spare.
const IMMINENT_LEAD: Duration = Duration::from_secs(30);
/// A provider cuts a lead that is implausibly long, so that time moves with each reading. A smaller
/// delay than this is therefore no postponement.
const POSTPONEMENT_MIN: Duration = Duration::from_mins(3);
/// Clouds give times in whole seconds, so two readings of one time differ by up to this much.
const PRECISION: Duration = Duration::from_secs(2);

/// One notice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announced {
    pub what: String,
    pub at: Duration,
    /// Whether the agent's process ends for certain. An agent that has left does not come back by
    /// itself, so it leaves only then.
    pub is_final: bool,
    /// Whether the cloud has named the time. Otherwise `at` is the earliest that is usual.
    pub has_time: bool,
    /// Whether the machine is out of service, rather than about to end.
    pub is_standby: bool,
}

/// How far an agent has to withdraw.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Serve,
    /// Its services are out of DNS, and it does not lead.
    Drain,
    Leave,
}

impl Announced {
    /// Whether these are the machine's last seconds. A machine that outlives its time may run for long.
    pub fn is_imminent(&self, now: Duration) -> bool {
        (self.at.saturating_sub(IMMINENT_LEAD)..self.at).contains(&now)
    }

    pub fn stage(&self, now: Duration) -> Stage {
        match self.at.saturating_sub(now) {
            left if left <= LEAVE_LEAD && self.is_final => Stage::Leave,
            left if left <= DRAIN_LEAD => Stage::Drain,
            _ => Stage::Serve,
        }
    }
}

/// The notices that are in force.
#[derive(Debug, Default)]
pub struct Ending {
    notices: Vec<Announced>,
    /// The notices whose drain an operator has ended.
    dismissed: Vec<String>,
}

impl Ending {
    /// Takes a reading from the time `now`. Only a complete one withdraws the notices that it lacks.
    pub fn observe(&mut self, now: Duration, mut found: Vec<Announced>, is_complete: bool) {
        for new in &mut found {
            let is_same = |old: &&Announced| {
                let near =
                    old.at.saturating_sub(PRECISION)..old.at.saturating_add(POSTPONEMENT_MIN);
                let are_overdue = old.at <= now && new.at <= now;
                old.what == new.what && (!new.has_time || are_overdue || near.contains(&new.at))
            };
            new.at = self
                .notices
                .iter()
                .find(is_same)
                .map_or(new.at, |old| old.at);
        }
        let is_found = |what: &String| found.iter().any(|new| new.what == *what);
        self.dismissed.retain(|what| !is_complete || is_found(what));
        self.notices
            .retain(|old| !is_complete && !is_found(&old.what));
        self.notices.extend(found);
    }

    /// Disregards a notice for as long as the cloud announces it.
    pub fn dismiss(&mut self, notice: &Announced) {
        self.dismissed.push(notice.what.clone());
    }

    /// The notice that asks for the most, and of those a final and then the earliest one.
    pub fn urgent(&self, now: Duration) -> Option<&Announced> {
        let heeded = self
            .notices
            .iter()
            .filter(|notice| !self.dismissed.contains(&notice.what));
        heeded.max_by_key(|notice| {
            (
                notice.stage(now),
                notice.is_final,
                std::cmp::Reverse(notice.at),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notice(what: &str, at: u64, is_final: bool) -> Announced {
        let (what, at) = (what.to_owned(), Duration::from_secs(at));
        Announced {
            what,
            at,
            is_final,
            has_time: true,
            is_standby: false,
        }
    }

    fn ending(notices: Vec<Announced>) -> Ending {
        Ending {
            notices,
            ..Ending::default()
        }
    }

    #[test]
    fn dismissed_notice_counts_again_once_it_is_announced_anew() {
        let reboot = notice("reboot", 0, false);
        let mut ending = Ending::default();
        ending.dismiss(&reboot);
        ending.observe(Duration::ZERO, vec![reboot.clone()], true);
        assert_eq!(stage(&ending, 0), None);
        ending.observe(Duration::ZERO, Vec::new(), true);
        ending.observe(Duration::ZERO, vec![reboot], true);
        assert_eq!(stage(&ending, 0), Some(Stage::Drain));
    }

    #[test]
    fn end_is_imminent_from_before_the_leave_until_its_time() {
        let spot = notice("spot", 120, true);
        let is_imminent = |now| spot.is_imminent(Duration::from_secs(now));
        assert_eq!(
            [89, 90, 119, 120].map(is_imminent),
            [false, true, true, false]
        );
    }

    fn stage(ending: &Ending, now: u64) -> Option<Stage> {
        let now = Duration::from_secs(now);
        ending.urgent(now).map(|it| it.stage(now))
    }

    #[test]
    fn agent_drains_near_the_end_and_leaves_only_if_that_is_final() {
        use Stage::{Drain, Leave, Serve};
        for (is_final, last) in [(true, Leave), (false, Drain)] {
            let ending = ending(vec![
                notice("far", 90_000, true),
                notice("near", 1_000, is_final),
            ]);
            let stages = [849, 850, 984, 985, 2_000].map(|now| stage(&ending, now).unwrap());
            assert_eq!(stages, [Serve, Drain, Drain, last, last]);
        }
    }

    #[test]
    fn time_that_moves_with_each_reading_stays_and_a_real_postponement_counts() {
        let mut ending = Ending::default();
        for now in (0..=105).step_by(5) {
            ending.observe(Duration::ZERO, vec![notice("spot", now + 120, true)], true);
        }
        assert_eq!(stage(&ending, 105), Some(Stage::Leave));
        ending.observe(Duration::ZERO, vec![notice("spot", 900, true)], true);
        assert_eq!(stage(&ending, 105), Some(Stage::Serve));
    }

    #[test]
    fn only_a_complete_reading_withdraws_a_notice() {
        let mut ending = ending(vec![notice("spot", 120, true)]);
        ending.observe(Duration::ZERO, vec![notice("reboot", 9_000, false)], false);
        assert_eq!(stage(&ending, 0), Some(Stage::Drain));
        ending.observe(Duration::ZERO, Vec::new(), true);
        assert_eq!(stage(&ending, 0), None);
    }
}
