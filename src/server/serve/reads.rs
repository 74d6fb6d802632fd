//! Answers reads from this server's own state.
//!
//! Equal reads share one computation. A blocking read returns when its result has changed, and
//! leaves this server when the server has lost its quorum. Callers share a result only if ACLs let
//! them see the same.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, pending};
use futures_util::{FutureExt as _, TryFutureExt as _};
use quorate_api::node::{Consistency, Found, NodeError, Read};
use quorate_api::{
    INLINE_BYTES_MAX, ROW_BYTES, Reading, RecentLookups, Select, Selected, Selection, Slot, Slots,
    Versioned, Workers,
};
use quorate_base::acl::{ApiCaller, Authorizer, Kind, Level, Resource, Rule};
use quorate_base::types::duration::millis;
use quorate_raft::{Freshness, Raft, ReadError, ServerState};
use quorate_state::acl::{ListFilter, Lookup};
use quorate_state::{Query, State};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::acl::Guard;
use crate::protocol::{Payload, Response};

/// A read of up to this many rows runs on the caller's task.
const INLINE_ROWS_MAX: usize = INLINE_BYTES_MAX / ROW_BYTES;

/// How long a stale blocking read may stay at a server without a quorum. Without it, such reads
/// would move from server to server in a busy loop while there is no leader anywhere.
const STALE_STAY: Duration = Duration::from_secs(2);

/// How long a read of an empty folder waits at least, if only its neighbours change. Chosen: hardly
/// noticed, and a busy parent folder costs each such watcher one request a second.
const NEIGHBOUR_PAUSE: Duration = Duration::from_secs(1);

/// The response that ends a request early.
pub(super) type Rejection = Response;

/// A caller, and the rights with which the guard admitted it.
pub(super) struct Admitted<'a> {
    pub(super) caller: &'a ApiCaller,
    pub(super) authorizer: Arc<Authorizer>,
}

/// An index, and the result unless the caller already has it.
struct Update {
    index: u64,
    data: Option<Arc<Selected>>,
}

impl Update {
    fn unless_known(mut self, select: &Select) -> Self {
        self.data
            .take_if(|_| select.known_index == Some(self.index));
        self
    }
}

/// The reads of one server.
#[derive(Debug)]
pub(super) struct Reads {
    raft: Raft,
    workers: Workers,
    guard: Arc<Guard>,
    stopping: CancellationToken,
    /// See [`quorate_state::limits::forwarded_read_time`].
    pub(super) forwarded_time: Duration,
    slots: Slots,
    lookups: RecentLookups,
}

impl Reads {
    pub(super) fn new(
        raft: Raft,
        workers: Workers,
        guard: Arc<Guard>,
        stopping: CancellationToken,
        forwarded_time: Duration,
    ) -> Self {
        Self {
            lookups: RecentLookups::new(workers.memory()),
            raft,
            workers,
            guard,
            stopping,
            forwarded_time,
            slots: Slots::default(),
        }
    }

    /// Answers a read that the server filters.
    pub(super) fn select(
        &self,
        admitted: Admitted<'_>,
        select: &Select,
    ) -> impl Future<Output = Result<Response, Rejection>> {
        self.find(admitted, select)
            .map_ok(|Update { index, data }| {
                let data = data.map(|data| data.without_expired(|| self.guard.now_ms()));
                let payload = data.map_or(Payload::Known, Payload::Local);
                Response::Selected(self.reading(index, payload))
            })
    }

    /// Answers a plain read. It wakes at every change of its index.
    pub(super) async fn read(
        &self,
        admitted: Admitted<'_>,
        read: &Read,
    ) -> Result<Response, Rejection> {
        let caller = admitted.caller;
        let mut select = Select {
            selection: Selection::plain(read.query.clone()),
            consistency: read.consistency,
            min_index: read.min_index,
            wait: read.wait,
            known_index: None,
        };
        let mut found = self.find(admitted, &select).await?;
        if found.data.is_none() {
            select.min_index = None;
            let authorizer = self.readmit(caller, &select.selection)?;
            found = self.find(Admitted { caller, authorizer }, &select).await?;
        }
        let reading = self.reading(found.index, ());
        let data = found
            .data
            .map(|data| data.without_expired(|| self.guard.now_ms()));
        let bytes = data.as_ref().map_or(0, |data| data.size());
        let copy = move || {
            data.and_then(|data| data.answer())
                .ok_or(NodeError::NoLeader)
        };
        Ok(Response::Found(Box::new(Found {
            answer: self.workers.run(bytes, copy).await?,
            index: reading.index,
            known_leader: reading.known_leader,
            last_contact_ms: reading.last_contact_ms,
        })))
    }

    async fn find(&self, admitted: Admitted<'_>, select: &Select) -> Result<Update, Rejection> {
        self.admit(select.consistency).await?;
        if admitted.authorizer.under_deny().is_some() {
            Box::pin(self.rehearse(admitted.caller, &select.selection)).await;
        }
        if let Some(min) = select.min_index {
            return Box::pin(self.block(admitted, select, min)).await;
        }
        let selection = &select.selection;
        let authorizer = admitted.authorizer;
        if authorizer.is_enforced() && selection.executes().is_some() {
            // The query may have a token of its own. `next` checks afterwards that it still has.
            let authorizer = self.readmit(admitted.caller, selection)?;
            let readmitted = Admitted {
                caller: admitted.caller,
                authorizer,
            };
            let found = Box::pin(self.next(readmitted, select, 0)).await;
            return Ok(found?.unless_known(select));
        }
        let (index, data) = self
            .current(admitted.caller, selection, &authorizer)
            .await?;
        let index = index_for(selection, index, &authorizer);
        let data = Some(data);
        Ok(Update { index, data }.unless_known(select))
    }

    /// Under the default policy `allow`, counts a read whose result `deny` would take away.
    async fn rehearse(&self, caller: &ApiCaller, selection: &Selection) -> Option<()> {
        let authorizer = self.readmit(caller, selection).ok()?;
        let strict = authorizer.under_deny()?;
        selection.filtering(&strict)?;
        // The guard has counted what the rules alone show to be empty.
        selection.check_visible(&strict).ok()?;
        let (_, then) = self.current(caller, selection, &strict).await.ok()?;
        if !then.is_filtered() && !selection.is_txn() {
            return None;
        }
        let (_, now) = self.current(caller, selection, &authorizer).await.ok()?;
        now.is_lost_in(&then).then(|| {
            // Without a hidden result, the transaction has failed to get a part of a node.
            let nodes = || Rule::new(Resource::Node, "", Level::Read);
            let missing = then.missing.clone().unwrap_or_else(nodes);
            quorate_api::rehearse(&authorizer, |authorizer| {
                Err(authorizer.denial(missing.clone()))
            });
        })
    }

    /// Checks a caller again after a wait. Returns its rights, or those of the prepared query that it
    /// runs.
    fn readmit(
        &self,
        caller: &ApiCaller,
        selection: &Selection,
    ) -> Result<Arc<Authorizer>, NodeError> {
        let authorizer = self.guard.authorizer(caller)?;
        let permitted = self.guard.permit_read(selection, &authorizer);
        permitted.map_err(|denial| NodeError::Failed(denial.to_string()))?;
        let query = selection.executes().filter(|_| authorizer.is_enforced());
        match query.and_then(|name| self.raft.shared_state().token_of_query(name)) {
            Some(token) => self
                .guard
                .stored_rights(&caller.with_other_token(token.expose())),
            None => Ok(authorizer),
        }
    }

    /// Returns the slot shared by all callers whose rights give them the same result for a
    /// selection.
    fn slot(&self, selection: &Selection, authorizer: &Authorizer) -> Arc<Slot> {
        let filtering = selection.filtering(authorizer);
        let accessor = authorizer.accessor().filter(|_| selection.is_txn());
        let rights = filtering.map(|rights| (rights.fingerprint(), accessor));
        self.slots.get(&(selection, rights))
    }

    /// Checks that this server may answer with this consistency.
    pub(super) async fn admit(&self, consistency: Consistency) -> Result<(), Rejection> {
        match consistency {
            Consistency::Default => barrier(&self.raft, Freshness::Lease).await?,
            Consistency::Consistent => barrier(&self.raft, Freshness::Quorum).await?,
            // A new server has no state to serve until it has caught up.
            Consistency::Stale if self.raft.state_age().is_none() => {
                return Err(Response::NotLeader);
            }
            Consistency::Stale => {}
        }
        if self.stopping.is_cancelled() {
            return Err(Response::NotLeader);
        }
        Ok(())
    }

    /// Like [`Self::next`], but fails if this server stops or can no longer learn of changes.
    async fn block(
        &self,
        admitted: Admitted<'_>,
        select: &Select,
        min: u64,
    ) -> Result<Update, Rejection> {
        let consistency = select.consistency;
        let cut_off = async {
            if consistency == Consistency::Stale {
                Box::pin(sleep(STALE_STAY)).await;
            }
            self.raft.lost_quorum().await;
        };
        let changed = tokio::select! {
            biased;
            changed = self.next(admitted, select, min) => changed?,
            () = self.stopping.cancelled() => return Err(Response::NotLeader),
            () = cut_off => return Err(Response::NotLeader),
        };
        // Leadership may have been lost while the read waited.
        self.admit(consistency).await?;
        Ok(changed)
    }

    /// Waits until the result differs from the one at the index `min`. Returns no result if it is
    /// still the same after `select.wait`.
    async fn next(
        &self,
        admitted: Admitted<'_>,
        select: &Select,
        min: u64,
    ) -> Result<Update, NodeError> {
        let selection = &select.selection;
        let deadline = Instant::now() + select.wait;
        let Admitted {
            caller,
            mut authorizer,
        } = admitted;
        let mut slot = self.slot(selection, &authorizer);
        let rights = self.guard.config.enabled.then(|| rights(caller, selection));
        let watch = self.raft.watch(selection.dependencies().chain(rights));
        let mut neighbour = self.neighbour_changed(selection);
        let mut has_neighbour_changed = false;
        let mut seen = None;
        let mut is_over = false;
        loop {
            let (index, data) = self.shared(caller, &slot, selection, &authorizer).await?;
            // Check the rights after computing, so that they are at least as new as the result.
            let before = std::mem::replace(&mut authorizer, self.readmit(caller, selection)?);
            if before.fingerprint() != authorizer.fingerprint() {
                slot = self.slot(selection, &authorizer);
                continue;
            }
            let index = index_for(selection, index, &authorizer);
            // An index covers more than a result shows. For example, a check's output moves the
            // index of its service, but not the list of the service's addresses.
            let is_same = seen.is_some_and(|seen| Arc::ptr_eq(&seen, &data));
            if index > min
                && (!is_same || has_neighbour_changed || selection.wakes_at_every_write())
            {
                return Ok(Update {
                    index,
                    data: Some(data),
                });
            }
            if is_over {
                return Ok(Update { index, data: None });
            }
            // A server that lags behind the caller does not know what the caller has seen.
            seen = (index >= min).then_some(data);
            tokio::select! {
                biased;
                woken = timeout_at(deadline, watch.changed()) => is_over = woken.is_err(),
                () = &mut neighbour, if !has_neighbour_changed => has_neighbour_changed = true,
            }
        }
    }

    /// For a read of an empty folder, completes after a write below its parent. Spring Cloud Consul
    /// blocks on each of its folders in turn, so an empty one would hold up the others.
    fn neighbour_changed(&self, selection: &Selection) -> BoxFuture<'static, ()> {
        let Some(parent) = selection.parent_if_empty(&self.raft.shared_state()) else {
            return pending().boxed();
        };
        let watch = self.raft.watch([parent]);
        let pause = sleep(NEIGHBOUR_PAUSE);
        Box::pin(async move {
            watch.changed().await;
            drop(watch);
            pause.await;
        })
    }

    /// The current result.
    async fn current(
        &self,
        caller: &ApiCaller,
        selection: &Selection,
        authorizer: &Authorizer,
    ) -> Result<Versioned, NodeError> {
        if selection.is_single() {
            let state = self.raft.shared_state();
            let filtering = selection.filtering(authorizer);
            if selection.rows(&state, filtering, INLINE_ROWS_MAX) < INLINE_ROWS_MAX {
                // A key that was found has its index with it, which saves a second lookup.
                let data = selection.run(&state, filtering)?;
                let index = data.modify_index().filter(|_| selection.is_key());
                return Ok((index.unwrap_or_else(|| selection.index(&state)), data));
            }
        }
        let slot = self.slot(selection, authorizer);
        self.shared(caller, &slot, selection, authorizer).await
    }

    /// The current result, computed once for all holders of `slot`.
    async fn shared(
        &self,
        caller: &ApiCaller,
        slot: &Arc<Slot>,
        selection: &Selection,
        authorizer: &Authorizer,
    ) -> Result<Versioned, NodeError> {
        let state = self.raft.shared_state();
        if !selection.is_prefix()
            && selection.is_versioned()
            && let Some(latest) = slot
                .latest()
                .filter(|(at, _)| *at == selection.index(&state))
        {
            return Ok(latest);
        }
        let is_first_lookup = selection.is_lookup() && slot.latest().is_none();
        let computed = self
            .compute(caller, slot, selection, authorizer, state)
            .await?;
        if is_first_lookup {
            self.lookups.keep(slot);
        }
        Ok(computed)
    }

    /// Brings `slot` up to date: at once if the result is small, and otherwise on a worker's thread.
    async fn compute(
        &self,
        caller: &ApiCaller,
        slot: &Arc<Slot>,
        selection: &Selection,
        authorizer: &Authorizer,
        state: Arc<State>,
    ) -> Result<Versioned, NodeError> {
        let filtering = selection.filtering(authorizer);
        let workers = self.workers.for_caller(caller);
        if selection.rows(&state, filtering, INLINE_ROWS_MAX) < INLINE_ROWS_MAX {
            match refresh(slot, selection, &state, filtering, &workers) {
                // The path below waits for memory.
                Err(error) if error.is_limit() => {}
                result => return result,
            }
        }
        drop(state);
        let compute = || {
            let raft = self.raft.clone();
            let slot = Arc::clone(slot);
            let selection = selection.clone();
            let filtering = filtering.cloned();
            let reading = self.reading(0, ());
            async move {
                let bytes =
                    selection.rows(&raft.shared_state(), filtering.as_ref(), Workers::ROWS_MAX);
                let bytes = bytes.saturating_mul(ROW_BYTES);
                let own = workers.clone();
                let work = move || {
                    let state = raft.shared_state();
                    refresh(&slot, &selection, &state, filtering.as_ref(), &own)
                };
                let (index, data) = workers.run_reserving(bytes, work).await?;
                Ok(Reading {
                    index,
                    ..reading.with(Some(data))
                })
            }
        };
        let batch = slot.batch(compute);
        let computed = if caller.origin.is_some() {
            let deadline = Instant::now() + self.forwarded_time;
            Box::pin(self.workers.until(deadline, batch.outcome())).await?
        } else {
            batch.outcome().await?
        };
        Ok((computed.index, computed.data.ok_or(NodeError::NoLeader)?))
    }

    pub(super) fn reading<D>(&self, index: u64, data: D) -> Reading<D> {
        let contact = self.raft.contact();
        let age = contact.age.or_else(|| self.raft.state_age());
        let is_frozen = contact.state != ServerState::Leader && self.raft.is_frozen();
        Reading {
            data,
            index,
            // Without a known leader, a client agent moves on to another server.
            known_leader: contact.leader.is_some() && !is_frozen,
            last_contact_ms: millis(age.unwrap_or_default()),
        }
    }
}

/// What a read watches to learn that its rights have changed.
fn rights(caller: &ApiCaller, selection: &Selection) -> Query {
    match &caller.token {
        // A prepared query may have any token of its own, and be given another while the read waits.
        _ if selection.executes().is_some() => Lookup::List(Kind::Token, ListFilter::default()),
        Some(secret) => Lookup::Secret(secret.clone()),
        None => Lookup::Rights,
    }
    .into()
}

/// The index of a list also covers the caller's rights, because they decide what it shows. A key
/// keeps its own index, which clients use for compare-and-set.
fn index_for(selection: &Selection, index: u64, authorizer: &Authorizer) -> u64 {
    if selection.is_key() {
        index
    } else {
        index.max(authorizer.index())
    }
}

/// Brings the slot up to date.
fn refresh(
    slot: &Slot,
    selection: &Selection,
    state: &State,
    authorizer: Option<&Authorizer>,
    workers: &Workers,
) -> Result<Versioned, NodeError> {
    let index = selection.index(state);
    let is_versioned = selection.is_versioned();
    let data = match slot.latest() {
        Some((at, old)) if at == index && is_versioned => old,
        latest => {
            let old = latest.as_ref().map(|(_, old)| old);
            Selected::compute(selection, state, authorizer, workers, old)?
        }
    };
    let recorded = slot.record(index, Arc::clone(&data));
    Ok((index, if is_versioned { recorded } else { data }))
}

/// Waits until the state has every write that was acknowledged before this call.
pub(super) async fn barrier(raft: &Raft, freshness: Freshness) -> Result<(), Rejection> {
    // Fast path for followers: raft would return the same error, but only after a round trip to its
    // task.
    if raft.role() == ServerState::Follower {
        return Err(Response::NotLeader);
    }
    raft.read_barrier(freshness)
        .await
        .map_err(|error| match error {
            ReadError::NotLeader => Response::NotLeader,
            // Return a retryable error: quorum may be restored or a new leader elected shortly.
            ReadError::NoQuorum => NodeError::NoLeader.into(),
            ReadError::Stopped(_) => NodeError::Failed(error.to_string()).into(),
        })
}
