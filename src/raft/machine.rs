//! The state machine: applies committed entries to [`State`] in order and publishes the result.
//! Readers use the published copy, so they never block on a write.
//!
//! A write becomes visible to readers before the client is told that it succeeded. The leader's
//! state therefore contains every acknowledged write. The leader relies on this when it serves
//! reads under its lease.

use std::collections::BTreeSet;
use std::io;
use std::mem::take;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use futures_util::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use quorate_base::host::lock;
use quorate_base::types::RaftId;
use quorate_state::parts::Growth;
use quorate_state::{Applied, Changes, Query, State};
use tokio::sync::{mpsc, watch};

use super::compaction::LogSizes;
use super::delays::LockDelays;
use super::snapshot::{SnapshotError, SnapshotStore};
use super::type_config::{
    Contents, Entry, LogId, Snapshot, SnapshotData, SnapshotMeta, StoredMembership, TypeConfig,
    Written, index_and_term,
};
use super::watchers::{Watch, Watchers};

/// Maximum number of entries to apply before making the new state visible and responding to the
/// writers. Without a limit, the first write in a large batch would have to wait for the whole
/// batch.
const APPLY_BATCH: usize = 256;

/// A command that visits this many rows takes milliseconds. It is applied on a blocking thread, so
/// that it delays no heartbeat. Smaller commands yield to other tasks after as many rows.
const INLINE_ROWS_MAX: usize = 1_024;

/// How many terms a snapshot describes. A server that is away for more cannot tell what it has lost.
const TERMS_MAX: usize = 1_024;

/// The part of the state machine that is shared with readers.
#[derive(Debug, Default)]
pub(super) struct Published {
    state: ArcSwap<State>,
    applied: watch::Sender<u64>,
    watchers: Arc<Watchers>,
    pub(super) lock_delays: LockDelays,
    pub(super) log_sizes: LogSizes,
    /// The voters of all configurations that this process has applied.
    pub(super) past_voters: Mutex<BTreeSet<RaftId>>,
}

impl Published {
    /// The latest state that is visible to readers. Cloning it takes constant time.
    pub(super) fn state(&self) -> State {
        State::clone(&self.state.load())
    }

    /// Watches the index of the last applied entry that readers can see; 0 while there is none.
    pub(super) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Watches for future changes that affect one of these queries.
    pub(super) fn watch(&self, queries: impl IntoIterator<Item = Query>) -> Watch {
        let state = self.state.load();
        let interests = queries.into_iter().map(|query| state.topics(&query));
        self.watchers.register(interests)
    }

    /// Like [`Self::state`], but shared instead of cloned.
    pub(super) fn shared_state(&self) -> Arc<State> {
        self.state.load_full()
    }

    /// The number of keys in the published state.
    pub(super) fn key_count(&self) -> u64 {
        u64::try_from(self.state.load().key_count()).unwrap_or(u64::MAX)
    }

    fn publish(&self, state: State, applied: Option<LogId>) {
        self.state.store(Arc::new(state));
        let index = applied.map_or(0, |log_id| log_id.index());
        self.applied.send_replace(index);
    }
}

/// The state and the last log entry applied to it.
#[derive(Debug)]
pub(super) struct Machine {
    state: State,
    applied: Option<LogId>,
    /// See [`Contents::term_starts`].
    term_starts: Vec<LogId>,
    membership: StoredMembership,
    rows_since_yield: usize,
    published: Arc<Published>,
    snapshots: Arc<SnapshotStore>,
    /// Dropping this sender signals that the state machine has stopped, even after a panic.
    _running: mpsc::Sender<()>,
}

impl Machine {
    /// Creates an empty state machine; openraft then installs the last snapshot and replays the
    /// log. The returned channel closes when the state machine is dropped.
    pub(super) fn new(snapshots: Arc<SnapshotStore>) -> (Self, Arc<Published>, mpsc::Receiver<()>) {
        let published = Arc::new(Published::default());
        let (running, ended) = mpsc::channel(1);
        let machine = Self {
            state: State::default(),
            applied: None,
            term_starts: Vec::new(),
            membership: StoredMembership::default(),
            rows_since_yield: 0,
            published: Arc::clone(&published),
            snapshots,
            _running: running,
        };
        (machine, published, ended)
    }

    fn set_applied(&mut self, entry: LogId) {
        let term = |log_id: LogId| index_and_term(&log_id).1;
        if self.applied.replace(entry).map(term) != Some(term(entry)) {
            if self.term_starts.len() >= TERMS_MAX {
                self.term_starts.remove(0);
            }
            self.term_starts.push(entry);
        }
    }

    fn set_membership(&mut self, membership: StoredMembership) {
        lock(&self.published.past_voters).extend(membership.voter_ids());
        self.membership = membership;
    }

    /// Applies an entry. The result is meaningful only if `is_awaited`.
    async fn apply_one(
        &mut self,
        entry: Entry,
        is_awaited: bool,
        changes: &mut Changes,
    ) -> Applied {
        let _timing = quorate_base::telemetry::series::RAFT_FSM_APPLY.time();
        let index = entry.log_id.index();
        self.set_applied(entry.log_id);
        self.published.log_sizes.record(&entry);
        match entry.payload {
            EntryPayload::Blank => Applied::Done,
            EntryPayload::Normal(proposal) => {
                let rows = self.state.rows_written(&proposal.0, INLINE_ROWS_MAX);
                let apply = move |state: &mut State, changes: &mut Changes| {
                    if is_awaited {
                        return state.apply_noting(index, &proposal.0, changes);
                    }
                    state.replay(index, &proposal.0, changes);
                    Applied::Done
                };
                if rows < INLINE_ROWS_MAX {
                    self.rows_since_yield += rows;
                    if self.rows_since_yield >= INLINE_ROWS_MAX {
                        self.rows_since_yield = 0;
                        tokio::task::yield_now().await;
                    }
                    return apply(&mut self.state, changes);
                }
                let (mut state, mut noted) = (Box::new(self.state.clone()), take(changes));
                let work = move || (apply(&mut state, &mut noted), state, noted);
                let (applied, state, noted) = self.snapshots.work(work).await;
                (self.state, *changes) = (*state, noted);
                applied
            }
            EntryPayload::Membership(membership) => {
                self.set_membership(StoredMembership::new(Some(entry.log_id), membership));
                Applied::Done
            }
        }
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(APPLY_BATCH);
        while let Some(batch) = batches.next().await {
            let mut answers: Vec<(ApplyResponder<TypeConfig>, Written)> = Vec::new();
            let mut changes = Changes::default();
            for item in batch {
                let (entry, responder) = item?;
                let (before, restored) = (self.state.sizes(), self.state.restore_index());
                let applied = self
                    .apply_one(entry, responder.is_some(), &mut changes)
                    .await;
                // Nobody has added what a restore brings.
                let is_restore = self.state.restore_index() != restored;
                let growth = if is_restore {
                    let index = self.applied.map_or(0, |log_id| log_id.index());
                    self.published
                        .log_sizes
                        .record_restore(index, self.state.bytes());
                    Growth::default()
                } else {
                    self.state.sizes().since(before)
                };
                answers.extend(responder.map(|responder| (responder, (applied, growth))));
            }
            self.published.lock_delays.record(&changes);
            self.published.publish(self.state.clone(), self.applied);
            self.published.watchers.wake(&changes);
            for (responder, written) in answers {
                responder.send(written);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            contents: Contents {
                state: self.state.clone(),
                lock_delays: self.published.lock_delays.running(),
                term_starts: self.term_starts.clone(),
            },
            snapshots: Arc::clone(&self.snapshots),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let loading = self.snapshots.work(|| snapshot.into_contents());
        let contents = loading.await.map_err(io::Error::other)?;
        save(&self.snapshots, meta.clone(), contents.clone()).await?;
        self.published.lock_delays.restart(&contents.lock_delays);
        let old = std::mem::replace(&mut self.state, contents.state);
        self.applied = meta.last_log_id;
        self.term_starts = contents.term_starts;
        self.set_membership(meta.last_membership.clone());
        self.published.publish(self.state.clone(), self.applied);
        self.published.watchers.wake_all();
        // Freeing a large state takes long enough to delay heartbeats.
        self.snapshots.work(move || drop(old)).await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.current())
    }
}

/// Builds a snapshot of the state that was captured when the builder was created.
#[derive(Debug)]
pub(super) struct Builder {
    meta: SnapshotMeta,
    contents: Contents,
    snapshots: Arc<SnapshotStore>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let (meta, contents) = (self.meta.clone(), self.contents.clone());
        save(&self.snapshots, meta.clone(), contents.clone()).await?;
        let snapshot = SnapshotData::Memory(contents.into());
        Ok(Snapshot { meta, snapshot })
    }
}

/// Saves a snapshot on a blocking thread, because a large state is slow to write.
async fn save(
    snapshots: &Arc<SnapshotStore>,
    meta: SnapshotMeta,
    contents: Contents,
) -> io::Result<()> {
    let writer = Arc::clone(snapshots);
    let saving = snapshots.work(move || writer.save(meta, contents));
    saving.await.map_err(SnapshotError::into_io)
}
