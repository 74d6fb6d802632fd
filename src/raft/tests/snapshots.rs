//! A peer behind the purged log is sent the snapshot's file.

use super::*;

/// A leader whose log is purged, and the path of its snapshot.
async fn purged(cluster: &mut Cluster) -> (Raft, PathBuf) {
    cluster.config.trailing_logs = 0;
    let leading = cluster.bootstrap(&[id(1)]).await.remove(0);
    put(&leading, "a").await;
    purge_log(&leading).await;
    let dir = cluster.dir(id(1)).unwrap().join("raft/snapshots");
    let file = std::fs::read_dir(dir).unwrap().next().unwrap();
    (leading, file.unwrap().path())
}

#[tokio::test]
async fn snapshot_is_not_opened_for_unresponsive_peer() {
    let mut cluster = Cluster::on_disk();
    let (leading, file) = purged(&mut cluster).await;
    // Opening the file would notice that it is missing, and cause a new snapshot.
    std::fs::remove_file(&file).unwrap();
    let first = leading.status().snapshot;
    let late = cluster.start(id(2)).await;
    *cluster.net.pieces_refused.lock().unwrap() = Some(0);
    leading.add_learner(id(2), peer(id(2))).await.unwrap();
    let retried = |_: &Status| *cluster.net.pieces_refused.lock().unwrap() > Some(3);
    until(&leading, "has tried again", retried).await;
    assert_eq!(leading.status().snapshot, first);

    *cluster.net.pieces_refused.lock().unwrap() = None;
    shows(&late, "a").await;
    assert!(leading.status().snapshot > first);
}

#[tokio::test]
async fn damaged_snapshot_file_is_replaced_when_a_peer_refuses_it() {
    let mut cluster = Cluster::on_disk();
    let (leading, file) = purged(&mut cluster).await;
    let intact = std::fs::read(&file).unwrap();
    let mut damaged = intact.clone();
    *damaged.last_mut().unwrap() ^= 1;
    std::fs::write(&file, damaged).unwrap();
    let late = cluster.start(id(2)).await;
    leading.add_learner(id(2), peer(id(2))).await.unwrap();
    shows(&late, "a").await;
    let refusals = cluster.net.refusals();
    assert!(refusals[0].contains("checksum"), "{refusals:?}");
}
