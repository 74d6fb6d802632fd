//! Expires sessions that are not renewed.
//!
//! A session expires if it is not renewed for twice its TTL, as Consul's clients expect. The
//! deadlines exist only in the leader's memory. A new leader therefore restarts every timer, so
//! that no session expires early.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::host::lock;
use quorate_base::log::{info, warn};
use quorate_base::types::{Session, SessionId};
use quorate_raft::view::{RaftView, until};
use quorate_raft::{Raft, WriteError};
use quorate_state::{Command, Query, SessionsOf};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until};

/// A session expires if it is not renewed within its TTL times this factor.
const TTL_MULTIPLIER: u32 = 2;

/// If an expired session cannot be deleted, the leader retries after this delay. This is also the
/// minimum interval between scans for sessions that lack an expiry timer.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How many expired sessions are ended at the same time, so that their entries share round trips
/// and disk writes. Each entry has only a few bytes.
const ENDING_MAX: usize = 512;

/// The expiry deadline of each session that has a TTL.
#[derive(Debug, Default)]
pub struct SessionTimers {
    deadlines: Mutex<Deadlines>,
    /// Wakes the expiry task when a deadline is set. The new deadline may be earlier than the one
    /// that the task is sleeping for.
    changed: Notify,
}

#[derive(Debug, Default)]
struct Deadlines {
    by_session: HashMap<SessionId, Instant>,
    in_order: BTreeSet<(Instant, SessionId)>,
}

impl Deadlines {
    fn set(&mut self, id: SessionId, end: Instant) {
        self.remove(id);
        self.by_session.insert(id, end);
        self.in_order.insert((end, id));
    }

    fn remove(&mut self, id: SessionId) {
        if let Some(old) = self.by_session.remove(&id) {
            self.in_order.remove(&(old, id));
        }
    }
}

impl SessionTimers {
    /// Restarts the expiry timer of a session that was created or renewed.
    pub fn renew(&self, session: &Session) {
        if let Some(ttl) = session.ttl {
            let end = Instant::now() + ttl * TTL_MULTIPLIER;
            lock(&self.deadlines).set(session.id, end);
            self.changed.notify_one();
        }
    }

    /// Returns the ids of up to [`ENDING_MAX`] expired sessions. If no session has expired, returns
    /// `Err` with the next deadline, or `Err(None)` if no timer is running.
    fn next(&self) -> Result<Vec<SessionId>, Option<Instant>> {
        let deadlines = lock(&self.deadlines);
        let now = Instant::now();
        let due = deadlines.in_order.iter().take_while(|(end, _)| *end <= now);
        let ids: Vec<_> = due.take(ENDING_MAX).map(|(_, id)| *id).collect();
        if ids.is_empty() {
            return Err(deadlines.in_order.first().map(|(end, _)| *end));
        }
        Ok(ids)
    }

    fn forget(&self, id: SessionId) {
        lock(&self.deadlines).remove(id);
    }
}

/// Expires sessions whenever this server is the leader.
pub async fn run(raft: Raft, mut view: watch::Receiver<RaftView>, timers: Arc<SessionTimers>) {
    while until(&mut view, |view| view.is_leader).await {
        *lock(&timers.deadlines) = Deadlines::default();
        tokio::select! {
            () = adopt(&raft, &timers) => {}
            () = lead(&raft, &timers) => {}
            _ended_or_deposed = until(&mut view, |view| !view.is_leader) => {}
        }
    }
}

/// Starts an expiry timer for each session that has none. Such sessions come from a previous leader
/// or from a restored snapshot.
///
/// One scan is not enough, because a previous leader's log entries may still be applied after the
/// election.
#[expect(clippy::infinite_loop, reason = "it is dropped when leadership ends")]
async fn adopt(raft: &Raft, timers: &SessionTimers) {
    let watch = raft.watch([Query::Sessions(SessionsOf::All)]);
    loop {
        for session in sessions(raft, &SessionsOf::All) {
            if !lock(&timers.deadlines).by_session.contains_key(&session.id) {
                timers.renew(&session);
            }
        }
        sleep(RETRY_DELAY).await;
        watch.changed().await;
    }
}

async fn lead(raft: &Raft, timers: &SessionTimers) {
    loop {
        match timers.next() {
            Ok(ids) => {
                let ended = join_all(ids.into_iter().map(|id| end(raft, timers, id))).await;
                if let Some(error) = ended.into_iter().find_map(Result::err) {
                    warn!(target: "agent.server", %error, "cannot end expired sessions, will retry");
                    sleep(RETRY_DELAY).await;
                }
            }
            Err(Some(at)) => tokio::select! {
                () = sleep_until(at) => {}
                () = timers.changed.notified() => {}
            },
            Err(None) => timers.changed.notified().await,
        }
    }
}

async fn end(raft: &Raft, timers: &SessionTimers, id: SessionId) -> Result<(), WriteError> {
    if let Some(session) = sessions(raft, &SessionsOf::Id(id)).pop() {
        raft.write(Command::EndSession(id)).await?;
        info!(target: "agent.server", session = %id, node = session.node, "session expired");
    }
    timers.forget(id);
    Ok(())
}

/// The sessions in this server's copy of the state.
pub fn sessions(raft: &Raft, of: &SessionsOf) -> Vec<Session> {
    let entries = raft.state().sessions(of);
    entries.into_iter().map(|entry| entry.session).collect()
}

#[cfg(test)]
mod tests {
    use quorate_base::types::SessionBehavior;

    use super::*;

    fn session(id: u128, ttl: Option<u64>) -> Session {
        Session {
            id: SessionId::new(id),
            name: String::new(),
            node: "n".to_owned(),
            lock_delay: Duration::ZERO,
            behavior: SessionBehavior::Release,
            ttl: ttl.map(Duration::from_secs),
            ttl_text: String::new(),
            node_checks: Vec::new(),
            service_checks: Vec::new(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn session_expires_at_twice_ttl_after_renewal() {
        let timers = SessionTimers::default();
        let begun = Instant::now();
        timers.renew(&session(1, Some(10)));
        timers.renew(&session(2, Some(12)));
        timers.renew(&session(3, None));
        assert_eq!(timers.next(), Err(Some(begun + Duration::from_secs(20))));
        sleep(Duration::from_secs(19)).await;
        timers.renew(&session(1, Some(10)));
        assert_eq!(timers.next(), Err(Some(begun + Duration::from_secs(24))));
        sleep(Duration::from_secs(5)).await;
        assert_eq!(timers.next(), Ok(vec![SessionId::new(2)]));
        timers.forget(SessionId::new(2));
        assert_eq!(timers.next(), Err(Some(begun + Duration::from_secs(39))));
    }

    #[tokio::test(start_paused = true)]
    async fn sessions_created_after_election_expire_together() {
        let cluster = quorate_raft::testing::Cluster::in_memory();
        let nodes = cluster
            .bootstrap(&[1, 2, 3].map(quorate_base::types::RaftId::new))
            .await;
        let raft = quorate_raft::testing::leader(&nodes).await;
        tokio::spawn(run(raft.clone(), raft.view(), Arc::default()));
        sleep(RETRY_DELAY * 2).await;
        let node = quorate_state::NodeRecord {
            id: quorate_base::types::NodeId::new(1),
            name: "n".parse().unwrap(),
            address: [192, 0, 2, 1].into(),
            datacenter: "dc1".to_owned(),
            meta: Vec::new(),
        };
        raft.write(Command::RegisterNode(node)).await.unwrap();
        for id in 0..100 {
            let command = Command::BeginSession(session(id, Some(10)));
            raft.write(command).await.unwrap();
        }
        // Ending them one by one would take 10 s.
        cluster.set_round_trip(Duration::from_millis(100));
        for (seconds, left) in [(19, 100), (3, 0)] {
            sleep(Duration::from_secs(seconds)).await;
            assert_eq!(sessions(&raft, &SessionsOf::All).len(), left);
        }
    }
}
