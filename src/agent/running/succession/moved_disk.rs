//! Keeps a disk that has outlived its machine from serving beside its cluster's successor (ADR 58).

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::warn;

use super::TIMEOUT;
use crate::agent::running::Parts;
use crate::backup::decide::{Return, may_return};
use crate::backup::{Machine, Server};
use crate::bucket::BucketError;
use crate::datadir::{DataDir, DataDirError};
use crate::host::lock;
use crate::protocol::call;
use crate::raft::Raft;
use crate::serve::backups::Stores;
use crate::types::{ClusterId, chain};
use crate::why::{Warning, WarningCode};

/// The record of the machine on which this data directory has last served.
const RECORD: &str = "machine";
const PAUSE: Duration = Duration::from_millis(500);
/// How long the metadata service may take to name this machine, before the store is asked without it.
const MACHINE_TIMEOUT: Duration = Duration::from_secs(5);

/// Does blocking I/O.
pub(crate) fn last_machine(dir: &DataDir) -> Result<Option<Machine>, DataDirError> {
    dir.load(RECORD)
}

/// Lets this server serve once its cluster is known to go on, and then records its machine.
pub(super) async fn run(parts: &Parts, stores: &Stores, raft: &Raft, cluster: ClusterId) {
    if !parts.config.cloud.enabled {
        return;
    }
    let last = parts.dir.work(last_machine).await.ok().flatten();
    if parts.backups.may_be_replaced() {
        let has_stayed = async { Some(own_machine(parts).await) == last };
        tokio::select! {
            true = has_stayed => {}
            () = until_member_serves(parts, raft, cluster) => {}
            () = Box::pin(until_store_agrees(parts, stores, raft, cluster)) => {}
        }
        parts.backups.set_may_be_replaced(false);
        parts.why.warnings.set(WarningCode::RestoreWaiting, None);
    }
    let machine = own_machine(parts).await;
    if last.as_ref() != Some(&machine)
        && let Err(error) = parts.dir.work(move |dir| dir.store(RECORD, &machine)).await
    {
        warn!(target: "agent.backup", error = %chain(&error), "cannot record this server's machine");
    }
}

async fn own_machine(parts: &Parts) -> Machine {
    loop {
        if let Some(machine) = lock(&parts.backups.machine).clone() {
            return machine;
        }
        sleep(PAUSE / 5).await;
    }
}

/// No cluster is replaced while one of its servers serves. So a rolling update needs no store.
async fn until_member_serves(parts: &Parts, raft: &Raft, cluster: ClusterId) {
    loop {
        sleep(PAUSE).await;
        let status = raft.status();
        for other in status.peers.iter().filter(|entry| entry.id != status.id) {
            let offer =
                call::predecessors().send(parts.router.pool(), other.peer.rpc_addr, TIMEOUT);
            if offer
                .await
                .is_ok_and(|offer| offer.has_leader && offer.cluster == Some(cluster))
            {
                return;
            }
        }
    }
}

async fn until_store_agrees(parts: &Parts, stores: &Stores, raft: &Raft, cluster: ClusterId) {
    let warn = |warning| {
        parts
            .why
            .warnings
            .set(WarningCode::RestoreWaiting, Some(warning));
    };
    let unknown = |why: &str| {
        Warning::new(
            format!(
                "this server's disk may have moved to another machine, and it is unknown whether cluster {cluster} was replaced meanwhile: {why}"
            ),
            "If this lasts, start the other servers, and repair the store. If you are sure that no \
             other cluster has its data, restart without backup.restore_at_bootstrap.",
        )
    };
    // After an ordinary restart, the caller has gone on by now.
    sleep(PAUSE).await;
    warn(unknown("asking the other servers and the store"));
    drop(timeout(MACHINE_TIMEOUT, own_machine(parts)).await);
    loop {
        let own = Server {
            raft_id: raft.status().id,
            name: parts.config.node_name.to_string(),
            machine: lock(&parts.backups.machine).clone(),
        };
        warn(match ask_store(stores, &own, cluster).await {
            Ok(Return::Serve) => return,
            Ok(Return::Unlisted) => {
                unknown("no leader has stored this machine in the list of servers yet")
            }
            Ok(Return::GivenUp) => given_up(cluster),
            Err(error) => unknown(&error.to_string()),
        });
        sleep(PAUSE * 4).await;
    }
}

async fn ask_store(
    stores: &Stores,
    own: &Server,
    cluster: ClusterId,
) -> Result<Return, BucketError> {
    let bucket = stores.first().await?;
    let listed = bucket.servers(cluster).await?.unwrap_or_default();
    if bucket.successor(cluster).await?.is_some() {
        return Ok(Return::GivenUp);
    }
    Ok(may_return(own, &listed, &bucket.gone(cluster).await?))
}

fn given_up(cluster: ClusterId) -> Warning {
    Warning::new(
        format!(
            "this server's former machine was terminated, and other servers have replaced cluster {cluster}, or begun to"
        ),
        format!(
            "To add this server to the successor, stop it, move its data directory aside, and start it. \
             To go on with the old data instead, which loses the successor's writes, stop all new \
             servers, and delete {cluster}/gone and {cluster}/successor.json in the store."
        ),
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_records_of_a_survivor_are_pinned() {
        crate::formats::pin::<super::Machine>("record-machine");
        crate::formats::pin::<crate::agent::server::identity::HandedOver>("record-handed-over");
    }
}
