//! Asks the voters for a setting that only the leader applies, so that a mistake in one server's
//! configuration does not decide for the whole cluster (ADR 53).

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_base::acl::ApiCaller;
use quorate_base::types::RaftId;
use quorate_raft::{PeerStatus, Status};

use crate::protocol::call::Call;
use crate::rpc::Pool;

/// How long to wait for a voter. It allows one lost packet.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The setting that more than half of the voters have, and one of those voters. Returns `None`
/// unless that many answer and agree.
pub(super) async fn setting<T: PartialEq, F: Future<Output = Option<T>>>(
    status: &Status,
    own: T,
    ask: impl Fn(SocketAddr) -> F,
) -> Option<(T, RaftId)> {
    // A leader's other duties wait for this, so it asks only those that answer.
    let may_answer = |voter: &&PeerStatus| {
        !status.is_leader() || voter.last_answer.is_some_and(|ago| ago < TIMEOUT)
    };
    let mut asking = FuturesUnordered::new();
    for voter in status.voters().filter(may_answer) {
        let id = voter.id;
        if id != status.id {
            asking.push(ask(voter.peer.rpc_addr).map(move |setting| Some((setting?, id))));
        }
    }
    let votes = status.voters().any(|voter| voter.id == status.id);
    let mut answers = Vec::from_iter(votes.then_some((own, status.id)));
    loop {
        let last = answers.last().map(|(setting, _)| setting);
        let same = answers
            .iter()
            .filter(|(setting, _)| Some(setting) == last)
            .count();
        if same * 2 > status.voters().count() {
            return answers.pop();
        }
        answers.extend(asking.next().await?);
    }
}

/// Asks one voter; `None` without an answer.
pub(super) async fn ask<T>(call: Call<T>, pool: &Pool, to: SocketAddr) -> Option<T> {
    let caller = ApiCaller::server();
    call.send_for(&caller, pool, to, TIMEOUT).await.ok()
}
