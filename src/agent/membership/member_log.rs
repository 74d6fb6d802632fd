//! One log line for each member that joins, leaves or fails, using Consul's wording.

use tokio::sync::watch;
use tracing::info;

use crate::gossip::Roster;
use crate::types::{Member, MemberStatus};

/// A member's generation (a number that grows with each restart) and status, as last logged.
type Logged = (u64, MemberStatus);

/// Logs the changes of the member list until gossip shuts down.
pub(crate) async fn run(mut members: watch::Receiver<Roster>) {
    let mut logged = Roster::default();
    loop {
        let now = members.borrow_and_update().clone();
        for (old, new) in now.changes_since(&logged) {
            if let Some(member) = new {
                log_change(old.map(|it| (it.says.generation, it.status)), member);
            }
        }
        logged = now;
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
