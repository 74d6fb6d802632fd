//! Keeps the list of a cluster's servers in the store. It is written whenever it changes, because
//! all servers may be replaced between two backups.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, timeout};

use super::Backups;
use crate::backup::{Machine, Server};
use crate::bucket::BucketError;
use crate::gossip::Gossip;
use crate::host::lock;
use crate::protocol::{call, upgrade};
use crate::rpc::Pool;
use crate::types::{ClusterId, RaftId};

/// How often the servers are asked for their machines. A disk can move to another one.
const ASK_INTERVAL: Duration = Duration::from_secs(5);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the stored list is read again. A former leader's write may have arrived late.
const READ_INTERVAL: Duration = Duration::from_mins(1);

/// Asks servers for their machines. `own` is that of this server.
pub(crate) async fn describe(
    servers: Vec<(RaftId, String, SocketAddr)>,
    own: Option<Machine>,
    (gossip, pool): (&Gossip, &Pool),
) -> Vec<Server> {
    let (members, own_id) = (gossip.servers(), gossip.own().server().map(|it| it.raft_id));
    let asked = servers.into_iter().map(async |(raft_id, name, addr)| {
        let machine = if Some(raft_id) == own_id {
            own.clone()
        } else if upgrade::server_runs(upgrade::V0_5, addr, &members) {
            // Another server may have the address by now.
            let answer = call::backup_view().send(pool, addr, ASK_TIMEOUT).await.ok();
            answer
                .filter(|it| it.raft_id == raft_id)
                .and_then(|it| it.machine)
        } else {
            None
        };
        Server {
            raft_id,
            name,
            machine,
        }
    });
    join_all(asked.collect::<Vec<_>>()).await
}

/// Runs until the agent stops.
pub(super) async fn keep_stored(backups: &Backups) {
    let mut view = backups.raft_view.clone();
    while let Some(cluster) = backups.leading().await {
        let mut stored = None;
        while view.borrow_and_update().is_leader {
            let done = Box::pin(store(backups, cluster, &mut stored)).await;
            backups.note(None, done.as_ref().err());
            // A server that has just started learns its machine within a moment.
            let is_whole = stored
                .iter()
                .flat_map(|it| &it.0)
                .all(|it| it.machine.is_some());
            let is_soon = !is_whole && lock(&backups.status.machine).is_some();
            let pause = if is_soon { ASK_TIMEOUT } else { ASK_INTERVAL };
            let _changed_or_due = timeout(pause, view.changed()).await;
        }
        backups.note(None, None);
    }
}

/// `stored` is what the store has, and when that was read.
async fn store(
    backups: &Backups,
    cluster: ClusterId,
    stored: &mut Option<(Vec<Server>, Instant)>,
) -> Result<(), BucketError> {
    let peers = backups.raft.status().peers.into_iter();
    let peers = peers.map(|it| (it.id, it.peer.name, it.peer.rpc_addr));
    let own = lock(&backups.status.machine).clone();
    let mut servers = describe(peers.collect(), own, (&backups.gossip, &backups.pool)).await;
    let fresh = stored
        .take()
        .filter(|(_, read_at)| read_at.elapsed() < READ_INTERVAL);
    let (known, read_at) = if let Some(fresh) = fresh {
        fresh
    } else {
        let bucket = backups.stores.first().await?;
        bucket
            .set_sources(cluster, &backups.stores.sources())
            .await?;
        match bucket.servers(cluster).await {
            Err(BucketError::Damaged(_)) => (Vec::new(), Instant::now()),
            read => (read?.unwrap_or_default(), Instant::now()),
        }
    };
    for server in servers.iter_mut().filter(|it| it.machine.is_none()) {
        let before = known.iter().find(|it| it.raft_id == server.raft_id);
        server.machine = before.and_then(|it| it.machine.clone());
    }
    // A leader that is cut off must not overwrite the list of the next one.
    let is_leading = || backups.raft.contact().leader.is_some() && backups.is_leader();
    if servers != known && is_leading() {
        let bucket = backups.stores.first().await?;
        bucket.set_servers(cluster, &servers).await?;
        *stored = Some((servers, read_at));
    } else {
        *stored = Some((known, read_at));
    }
    Ok(())
}
