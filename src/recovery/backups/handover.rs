//! Hands leadership over because only other servers reach the store for backups.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::autopilot::Outlook;
use quorate_base::log::warn;
use quorate_cluster::Cluster;
use quorate_cluster::voters::other_voters;
use quorate_server::protocol::call;
use quorate_server::serve::backups::Stores;

/// How long another server may take to try the store. One that needs longer is no better as the leader.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether the server at `addr` could store a backup now.
pub(super) async fn reaches_store(cluster: &Cluster, addr: SocketAddr, limit: Duration) -> bool {
    let pool = cluster.router.pool();
    call::check_store().send(pool, addr, limit).await.is_ok()
}

/// Lets a voter lead that reaches the store, if this leader does not. A store that is down for all,
/// or that fails now and then, thus causes no election.
pub(crate) async fn hand_over_for_store(cluster: &Cluster, stores: &Stores) -> Option<()> {
    let local = cluster.local()?;
    let mut voters = other_voters(local, &cluster.gossip);
    voters.retain(|voter| voter.outlook == Outlook::Stays);
    if voters.is_empty() {
        return None;
    }
    for _ in 0..2 {
        stores.check().await.err()?;
    }
    let asked = voters
        .iter()
        .map(|voter| reaches_store(cluster, voter.peer.addr, STORE_TIMEOUT));
    let answers = join_all(asked.collect::<Vec<_>>()).await;
    let (to, _) = voters.iter().zip(answers).find(|(_, reaches)| *reaches)?;
    // The store may just have returned for all.
    let error = stores.check().await.err()?;
    warn!(target: "agent.backup", to = %to.peer.name, %error, "handing leadership over: only other servers reach the store");
    local
        .raft()
        .transfer_leader(Some(to.peer.raft_id))
        .await
        .ok()
}
