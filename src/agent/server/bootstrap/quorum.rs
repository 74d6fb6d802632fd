//! Reports, on a server whose cluster exists, whether enough voters are present to elect a leader.
//!
//! It only reports: data that is lost with a majority of the disks is never given up automatically.
//! [`autopilot`](crate::autopilot) judges, and an operator decides.

use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval};

use super::{Founding, messages};
use crate::agent::server::leader::{peers, servers};
use crate::autopilot::quorum_lost;
use crate::raft::Status;
use crate::types::ClusterId;
use crate::why::Said;

/// How often this is checked: raft does not report that it hears no leader.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long there must be no leader before voters are reported as missing. Chosen: three elections.
/// A leader that died stays in the member list for two more seconds, and a correct reason is
/// required within 10 s; this takes half of that.
const PATIENCE: Duration = Duration::from_secs(3);

impl Founding {
    /// Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(super) async fn watch_quorum(&self, cluster: ClusterId) {
        let mut led_at = Instant::now();
        let mut look = interval(LOOK_EVERY);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            look.tick().await;
            let status = self.rooms.raft.status();
            if status.leader.is_some() {
                led_at = Instant::now();
            }
            self.say(if led_at.elapsed() < PATIENCE {
                messages::formed(cluster)
            } else {
                self.why_leaderless(cluster, &status)
            });
        }
    }

    fn why_leaderless(&self, cluster: ClusterId, status: &Status) -> Said {
        let members = self.rooms.gossip.members();
        match quorum_lost(&peers(status), &servers(&members), &self.deaf()) {
            Some(lost) => messages::quorum_lost(&lost),
            // The leader that added this server was lost before it could send the list of voters.
            None if status.peers.is_empty() => messages::joining(cluster, &members),
            None => messages::leaderless(cluster, PATIENCE),
        }
    }
}
