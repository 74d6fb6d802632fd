//! Warns when a client's cluster seems to have been replaced: its servers are gone, and a different
//! cluster responds at their addresses.
//!
//! The client follows only if an operator has named that cluster as the successor, because an
//! unrelated cluster could have taken over the addresses.

use std::sync::Arc;

use quorate_base::log::warn;
use quorate_base::types::{ClusterId, Member};
use quorate_gossip::members::alive_servers;
use quorate_gossip::{Conflict, ConflictKind, Gossip};

use super::cluster_id::Membership;
use super::conflicts::FRESH;

/// Logs a warning if this client encounters an agent of a different cluster while all of the
/// client's own servers are down. Warns once per foreign cluster. Runs until gossip shuts down.
pub(crate) async fn run(gossip: Gossip, membership: Arc<Membership>) {
    let (mut conflicts, mut members) = (gossip.conflicts(), gossip.watch_servers());
    let mut warned_about = None;
    loop {
        let seen = Arc::clone(&conflicts.borrow_and_update());
        let list = Arc::clone(&members.borrow_and_update());
        let found = membership.cluster().and_then(|own| {
            let fresh = seen.iter().filter(|seen| seen.last_seen.elapsed() < FRESH);
            let mut fresh = fresh.map(|seen| &seen.conflict);
            fresh.find_map(|conflict| Some((own, other(own, &list, conflict)?, conflict)))
        });
        if let Some((own, other, conflict)) = found.filter(|found| warned_about != Some(found.1)) {
            warned_about = Some(other);
            let detail = explain(own, other, conflict);
            warn!(target: "agent", reason = conflict.kind.code(), detail = %detail,
                "client has met another cluster");
        }
        tokio::select! {
            Ok(()) = conflicts.changed() => {}
            Ok(()) = members.changed() => {}
            else => return,
        }
    }
}

/// If `conflict` shows that this agent met a different cluster, returns that cluster's id. Returns
/// `None` as long as this agent's own cluster has a live server.
fn other(own: ClusterId, members: &[Member], conflict: &Conflict) -> Option<ClusterId> {
    let has_live_server = alive_servers(members).next().is_some();
    let is_it = conflict.own && conflict.kind == ConflictKind::Cluster && !has_live_server;
    conflict
        .theirs
        .cluster
        .filter(|other| is_it && *other != own)
}

fn explain(own: ClusterId, other: ClusterId, conflict: &Conflict) -> String {
    format!(
        "this client belongs to cluster {own}, but none of its servers is alive; {} at {} belongs \
         to cluster {other}; if that cluster replaces the old one, run `quorate operator raft \
         recover` on one of its servers, unless a recovery has done so",
        conflict.theirs, conflict.theirs.addr
    )
}

#[cfg(test)]
mod tests {

    use quorate_base::types::{MemberStatus, testing};
    use quorate_gossip::PeerIdentity;

    use super::*;

    fn server(status: MemberStatus) -> Member {
        let mut server = testing::server(1, "n1", status);
        Arc::make_mut(&mut server.says).cluster = Some(ClusterId::new(1));
        server
    }

    fn conflict(kind: ConflictKind) -> Conflict {
        let party = |cluster| PeerIdentity {
            cluster: Some(ClusterId::new(cluster)),
            ..PeerIdentity::from(&*server(MemberStatus::Alive).says)
        };
        Conflict {
            kind,
            ours: party(1),
            theirs: party(2),
            own: true,
            refused_by: None,
        }
    }

    #[test]
    fn stranded_client_detects_other_cluster() {
        let own = ClusterId::new(1);
        let met = conflict(ConflictKind::Cluster);
        let down = [server(MemberStatus::Failed)];
        assert_eq!(other(own, &down, &met), Some(ClusterId::new(2)));
        assert_eq!(other(own, &[], &met), Some(ClusterId::new(2)));
        assert_eq!(other(own, &[server(MemberStatus::Alive)], &met), None);
        let name = conflict(ConflictKind::NodeName);
        assert_eq!(other(own, &down, &name), None, "a name is no cluster");
        assert_eq!(other(ClusterId::new(2), &down, &met), None);
    }
}
