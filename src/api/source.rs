//! Where reads go: the agent's way to a server.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_base::types::encoded_len;
use quorate_gossip::{KeyChange, KeyringReport};
use quorate_state::acl::View;
use quorate_state::{Answer, Query};
use serde::{Deserialize, Serialize};

use super::audit::AgentChange;
use super::fleet::FleetOverview;
use super::limits::Report;
use super::node::{Found, Node, Read};
use super::selection::Inputs;
use super::{
    AccessControl, ApiCaller, Consistency, NodeError, ROW_BYTES, Selected, Selection, Workers,
    enrolment, filter,
};

/// A read, as a server gets it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Select {
    pub selection: Selection,
    pub consistency: Consistency,
    /// If set, the read blocks until the result differs from the one at this index.
    pub min_index: Option<u64>,
    /// The timeout of a blocking read.
    pub wait: Duration,
    /// The index of a result that the sender already has.
    pub known_index: Option<u64>,
}

/// A result with its index and staleness.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reading<D = Arc<Selected>> {
    pub data: D,
    /// The raft index of the data; never below 1.
    pub index: u64,
    /// Whether the responding server knows a leader.
    pub known_leader: bool,
    /// Milliseconds since the responding server's last contact with the quorum.
    pub last_contact_ms: u64,
}

impl<D> Reading<D> {
    /// The same index and staleness with other data.
    pub const fn with<T>(&self, data: T) -> Reading<T> {
        Reading {
            data,
            index: self.index,
            known_leader: self.known_leader,
            last_contact_ms: self.last_contact_ms,
        }
    }
}

/// The response to a [`Select`]. It has no data if the sender knows it already: a blocking read
/// timed out, or the index is `known_index`.
pub type Outcome = Result<Reading<Option<Arc<Selected>>>, NodeError>;

/// Answers reads.
pub trait Source: Send + Sync + 'static {
    /// Performs a read. A blocking read may fail with `NoLeader` as soon as its server cannot go on.
    fn select<'a>(&'a self, caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome>;

    /// Lists or changes the gossip keys of the members. A backend without gossip has none.
    fn keyring<'a>(
        &'a self,
        _caller: &'a ApiCaller,
        _change: Option<KeyChange>,
    ) -> BoxFuture<'a, KeyringReport> {
        std::future::ready(KeyringReport::default()).boxed()
    }

    /// Whether this agent answers such a read from its own state, so that sharing saves no request.
    fn is_local(&self, _consistency: Consistency) -> bool {
        false
    }

    /// The threads for large work.
    fn workers(&self) -> &Workers;

    /// `None` if this source is no agent, but a program's own `Node` or `Catalog`.
    fn operations(&self) -> Option<&dyn Operations> {
        None
    }

    /// `None` if this source knows only its own datacenter.
    fn wan(&self) -> Option<&dyn super::wan::Wan> {
        None
    }

    /// `None` if this source knows no ACLs.
    fn access(&self) -> Option<&dyn AccessControl> {
        None
    }
}

/// What only an agent can do for a caller, beside reads.
pub trait Operations: Send + Sync {
    /// Carries out an operation on enrolment.
    fn enrolment<'a>(
        &'a self,
        caller: &'a ApiCaller,
        operation: enrolment::Operation,
    ) -> BoxFuture<'a, Result<serde_json::Value, NodeError>>;

    /// Reports the quota and the heaviest callers.
    fn limits<'a>(&'a self, caller: &'a ApiCaller) -> BoxFuture<'a, Result<Report, NodeError>>;

    /// Lists the leader's warnings.
    fn leader_warnings<'a>(
        &'a self,
        caller: &'a ApiCaller,
    ) -> BoxFuture<'a, Result<Vec<quorate_autojoin::why::ListedWarning>, NodeError>>;

    /// Sums up the warnings of all agents, or of one.
    fn fleet<'a>(
        &'a self,
        caller: &'a ApiCaller,
        only: Option<String>,
    ) -> BoxFuture<'a, Result<FleetOverview, NodeError>>;

    /// Tells a server about a change, for its audit log.
    fn audit(&self, caller: ApiCaller, change: AgentChange)
    -> BoxFuture<'_, Result<(), NodeError>>;

    /// Tells operators that a snapshot from this time has been restored through this agent.
    fn show_restore(&self, taken_ms: Option<u64>);

    /// Reports the leader's scheduled backups.
    fn backups<'a>(
        &'a self,
        caller: &'a ApiCaller,
    ) -> BoxFuture<'a, Result<super::backups::Report, NodeError>>;

    /// Lets a server that waits to restore a backup of `old` go on, and returns that backup's URL.
    /// Returns `None`, and does nothing, on any other agent.
    fn replace_from_backup(
        &self,
        replacement: crate::backups::Replacement,
    ) -> BoxFuture<'_, Result<Option<crate::backups::Replaced>, NodeError>>;
}

/// Makes a source of any implementation of the public trait.
impl Source for (Arc<dyn Node>, Workers) {
    fn select<'a>(&'a self, _caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome> {
        select_by_queries(select, &self.1, |read| self.0.read(read)).boxed()
    }

    fn keyring<'a>(
        &'a self,
        _caller: &'a ApiCaller,
        change: Option<KeyChange>,
    ) -> BoxFuture<'a, KeyringReport> {
        let skipped = Vec::new();
        let report = |members| KeyringReport { members, skipped };
        self.0.keyring(change).map(report).boxed()
    }

    fn workers(&self) -> &Workers {
        &self.1
    }
}

/// Performs a read with plain queries, and applies its criteria here. This serves servers before
/// version 0.3, and backends that implement only the public traits.
pub async fn select_by_queries<F: Future<Output = Result<Found, NodeError>>>(
    select: Select,
    workers: &Workers,
    read: impl Fn(Read) -> F,
) -> Outcome {
    let Select {
        selection,
        consistency,
        min_index,
        wait,
        ..
    } = select;
    let ask = |query, consistency, min_index| {
        read(Read {
            query,
            consistency,
            min_index,
            wait,
        })
    };
    let found = ask(selection.query(), consistency, min_index).await?;
    let mut reading = Reading {
        data: None,
        index: found.index,
        known_leader: found.known_leader,
        last_contact_ms: found.last_contact_ms,
    };
    if min_index.is_some_and(|min| found.index <= min) {
        return Ok(reading);
    }
    let mut inputs = Inputs {
        answer: found.answer,
        nodes: Vec::new(),
        coordinates: Vec::new(),
    };
    if selection.needs_nodes()
        && let Answer::CatalogNodes(nodes) =
            ask(Query::CatalogNodes, consistency, None).await?.answer
    {
        inputs.nodes = nodes;
    }
    // A stale read is enough, because distances are only estimates.
    let all = Query::Coordinates { node: None };
    if selection.criteria.near.is_some()
        && let Answer::Coordinates(all) = ask(all, Consistency::Stale, None).await?.answer
    {
        inputs.coordinates = all;
    }
    let rows = encoded_len(&inputs.answer) / ROW_BYTES;
    let bytes = filter::cost(&selection.criteria.filter, rows).saturating_mul(ROW_BYTES);
    reading.data = Some(
        workers
            .run(bytes, move || selection.narrow(inputs, &View::default()))
            .await?,
    );
    Ok(reading)
}

/// The error for a result of the wrong kind.
pub(super) fn mismatch() -> NodeError {
    NodeError::Failed("the result does not match the query".to_owned())
}
