//! Decides which cluster's raft messages this server accepts.

use std::sync::Arc;

use quorate_autojoin::bootstrap::{self, Admission, LedgerState, SenderCluster};
use quorate_base::types::{ClusterId, Reason, chain};
use quorate_cluster::membership::conflicts;
use tokio::sync::MutexGuard;

use super::{BootstrapDriver, LedgerStore};

/// Why this server refuses a raft message.
#[derive(Debug, thiserror::Error)]
pub enum AdmitError {
    #[error("{0}")]
    Malformed(String),
    #[error("a recovery holds this server; run `quorate operator raft recover` there")]
    Held,
    #[error("not all join sources have been tried yet")]
    SourcesUntried,
    /// More than one cluster was found.
    #[error("{reason}: {line}")]
    Ambiguous { reason: Reason, line: String },
    #[error("no member of cluster {0} is known here")]
    UnknownCluster(ClusterId),
    /// The ledger cannot be written.
    #[error("{0}")]
    Ledger(String),
    /// The ledger rules out the sender's cluster.
    #[error("{0}")]
    Shut(String),
}

impl BootstrapDriver {
    /// Checks whether to accept a raft message. The error explains a rejection.
    ///
    /// A malformed message changes nothing. Neither does a message addressed to a different raft
    /// id, such as a server that previously had this address.
    ///
    /// If this server has no cluster yet, it accepts the message only if it knows a member of the
    /// sender's cluster. A legitimate leader passes this check. The leader found this server
    /// through gossip, so gossip has also told this server about the leader's cluster.
    pub async fn admit(
        self: &Arc<Self>,
        sender: SenderCluster,
        message: &[u8],
    ) -> Result<(), AdmitError> {
        // A message that tells nothing new must not wait for a write of the ledger.
        let is_known = |own: SenderCluster| {
            own.cluster == sender.cluster && (own.has_committed || !sender.has_committed)
        };
        if self.published.sender.borrow().is_some_and(is_known) {
            return Ok(());
        }
        self.deps
            .raft
            .inspect(message)
            .map_err(|error| AdmitError::Malformed(error.to_string()))?;
        let ledger_store = Arc::clone(&self.ledger_store).lock_owned().await;
        if self.is_held() {
            return Err(AdmitError::Held);
        }
        let has_no_cluster = *ledger_store.ledger().seat() == LedgerState::Blank;
        if has_no_cluster {
            self.obstacle().map_or(Ok(()), Err)?;
            let cluster = sender.cluster;
            let known = self.view(&ledger_store).clusters();
            if !known.contains_key(&cluster) {
                return Err(AdmitError::UnknownCluster(cluster));
            }
        }
        let own = self.settings.server.raft_id;
        match bootstrap::admit(ledger_store.ledger(), own, self.raft_state(), sender) {
            Admission::Open => Ok(()),
            Admission::Adopt(next) => self
                .write_for_peer(ledger_store, next)
                .await
                .map_err(|error| AdmitError::Ledger(chain(&error))),
            Admission::Shut(why) => Err(AdmitError::Shut(why.to_string())),
        }
    }

    /// Whether a recovery keeps this member out of raft.
    pub fn is_held(&self) -> bool {
        let is_member = self.published.ledger.borrow().cluster().is_some();
        is_member && self.published.sender.borrow().is_none()
    }

    pub async fn lock_ledger(&self) -> MutexGuard<'_, LedgerStore> {
        self.ledger_store.lock().await
    }

    /// Returns the reason why this server must not join a cluster yet, if there is one. Either some
    /// `retry_join` entries have not been tried, or more than one cluster was found.
    fn obstacle(&self) -> Option<AdmitError> {
        if !*self.sources_tried.borrow() {
            return Some(AdmitError::SourcesUntried);
        }
        conflicts::ambiguity(&self.deps.gossip).map(|conflict| AdmitError::Ambiguous {
            reason: conflict.reason,
            line: conflict.line,
        })
    }
}
