//! Replacing the raft configuration in a stopped server's data directory.

use std::path::Path;

use super::*;
use crate::log::Scan;
use crate::offline::{self, OfflineError, StoredPeer, Upto};
use crate::snapshot::SnapshotError;

fn alone(number: u8) -> Vec<StoredPeer> {
    vec![StoredPeer {
        id: id(number),
        peer: peer(id(number)),
        is_voter: true,
    }]
}

/// Bootstraps a cluster of three, writes some keys, and stops it.
async fn stopped(cluster: &Cluster, keys: u8) {
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let leading = leader(&nodes).await;
    for number in 0..keys {
        put(&leading, &format!("k{number}")).await;
    }
    for node in &nodes {
        shows(node, &format!("k{}", keys - 1)).await;
    }
    for node in nodes {
        cluster.stop(node).await;
    }
}

/// The contents of every file under a directory.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            let bytes = std::fs::read(&path).unwrap();
            found.insert(path, bytes);
        }
    }
    found
}

#[tokio::test]
async fn inspection_reports_state_without_writing() {
    let mut cluster = Cluster::on_disk();
    cluster.config.snapshot_threshold = 10;
    cluster.config.trailing_logs = 3;
    stopped(&cluster, 15).await;
    let dir = cluster.dir(id(2)).unwrap();
    let before = files(&dir);
    let stored = offline::look(&Location::real(&dir), id(2)).unwrap();
    assert_eq!(files(&dir), before);
    let (last, term) = stored.last.unwrap();
    assert!(last >= 15 && term >= 1, "{stored:?}");
    assert!(stored.term >= term, "{stored:?}");
    assert!(
        stored.snapshot.is_some_and(|(index, _)| index < last),
        "{stored:?}"
    );
    assert!(stored.committed <= Some(last), "{stored:?}");
    assert_eq!(stored.voters(), [id(1), id(2), id(3)].into());
    assert_eq!(stored.peer(id(3)).unwrap().peer, peer(id(3)));
    assert!(!stored.is_torn);
}

#[tokio::test]
async fn recovered_single_server_keeps_all_writes() {
    let cluster = Cluster::on_disk();
    stopped(&cluster, 15).await;
    let dir = cluster.dir(id(2)).unwrap();
    let before = offline::look(&Location::real(&dir), id(2)).unwrap();
    offline::write_snapshot(&Location::real(&dir), id(2), &alone(2), Upto::Last, 1).unwrap();
    offline::drop_covered(&Location::real(&dir), id(2)).unwrap();
    let after = offline::look(&Location::real(&dir), id(2)).unwrap();
    assert_eq!(after.voters(), [id(2)].into());
    assert_eq!((after.term, after.last), (before.term, before.last));
    assert_eq!(after.snapshot, before.last);
    // A new server that replayed the old log would use the old voter set for a while.
    let log = Scan::read(&Location::real(dir.join("raft/log"))).unwrap();
    assert_eq!(log.state.purged, log.state.last);

    let last = cluster.start(id(2)).await;
    let last = leader(&[last]).await;
    for number in 0..15 {
        assert!(get(&last, &format!("k{number}")).is_some(), "k{number}");
    }
    put(&last, "alone").await;

    // A new server joins as a learner and becomes a voter.
    let fresh = cluster.start(id(4)).await;
    last.add_learner(id(4), peer(id(4))).await.unwrap();
    shows(&fresh, "alone").await;
    let promoted = async {
        while last.promote(id(4)).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    within(promoted).await;
    put(&last, "together").await;
    shows(&fresh, "together").await;
}

#[tokio::test]
async fn lock_delay_of_a_recovery_runs_once() {
    use quorate_state::testing::{on_node, session};

    let cluster = Cluster::on_disk();
    let node = cluster.bootstrap(&[id(1)]).await.remove(0);
    let mut begin = session(1, "a", &[], false);
    if let Command::BeginSession(session) = &mut begin {
        session.lock_delay = Duration::from_secs(1);
    }
    for command in [on_node("a", None, Vec::new()), begin] {
        within(node.write(command)).await.unwrap();
    }
    cluster.stop(node).await;
    let dir = cluster.dir(id(1)).unwrap();
    offline::write_snapshot(&Location::real(&dir), id(1), &alone(1), Upto::Last, 1).unwrap();
    offline::drop_covered(&Location::real(&dir), id(1)).unwrap();
    let recovered = offline::look(&Location::real(&dir), id(1)).unwrap();

    let node = cluster.start(id(1)).await;
    until(&node, "a snapshot", |status| {
        status.snapshot > recovered.snapshot
    })
    .await;
    assert!(!node.is_lock_delayed("any"));
    cluster.stop(node).await;
    let node = cluster.start(id(1)).await;
    assert!(!node.is_lock_delayed("any"));
}

#[tokio::test]
async fn recovery_steps_are_idempotent() {
    let cluster = Cluster::on_disk();
    stopped(&cluster, 5).await;
    let dir = cluster.dir(id(3)).unwrap();
    for upto in [Upto::Committed, Upto::Last] {
        offline::write_snapshot(&Location::real(&dir), id(3), &alone(3), upto, 1).unwrap();
        offline::write_snapshot(&Location::real(&dir), id(3), &alone(3), upto, 1).unwrap();
        offline::drop_covered(&Location::real(&dir), id(3)).unwrap();
        offline::write_snapshot(&Location::real(&dir), id(3), &alone(3), upto, 1).unwrap();
        offline::drop_covered(&Location::real(&dir), id(3)).unwrap();
    }
    let last = cluster.start(id(3)).await;
    let last = leader(&[last]).await;
    for number in 0..5 {
        assert!(get(&last, &format!("k{number}")).is_some(), "k{number}");
    }
}

#[tokio::test]
async fn uncommitted_entries_can_stay_in_log() {
    let cluster = Cluster::on_disk();
    stopped(&cluster, 5).await;
    let dir = cluster.dir(id(1)).unwrap();
    let before = offline::look(&Location::real(&dir), id(1)).unwrap();
    offline::write_snapshot(&Location::real(&dir), id(1), &alone(1), Upto::Committed, 1).unwrap();
    offline::drop_covered(&Location::real(&dir), id(1)).unwrap();
    let after = offline::look(&Location::real(&dir), id(1)).unwrap();
    assert_eq!(after.last, before.last);
    assert_eq!(after.snapshot.map(|(index, _)| index), before.committed);
    assert_eq!(after.voters(), [id(1)].into());
}

#[tokio::test]
async fn torn_tail_is_reported_and_kept() {
    let cluster = Cluster::on_disk();
    stopped(&cluster, 5).await;
    let dir = cluster.dir(id(1)).unwrap();
    let whole = offline::look(&Location::real(&dir), id(1)).unwrap();
    let log = files(&dir.join("raft/log"));
    let (path, bytes) = log
        .iter()
        .rfind(|(path, _)| path.extension().is_some_and(|end| end == "wal"))
        .unwrap();
    let unfinished = [bytes, &[0, 0, 0, 1][..], &[0; 5000]].concat();
    std::fs::write(path, &unfinished).unwrap();
    let torn = offline::look(&Location::real(&dir), id(1)).unwrap();
    assert!(torn.is_torn && !whole.is_torn, "{torn:?}");
    assert_eq!(std::fs::read(path).unwrap(), unfinished);
    // A synced tail may have been acknowledged, so it must not be dropped silently.
    let cut = &bytes[..bytes.len() - 1];
    std::fs::write(path, cut).unwrap();
    let shortened = offline::look(&Location::real(&dir), id(1))
        .unwrap_err()
        .to_string();
    assert!(shortened.contains("synced"), "{shortened}");
    assert_eq!(std::fs::read(path).unwrap(), cut);
    let garbage = [bytes, &[7; 50][..]].concat();
    std::fs::write(path, &garbage).unwrap();
    let damaged = offline::look(&Location::real(&dir), id(1)).unwrap_err();
    assert!(matches!(damaged, OfflineError::Log(_)), "{damaged}");

    // A torn tail does not prevent recovery from the rest of the log.
    std::fs::write(path, &unfinished).unwrap();
    offline::write_snapshot(&Location::real(&dir), id(1), &alone(1), Upto::Last, 1).unwrap();
    offline::drop_covered(&Location::real(&dir), id(1)).unwrap();
    let last = cluster.start(id(1)).await;
    let last = leader(&[last]).await;
    assert!(get(&last, "k4").is_some());
}

#[tokio::test]
async fn data_of_another_node_and_no_data_are_refused() {
    let cluster = Cluster::on_disk();
    stopped(&cluster, 1).await;
    let dir = cluster.dir(id(1)).unwrap();
    let foreign = offline::look(&Location::real(&dir), id(9)).unwrap_err();
    assert!(matches!(foreign, OfflineError::Foreign { .. }), "{foreign}");
    let empty = tempfile::tempdir().unwrap();
    let nothing = offline::write_snapshot(
        &Location::real(empty.path()),
        id(1),
        &alone(1),
        Upto::Last,
        1,
    );
    let nothing = nothing.unwrap_err();
    assert!(matches!(nothing, OfflineError::Nothing { .. }), "{nothing}");
    let none =
        offline::write_snapshot(&Location::real(&dir), id(1), &[], Upto::Last, 1).unwrap_err();
    assert!(matches!(none, OfflineError::NoVoter), "{none}");
}

#[tokio::test]
async fn purged_log_without_its_snapshot_directory_is_refused() {
    let cluster = Cluster::on_disk();
    stopped(&cluster, 1).await;
    let dir = cluster.dir(id(1)).unwrap();
    offline::write_snapshot(&Location::real(&dir), id(1), &alone(1), Upto::Last, 1).unwrap();
    offline::drop_covered(&Location::real(&dir), id(1)).unwrap();
    std::fs::remove_dir_all(dir.join("raft/snapshots")).unwrap();
    let error = offline::write_snapshot(&Location::real(&dir), id(1), &alone(1), Upto::Last, 1)
        .unwrap_err();
    assert!(
        matches!(error, OfflineError::Snapshot(SnapshotError::Gap { .. })),
        "{error}"
    );
}
