//! How long an agent leaves a provider alone after a call (ADR 43).
//!
//! All agents share the API's quota with other programs, and many events ask for a call: a backoff
//! ends, the leader is lost, a client enrols. The pause holds whatever the event is.

use std::time::Duration;

use super::Window;

/// A provider's own interval is meant for this many agents. With twice as many, it doubles.
const AGENTS_PER_INTERVAL: usize = 3;

/// A client's pause once a call was throttled. It cannot know how many others have started with it, and
/// 2,000 that return within this window stay below the 1,200 calls a minute of EC2.
const THROTTLED_ONCE: Window = Window {
    from: Duration::from_secs(5),
    to: Duration::from_secs(125),
};
/// The same after a further one, for 5,000 clients.
const THROTTLED_AGAIN: Window = Window {
    from: Duration::from_mins(4),
    to: Duration::from_mins(8),
};

/// How often failures double the pause of a duty.
const DOUBLINGS_MAX: u32 = 3;

/// Who wants to call a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asker {
    /// A client that looks for its cluster, and knows so many live members.
    Client { members: usize },
    /// A server that does so. Servers go first, so they divide the quota only among themselves.
    Server { servers: usize },
    /// A server that asks on behalf of others, as for an enrolment. Any number of them may be waiting.
    Duty,
}

/// What a call has shown.
#[derive(Debug, Clone, Copy, Default)]
pub struct Call {
    /// The provider's least interval between two calls.
    pub interval: Duration,
    /// The pause that the API has asked for.
    pub retry_after: Duration,
    /// The pause of a duty, which follows the size of the answer.
    pub duty_pause: Duration,
    pub took: Duration,
    pub has_failed: bool,
    /// Whether the API throttled a request, even if a retry succeeded.
    pub was_throttled: bool,
    /// A random number from 0 to 1, which keeps throttled clients from returning together.
    pub jitter: f64,
}

/// What the calls so far mean for the next one.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pace {
    last: Call,
    failures_in_a_row: u32,
    throttled: usize,
}

impl Pace {
    pub const fn note(&mut self, call: Call) {
        self.last = call;
        self.failures_in_a_row = if call.has_failed {
            self.failures_in_a_row.saturating_add(1)
        } else {
            0
        };
        if call.was_throttled {
            self.throttled = self.throttled.saturating_add(1);
        }
    }

    /// A client that has found its cluster knows the size of the fleet, which is the better guide.
    pub const fn forget_throttling(&mut self) {
        self.throttled = 0;
    }

    /// The least time from the end of the last call to the next one.
    pub fn pause(&self, asker: Asker) -> Duration {
        let shared_by = |agents: usize| {
            let times = u32::try_from(agents.div_ceil(AGENTS_PER_INTERVAL)).unwrap_or(u32::MAX);
            self.last.interval.saturating_mul(times)
        };
        let own = match asker {
            Asker::Client { members } => shared_by(members).max(self.after_throttling()),
            Asker::Server { servers } => shared_by(servers),
            Asker::Duty => {
                let factor = 2_u32.pow(self.failures_in_a_row.min(DOUBLINGS_MAX));
                // Some providers need a request for each machine, which shows only in the time.
                let by_time = self.last.took.saturating_mul(2);
                self.last.duty_pause.saturating_mul(factor).max(by_time)
            }
        };
        own.max(self.last.interval).max(self.last.retry_after)
    }

    fn after_throttling(&self) -> Duration {
        let Window { from, to } = match self.throttled {
            0 => return Duration::ZERO,
            1 => THROTTLED_ONCE,
            _ => THROTTLED_AGAIN,
        };
        from.saturating_add(to.saturating_sub(from).mul_f64(self.last.jitter))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: Asker = Asker::Client { members: 1 };
    const SERVER: Asker = Asker::Server { servers: 1 };

    /// The pause in seconds after each of `count` equal calls.
    fn pauses(call: Call, asker: Asker, count: usize) -> Vec<u64> {
        let mut pace = Pace::default();
        let after_next = |_| {
            pace.note(call);
            pace.pause(asker).as_secs()
        };
        (0..count).map(after_next).collect()
    }

    #[test]
    fn providers_interval_grows_with_the_agents_that_share_it() {
        let call = Call {
            interval: Duration::from_mins(1),
            ..Call::default()
        };
        for (agents, seconds) in [(0, 60), (3, 60), (4, 120), (20, 420)] {
            assert_eq!(
                pauses(call, Asker::Client { members: agents }, 1),
                [seconds]
            );
            assert_eq!(
                pauses(call, Asker::Server { servers: agents }, 1),
                [seconds]
            );
        }
        assert_eq!(pauses(call, Asker::Duty, 1), [60]);
    }

    #[test]
    fn pause_that_the_api_asks_for_holds_for_everybody() {
        let call = Call {
            retry_after: Duration::from_mins(20),
            ..Call::default()
        };
        for asker in [CLIENT, SERVER, Asker::Duty] {
            assert_eq!(pauses(call, asker, 1), [1_200]);
        }
    }

    #[test]
    fn throttling_slows_only_a_client_and_only_until_it_has_found_its_cluster() {
        let call = Call {
            was_throttled: true,
            jitter: 1.0,
            ..Call::default()
        };
        assert_eq!(pauses(call, CLIENT, 3), [125, 480, 480]);
        let shortest = Call {
            jitter: 0.0,
            ..call
        };
        assert_eq!(pauses(shortest, CLIENT, 3), [5, 240, 240]);
        assert_eq!(pauses(call, SERVER, 4), [0; 4]);
        let mut pace = Pace::default();
        pace.note(call);
        pace.forget_throttling();
        assert_eq!(pace.pause(CLIENT), Duration::ZERO);
    }

    #[test]
    fn duty_backs_off_while_calls_fail_or_are_slow() {
        let quick = Call {
            duty_pause: Duration::from_secs(5),
            ..Call::default()
        };
        let failed = Call {
            has_failed: true,
            ..quick
        };
        let slow = Call {
            took: Duration::from_secs(7),
            ..quick
        };
        assert_eq!(pauses(failed, Asker::Duty, 4), [10, 20, 40, 40]);
        assert_eq!(pauses(failed, SERVER, 2), [0, 0]);
        assert_eq!(pauses(slow, Asker::Duty, 1), [14]);
        let mut pace = Pace::default();
        pace.note(failed);
        pace.note(quick);
        assert_eq!(pace.pause(Asker::Duty), quick.duty_pause);
    }
}
