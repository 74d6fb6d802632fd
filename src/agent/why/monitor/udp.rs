//! Warns if no UDP datagrams arrive from other members, for example because of a wrong
//! `advertise_addr`. The other members do not notice the problem: this agent can still connect to
//! them, so it appears alive.

use std::time::Duration;

use super::every;
use crate::agent::common::warnings::Warnings;
use crate::gossip::{Counters, Gossip};
use crate::why::{Warning, WarningCode};

/// Interval at which the agent checks whether UDP packets still arrive. Gossip pings a member every
/// second, so each interval should see replies.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The agent warns once this many consecutive checks find that no UDP packet has arrived. Several
/// checks are required so that brief packet loss causes no warning.
const WARN_AFTER_CHECKS: u32 = 4;

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn run(gossip: &Gossip, warnings: &Warnings) {
    let mut tick = every(POLL_INTERVAL);
    let (mut before, mut failed_checks) = (Counters::default(), 0_u32);
    loop {
        tick.tick().await;
        let now = gossip.counters();
        failed_checks = if received_nothing(&before, &now) {
            failed_checks.saturating_add(1)
        } else {
            0
        };
        let warning = (failed_checks >= WARN_AFTER_CHECKS).then(|| {
            let own = gossip.own();
            let (name, addr) = (&own.name, own.gossip_addr);
            Warning::new(
                format!("no UDP packets received from other members at {addr}"),
                format!(
                    "Allow UDP to and from port {} of {name} in every firewall on the way, or \
                     correct its `advertise_addr`.",
                    addr.port()
                ),
            )
        });
        warnings.set(WarningCode::UdpBlocked, warning);
        before = now;
    }
}

/// Whether this agent sent datagrams to live members and received none.
fn received_nothing(before: &Counters, now: &Counters) -> bool {
    let gone = now.failed.saturating_add(now.left);
    let has_peers = now.members.saturating_sub(gone) > 1;
    has_peers
        && now.datagrams_sent > before.datagrams_sent
        && now.datagrams_received == before.datagrams_received
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_is_deaf_if_it_speaks_to_living_members_and_hears_nothing() {
        let before = Counters {
            members: 3,
            failed: 1,
            datagrams_sent: 10,
            datagrams_received: 5,
            ..Counters::default()
        };
        let now = |sent, received, failed| Counters {
            datagrams_sent: sent,
            datagrams_received: received,
            failed,
            ..before
        };
        assert!(received_nothing(&before, &now(20, 5, 1)));
        assert!(!received_nothing(&before, &now(20, 6, 1)));
        assert!(
            !received_nothing(&before, &now(10, 5, 1)),
            "it said nothing itself"
        );
        assert!(
            !received_nothing(&before, &now(20, 5, 2)),
            "nobody is there"
        );
    }
}
