//! Handles bootstrap requests from other servers.
//!
//! Implements the receiver's side of rules 7 to 9. Some responses are
//! binding, such as a promise to support one proposed cluster and no other. A binding response
//! comes with new bootstrap state (a [`Ledger`]). That state must be on disk before the response is
//! sent.

use super::{
    Answer, Ballot, Body, Expectation, Ledger, LedgerState, Message, No, Proposal, ProposalStatus,
    Raft, View,
};

/// The result of handling a message. The caller must sync the new [`Ledger`] to disk **before** it
/// sends the response.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Step {
    /// The bootstrap state to persist, if it has changed.
    pub write: Option<Ledger>,
    /// The response to send.
    pub answer: Answer,
}

/// Handles a bootstrap request from another server.
///
/// `view.ledger` must match the bootstrap state on disk. Nothing else may write that state until
/// the caller has carried out the returned `Step`.
pub fn answer(view: &View, message: &Message) -> Step {
    let (write, body) = match message {
        Message::Ask => (None, Body::Noted),
        Message::AskAbout(proposal) => {
            let (write, fate) = proposal_status(view, proposal);
            (write, Body::Fate(fate))
        }
        Message::Prepare(proposal) => prepare(view, proposal),
        Message::Over(ballot) => (over(view, *ballot), Body::Noted),
    };
    let standing = match &write {
        Some(ledger) => view.standing_by(ledger),
        None => view.standing(),
    };
    let answer = Answer {
        from: view.own.server.raft_id,
        standing,
        body,
    };
    Step { write, answer }
}

/// Handles `Prepare`: promises to support the bootstrap proposal, or declines with a reason. A
/// server holds at most one promise at a time (rule 7 of `docs/internals/one-cluster.md`).
fn prepare(view: &View, proposal: &Proposal) -> (Option<Ledger>, Body) {
    let cluster = proposal.cluster;
    let yes = Body::Yes {
        cluster,
        electorate: view.electorate(),
    };
    match reason_to_decline(view, proposal) {
        Some(why) => (None, Body::No { cluster, why }),
        None if view.ledger.bound() == Some(proposal) => (None, yes),
        None => {
            // Drop any promise to support an earlier attempt by the same proposer. A proposer
            // retries only after it has aborted its previous attempt, so this is safe.
            let free = match view.ledger.bound() {
                Some(earlier) => view.ledger.with_over(earlier.ballot),
                None => view.ledger.clone(),
            };
            (Some(free.with_promise(proposal)), yes)
        }
    }
}

/// Returns the first reason to decline the bootstrap proposal, if any.
fn reason_to_decline(view: &View, proposal: &Proposal) -> Option<No> {
    if !proposal.is_sound() {
        return Some(No::Malformed);
    }
    if view.is_lost() {
        return Some(No::LedgerLost);
    }
    if view.ledger.is_over(proposal.ballot) {
        return Some(No::Over);
    }
    state_conflict(view, proposal).or_else(|| config_conflict(view, proposal))
}

/// Checks a proposal for a new cluster against the state on disk. Returns a reason to decline if
/// this server is already in a cluster, is busy with another proposal, or has withdrawn its support
/// from this proposal.
fn state_conflict(view: &View, proposal: &Proposal) -> Option<No> {
    match view.ledger.seat() {
        LedgerState::Blank => None,
        LedgerState::Member(cluster) => Some(No::InCluster(*cluster)),
        LedgerState::Promised {
            proposal: held,
            refused,
        } if held == proposal => refused.then_some(No::Refused),
        LedgerState::Promised { proposal: held, .. } if is_later(proposal.ballot, held.ballot) => {
            None
        }
        LedgerState::Promised { proposal: held, .. }
        | LedgerState::Preparing(held)
        | LedgerState::Founding(held)
        | LedgerState::Wiping(held) => Some(No::Bound(held.cluster)),
    }
}

/// Checks a proposed cluster against this server's configuration, ids and knowledge of other
/// servers. If the proposal conflicts with any of these, returns the reason to decline it.
fn config_conflict(view: &View, proposal: &Proposal) -> Option<No> {
    let own = &view.own.server;
    if let Some(cluster) = view.clusters().into_keys().next() {
        return Some(No::Heard(cluster));
    }
    let expectation = view.own.expectation;
    if let Expectation::Servers(expect @ 1..) = expectation
        && usize::try_from(expect) != Ok(proposal.members.len())
    {
        return Some(No::Expects(expectation));
    }
    let is_named = proposal
        .members
        .iter()
        .any(|member| member.node_id == own.node_id);
    if is_named != proposal.has(own.raft_id) || proposal.ballot.proposer == own.raft_id {
        return Some(No::OtherDisk);
    }
    if !knows_proposer(view, proposal) || !proposal.members.iter().all(|member| view.admits(member))
    {
        return Some(No::Stranger);
    }
    (!view.ledger.has_room(proposal.ballot.proposer, true)).then_some(No::Full)
}

/// Whether the proposer is in the gossip member list, with the same raft id as in the proposal.
/// Without this check, a forged request could leave this server waiting for a proposer that does
/// not exist. A real proposer retries, and succeeds once gossip has caught up.
fn knows_proposer(view: &View, proposal: &Proposal) -> bool {
    proposal
        .proposer()
        .and_then(|proposer| Some((proposer, view.peers.get(&proposer.node_id)?)))
        .is_some_and(|(proposer, peer)| peer.server.raft_id == proposer.raft_id)
}

/// Reports what this server knows about a proposal for a new cluster (rule 9 of
/// `docs/internals/one-cluster.md`).
///
/// Answering can abort the proposal, because a proposal needs the agreement of every proposed
/// voter. If this server is a proposed voter and has not agreed yet, it records that it will never
/// agree.
fn proposal_status(view: &View, proposal: &Proposal) -> (Option<Ledger>, ProposalStatus) {
    let ledger = &view.ledger;
    match ledger.seat() {
        LedgerState::Member(cluster) if *cluster == proposal.cluster => {
            (None, ProposalStatus::Committed)
        }
        LedgerState::Founding(held) if held == proposal => match view.own.raft {
            Raft::Committed => (None, ProposalStatus::Committed),
            Raft::Pristine | Raft::Started => (None, ProposalStatus::Founding),
        },
        LedgerState::Promised {
            proposal: held,
            refused: true,
        } if held == proposal => (None, ProposalStatus::Refused),
        LedgerState::Promised { proposal: held, .. } | LedgerState::Preparing(held)
            if held == proposal =>
        {
            (None, ProposalStatus::Pending)
        }
        _ if ledger.is_over(proposal.ballot) => (None, ProposalStatus::Dead),
        _ if !may_abort(view, proposal) => (None, ProposalStatus::Unbound),
        // This server has joined another cluster for good, so it will never support the proposal.
        LedgerState::Member(_) => (None, ProposalStatus::Dead),
        _ if !ledger.has_room(proposal.ballot.proposer, knows_proposer(view, proposal)) => {
            (None, ProposalStatus::Unbound)
        }
        _ => (
            Some(ledger.with_over(proposal.ballot)),
            ProposalStatus::Dead,
        ),
    }
}

/// Returns whether this server may veto a proposed cluster. The server must be one of the proposed
/// voters. Even a voter has no veto if:
///
/// - It made the proposal itself.
/// - It has lost its bootstrap state (the [`Ledger`]), so it may have forgotten that it agreed.
/// - Its raft node has just committed the first entry of a new cluster.
fn may_abort(view: &View, proposal: &Proposal) -> bool {
    let own = view.own.server.raft_id;
    let has_committed =
        matches!(view.ledger.seat(), LedgerState::Founding(_)) && view.own.raft == Raft::Committed;
    proposal.is_sound()
        && proposal.has(own)
        && proposal.ballot.proposer != own
        && !view.is_lost()
        && !has_committed
}

/// Handles `Over`, which announces that a bootstrap attempt was aborted. Frees this server to take
/// part in another attempt. Does nothing if the new cluster has already committed an entry on this
/// server (rules 8 and 9 of `docs/internals/one-cluster.md`).
fn over(view: &View, ballot: Ballot) -> Option<Ledger> {
    let bound = view.ledger.bound()?;
    let is_concerned =
        bound.ballot.proposer == ballot.proposer && bound.ballot.round <= ballot.round;
    let is_open = match view.ledger.seat() {
        LedgerState::Founding(_) => view.own.raft != Raft::Committed,
        LedgerState::Preparing(_) | LedgerState::Promised { .. } => true,
        LedgerState::Blank | LedgerState::Wiping(_) | LedgerState::Member(_) => false,
    };
    (is_concerned && is_open).then(|| view.ledger.with_over(bound.ballot))
}

/// Whether `ballot` is a later round than `other`, from the same proposer.
fn is_later(ballot: Ballot, other: Ballot) -> bool {
    ballot.proposer == other.proposer && ballot.round > other.round
}
