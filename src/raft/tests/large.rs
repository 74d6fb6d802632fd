//! Large entries are bounded by their bytes: in the log, at the leader and on a slow link.

use openraft::async_runtime::WatchReceiver as _;

use super::*;

const KIB: usize = 1024;

async fn overwrite(raft: &Raft, times: u8, bytes: usize) {
    for number in 0..times {
        let written = within(raft.write(set("large", vec![number; bytes]))).await;
        assert_eq!(written, Ok(Applied::Done));
    }
}

fn purged(raft: &Raft) -> Option<u64> {
    Some(raft.inner.metrics.borrow_watched().purged?.index())
}

/// A cluster of three in which one follower receives `rate` bytes per second. Returns the leader
/// and that follower.
async fn with_slow_follower(cluster: &Cluster, rate: u32) -> (Raft, Raft) {
    let nodes = cluster.bootstrap(&[1, 2, 3].map(id)).await;
    let leading = leader(&nodes).await;
    let slow = without(&nodes, &leading).remove(0);
    put(&leading, "before").await;
    shows(&slow, "before").await;
    *cluster.net.slow.lock().unwrap() = Some((addr(slow.status().id), rate));
    (leading, slow)
}

#[tokio::test(start_paused = true)]
async fn large_entries_are_purged_by_size_although_a_slow_follower_wants_them() {
    let cluster = Cluster::in_memory();
    let (leading, slow) = with_slow_follower(&cluster, 1_000_000).await;
    // 100 MiB in far fewer entries than the threshold.
    overwrite(&leading, 200, 512 * KIB).await;
    put(&leading, "after").await;
    let is_short = |_: &Status| purged(&leading) > Some(200 - 70);
    until(&leading, "has a log of two budgets", is_short).await;
    assert!(purged(&leading) < Some(200 - 25), "keeps a trailing log");
    shows(&slow, "after").await;
}

#[tokio::test(start_paused = true)]
async fn follower_on_a_slow_link_catches_up() {
    // Batches that must shrink, and single entries that need more than the normal timeout.
    for (times, bytes) in [(24, 100 * KIB), (2, 900 * KIB)] {
        let cluster = Cluster::in_memory();
        let (leading, slow) = with_slow_follower(&cluster, 250_000).await;
        overwrite(&leading, times, bytes).await;
        put(&leading, "after").await;
        shows(&slow, "after").await;
        assert_eq!(slow.status().snapshot, None);
    }
}

#[tokio::test(start_paused = true)]
async fn flood_of_large_writes_waits_and_a_small_write_overtakes_it() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[1, 2, 3].map(id)).await;
    let leading = leader(&nodes).await;
    cluster.net.set_round_trip(Duration::from_millis(20));
    let value = Bytes::from(vec![0; 500 * KIB]);
    let flood = (0..40).map(|_| leading.write(set("large", value.clone())));
    let small = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        let status = leading.status();
        let waiting = status.last_log.unwrap().0 - status.applied.unwrap();
        assert_eq!(waiting, 8);
        put(&leading, "small").await;
        assert!(get(&leading, "small").unwrap().modify_index < 20);
    };
    let (written, ()) = tokio::join!(futures_util::future::try_join_all(flood), small);
    assert_eq!(written.unwrap().len(), 40);
}
