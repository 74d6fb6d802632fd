//! Operator commands that change the raft configuration on the leader: `remove-peer` and
//! `transfer-leader`, with Consul's error messages.
//!
//! Unlike in Consul, a removal is refused unless the remaining servers have a quorum (see
//! [`may_go`](quorate_autojoin::autopilot::may_go)). Without a quorum, the operator could not undo the
//! removal.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::node::{NodeError, PeerName};
use quorate_autojoin::autopilot::may_go;
use quorate_base::log::info;
use quorate_base::types::{NodeName, RaftId, join_with};
use quorate_raft::{PeerStatus, Raft, Status, TransferError, WriteError};
use quorate_state::{Command, Removal};
use tokio::time::{Instant, timeout};

use super::local::Local;
use super::reads::Rejection;
use crate::protocol::Response;

/// Before removing a server, the leader checks that enough other voters respond. This is the
/// timeout for that check. It covers a few heartbeats even with the slowest raft timing.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// Removes a server from the raft configuration.
///
/// The removal is first recorded in the replicated state. The record keeps autopilot from adding
/// the server again until the server's data directory is wiped. It also lets the next leader finish
/// the removal if this leader fails halfway.
pub(super) async fn remove(
    local: &Local,
    name: &PeerName,
    through: Option<NodeName>,
) -> Result<Response, Rejection> {
    let (raft, at_ms) = (&local.raft, local.clock.now_ms());
    let status = raft.status();
    if !status.is_leader() {
        return Err(Response::NotLeader);
    }
    let peer = find(&status, name)?.ok_or_else(|| not_found(name))?;
    let (id, node_name) = (peer.id, &peer.peer.name);
    confirm_quorum_without(raft, id).await?;
    info!(target: "agent.server", id = %id, name = %node_name, reason = "operator",
        "removing server from the raft configuration");
    let removal = Removal {
        raft_id: id,
        through,
        at_ms,
    };
    match raft.write(Command::RemoveServer(removal)).await {
        Ok(_noted) => {}
        Err(WriteError::NotLeader) => return Err(Response::NotLeader),
        Err(error) => return Err(NodeError::Failed(error.to_string()).into()),
    }
    match raft.remove(id).await {
        // Autopilot may have removed the server concurrently. So report the error only if the
        // server is still in the raft configuration.
        Err(error) if raft.status().peer(id).is_some() => Err(NodeError::Failed(format!(
            "{error}; the removal of {node_name} ({id}) is recorded, and the leader will \
             complete it as soon as possible"
        ))
        .into()),
        _ => Ok(Response::Changed),
    }
}

/// Hands leadership over.
pub(crate) async fn transfer(raft: &Raft, to: Option<&str>) -> Result<Response, Rejection> {
    let status = raft.status();
    if !status.is_leader() {
        return Err(Response::NotLeader);
    }
    let target = to.map(|id| target(&status, id)).transpose()?;
    // A newly promoted voter may not have answered a heartbeat yet. Wait briefly until a possible
    // successor has answered.
    if status.voters().count() > 1 {
        let mut watch = raft.watch_status();
        let answered = watch.wait_for(|now| {
            let mut others = now
                .voters()
                .filter(|voter| voter.id != now.id && target.is_none_or(|id| id == voter.id));
            others.any(|voter| voter.last_answer.is_some_and(|ago| ago <= raft.heartbeat()))
        });
        let _raft_decides = timeout(raft.heartbeat() * 10, answered).await;
    }
    let text = match raft.transfer_leader(target).await {
        Ok(()) => return Ok(Response::Changed),
        Err(TransferError::NotLeader) => return Err(Response::NotLeader),
        Err(TransferError::NoTarget) => "cannot find peer".to_owned(),
        Err(TransferError::TimedOut { .. }) => "leadership transfer timeout".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(NodeError::Failed(text).into())
}

fn target(status: &Status, id: &str) -> Result<RaftId, NodeError> {
    let found = find(status, &PeerName::Id(id.to_owned()))?;
    match found.map(|peer| peer.id) {
        None => Err(NodeError::Failed(format!(
            "Could not find address for server id {id}"
        ))),
        Some(own) if own == status.id => Err(NodeError::Failed(
            "cannot transfer leadership to itself".to_owned(),
        )),
        Some(other) => Ok(other),
    }
}

fn not_found(name: &PeerName) -> NodeError {
    let (what, text) = match name {
        PeerName::Id(id) => ("id", id),
        PeerName::Address(address) => ("address", address),
    };
    NodeError::NotFound(format!(
        "{what} {text:?} was not found in the Raft configuration; `quorate operator raft list-peers` \
         shows ids, and addresses with their ports"
    ))
}

/// Finds a raft peer by address, node id or raft id. Fails if several peers match.
///
/// A server whose disk was wiped gets a new raft id but may keep its node id. Two peers then share
/// that node id for a while.
fn find<'a>(status: &'a Status, name: &PeerName) -> Result<Option<&'a PeerStatus>, NodeError> {
    let is_match = |entry: &&PeerStatus| match name {
        PeerName::Id(id) => {
            entry.id.to_string().eq_ignore_ascii_case(id)
                || entry.peer.node_id.to_string().eq_ignore_ascii_case(id)
        }
        PeerName::Address(address) => entry.peer.rpc_addr.to_string() == *address,
    };
    let matches: Vec<&PeerStatus> = status.peers.iter().filter(is_match).collect();
    match matches.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some(*one)),
        several => {
            let ids = join_with(several.iter().map(|entry| entry.id), ", ");
            Err(NodeError::Invalid(format!(
                "several servers match; specify one by its raft id: {ids}"
            )))
        }
    }
}

/// Checks that the cluster would keep its quorum without the server `removed`. Waits for fresh
/// responses from the voters, because a voter that responded earlier may have died since.
async fn confirm_quorum_without(raft: &Raft, removed: RaftId) -> Result<(), NodeError> {
    let asked = Instant::now();
    let mut status = raft.watch_status();
    let can_go = |status: &Status| check(status, removed, asked.elapsed()).is_ok();
    let _done_or_timed_out = timeout(ANSWERS_WITHIN, status.wait_for(can_go)).await;
    check(&raft.status(), removed, asked.elapsed())
}

/// Checks that the cluster would keep its quorum without the server `removed`. A voter counts as
/// alive if its last response is no older than `within`. A learner can always be removed.
fn check(status: &Status, removed: RaftId, within: Duration) -> Result<(), NodeError> {
    let voters: BTreeSet<RaftId> = status.voters().map(|voter| voter.id).collect();
    let answers = |voter: &&PeerStatus| {
        let is_fresh = |ago: Duration| ago <= within;
        voter.id == status.id || voter.last_answer.is_some_and(is_fresh)
    };
    let answering: BTreeSet<RaftId> = status
        .voters()
        .filter(answers)
        .map(|voter| voter.id)
        .collect();
    if !voters.contains(&removed) || may_go(&voters, &answering, removed) {
        return Ok(());
    }
    let left = voters.len().saturating_sub(1);
    let answer = answering.iter().filter(|voter| **voter != removed).count();
    Err(NodeError::Failed(format!(
        "removing this server would leave {left} voters with {answer} responding: no quorum; \
         bring the others back or add servers first"
    )))
}
