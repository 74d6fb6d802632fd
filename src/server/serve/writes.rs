//! Decides at the leader whether a command may enter the raft log, and writes it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use quorate_api::{ErrorKind, NodeError, ROW_BYTES, Workers};
use quorate_base::types::{MemberStatus, short_list};
use quorate_gossip::Gossip;
use quorate_raft::{Freshness, Raft, ServerState, Status, WriteError};
use quorate_state::acl::Change;
use quorate_state::limits::Caller;
use quorate_state::parts::Growth;
use quorate_state::{Applied, Command, KvVerb, TxnOp};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::timeout;

use super::backups::last_voter::LastVoter;
use super::limits::Quota;
use super::reads::{Rejection, barrier};
use crate::protocol::Response;
use crate::protocol::cluster_version;

/// How long a revocation waits for the servers that its quorum did not need. Gossip notices a server
/// that has just died within this time, and the caller waits longer.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory of a lock delay. It outlives its session and its key, so it is not in the state's size.
const LOCK_DELAY_BYTES: usize = 64;

/// The writes of one server.
#[derive(Debug)]
pub(crate) struct Writes {
    raft: Raft,
    gossip: Gossip,
    workers: Workers,
    pub(super) quota: Quota,
    last_voter: Option<LastVoter>,
    /// Lets one attempt to lock a key be in the log at a time. Indexed by a hash of the key.
    turns: [Mutex<()>; 256],
}

impl Writes {
    pub(super) fn new(
        raft: Raft,
        gossip: Gossip,
        workers: Workers,
        last_voter: Option<LastVoter>,
    ) -> Self {
        Self {
            quota: Quota::new(workers.clone()),
            raft,
            gossip,
            workers,
            last_voter,
            turns: std::array::from_fn(|_| Mutex::default()),
        }
    }

    /// Writes a command if the quota has room for it, and responds when it is applied.
    /// Without a sender, the write is this server's own.
    pub(super) async fn write(&self, command: &Command, sender: Option<Caller<'_>>) -> Response {
        // A follower's state may be out of date.
        if self.raft.role() == ServerState::Follower {
            return Response::NotLeader;
        }
        if let Some(last_voter) = self.last_voter.as_ref().filter(|_| sender.is_some())
            && let Err(error) = Box::pin(last_voter.admit(command)).await
        {
            return error.into();
        }
        // Agents send the plain command, and the leader chooses the form that enters the log.
        let newer = match command {
            Command::FireEvent(event) => {
                Some(Box::new(Command::FireEventKeepingOlder(event.clone())))
            }
            _ => None,
        };
        let command = newer.as_deref().unwrap_or(command);
        let delays = if command.locks().is_empty() {
            0
        } else {
            self.raft.lock_delay_count()
        };
        let admitting = self.quota.admit(
            self.raft.shared_state(),
            command,
            sender,
            delays * LOCK_DELAY_BYTES,
        );
        match admitting.await {
            Ok(pending) => self.commit(command, |growth| pending.applied(growth)).await,
            Err(error) => error.into(),
        }
    }

    /// Like [`Self::write`], but skips the quota. It is for writes that an operator cannot do
    /// without.
    pub(super) async fn write_beyond_quota(&self, command: &Command) -> Response {
        self.commit(command, drop).await
    }

    async fn commit(&self, command: &Command, on_applied: impl FnOnce(Growth)) -> Response {
        // These are the most frequent writes, and `admit` has nothing to check for them.
        let is_plain = matches!(
            command,
            Command::KvSet { .. } | Command::KvDelete { .. } | Command::KvDeleteTree { .. }
        );
        let _turns = if is_plain {
            Vec::new()
        } else {
            match Box::pin(self.admit(command)).await {
                Ok(turns) => turns,
                Err(response) => return response,
            }
        };
        let written = self.raft.write_measuring(command.clone()).await;
        if let Ok((_, growth)) = &written {
            on_applied(*growth);
        }
        let is_copy =
            matches!(command, Command::Acl(change) if matches!(*change.0, Change::Replicate(_)));
        if is_copy || matches!(command, Command::Restore { .. }) {
            self.quota.renew_reserve();
        }
        match written.map(|(applied, _growth)| applied) {
            // The keys grew after the dry run.
            Ok(Applied::Refused(text))
                if ErrorKind::of_message(&text) == ErrorKind::ResultsTooLarge =>
            {
                Response::Failed(NodeError::Failed(format!(
                    "the transaction was applied, but {text}"
                )))
            }
            Ok(applied) => Response::Written(applied),
            Err(WriteError::NotLeader) => Response::NotLeader,
            Err(error) => NodeError::Failed(error.to_string()).into(),
        }
    }

    /// Waits until every server that is alive in gossip has the entries that this leader has now.
    pub(super) async fn reach_live_servers(&self) -> Result<(), NodeError> {
        let last = self.raft.status().last_log.map(|(index, _term)| index);
        let mut status = self.raft.watch_status();
        let mut behind = Vec::new();
        let spread = status.wait_for(|status| {
            behind = self.servers_behind(status, last);
            behind.is_empty()
        });
        drop(timeout(SPREAD_TIMEOUT, spread).await);
        if behind.is_empty() {
            return Ok(());
        }
        Err(NodeError::Failed(format!(
            "the change is stored, but the former rights still work for stale reads at servers that \
             have not confirmed it: {}. Restore their link to the leader, or stop them; then repeat \
             the command",
            short_list(&behind)
        )))
    }

    /// The other servers that are alive in gossip, and lack the log entry with this index.
    fn servers_behind(&self, status: &Status, index: Option<u64>) -> Vec<String> {
        let roster = self.gossip.roster();
        let is_alive = |id| roster.get(id).map(|member| member.status) == Some(MemberStatus::Alive);
        let others = status.peers.iter().filter(|server| server.id != status.id);
        let behind =
            others.filter(|server| server.matched < index && is_alive(server.peer.node_id));
        behind.map(|server| server.peer.name.clone()).collect()
    }

    /// Rejects a command that some server is too old for, whose results are too large, or that would
    /// take a lock during its lock delay. The returned guards must be held until it is applied.
    /// A command that needs no write access and changes nothing is answered here, so that not just
    /// anyone can fill the log. So is a large transaction that would fail.
    ///
    /// A lock delay starts when the end of the holder's session is applied, and that entry may be in
    /// the log already. So an attempt enters the log only if it would succeed in the applied state,
    /// and no other attempt on the key is on its way. Then no holder can precede it.
    async fn admit(&self, command: &Command) -> Result<Vec<MutexGuard<'_, ()>>, Rejection> {
        if !self.raft.status().is_leader() {
            return Err(Response::NotLeader);
        }
        cluster_version::check(command, &self.raft, &self.gossip)?;
        let mut turns = Vec::new();
        let locks = command.locks();
        let is_free = self.raft.shared_state().needs_no_write_access(command);
        if locks.is_empty() && !is_free && !may_be_large(command) {
            return Ok(turns);
        }
        barrier(&self.raft, Freshness::Lease).await?;
        let hash = |key| {
            BuildHasherDefault::<DefaultHasher>::default()
                .hash_one(key)
                .to_le_bytes()[0]
        };
        // Sorted, so that two transactions cannot wait for each other.
        let hashes: BTreeSet<u8> = locks.iter().map(|(_, key)| hash(key)).collect();
        for turn in hashes
            .into_iter()
            .filter_map(|at| self.turns.get(usize::from(at)))
        {
            turns.push(turn.lock().await);
        }
        // Take the state before looking at the delays, which are recorded before it is published.
        let state = self.raft.shared_state();
        let copy = command.clone();
        if let Some(refused) = command.refusal_by_lock_delay(|key| self.raft.is_lock_delayed(key)) {
            return Err(Response::Written(refused));
        }
        let bytes = ROW_BYTES * state.rows_written(command, Workers::ROWS_MAX);
        let failure = self.workers.run(bytes, move || {
            Ok(match state.dry_run(&copy) {
                (applied, false) if is_free => Some(applied),
                (Applied::Done, _) => None,
                (Applied::Txn(done), _) if done.errors.is_empty() => None,
                (failure, _) => Some(failure),
            })
        });
        match failure.await? {
            Some(failure) => Err(Response::Written(failure)),
            None => Ok(turns),
        }
    }
}

/// Whether a command is a transaction whose results or work can be much larger than the command.
/// One that fails is undone, so a program could make every server repeat that work without end.
fn may_be_large(command: &Command) -> bool {
    use KvVerb::{DeleteTree, Get, GetOrEmpty, GetTree};
    let is_large = |op: &TxnOp| match op {
        TxnOp::Kv { verb, .. } => matches!(verb, Get | GetOrEmpty | GetTree | DeleteTree),
        _ => true,
    };
    matches!(command, Command::Txn(ops) if ops.iter().any(is_large))
}
