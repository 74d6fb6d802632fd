//! Keeps a late write of an agent's catalog sync from undoing a newer one.
//!
//! A write whose outcome is unknown may still be on its way, for example in a paused follower. So the
//! leader gives each agent an *epoch*, a random number, and accepts only writes that carry the agent's
//! latest one. An agent sends one write at a time, and gets a new epoch at its start and after each
//! unknown outcome. From then on, none of its earlier writes can enter the log.
//!
//! An epoch is valid for one term of one leader, so nothing is stored, and no clock is involved.
//! Forgetting an epoch is always safe: its agent's next write is refused, and the agent gets a new one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ecow::EcoString;
use quorate_base::host::lock;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::Instant;

/// A node's name; `None` is this server's own agent.
type Node = Option<EcoString>;

/// The latest epoch of a node, and the term in which it was issued.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Issued {
    term: u64,
    epoch: u64,
}

/// Locked while a write that carries the epoch is handled.
type Latest = Arc<tokio::sync::Mutex<Issued>>;

/// How long a newcomer counts. By then the leader has its report.
const NEW_FOR: Duration = Duration::from_secs(10);

/// The agents that have just begun to sync, and that the catalog lacks. Such an agent has passed a
/// server port, so the leader need not wait for its first report to register it.
#[derive(Debug, Default)]
pub struct Newcomers {
    since: Mutex<BTreeMap<EcoString, Instant>>,
    arrival: Notify,
}

impl Newcomers {
    pub(super) fn note(&self, name: &EcoString) {
        let mut since = lock(&self.since);
        since.retain(|_, at| at.elapsed() < NEW_FOR);
        since.insert(name.clone(), Instant::now());
        self.arrival.notify_one();
    }

    pub fn has(&self, name: &str) -> bool {
        let since = lock(&self.since);
        since.get(name).is_some_and(|at| at.elapsed() < NEW_FOR)
    }

    /// Completes once there is another one.
    pub async fn arrived(&self) {
        self.arrival.notified().await;
    }
}

/// The epochs that this server has issued.
#[derive(Debug, Default)]
pub(super) struct SyncEpochs(Mutex<BTreeMap<Node, Latest>>);

impl SyncEpochs {
    /// Waits for the node's running write, and replaces its epoch. `members` is the cluster's size.
    pub(super) async fn issue(&self, node: Node, term: u64, members: usize) -> u64 {
        let latest = {
            let mut nodes = lock(&self.0);
            // By now, most entries are of nodes that have gone.
            if nodes.len() > 2 * members {
                nodes.retain(|_, latest| Arc::strong_count(latest) > 1);
            }
            Arc::clone(nodes.entry(node).or_default())
        };
        let epoch = rand::random();
        *latest.lock().await = Issued { term, epoch };
        epoch
    }

    /// Admits a write if it has the node's latest epoch. Hold the result until the write has ended.
    pub(super) async fn admit(
        &self,
        node: Node,
        term: u64,
        epoch: u64,
    ) -> Option<OwnedMutexGuard<Issued>> {
        let latest = Arc::clone(lock(&self.0).get(&node)?);
        let latest = latest.lock_owned().await;
        (*latest == Issued { term, epoch }).then_some(latest)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::poll;

    use super::*;

    #[tokio::test]
    async fn only_the_latest_epoch_of_the_node_in_this_term_is_admitted() {
        let (epochs, node) = (SyncEpochs::default(), |name: &str| Some(name.into()));
        let earlier = epochs.issue(node("a"), 1, 3).await;
        let latest = epochs.issue(node("a"), 1, 3).await;
        epochs.issue(node("b"), 1, 3).await;
        for (name, term, epoch, is_admitted) in [
            ("a", 1, latest, true),
            ("a", 1, earlier, false),
            // Another leader may have taken newer writes in term 2.
            ("a", 3, latest, false),
            ("b", 1, latest, false),
            ("c", 1, latest, false),
        ] {
            let admitted = epochs.admit(node(name), term, epoch).await;
            assert_eq!(admitted.is_some(), is_admitted, "{name} in term {term}");
        }
    }

    #[tokio::test]
    async fn new_epoch_waits_for_a_running_write_even_if_idle_nodes_are_forgotten() {
        let epochs = SyncEpochs::default();
        let epoch = epochs.issue(None, 1, 1).await;
        let running = epochs.admit(None, 1, epoch).await.unwrap();
        for number in 0..100 {
            epochs.issue(Some(number.to_string().into()), 1, 1).await;
        }
        assert!(lock(&epochs.0).len() <= 3);
        let mut issuing = pin!(epochs.issue(None, 1, 1));
        assert!(poll!(&mut issuing).is_pending());
        drop(running);
        assert!(poll!(&mut issuing).is_ready());
    }
}
