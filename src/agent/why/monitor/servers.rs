//! Probes servers for trouble that heartbeats do not show.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::Inputs;
use crate::agent::common::members::other_servers;
use crate::agent::peers::loses_large;
use crate::peers::{Probe, Question};
use crate::types::short_list;
use crate::why::{Warning, WarningCode};

/// The interval at which a server asks others for their status.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The interval at which a server sends a large request to the other servers.
const LARGE_EVERY: Duration = Duration::from_secs(5);
/// A client sends one only in every so many intervals (5 min), because there may be thousands. It
/// uses every interval while it warns, and for a minute after a write has timed out.
const CLIENT_INTERVALS: usize = 60;

/// On a server, fetches the status of those whose trouble it repeats: of the leader, which alone
/// knows whether entries get through, or of all servers while there is no cluster.
pub(super) async fn ask_reasons(inputs: &Inputs) {
    let own = inputs.gossip.own().node_id;
    while let Some(raft) = &inputs.raft {
        sleep(ASK_EVERY).await;
        let (members, leader) = (inputs.gossip.members(), raft.status().leader);
        let has_cluster = inputs.membership.cluster().is_some();
        let asked = other_servers(&members, own).filter_map(|member| {
            let role = member.says.server()?;
            let leads = leader.as_ref().is_some_and(|(id, _)| *id == role.raft_id);
            let (to, addr, question) = (role.raft_id, role.rpc_addr, Question::Reason);
            let name = member.says.name.to_string();
            (leads || !has_cluster).then_some((name, Probe { to, addr, question }))
        });
        let asked: BTreeMap<String, Probe> = asked.collect();
        inputs.peers.probe(asked.values().copied().collect()).await;
        inputs.why.reported.send_modify(|reported| {
            reported.retain(|name, _| asked.contains_key(name));
            for (name, probe) in asked {
                // Keep the last status after a failed probe: a stall can block this connection too.
                if let Ok(said) = inputs.peers.table(|table, _| table.reason(probe.to)) {
                    reported.insert(name, said);
                }
            }
        });
    }
}

/// Warns of servers that answer small requests but no large ones, before a write runs into that.
pub(super) async fn send_large(inputs: &Inputs) {
    let own = inputs.gossip.own();
    let mut is_raised = false;
    for interval in (0..CLIENT_INTERVALS).cycle() {
        sleep(LARGE_EVERY).await;
        let suspects_loss = is_raised || inputs.peers.write_timeouts() > 0;
        if own.server().is_none() && interval > 0 && !suspects_loss {
            continue;
        }
        let members = inputs.gossip.members();
        let probes = other_servers(&members, own.node_id).map(|member| async move {
            let addr = member.says.server()?.rpc_addr;
            let is_lost =
                loses_large(&inputs.pool, addr).await && loses_large(&inputs.pool, addr).await;
            is_lost.then(|| member.says.name.to_string())
        });
        let lost: BTreeSet<String> = join_all(probes).await.into_iter().flatten().collect();
        is_raised = !lost.is_empty();
        let warning = is_raised.then(|| {
            let (name, lost) = (&own.name, short_list(lost));
            Warning::new(
                format!("small requests from {name} reach {lost}, but large ones are lost"),
                format!(
                    "Set the MTU of {name} and {lost} to what the network between them carries. \
                     Test it with `ping -M do -s 1472 ADDRESS`."
                ),
            )
        });
        inputs
            .why
            .warnings
            .set(WarningCode::LargePacketsLost, warning);
    }
}
