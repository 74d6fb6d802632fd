//! Keeps a server from serving while its disk has moved to another machine, or its cluster was
//! replaced (ADR 62). Both outlast a restart.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_api::ApiCaller;
use quorate_backup::Machine;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, WarningCode, chain};
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_raft::Raft;
use quorate_server::protocol::call;
use quorate_server::serve::backups::{BackupStatus, RestoreState};
use tokio::time::{sleep, timeout};

use super::advice;
use crate::server::ServerRecovery;
use crate::succession::TIMEOUT;

/// The record of the machine on which this data directory has last served.
const RECORD: &str = "machine";
/// The record of this server's cluster, once the store has shown that it was replaced.
const FENCE: &str = "replaced";
const PAUSE: Duration = Duration::from_millis(500);
/// How long the metadata service may take to name this machine, before the store is asked without it.
const MACHINE_TIMEOUT: Duration = Duration::from_secs(5);

/// Does blocking I/O.
fn last_machine(dir: &DataDir) -> Result<Option<Machine>, DataDirError> {
    dir.load(RECORD)
}

/// Loads what a starting server's data directory says about restores and replacements of its cluster.
pub async fn load_state(
    config: &Config,
    startup: &Startup,
    backups: &BackupStatus,
) -> Result<(), DataDirError> {
    let cluster_id = startup.membership.cluster();
    let mut loaded = RestoreState::default();
    if config.backup.has_store() {
        // A blank server may be about to join a successor that has not restored its backup yet.
        loaded.is_successor =
            cluster_id.is_none() || startup.membership.predecessors().held().is_some();
        let fenced = startup.dir.work(|dir| dir.load(FENCE)).await?;
        loaded.is_fenced = cluster_id.is_some() && fenced == cluster_id;
    }
    if config.backup.obeys_store() && cluster_id.is_some() {
        let has_served = startup.dir.work(last_machine).await?.is_some();
        loaded.has_moved = has_served && config.cloud.enabled;
    }
    backups.update(|state| *state = loaded);
    Ok(())
}

pub(crate) async fn set_fenced(recovery: &ServerRecovery, cluster_id: ClusterId, is_fenced: bool) {
    recovery.backups.update(|state| state.is_fenced = is_fenced);
    if is_fenced {
        warn!(target: "agent.backup", cluster_id = %cluster_id, "the store records that this cluster was given up; no longer serving");
    }
    show(recovery, cluster_id);
    let stored = recovery.dir.work(move |dir| {
        if is_fenced {
            dir.store(FENCE, &cluster_id)
        } else {
            dir.remove(FENCE)
        }
    });
    if let Err(error) = stored.await {
        warn!(target: "agent.backup", error = %chain(&error), "cannot record whether this cluster was replaced");
    }
}

/// Raises or clears the warning of a hold, until the store has named a cause.
pub(super) fn show(recovery: &ServerRecovery, cluster_id: ClusterId) {
    let why = "asking the other servers and the store";
    let warning = advice::held(cluster_id, recovery.backups.state().is_fenced, &why);
    let warning = recovery.backups.may_be_replaced().then_some(warning);
    recovery.warnings.set(WarningCode::RestoreWaiting, warning);
}

/// Gives the cloud a moment to name this machine, so that an ordinary restart does not look like a move.
pub(super) async fn await_machine(recovery: &ServerRecovery, cluster_id: ClusterId) {
    let stayed = async {
        while recovery.backups.state().has_moved && !recovery.backups.state().is_fenced {
            sleep(PAUSE / 10).await;
        }
    };
    drop(timeout(PAUSE, stayed).await);
    if recovery.backups.may_be_replaced() {
        show(recovery, cluster_id);
    }
    if recovery.backups.state().has_moved {
        await_own_machine(recovery).await;
    }
}

/// Waits until the cloud has named this server's machine, if there is a cloud and it answers soon.
pub(crate) async fn await_own_machine(recovery: &ServerRecovery) {
    if recovery.config.cloud.enabled {
        drop(timeout(MACHINE_TIMEOUT, own_machine(&recovery.backups)).await);
    }
}

/// Ends the hold of a disk that has not moved, or whose cluster serves, and then records its machine.
pub(super) async fn run(recovery: &ServerRecovery, raft: &Raft, cluster_id: ClusterId) {
    if !recovery.config.cloud.enabled || !recovery.backups.obeys_store {
        return;
    }
    let last = recovery.dir.work(last_machine).await.ok().flatten();
    if recovery.backups.state().has_moved {
        let has_stayed = async { Some(own_machine(&recovery.backups).await) == last };
        tokio::select! {
            true = has_stayed => {}
            () = until_member_serves(recovery, raft, cluster_id) => {}
        }
        recovery.backups.update(|state| state.has_moved = false);
        show(recovery, cluster_id);
    }
    let machine = own_machine(&recovery.backups).await;
    if last.as_ref() != Some(&machine)
        && let Err(error) = recovery
            .dir
            .work(move |dir| dir.store(RECORD, &machine))
            .await
    {
        warn!(target: "agent.backup", error = %chain(&error), "cannot record this server's machine");
    }
}

async fn own_machine(backups: &BackupStatus) -> Machine {
    loop {
        if let Some(machine) = lock(&backups.machine).clone() {
            return machine;
        }
        sleep(PAUSE / 5).await;
    }
}

/// A serving member is enough, so a rolling update needs no store. That member may be this server,
/// once it has taken the manifest over as the leader.
async fn until_member_serves(recovery: &ServerRecovery, raft: &Raft, cluster_id: ClusterId) {
    while recovery.backups.state().has_moved {
        sleep(PAUSE).await;
        let status = raft.status();
        for other in status.peers.iter().filter(|entry| entry.id != status.id) {
            if serves_with_this_server(recovery, other.peer.rpc_addr, cluster_id).await
                == Some(true)
            {
                return;
            }
        }
    }
}

/// Whether the server at `addr` serves, and has this server at its present address. A copy may reach the
/// original's servers too, but those list the original's address.
async fn serves_with_this_server(
    recovery: &ServerRecovery,
    addr: SocketAddr,
    cluster_id: ClusterId,
) -> Option<bool> {
    let pool = recovery.cluster.router.pool();
    let offer = call::predecessors().send(pool, addr, TIMEOUT).await.ok()?;
    let caller = ApiCaller {
        is_server: true,
        ..ApiCaller::default()
    };
    let asked = call::raft_configuration(true).send_for(&caller, pool, addr, TIMEOUT);
    let listed = asked.await.ok()?.peers;
    let own = recovery.cluster.gossip.own();
    let own = own.server()?;
    let is_listed = listed
        .iter()
        .any(|peer| peer.raft_id == own.raft_id && peer.address == own.rpc_addr);
    Some(is_listed && offer.has_leader && offer.cluster == Some(cluster_id))
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_records_of_a_survivor_are_pinned() {
        quorate_formats::pin::<super::Machine>("record-machine");
        quorate_formats::pin::<quorate_formation::server::identity::HandedOver>(
            "record-handed-over",
        );
    }
}
