//! Tells how stale this server's state may be, and signals the loss of contact with the quorum.
//!
//! The age counts from the last contact with a quorum (on a leader), or with a leader that has a
//! quorum (on any other server). A role alone proves nothing: an isolated leader keeps its role.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{RaftMetrics, ServerState};
use tokio::sync::watch;
use tokio::time::sleep;

use super::config::Timers;
use super::handle::Raft;
use super::lease;
use super::network::Inbox;
use super::status::Metrics;
use super::type_config::TypeConfig;

/// The age reported by a server that has had no contact since it started: ten years.
///
/// This exceeds every bound except the default of `dns_config.max_stale`, which stands for "no
/// bound". `Duration::MAX` would overflow in Go clients, which would then see a negative age.
const AGE_UNKNOWN: Duration = Duration::from_hours(87_600);

/// Returns the age of the state, or `None` if there has been no contact since startup. The age is
/// zero while a leader's lease is valid, because no other leader can exist then.
pub(super) fn age(
    metrics: &RaftMetrics<TypeConfig>,
    inbox: &Inbox,
    timers: Timers,
) -> Option<Duration> {
    let acked = lease::since_quorum_ack(metrics).filter(|_| metrics.state == ServerState::Leader);
    match acked {
        Some(ago) if ago < timers.lease() => Some(Duration::ZERO),
        Some(ago) => Some(ago),
        None => inbox.last_quorum_contact().map(|at| at.elapsed()),
    }
}

/// Returns the time until the contact counts as lost, or `None` if it is lost already.
fn time_left(metrics: &Metrics, inbox: &Inbox, timers: Timers) -> Option<Duration> {
    let age = age(&metrics.borrow_watched(), inbox, timers)?;
    let left = timers.contact_timeout().saturating_sub(age);
    (!left.is_zero()).then_some(left)
}

/// Spawns a task that signals on the returned channel for as long as the contact is lost. One
/// timer thus serves any number of waiters. The task ends when all receivers are dropped.
pub(super) fn spawn(metrics: Metrics, inbox: Arc<Inbox>, timers: Timers) -> watch::Receiver<()> {
    let (lost, receiver) = watch::channel(());
    tokio::spawn(async move {
        while !lost.is_closed() {
            let left = time_left(&metrics, &inbox, timers);
            if left.is_none() {
                lost.send_replace(());
            }
            sleep(left.unwrap_or_else(|| timers.heartbeat())).await;
        }
    });
    receiver
}

impl Raft {
    /// Returns how stale the local state may be. If this server has had no contact since it started,
    /// the age is [`AGE_UNKNOWN`]. Cheaper than [`Self::status`].
    ///
    /// The result is `None` until this server has applied the entry that added it. A new server
    /// replays the cluster's whole past before that, while it is in contact with the leader.
    pub fn state_age(&self) -> Option<Duration> {
        let metrics = self.inner.metrics.borrow_watched();
        let members = &metrics.committed_membership_config;
        members.get_node(&metrics.id)?;
        if metrics.last_applied < *members.log_id() {
            return None;
        }
        Some(age(&metrics, &self.inner.inbox, self.inner.timers).unwrap_or(AGE_UNKNOWN))
    }

    /// Returns once this server has had no contact with the quorum for four leases (2 s by
    /// default). Returns at once if that is so already, or if there has been no contact since
    /// startup. An ordinary change of leader is too short to trigger it.
    pub async fn lost_quorum(&self) {
        let inner = &self.inner;
        let mut lost = inner.lost.clone();
        lost.mark_unchanged();
        while time_left(&inner.metrics, &inner.inbox, inner.timers).is_some()
            && lost.changed().await.is_ok()
        {}
    }
}
