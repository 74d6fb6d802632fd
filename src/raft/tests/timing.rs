//! Checks the timings described in the module documentation of `config`.

use super::*;
use crate::Freshness;

/// The lease at the default multiplier.
const LEASE: Duration = Duration::from_millis(500);

/// Measures the virtual time from losing the leader to the next successful write. Returns the
/// sorted results for ten clusters.
async fn replaced(lose: impl AsyncFn(&Cluster, Raft)) -> Vec<Duration> {
    let mut took = Vec::new();
    for round in 0..10 {
        let cluster = Cluster::in_memory();
        let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
        let old = leader(&nodes).await;
        put(&old, "before").await;
        // Some time after the last heartbeat.
        tokio::time::sleep(Duration::from_millis(1_000 + 15 * round)).await;
        let rest = without(&nodes, &old);
        let began = tokio::time::Instant::now();
        lose(&cluster, old).await;
        put_through_any(&rest, "after").await;
        took.push(began.elapsed());
    }
    took.sort();
    took
}

#[tokio::test(start_paused = true)]
async fn dead_leader_is_replaced_within_half_a_second() {
    let took = replaced(async |cluster, old| cluster.stop(old).await).await;
    assert!(took[9] <= Duration::from_millis(530), "{took:?}");
    assert!(took[5] <= Duration::from_millis(500), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn leader_that_is_cut_off_is_replaced_within_a_second() {
    let ids = [id(1), id(2), id(3)];
    let cut = async |cluster: &Cluster, old: Raft| cluster.net.isolate(old.status().id, &ids);
    let took = replaced(cut).await;
    assert!(took[9] <= Duration::from_millis(750), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn second_candidate_leads_if_first_is_dead() {
    let cluster = Cluster::in_memory();
    let nodes = cluster
        .bootstrap(&[id(1), id(2), id(3), id(4), id(5)])
        .await;
    let old = leader(&nodes).await;
    put(&old, "before").await;
    let mut rest = without(&nodes, &old);
    let lost = tokio::time::Instant::now();
    cluster.stop(old).await;
    cluster.stop(rest.remove(0)).await;
    put_through_any(&rest, "after").await;
    assert!(
        lost.elapsed() <= Duration::from_millis(950),
        "{:?}",
        lost.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn leader_is_stable_at_maximum_round_trip() {
    for (multiplier, round_trip) in [(5, 300), (1, 75)] {
        let cluster = Cluster {
            config: RaftConfig {
                multiplier,
                ..RaftConfig::default()
            },
            ..Cluster::in_memory()
        };
        cluster
            .net
            .set_round_trip(Duration::from_millis(round_trip));
        let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
        let leading = leader(&nodes).await;
        let term = leading.status().term;
        for n in 0..50 {
            put(&leading, &format!("k{n}")).await;
            for freshness in [Freshness::Lease, Freshness::Quorum] {
                assert_eq!(within(leading.read_barrier(freshness)).await, Ok(()));
            }
            tokio::time::sleep(Duration::from_millis(937)).await;
            for node in &nodes {
                let now = node.status();
                assert_eq!(
                    (now.term, now.leader.map(|(id, _)| id)),
                    (term, Some(leading.status().id))
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn leader_that_is_lost_on_slow_links_is_replaced() {
    let cluster = Cluster::in_memory();
    cluster.net.set_round_trip(Duration::from_millis(300));
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let old = leader(&nodes).await;
    put(&old, "before").await;
    let rest = without(&nodes, &old);
    let lost = tokio::time::Instant::now();
    cluster.stop(old).await;
    put_through_any(&rest, "after").await;
    assert!(
        lost.elapsed() <= Duration::from_secs(3),
        "{:?}",
        lost.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn idle_cluster_keeps_its_leader() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let before = leader(&nodes).await.status();
    tokio::time::sleep(Duration::from_mins(2)).await;
    for node in &nodes {
        let now = node.status();
        assert_eq!(now.term, before.term);
        assert_eq!(now.leader.map(|(id, _)| id), Some(before.id));
    }
}

#[tokio::test(start_paused = true)]
async fn follower_reports_no_leader_while_leader_lacks_quorum() {
    let ids = [id(1), id(2), id(3), id(4), id(5)];
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&ids).await;
    let old = leader(&nodes).await;
    put(&old, "before").await;
    let others = without(&nodes, &old);
    let kept = &others[0];
    until(kept, "led", |status| status.leader.is_some()).await;
    for gone in &others[1..] {
        cluster.net.isolate(gone.status().id, &ids);
    }
    let leads = |node: &Raft| node.status().leader.map(|(leader, _)| leader);
    for (waited, wanted) in [(LEASE, Some(old.status().id)), (6 * LEASE, None)] {
        tokio::time::sleep(waited).await;
        assert_eq!([&old, kept].map(leads), [wanted; 2], "after {waited:?}");
    }
    assert!(old.status().is_leader(), "nobody told it otherwise");
    cluster.net.heal();
    tokio::time::sleep(4 * LEASE).await;
    put(&leader(&nodes).await, "after").await;
    assert!([&old, kept].map(leads).iter().all(Option::is_some));
}
