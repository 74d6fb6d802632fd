//! Failure detection among fifty agents. The ordinary tests run a few seeds;
//! `detection_and_healing_limits_hold_for_many_seeds` runs many and prints the figures of the
//! gossip page.

use std::ops::RangeInclusive;

use super::*;

const CROWD: u16 = 50;

type Seeds = RangeInclusive<u64>;

/// One measurement per seed, in ascending order.
struct Figures(Vec<Duration>);

impl Figures {
    fn of(seeds: Seeds, measure: impl Fn(u64) -> Duration) -> Self {
        let mut all: Vec<Duration> = seeds.map(measure).collect();
        all.sort();
        Self(all)
    }

    fn all_below(&self, what: &str, limit: Duration) {
        let (half, most) = (self.0[self.0.len() / 2], self.0[self.0.len() - 1]);
        let seeds = self.0.len();
        println!("{what}: median {half:.1?}, most {most:.1?}, {seeds} seeds");
        assert!(most < limit, "{what}: {most:?}, and may be {limit:?}");
    }
}

fn nobody() -> BTreeSet<u16> {
    BTreeSet::new()
}

/// How long it takes until all agents detect one member's failure.
fn find(seeds: Seeds, how: Life) -> Figures {
    Figures::of(seeds, |seed| {
        let mut crowd = Crowd::of(CROWD, seed);
        let victim = crowd.rng.random_range(1..=CROWD);
        crowd.end(victim, how);
        let seen = |crowd: &Crowd| crowd.all_see(victim, MemberStatus::Failed);
        let found = crowd.until(Duration::from_mins(1), seen);
        assert_eq!(crowd.failed_but(&[victim]), nobody(), "seed {seed}");
        found.unwrap_or(Duration::MAX)
    })
}

/// How many live members any agent declared failed under packet loss.
fn false_failures(seed: u64, loss_percent: u32, time: Duration) -> usize {
    let mut crowd = Crowd::of(CROWD, seed);
    crowd.loss_percent = loss_percent;
    crowd.pass(time);
    crowd.failed_but(&[]).len()
}

/// How long after an even partition ends until all agents see each other again.
fn heal(seeds: Seeds, cut_for: Duration) -> Figures {
    Figures::of(seeds, |seed| {
        let mut crowd = Crowd::of(CROWD, seed);
        crowd.cut_after = Some(CROWD / 2);
        crowd.pass(cut_for);
        assert!(!crowd.all_see_all(), "seed {seed}: nobody noticed the cut");
        crowd.cut_after = None;
        let healed = crowd.until(Duration::from_mins(1), Crowd::all_see_all);
        healed.unwrap_or(Duration::MAX)
    })
}

/// How long until all agents see a member as left. No agent may see it as failed.
fn leave(seeds: Seeds, loss_percent: u32) -> Figures {
    Figures::of(seeds, |seed| {
        let mut crowd = Crowd::of(CROWD, seed);
        crowd.loss_percent = loss_percent;
        let leaver = crowd.rng.random_range(1..=CROWD);
        let begin = crowd.now;
        crowd.leave(leaver);
        let seen = |crowd: &Crowd| crowd.all_see(leaver, MemberStatus::Left);
        let told = crowd.until(Duration::from_mins(1), seen);
        assert!(told.is_some(), "seed {seed}: not seen by all");
        let took = crowd.now - begin;
        crowd.pass(Duration::from_secs(5));
        assert_eq!(crowd.failed_but(&[]), nobody(), "seed {seed}");
        took
    })
}

/// Paused processes are not seen as failed, and do not declare others failed.
fn survive_a_pause(seeds: Seeds, standing: u16, time: Duration) {
    for seed in seeds {
        let mut crowd = Crowd::of(CROWD, seed);
        let first = crowd.rng.random_range(1..=CROWD - standing);
        for n in first..first + standing {
            crowd.end(n, Life::Paused);
        }
        crowd.pass(time);
        for n in first..first + standing {
            crowd.resume(n);
        }
        crowd.pass(Duration::from_secs(6));
        assert_eq!(crowd.failed_but(&[]), nobody(), "seed {seed}");
        assert!(crowd.all_see_all(), "seed {seed}");
    }
}

/// How long an agent takes to see that the other one's host is down, with or without being
/// overloaded for the ten seconds before.
fn verdict_alone(seed: u64, was_late: bool) -> Duration {
    let mut crowd = Crowd::of(2, seed);
    for _second in 0..10 {
        if was_late {
            crowd.end(1, Life::Paused);
        }
        crowd.pass(Duration::from_millis(900));
        if was_late {
            crowd.resume(1);
        }
        crowd.pass(Duration::from_millis(100));
    }
    crowd.end(2, Life::HostDown);
    let is_judged = |crowd: &Crowd| crowd.all_see(2, MemberStatus::Failed);
    crowd.until(Duration::from_mins(1), is_judged).unwrap()
}

#[test]
fn agent_learns_of_joins_that_overlapped_with_its_own() {
    // Without the second exchange of a new agent, one member is missing for this seed.
    assert!(Crowd::of(CROWD, 15).all_see_all());
}

#[test]
fn killed_process_is_detected_within_4_s() {
    find(1..=3, Life::Killed).all_below("process killed", Duration::from_secs(4));
}

#[test]
fn dead_host_is_detected_within_5_s() {
    // With random probes alone, these three seeds exceed the limit.
    for seed in [19, 23, 29] {
        find(seed..=seed, Life::HostDown).all_below("host gone", Duration::from_secs(5));
    }
}

#[test]
fn ten_percent_loss_causes_no_false_failure() {
    assert_eq!(false_failures(1, 10, Duration::from_secs(20)), 0);
}

#[test]
fn quarter_loss_causes_at_most_one_false_failure() {
    assert!(false_failures(1, 25, Duration::from_secs(20)) <= 1);
}

#[test]
fn partition_heals_within_10_s() {
    heal(1..=1, Duration::from_secs(20)).all_below("cut", Duration::from_secs(10));
}

#[test]
fn leave_is_not_failure_under_packet_loss() {
    leave(1..=2, 25).all_below("leave", Duration::from_secs(5));
}

#[test]
fn short_pause_causes_no_failure() {
    survive_a_pause(1..=2, 1, Duration::from_secs(5));
    survive_a_pause(3..=3, 5, Duration::from_secs(5));
}

#[test]
fn paused_agent_probes_again_before_verdict() {
    for seed in 1..=5 {
        let mut crowd = Crowd::of(2, seed);
        crowd.end(2, Life::HostDown);
        let suspects = |crowd: &Crowd| crowd.agents[&1].machine.detector.has_suspicions();
        crowd.until(Duration::from_secs(5), suspects).unwrap();
        crowd.pass(Duration::from_millis(500));
        crowd.end(1, Life::Paused);
        crowd.end(2, Life::Runs);
        crowd.pass(Duration::from_secs(4));
        crowd.resume(1);
        crowd.pass(Duration::from_secs(6));
        assert_eq!(crowd.failed_but(&[]), nobody(), "seed {seed}");
    }
}

#[test]
fn slow_agent_extends_suspicion() {
    for seed in 1..=5 {
        let [steady, late] = [false, true].map(|was_late| verdict_alone(seed, was_late));
        println!("seed {seed}: steady {steady:.1?}, late {late:.1?}");
        assert!(late > steady * 3 / 2, "seed {seed}: {steady:?} {late:?}");
    }
}

#[test]
fn hung_process_is_failed_within_8_s() {
    find(1..=1, Life::Paused).all_below("standing still", Duration::from_secs(8));
}

#[test]
#[ignore = "takes minutes: just crowd"]
fn detection_and_healing_limits_hold_for_many_seeds() {
    let second = Duration::from_secs(1);
    find(1..=40, Life::Killed).all_below("process killed, seen by all", 5 * second);
    find(1..=40, Life::HostDown).all_below("host gone, seen by all", 5 * second);
    find(1..=5, Life::Paused).all_below("standing still, seen by all", 8 * second);
    heal(1..=5, 90 * second).all_below("cut of 90 s through the middle, healed", 10 * second);
    for loss in [0, 10, 25] {
        leave(1..=10, loss).all_below(&format!("leave at {loss} % loss"), 5 * second);
    }
    for (loss, may_be) in [(10, 0), (25, 1)] {
        let counts: Vec<usize> = (1..=5)
            .map(|seed| false_failures(seed, loss, 60 * second))
            .collect();
        println!("false failures in a minute at {loss} % loss: {counts:?}");
        assert!(counts.iter().all(|count| *count <= may_be));
    }
    survive_a_pause(1..=10, 1, 5 * second);
    survive_a_pause(11..=15, 10, 5 * second);
    println!("standing still for 5 s, one of fifty and ten of fifty: nobody failed, 15 seeds");
}
