//! Typed requests: a [`Call<T>`] is a request whose result is a `T`.
//!
//! The table at the end pairs each request with its response, so callers never see a [`Response`].

use std::net::SocketAddr;
use std::time::Duration;

use quorate_api::fleet::{Fleet, NodeReport};
use quorate_api::node::{
    AutopilotReport, Consistency, Found, NodeError, PeerName, RaftConfiguration, Read,
};
use quorate_api::wan::{FailedOver, Failover};
use quorate_api::{ApiCaller, Edit, Reading, Replication, ReplicationStatus, Select};
use quorate_autojoin::bootstrap;
use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::why::Readiness;
use quorate_base::acl::{Grant, Object};
use quorate_base::types::{ClusterId, Named, NodeId, NodeName, RaftId, SessionId};
use quorate_state::acl::{Comparison, Offer, Piece, Primary, Pull, Question};
use quorate_state::losses::Loss;
use quorate_state::{Applied, Command, RemovalEntry, SessionEntry};

use super::wan::{Greeting, Hello, Part, WanRequest};
use super::{
    OfferedKeys, Payload, RaftAnswer, RaftMessage, Request, Response, Time, WireError, decode,
    encode_request,
};
use crate::rpc::{Pool, RpcError};

/// A request whose result is a `T`.
pub struct Call<T> {
    pub request: Request,
    /// Extracts the typed result from the response.
    pub answer: fn(Response) -> Result<T, NodeError>,
}

/// Why an RPC to one server failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The server was not reached, or did not respond in time.
    #[error(transparent)]
    Rpc(RpcError),
    /// The request or the response is malformed.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// The server responded with an error.
    #[error(transparent)]
    Failed(#[from] NodeError),
}

impl<T> Call<T> {
    /// Sends the request to the server at `to`, without retries or forwarding.
    pub async fn send(
        self,
        pool: &Pool,
        to: SocketAddr,
        timeout: Duration,
    ) -> Result<T, CallError> {
        self.send_for(&ApiCaller::default(), pool, to, timeout)
            .await
    }

    /// Like [`Self::send`], on behalf of a caller.
    pub async fn send_for(
        self,
        caller: &ApiCaller,
        pool: &Pool,
        to: SocketAddr,
        timeout: Duration,
    ) -> Result<T, CallError> {
        let payload = encode_request(true, caller, &self.request)?;
        let response = pool.call(to, payload, timeout).await;
        let response = decode(&response.map_err(CallError::Rpc)?)?;
        Ok((self.answer)(response)?)
    }
}

/// Converts a failure or an unexpected response into an error. An unexpected response is left out
/// of the message because it may contain user data.
fn error_of(response: Response) -> NodeError {
    match response {
        Response::Failed(error) => error,
        Response::NotLeader => NodeError::NoLeader,
        _ => NodeError::Failed(
            "unexpected response from a server; do all agents run the same version?".to_owned(),
        ),
    }
}

/// Generates one function per row. Each returns a `Call`: a request to send, plus the code that
/// extracts the result from the response.
///
/// A row has the form `name(arguments) -> Type { request, pattern => result }`. A response that
/// does not match `pattern` becomes an error.
macro_rules! calls {
    ($($name:ident($($arg:ident: $type:ty),*) -> $answer:ty {
        $request:expr, $response:pat => $value:expr
    })*) => {$(
        pub fn $name($($arg: $type),*) -> Call<$answer> {
            Call {
                request: $request,
                answer: |response| match response {
                    $response => Ok($value),
                    other => Err(error_of(other)),
                },
            }
        }
    )*};
}

calls! {
    raft(message: RaftMessage) -> RaftAnswer {
        Request::Raft(message), Response::Raft(answer) => answer
    }
    bootstrap(message: bootstrap::Message) -> bootstrap::Answer {
        Request::Founding(message), Response::Founding(answer) => answer
    }
    write(command: Command) -> Applied {
        Request::Write(command), Response::Written(applied) => applied
    }
    read(read: Read) -> Found {
        Request::Read(read), Response::Found(found) => *found
    }
    select(select: Select) -> Reading<Payload> {
        Request::Select(select), Response::Selected(reading) => reading
    }
    stream_keys(read: Read) -> Option<OfferedKeys> {
        Request::StreamKeys(read), Response::StreamedKeys(offered) => offered.map(|offered| *offered)
    }
    chunk(id: u64, offset: usize) -> bytes::Bytes {
        Request::Chunk { id, offset }, Response::Chunk(chunk) => chunk
    }
    leader() -> Option<SocketAddr> {
        Request::Leader, Response::Leader(leader) => leader
    }
    peers() -> Vec<SocketAddr> {
        Request::Peers, Response::Peers(peers) => peers
    }
    raft_configuration(stale: bool) -> RaftConfiguration {
        Request::RaftConfiguration { stale }, Response::RaftConfiguration(found) => found
    }
    transfer_leader(to: Option<String>) -> () {
        Request::TransferLeader(to), Response::Changed => ()
    }
    remove_server(peer: PeerName, through: NodeName) -> () {
        Request::RemoveServer { peer, through }, Response::Changed => ()
    }
    removal(server: RaftId) -> Option<RemovalEntry> {
        Request::Removal(server), Response::Removal(entry) => entry
    }
    why() -> Readiness {
        Request::Why, Response::Why(reason) => reason.into()
    }
    predecessors() -> bootstrap::Offer {
        Request::Predecessors, Response::Predecessors(offer) => offer
    }
    own_addresses(asked: Addresses) -> Addresses {
        Request::OwnAddresses(asked), Response::OwnAddresses(own) => own
    }
    time() -> Time {
        Request::Time, Response::Time(time) => time
    }
    gossip_keys() -> super::KeyOffer {
        Request::GossipKeys, Response::GossipKeys(offer) => offer
    }
    autopilot() -> AutopilotReport {
        Request::Autopilot, Response::Autopilot(report) => report
    }
    renew_session(id: SessionId) -> Option<SessionEntry> {
        Request::RenewSession(id), Response::Session(entry) => entry.map(|entry| *entry)
    }
    save_snapshot(consistency: Consistency) -> (SocketAddr, u64, Reading<()>) {
        Request::SaveSnapshot(consistency), Response::Snapshot(at, id, saved) => (at, id, saved)
    }
    resolve(accessor: Option<String>) -> Grant {
        Request::Resolve(accessor), Response::Grant(grant) => *grant
    }
    edit_acl(edit: Edit) -> Option<Object> {
        Request::Acl(edit), Response::Acl(object) => object.map(|object| *object)
    }
    pull_acls(pull: Pull) -> Offer {
        Request::PullAcls(pull), Response::AclOffer(offer) => *offer
    }
    compare_acls(comparison: Comparison) -> Piece {
        Request::AskPrimary(Box::new(Question::Differences(comparison))),
        Response::AclPiece(piece) => *piece
    }
    inherited(cluster: ClusterId, digests: Vec<u64>) -> Option<Vec<u64>> {
        Request::AskPrimary(Box::new(Question::Inherited(cluster, digests))),
        Response::AclInherited(found) => found
    }
    primary_setting() -> Primary {
        Request::Replication(Replication::Setting),
        Response::AclPrimary(primary) => *primary
    }
    replication(what: Replication) -> ReplicationStatus {
        Request::Replication(what), Response::Replication(status) => *status
    }
    enrolment(operation: quorate_api::enrolment::Operation) -> quorate_base::acl::Secret {
        Request::Enrolment(operation), Response::Enrolment(json) => json
    }
    limits(scope: quorate_api::limits::Scope) -> quorate_api::limits::Report {
        Request::Limits(scope), Response::Limits(report) => *report
    }
    backups() -> quorate_api::backups::Report {
        Request::Backups, Response::Backups(report) => report
    }
    warnings() -> Vec<quorate_base::types::ListedWarning> {
        Request::Warnings, Response::Warnings(warnings) => warnings
    }
    report(report: NodeReport) -> () {
        Request::Report(Box::new(report)), Response::Changed => ()
    }
    fleet(node: Option<String>) -> Fleet {
        Request::Fleet(node), Response::Fleet(fleet) => *fleet
    }
    sync_epoch() -> u64 {
        Request::SyncEpoch, Response::SyncEpoch(epoch) => epoch
    }
    stopping(server: RaftId) -> () {
        Request::Stopping(server), Response::Changed => ()
    }
    audit(change: quorate_api::audit::AgentChange) -> () {
        Request::Audit(Box::new(change)), Response::Changed => ()
    }
    backup_view() -> quorate_api::backups::BackupView {
        Request::BackupView, Response::BackupView(view) => *view
    }
    survivor() -> quorate_backup::recovery::Survivor {
        Request::Survivor, Response::Survivor(found) => *found
    }
    survivor_step(to: RaftId, step: super::SurvivorStep) -> () {
        Request::SurvivorStep(to, step), Response::Changed => ()
    }
    record_loss(loss: Loss) -> () {
        Request::RecordLoss(Box::new(Named(loss))), Response::Changed => ()
    }
    summary() -> quorate_backup::recovery::Summary {
        Request::Summary, Response::Summary(summary) => summary.0
    }
    yield_to(kept: ClusterId) -> () {
        Request::Yield(kept), Response::Changed => ()
    }
    check_store() -> () {
        Request::CheckStore, Response::Changed => ()
    }
    admitted_servers() -> Vec<NodeId> {
        Request::AdmittedServers, Response::AdmittedServers(servers) => servers
    }
    admit_servers(servers: Vec<NodeId>) -> () {
        Request::AdmitServers(servers), Response::Changed => ()
    }
    hello(hello: Hello) -> Greeting {
        Request::Wan(WanRequest::Hello(Box::new(hello))), Response::Greeting(greeting) => *greeting
    }
    datacenters() -> Vec<quorate_autojoin::peers::datacenters::Listed> {
        Request::Wan(WanRequest::List), Response::Datacenters(all) => all
    }
    relay(at: SocketAddr, part: Part) -> bytes::Bytes {
        Request::Wan(WanRequest::Relay(Box::new((at, part)))),
        Response::Chunk(chunk) | Response::SnapshotChunk(chunk) => chunk
    }
    fail_over(failover: Failover) -> FailedOver {
        Request::Wan(WanRequest::Failover(Box::new(failover))), Response::FailedOver(outcome) => *outcome
    }
    snapshot_chunk(id: u64) -> bytes::Bytes {
        Request::SnapshotChunk(id), Response::SnapshotChunk(chunk) => chunk
    }
}
