//! What the other servers have found in the store. One server's view of it may be wrong, and must
//! neither make an empty cluster nor keep the others from restoring.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::backups::{BackupAvailability, BackupView};
use quorate_backup::Server;
use quorate_backup::observed::Peer;
use quorate_base::types::{NodeName, Warning, short_list};
use quorate_cluster::Cluster;
use quorate_formation::bootstrap::{Gate, Partners};
use quorate_gossip::members::{alive_servers, has_raft_id, other_servers};
use quorate_server::protocol::call;
use quorate_server::serve::backups::BackupStatus;

const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The views of the other servers that answer.
async fn views(cluster: &Cluster) -> Vec<(NodeName, BackupView)> {
    let members = cluster.gossip.servers();
    let others = other_servers(&members, cluster.gossip.own().node_id)
        .filter_map(|server| Some((&server.info.name, server.info.server()?.rpc_addr)));
    let asked = others.map(async |(name, addr)| {
        let answer = call::backup_view().send(cluster.router.pool(), addr, ASK_TIMEOUT);
        Some((name.clone(), answer.await.ok()?))
    });
    let answers = join_all(asked.collect::<Vec<_>>()).await;
    answers.into_iter().flatten().collect()
}

/// The other servers that answer, as the decision sees them.
pub(crate) async fn peers(cluster: &Cluster, backups: &BackupStatus) -> Vec<Peer> {
    let url = backups.first_url();
    let views = views(cluster).await;
    let members = cluster.gossip.servers();
    let peer = |(name, view): (NodeName, BackupView)| {
        let member = members
            .iter()
            .find(|member| member.info.name == name && has_raft_id(member, view.raft_id))?;
        Some(Peer {
            cluster: member.info.cluster,
            restores: view.restores && view.backup_url == url,
            knows_of_backup: view.finding.knows_of_backup(),
            server: Server {
                raft_id: view.raft_id,
                name: name.to_string(),
                machine: view.machine,
            },
        })
    };
    views.into_iter().filter_map(peer).collect()
}

/// Says which other servers know of a backup to restore, and where.
pub(crate) async fn found_by_others(cluster: &Cluster) -> Option<String> {
    let mut finders = views(cluster).await;
    let has_seen_it = finders
        .iter()
        .any(|(_, view)| view.finding == BackupAvailability::Backup);
    let best = if has_seen_it {
        BackupAvailability::Backup
    } else {
        BackupAvailability::OutOfReach
    };
    finders.retain(|(_, view)| view.finding == best);
    let url = finders.first()?.1.backup_url.as_ref()?;
    let names = short_list(finders.iter().map(|(name, _)| name));
    Some(format!("{url} has a backup according to {names}"))
}

/// The warning of a server that may not start without data, although it finds its store empty.
pub(crate) async fn missed_backup(cluster: &Cluster, backups: &BackupStatus) -> Warning {
    let found = found_by_others(cluster).await;
    let found = found.unwrap_or_else(|| "a backup was found earlier".to_owned());
    let url = backups.first_url().unwrap_or_default();
    Warning::new(
        format!("this server finds {url} empty, but {found}"),
        "Mount the folder on this server, or give all servers the same backup.url. `quorate info -why` on the other \
         servers says what the restore waits for. If you have emptied the store, stop all new servers, \
         and then start them.",
    )
}

/// The servers that know of the backup, and would restore it from the same place.
pub(crate) async fn partners(cluster: &Cluster, backups: &BackupStatus) -> Partners {
    let url = backups.first_url();
    let mut views = views(cluster).await;
    views.retain(|(_, view)| {
        view.restores && view.backup_url == url && view.finding.knows_of_backup()
    });
    let own = cluster.gossip.own().server().map(|role| role.raft_id);
    let stuck = views
        .iter()
        .filter(|(_, view)| view.finding == BackupAvailability::OutOfReach);
    Partners {
        all: views
            .iter()
            .map(|(_, view)| view.raft_id)
            .chain(own)
            .collect(),
        stuck: stuck.map(|(_, view)| view.raft_id).collect(),
    }
}

/// Names the new servers with which this one would form no cluster, although its gate is open. They
/// need not be blank, because one that knows nothing of the backup keeps making proposals.
pub(crate) fn left_out(cluster: &Cluster, gate: &Gate) -> Option<Warning> {
    let members = cluster.gossip.servers();
    let silent =
        alive_servers(&members).filter(|(_, role)| !gate.accepts(std::iter::once(role.raft_id)));
    let silent = short_list(silent.map(|(server, _)| &server.info.name));
    (!silent.is_empty()).then(|| {
        Warning::new(
            format!("the restore waits until {silent} has confirmed that it knows of the backup"),
            format!(
                "If this lasts, run `quorate info -why` on {silent}, and check that this server \
                 reaches its server port."
            ),
        )
    })
}
