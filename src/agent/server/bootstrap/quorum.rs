//! Reports, on a server whose cluster exists, whether enough voters are present to elect a leader.
//!
//! This module only reports: data that is lost with a majority of the disks is never given up
//! automatically. [`autopilot`](crate::autopilot) judges, and an operator decides.

use std::time::Duration;

use tokio::time::timeout;

use super::{Founding, messages};
use crate::agent::common::raft_view::until;
use crate::agent::server::leader::{peers, servers};
use crate::autopilot::quorum_lost;
use crate::raft::Status;
use crate::types::ClusterId;
use crate::why::Said;

/// How often the voters are checked while there is no leader.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long there must be no leader before voters are reported as missing. Chosen: three elections.
/// A leader that died stays in the member list for two more seconds. Together that is 5 s, half of
/// the 10 s within which the correct reason must be reported.
const PATIENCE: Duration = Duration::from_secs(3);

impl Founding {
    /// Runs until raft ends.
    pub(super) async fn watch_quorum(&self, cluster: ClusterId) {
        let mut view = self.rooms.raft_view.clone();
        while until(&mut view, |view| view.leader.is_none()).await {
            let mut pause = PATIENCE;
            loop {
                match timeout(pause, until(&mut view, |view| view.leader.is_some())).await {
                    Ok(true) => break,
                    Ok(false) => return,
                    Err(_elapsed) => {
                        self.say(self.why_leaderless(cluster, &self.rooms.raft.status()));
                    }
                }
                pause = LOOK_EVERY;
            }
            self.say(messages::formed(cluster));
        }
    }

    fn why_leaderless(&self, cluster: ClusterId, status: &Status) -> Said {
        let members = self.rooms.gossip.members();
        let silent = self.rooms.peers.table(|table, now| table.silent(now));
        match quorum_lost(&peers(status), &servers(&members), &silent) {
            Some(lost) => messages::quorum_lost(&lost),
            // The leader that added this server was lost before it could send the list of voters.
            None if status.peers.is_empty() => messages::joining(cluster, &members),
            None => messages::leaderless(cluster, PATIENCE),
        }
    }
}
