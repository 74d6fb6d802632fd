//! Reports whether enough voters are available to elect a leader. Reporting starts once the server
//! belongs to a cluster.
//!
//! [`autopilot`](quorate_autojoin::autopilot) detects a lost quorum, and this module only reports it. Recovery
//! can lose data, so it is always left to an operator.

use std::time::Duration;

use quorate_autojoin::autopilot::quorum_lost;
use quorate_autojoin::why::Readiness;
use quorate_base::types::ClusterId;
use quorate_cluster::voters::{peers, servers};
use quorate_raft::Status;
use quorate_raft::view::until;
use tokio::time::timeout;

use super::{BootstrapDriver, messages};

/// How often the voters are checked while there is no leader.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for a new leader before reporting voters as missing. This is enough for three
/// elections.
///
/// Gossip takes about 5 s to detect a dead leader, so the first report may not list that leader
/// yet. An operator still gets the full explanation within the target of 10 s.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

impl BootstrapDriver {
    /// Whenever the cluster has no leader, publishes a status message that explains why. Runs until
    /// raft shuts down.
    pub(super) async fn watch_quorum(&self, cluster: ClusterId) {
        let mut view = self.deps.raft.view();
        while until(&mut view, |view| view.leader.is_none()).await {
            let mut pause = GRACE_PERIOD;
            loop {
                match timeout(pause, until(&mut view, |view| view.leader.is_some())).await {
                    Ok(true) => break,
                    Ok(false) => return,
                    Err(_elapsed) => {
                        self.publish_status(self.why_leaderless(cluster, &self.deps.raft.status()));
                    }
                }
                pause = POLL_INTERVAL;
            }
            self.publish_status(messages::formed(cluster));
        }
    }

    fn why_leaderless(&self, cluster: ClusterId, status: &Status) -> Readiness {
        let members = self.deps.gossip.servers();
        let silent = self.deps.peers.table(|table, now| table.silent(now));
        match quorum_lost(&peers(status), &servers(&members), &silent) {
            Some(lost) => messages::quorum_lost(&lost),
            // This server has no raft configuration yet. A leader started to add this server, but
            // was lost before sending the configuration.
            None if status.peers.is_empty() => messages::joining(cluster, &members),
            None => messages::leaderless(cluster, GRACE_PERIOD),
        }
    }
}
