//! Keeps the last server of a shrinking cluster from acknowledging writes that would end with it.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_base::types::MemberStatus;
use quorate_config::Config;
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_state::Command;
use tokio::time::{Instant, sleep};

use super::BackupStatus;

/// How long a write waits for a new leader's first backup.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct LastVoter {
    raft: Raft,
    gossip: Gossip,
    backups: Arc<BackupStatus>,
}

impl LastVoter {
    /// `None` if the cluster has no backups, or is meant to have one server.
    pub(crate) fn new(
        config: &Config,
        raft: &Raft,
        gossip: &Gossip,
        backups: &Arc<BackupStatus>,
    ) -> Option<Self> {
        (config.backup.has_store() && config.bootstrap_expect > Some(1)).then(|| Self {
            raft: raft.clone(),
            gossip: gossip.clone(),
            backups: Arc::clone(backups),
        })
    }

    /// Refuses data that no agent would write again, if the other voters have left and the store is out of reach.
    pub(crate) async fn admit(&self, command: &Command) -> Result<(), NodeError> {
        let deadline = Instant::now() + PATIENCE;
        while is_users_data(command) && !self.reaches_store() && self.is_left_alone() {
            if self.backups.has_failed() || Instant::now() >= deadline {
                return Err(NodeError::Failed(
                    "the other servers have left, and the last one cannot store a backup, so this \
                     write would be lost with it. Repair the store, or start more servers"
                        .to_owned(),
                ));
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    fn reaches_store(&self) -> bool {
        self.backups.verified().is_some() && !self.backups.has_failed()
    }

    fn is_left_alone(&self) -> bool {
        let is_going = |status| matches!(status, MemberStatus::Leaving | MemberStatus::Left);
        let status = self.raft.status();
        status.is_leader()
            && status.voters().count() == 1
            && (self.gossip.servers().iter()).any(|server| is_going(server.status))
    }
}

const fn is_users_data(command: &Command) -> bool {
    matches!(
        command,
        Command::KvSet { .. }
            | Command::KvDelete { .. }
            | Command::KvDeleteTree { .. }
            | Command::KvLock { .. }
            | Command::Txn(_)
            | Command::Acl(_)
            | Command::Prepared(_)
    )
}
