//! The calls by which enrolment reaches the log and the other servers. `quorate-server` implements them.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_api::NodeError;
use quorate_api::enrolment::Operation;
use quorate_base::acl::{ApiCaller, Authorizer};
use quorate_base::types::RaftId;
use quorate_state::{Applied, Command};
use serde::de::DeserializeOwned;

use crate::Digests;

/// What enrolment needs from the request path of its server.
pub trait Server: Sync {
    /// The rights of a caller.
    fn authorize(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError>;

    /// Writes a command if this server is the leader.
    fn commit(&self, command: Command) -> impl Future<Output = Result<Applied, NodeError>> + Send;

    /// Waits until every live server has what was committed.
    fn reach_live_servers(&self) -> impl Future<Output = Result<(), NodeError>> + Send;

    /// The settings that a majority of the voters has, and one of those voters.
    fn digests_of_majority(
        &self,
        own: Digests,
    ) -> impl Future<Output = Option<(Digests, RaftId)>> + Send;

    /// Lets another live server carry out an operation, and returns its answer.
    fn ask_another<T: DeserializeOwned>(
        &self,
        operation: Operation,
    ) -> impl Future<Output = Option<T>> + Send;

    /// The same at the leader. Gives up when the leader changes.
    fn ask_leader<T: DeserializeOwned>(
        &self,
        leader: SocketAddr,
        operation: Operation,
    ) -> impl Future<Output = Option<T>> + Send;
}
