//! Slow disks make writes slow, and nothing else.

use futures_util::future::join_all;
use quorate_base::host::SyncTimes;
use quorate_base::host::testing::Faulty;
use tokio::time::{Instant, sleep};

use super::*;
use crate::{Freshness, ReadError, TransferError};

/// The time of an fsync on a disk that hangs, in milliseconds. It outlasts every test.
const HUNG: u64 = 3_600_000;

/// A cluster whose first node leads.
struct Servers {
    cluster: Cluster,
    nodes: Vec<Raft>,
    disks: Vec<Arc<Faulty>>,
}

impl Servers {
    /// Bootstraps one node for each time of an fsync.
    async fn bootstrap(sync_ms: &[u64]) -> Self {
        let mut servers = Self {
            cluster: Cluster::on_disk(),
            nodes: Vec::new(),
            disks: sync_ms.iter().map(|_| Faulty::healthy()).collect(),
        };
        servers.cluster.set_round_trip(Duration::from_millis(2));
        let ids: Vec<RaftId> = (1..).take(sync_ms.len()).map(id).collect();
        for (id, disk) in ids.iter().zip(&servers.disks) {
            let dir = servers.cluster.dir(*id).map(|dir| disk.at(&dir));
            let node = servers.cluster.start_on(*id, dir).await;
            servers.nodes.push(node);
        }
        servers.set(sync_ms);
        servers.nodes[0].initialize(voters(&ids)).await.unwrap();
        leader(&servers.nodes).await;
        sleep(Duration::from_secs(10)).await;
        servers
    }

    fn set(&self, sync_ms: &[u64]) {
        for (disk, millis) in self.disks.iter().zip(sync_ms) {
            disk.set_delay(Duration::from_millis(*millis));
        }
    }
}

/// Writes and reads for 12 s. Nothing may fail, no read may wait for a disk, and all nodes must
/// report the same leader throughout.
async fn serves(leading: &Raft, nodes: &[Raft]) {
    let (end, before) = (Instant::now() + Duration::from_secs(12), leading.status());
    let writers = [211, 617, 1_009].map(async |pause| {
        while Instant::now() < end {
            put(leading, "key").await;
            sleep(Duration::from_millis(pause)).await;
        }
    });
    let reader = async {
        while Instant::now() < end {
            let began = Instant::now();
            leading.read_barrier(Freshness::Lease).await.unwrap();
            leading.read_barrier(Freshness::Quorum).await.unwrap();
            assert!(began.elapsed() < Duration::from_millis(100));
            for node in nodes {
                assert_eq!(node.status().leader, before.leader);
            }
            sleep(Duration::from_millis(330)).await;
        }
    };
    tokio::join!(join_all(writers), reader);
    assert_eq!(leading.status().term, before.term);
}

#[tokio::test(start_paused = true)]
async fn leader_stays_and_serves_when_disks_turn_slow() {
    for sync_ms in [
        [400; 3],
        [2_000; 3],
        [2_000, 5, 5],
        [5, 2_000, 5],
        [5, 2_000, 2_000],
        [5, HUNG, 5],
    ] {
        println!("{sync_ms:?}");
        let servers = Servers::bootstrap(&[5; 3]).await;
        servers.set(&sync_ms);
        serves(&servers.nodes[0], &servers.nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_is_elected_in_three_fsyncs() {
    let all: [&[u64]; 8] = [
        &[200; 3],
        &[400; 3],
        &[2_000; 3],
        &[5, 5, 2_000],
        &[5, 2_000, 5],
        &[2_000; 5],
        &[5, 5, 5, 2_000, 1_500],
        &[5, 2_000, 1_000, 700, 400],
    ];
    for sync_ms in all {
        println!("{sync_ms:?}");
        let mut servers = Servers::bootstrap(sync_ms).await;
        let old = servers.nodes.remove(0);
        assert_eq!((old.status().is_leader(), old.status().term), (true, 1));
        let began = Instant::now();
        servers.cluster.stop(old).await;
        let new = leader(&servers.nodes).await;
        let limit = Duration::from_millis(1_000 + 3 * sync_ms.iter().max().unwrap());
        assert!(began.elapsed() < limit, "{:?}", began.elapsed());
        sleep(limit).await;
        serves(&new, &servers.nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn voter_with_a_hung_disk_holds_up_no_election() {
    let mut servers = Servers::bootstrap(&[5; 5]).await;
    servers.set(&[5, HUNG]);
    let began = Instant::now();
    servers.cluster.stop(servers.nodes.remove(0)).await;
    let new = leader(&servers.nodes).await;
    assert!(began.elapsed() < Duration::from_secs(1));
    sleep(Duration::from_secs(1)).await;
    serves(&new, &servers.nodes).await;
}

#[tokio::test(start_paused = true)]
async fn leader_with_a_hung_disk_hands_over_and_names_its_successor() {
    let servers = Servers::bootstrap(&[5; 3]).await;
    let (old, began) = (&servers.nodes[0], Instant::now());
    servers.set(&[HUNG, 100, 100]);
    let writers = [(); 4].map(async |()| {
        loop {
            match old.write(set("key", "value")).await {
                Ok(_) => assert!(began.elapsed() < SyncTimes::HUNG + Duration::from_secs(2)),
                Err(error) => break error,
            }
        }
    });
    for error in join_all(writers).await {
        assert_eq!(error, WriteError::NotLeader);
    }
    let new = leader(&servers.nodes[1..]).await;
    sleep(Duration::from_millis(100)).await;
    serves(&new, &servers.nodes).await;
    let leader = new.status().id;
    assert_eq!(old.status().leader, Some((leader, peer(leader))));
    let read = old.read_barrier(Freshness::Lease).await;
    assert_eq!(read, Err(ReadError::NotLeader));
    assert!(old.is_frozen() && old.state_age() > Some(SyncTimes::HUNG));
    let back = new.transfer_leader(Some(id(1))).await;
    assert_eq!(back, Err(TransferError::NoTarget));
}

#[tokio::test(start_paused = true)]
async fn leader_stays_unless_a_majority_has_better_disks() {
    for (sync_ms, hung) in [
        ([8_000; 3], None),
        ([HUNG, HUNG, 5], Some([true, true, false])),
        ([5, HUNG, HUNG], Some([false, true, true])),
    ] {
        let servers = Servers::bootstrap(&[5; 3]).await;
        let leading = &servers.nodes[0];
        servers.set(&sync_ms);
        for _ in 0..6 {
            let _slow_or_lost = leading.write(set("key", "value")).await;
            leading.read_barrier(Freshness::Quorum).await.unwrap();
        }
        let status = leading.status();
        assert_eq!(status.term, 1);
        let Some(hung) = hung else { continue };
        let is_late = |it: &crate::PeerStatus| it.last_answer >= Some(SyncTimes::HUNG);
        assert_eq!(status.peers.iter().map(is_late).collect::<Vec<_>>(), hung);
        for node in &servers.nodes {
            assert_eq!(node.slow_disks(&status, SyncTimes::HUNG).len(), 2);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transfer_waits_for_slow_disks() {
    let servers = Servers::bootstrap(&[2_000; 3]).await;
    let handed = servers.nodes[0].transfer_leader(Some(id(3))).await;
    assert_eq!(handed, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn entry_is_not_acknowledged_before_a_majority_has_synced_it() {
    let servers = Servers::bootstrap(&[5; 3]).await;
    servers.set(&[5, 3_000, 3_000]);
    let began = Instant::now();
    put(&servers.nodes[0], "key").await;
    assert!(began.elapsed() >= Duration::from_secs(3));
}
