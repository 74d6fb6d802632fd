//! The handle through which handlers read the cluster's state.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use quorate_base::acl::Authorizer;
use quorate_services::Services;
use quorate_state::PreparedAnswer;

use super::cache::Cache;
use super::query::{Pick, Typed};
use super::select::mismatch;
use super::selection::Data;
use super::upstream::Upstream;
use super::wan::{FailedOver, Failover, Wan};
use super::warnings::Failures;
use super::{
    AccessControl, ApiCaller, Consistency, Node, NodeError, Reading, RecentLookups, Resolution,
    Slots, Workers,
};

/// How to read.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    pub consistency: Consistency,
    /// How old a stale or cached result may be. An older one is replaced by a read at the leader.
    pub max_stale: Option<Duration>,
    /// If set, the read blocks until the result differs from the one at this index.
    pub min_index: Option<u64>,
    /// The timeout of a blocking read.
    pub wait: Duration,
    /// Whether the agent's cache may answer.
    pub is_cached: bool,
}

/// Reads the cluster's state on behalf of one caller.
#[derive(Clone)]
pub struct Reader {
    caller: ApiCaller,
    node: Arc<dyn Node>,
    slots: Slots,
    lookups: RecentLookups,
    cache: Arc<Cache>,
    failures: Arc<Failures>,
}

impl fmt::Debug for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").finish_non_exhaustive()
    }
}

impl Reader {
    /// The reader for the anonymous caller.
    pub fn new(node: Arc<dyn Node>) -> Self {
        Self {
            caller: ApiCaller::default(),
            lookups: RecentLookups::new(node.workers().memory()),
            node,
            slots: Slots::default(),
            cache: Arc::default(),
            failures: Arc::default(),
        }
    }

    /// The reader of the same agent for another caller.
    pub fn for_caller(&self, caller: ApiCaller) -> Self {
        Self {
            caller,
            ..self.clone()
        }
    }

    pub fn access(&self) -> &dyn AccessControl {
        self.node.access()
    }

    pub fn wan(&self) -> &dyn Wan {
        self.node.wan()
    }

    /// The agent's own services and checks.
    pub fn services(&self) -> &Services {
        self.node.services()
    }

    /// The agent's memory, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.node.workers().memory()
    }

    /// The reader of the same caller for another datacenter.
    pub fn in_datacenter(&self, name: &str) -> Self {
        self.for_caller(self.caller.clone().in_datacenter(name))
    }

    /// Tries the other datacenters of the prepared query `query`, if `found` has no instances. Their
    /// results are neither shared nor cached. If no server can try them, `found` stands.
    ///
    /// # Errors
    /// A limit has kept the query from a datacenter, and no other has instances.
    pub async fn fail_over(
        &self,
        query: &str,
        found: &ReadResult<PreparedAnswer>,
        consistency: Consistency,
    ) -> Option<Result<FailedOver, NodeError>> {
        let local = found.value().ok()?.0.as_ref().ok()?;
        if !local.instances.is_empty() || !local.queries.first()?.service.fails_over() {
            return None;
        }
        let failover = Failover {
            query: query.to_owned(),
            consistency,
            index: found.reading.index,
        };
        let tried = self.wan().fail_over(self.caller(), failover).await;
        Some(tried).filter(|it| it.as_ref().err().is_none_or(NodeError::is_limit))
    }

    /// The caller as it sent its request.
    pub const fn sender(&self) -> &ApiCaller {
        &self.caller
    }

    /// The caller, with the agent's token for it if it has none of its own.
    pub fn caller(&self) -> ApiCaller {
        self.access().identify(&self.caller)
    }

    /// The caller's rights, for requests that no server sees.
    pub async fn authorizer(&self, how: Resolution) -> Result<Arc<Authorizer>, NodeError> {
        self.access().authorizer(self.caller(), how).await
    }

    /// The threads for this caller's large work.
    pub fn workers(&self) -> Workers {
        self.node.workers().for_caller(&self.caller)
    }

    /// Tells a server about a change by [`Self::sender`], for its audit log.
    pub async fn audit(&self, change: super::audit::AgentChange) -> Result<(), NodeError> {
        self.node.audit(self.caller.clone(), change).await
    }

    /// Where the agent's interfaces count the requests that fail.
    pub const fn failures(&self) -> &Arc<Failures> {
        &self.failures
    }

    /// The warning about cached results that cannot be refreshed, if there are any.
    pub fn cache_warning(&self) -> Option<quorate_base::types::Warning> {
        self.cache.warning()
    }

    /// Performs a read.
    pub fn read<T>(
        &self,
        query: Typed<T>,
        options: Options,
    ) -> impl Future<Output = Result<ReadResult<T>, NodeError>> {
        self.read_as(self.caller(), query, options)
    }

    /// Performs a read for a result of [`Self::caller`]. The read may outlast this reader.
    pub(super) fn read_as<T>(
        &self,
        caller: ApiCaller,
        query: Typed<T>,
        options: Options,
    ) -> impl Future<Output = Result<ReadResult<T>, NodeError>> + Unpin + use<T> {
        let upstream = Upstream {
            node: Arc::clone(&self.node),
            slots: self.slots.clone(),
            lookups: self.lookups.clone(),
            caller,
            selection: query.selection,
            consistency: options.consistency,
        };
        let (pick, has_token) = (query.pick, upstream.caller.has_secret());
        // One box for each kind of read, so that a waiting one holds only what it needs.
        let reading: BoxFuture<'static, Result<_, NodeError>> = if options.is_cached {
            let cache = Arc::clone(&self.cache);
            async move { cache.read(&upstream, options).await }.boxed()
        } else if let Some(index) = options.min_index {
            let (wait, max_stale) = (options.wait, options.max_stale);
            async move { Ok((upstream.next(index, wait, max_stale).await?, None)) }.boxed()
        } else {
            async move { Ok((upstream.current(options.max_stale).await?, None)) }.boxed()
        };
        reading.map_ok(move |(reading, cache_age): (Reading, _)| ReadResult {
            is_filtered: has_token && reading.data.is_filtered(),
            reading,
            cache_age,
            is_last: false,
            pick,
        })
    }
}

/// The result of a [`Typed<T>`].
pub struct ReadResult<T> {
    pub reading: Reading,
    /// On a cache hit, how long the result may have been out of date.
    pub cache_age: Option<Duration>,
    /// Whether ACLs hid something. A caller without a token is never told.
    pub is_filtered: bool,
    /// Whether no server has answered, so that this comes from [`super::LastResults`].
    pub is_last: bool,
    pick: Pick<T>,
}

impl<T: 'static> ReadResult<T> {
    pub(super) const fn last(reading: Reading, pick: Pick<T>) -> Self {
        Self {
            reading,
            cache_age: None,
            is_filtered: false,
            is_last: true,
            pick,
        }
    }

    /// The result.
    ///
    /// # Errors
    /// A server sent the result of another query.
    pub fn value(&self) -> Result<&T, NodeError> {
        (self.pick)(&self.reading.data.data).ok_or_else(mismatch)
    }

    /// Encodes the result once for all callers that pass the same closure and `variant`. So what
    /// the closure returns may depend on nothing else but the result.
    pub async fn encode(
        &self,
        workers: &Workers,
        variant: bool,
        encode: impl FnOnce(&T) -> Result<Vec<u8>, NodeError> + Send + 'static,
    ) -> Result<Bytes, NodeError> {
        let pick = self.pick;
        let encode = move |data: &Data| encode(pick(data).ok_or_else(mismatch)?);
        self.reading.data.encode(workers, variant, encode).await
    }
}
