//! One log line for each member that joins, leaves or fails, using Consul's wording.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use tracing::info;

use crate::types::{Member, MemberStatus, NodeId};

/// A member's generation (a number that grows with each restart) and status, as last logged.
type Logged = (u64, MemberStatus);

/// Logs the changes of the member list until gossip shuts down.
pub(crate) async fn run(mut members: watch::Receiver<Arc<[Member]>>) {
    let mut known: BTreeMap<NodeId, Logged> = BTreeMap::new();
    loop {
        let now = Arc::clone(&members.borrow_and_update());
        // Rebuild `known` from scratch, so that it drops members that gossip no longer lists.
        known = now
            .iter()
            .map(|member| {
                let says = &member.says;
                log_change(known.get(&says.node_id).copied(), member);
                (says.node_id, (says.generation, member.status))
            })
            .collect();
        if members.changed().await.is_err() {
            return;
        }
    }
}

fn log_change(before: Option<Logged>, now: &Member) {
    let says = &now.says;
    let has_restarted = before.is_none_or(|(generation, _)| generation < says.generation);
    if before.map(|(_, status)| status) == Some(now.status) && !has_restarted {
        return;
    }
    let (name, ip) = (&says.name, says.gossip_addr.ip());
    match now.status {
        MemberStatus::Alive => {
            info!(target: "agent.serf.lan", "serf: EventMemberJoin: {name} {ip}");
        }
        MemberStatus::Leaving => return,
        MemberStatus::Left => {
            info!(target: "agent.serf.lan", "serf: EventMemberLeave: {name} {ip}");
        }
        MemberStatus::Failed => {
            info!(target: "agent.serf.lan", "serf: EventMemberFailed: {name} {ip}");
        }
    }
    let Some(server) = says.server() else { return };
    let verb = if now.status == MemberStatus::Alive {
        "adding"
    } else {
        "removing"
    };
    info!(
        target: "agent.server",
        "{verb} server {name} (Addr: {}) (DC: {})",
        server.rpc_addr,
        says.datacenter
    );
}
