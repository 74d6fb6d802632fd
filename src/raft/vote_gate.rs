//! Lets the agent decide whether a server that has been without a leader may vote (ADR 89).
//!
//! Such a server may belong to a cluster that was recovered elsewhere meanwhile. A server that has
//! heard from a quorum lately never waits here, so an ordinary failover takes no longer.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::handle::Raft;

/// For this long after its last contact with a quorum, a server votes without a check.
const ORDINARY_FAILOVER: Duration = Duration::from_secs(10);
/// For this long after a check, a server votes without another. That covers a few elections.
const CHECK_TTL: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Permission {
    /// Nobody checks this server's votes.
    Always,
    AwaitsFirstCheck,
    Until(Instant),
    Withheld,
}

/// Stands between raft's elections and the task that checks them. Clones share the gate.
#[derive(Debug, Clone)]
pub struct VoteGate {
    permission: watch::Sender<Permission>,
    wanted: Arc<Notify>,
}

impl VoteGate {
    pub(super) fn new(awaits_first_check: bool) -> Self {
        let permission = if awaits_first_check {
            Permission::AwaitsFirstCheck
        } else {
            Permission::Always
        };
        Self {
            permission: watch::Sender::new(permission),
            wanted: Arc::default(),
        }
    }

    /// Lets this server take part in the elections of the next seconds.
    pub fn allow(&self) {
        let until = Instant::now() + CHECK_TTL;
        self.permission.send_replace(Permission::Until(until));
    }

    /// Keeps this server out of elections until the next call of [`Self::allow`].
    pub fn withhold(&self) {
        self.permission.send_replace(Permission::Withheld);
    }

    /// Returns once a vote waits for a check.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Whether this server may ask for votes. Each other voter makes its own check.
    pub(super) async fn may_stand(&self, last_quorum_contact: Option<Instant>) -> bool {
        is_recent(last_quorum_contact)
            || self
                .decided(|now| now != Permission::AwaitsFirstCheck)
                .await
    }

    /// Whether this server may vote for another. Waits for a check if the last one is outdated.
    pub(super) async fn may_vote(&self, last_quorum_contact: Option<Instant>) -> bool {
        if is_recent(last_quorum_contact) {
            return true;
        }
        let asked_at = Instant::now();
        let is_current = move |permission| match permission {
            Permission::Always | Permission::Withheld => true,
            Permission::AwaitsFirstCheck => false,
            Permission::Until(until) => until > asked_at,
        };
        if !is_current(*self.permission.borrow()) {
            self.wanted.notify_one();
        }
        self.decided(is_current).await
    }

    async fn decided(&self, is_decided: impl Fn(Permission) -> bool) -> bool {
        let mut permission = self.permission.subscribe();
        let decided = permission.wait_for(|now| is_decided(*now)).await;
        decided.is_ok_and(|now| *now != Permission::Withheld)
    }
}

fn is_recent(contact: Option<Instant>) -> bool {
    contact.is_some_and(|at| at.elapsed() < ORDINARY_FAILOVER)
}

impl Raft {
    pub fn vote_gate(&self) -> &VoteGate {
        &self.inner.inbox.vote_gate
    }

    /// Whether this server has heard from a quorum so lately that its votes need no check.
    pub fn votes_unchecked(&self) -> bool {
        is_recent(self.inner.inbox.last_quorum_contact())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ordinary_failover_neither_waits_nor_is_blocked() {
        let gate = VoteGate::new(true);
        gate.withhold();
        let contact = Some(Instant::now());
        advance(ORDINARY_FAILOVER / 2).await;
        assert_eq!(gate.may_vote(contact).now_or_never(), Some(true));
        assert_eq!(gate.may_stand(contact).now_or_never(), Some(true));

        advance(ORDINARY_FAILOVER).await;
        assert_eq!(gate.may_vote(contact).now_or_never(), Some(false));
        assert_eq!(gate.may_stand(contact).now_or_never(), Some(false));
    }

    #[tokio::test(start_paused = true)]
    async fn vote_waits_for_a_check_after_a_start_and_once_the_last_check_is_outdated() {
        let gate = VoteGate::new(true);
        assert_eq!(gate.may_stand(None).now_or_never(), None);
        gate.allow();
        assert_eq!(gate.may_vote(None).now_or_never(), Some(true));
        assert_eq!(gate.wanted().now_or_never(), None);

        advance(CHECK_TTL).await;
        assert_eq!(gate.may_stand(None).now_or_never(), Some(true));
        assert_eq!(gate.may_vote(None).now_or_never(), None);
        assert_eq!(gate.wanted().now_or_never(), Some(()));
    }
}
