//! On a server, connects once to the advertised address of every member, and warns of those that
//! cannot be reached. The member in turn notices if no such connection arrives.
//!
//! Gossip does not find these members: one that can connect to others refutes every suspicion.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, timeout};

use super::{Inputs, every};
use crate::agent::common::members::alive;
use crate::types::{NodeId, short_list};
use crate::why::{Warning, WarningCode};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Allows for one lost SYN.
const TIMEOUT: Duration = Duration::from_secs(2);
const AT_ONCE: usize = 64;
/// After the second failure, a member is tried only this often.
const RETRY_EVERY: Duration = Duration::from_secs(5);
/// An unreachable member alternates between alive and failed. It is reported this long after the
/// last attempt.
const REPORTED_FOR: Duration = Duration::from_secs(15);

/// A run of an agent: its node id and generation.
type Process = (NodeId, u64);

enum Outcome {
    Reached,
    /// How often the attempt has failed, and when last.
    Failed(u32, Instant),
}

/// Runs until the agent stops. Returns at once on a client.
pub(super) async fn run(inputs: &Inputs) {
    let mut tick = every(POLL_INTERVAL);
    let own = inputs.gossip.own().node_id;
    let mut outcomes: BTreeMap<Process, Outcome> = BTreeMap::new();
    while inputs.raft.is_some() {
        tick.tick().await;
        let members = inputs.gossip.members();
        let all = members
            .iter()
            .map(|it| ((it.says.node_id, it.says.generation), it));
        let all: BTreeMap<Process, _> = all.collect();
        outcomes.retain(|process, _| all.contains_key(process));
        let due: Vec<(Process, SocketAddr)> = alive(&members)
            .map(|it| ((it.says.node_id, it.says.generation), it.says.gossip_addr))
            .filter(|(process, _)| process.0 != own && is_due(outcomes.get(process)))
            .collect();
        let attempts = stream::iter(due).map(|(process, addr)| async move {
            let connected = timeout(TIMEOUT, inputs.host.connect(addr)).await;
            (process, matches!(connected, Ok(Ok(_))))
        });
        for (process, is_reached) in attempts.buffer_unordered(AT_ONCE).collect::<Vec<_>>().await {
            let outcome = match outcomes.get(&process) {
                _ if is_reached => Outcome::Reached,
                Some(Outcome::Failed(n, _)) => Outcome::Failed(n.saturating_add(1), Instant::now()),
                _ => Outcome::Failed(1, Instant::now()),
            };
            outcomes.insert(process, outcome);
        }
        let unreachable = all.iter().filter(|(process, _)| {
            matches!(outcomes.get(process), Some(Outcome::Failed(2.., at)) if at.elapsed() < REPORTED_FOR)
        });
        let names =
            unreachable.map(|(_, it)| format!("{} at {}", it.says.name, it.says.gossip_addr));
        let warning = warning(&short_list(names));
        inputs
            .why
            .warnings
            .set(WarningCode::MemberUnreachable, warning);
    }
}

fn is_due(outcome: Option<&Outcome>) -> bool {
    match outcome {
        None => true,
        Some(Outcome::Reached) => false,
        Some(Outcome::Failed(times, at)) => *times < 2 || at.elapsed() >= RETRY_EVERY,
    }
}

fn warning(names: &str) -> Option<Warning> {
    (!names.is_empty()).then(|| {
        Warning::new(
            format!("this server cannot connect to the advertised address of {names}"),
            "Correct `advertise_addr` of the named agents, or allow incoming TCP and UDP to these \
             addresses in every firewall on the way.",
        )
    })
}
