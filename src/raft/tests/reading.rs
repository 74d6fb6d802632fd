//! A read either has the requested consistency or fails.

use openraft::async_runtime::WatchReceiver;
use openraft::raft::VoteRequest;

use super::*;
use crate::network::vote_request;
use crate::type_config::Vote;
use crate::{Freshness, ReadError};

#[tokio::test]
async fn read_barrier_shows_acknowledged_writes() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let leading = leader(&nodes).await;
    for (number, freshness) in [Freshness::Lease, Freshness::Quorum]
        .into_iter()
        .enumerate()
    {
        let key = format!("k{number}");
        put(&leading, &key).await;
        within(leading.read_barrier(freshness)).await.unwrap();
        assert!(get(&leading, &key).is_some());
    }
}

#[tokio::test]
async fn follower_refuses_a_barrier_and_names_the_leader() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let leading = leader(&nodes).await;
    let follower = without(&nodes, &leading).remove(0);
    until(&follower, "knows the leader", |status| {
        status.leader.is_some()
    })
    .await;
    for freshness in [Freshness::Lease, Freshness::Quorum] {
        let refused = within(follower.read_barrier(freshness)).await.unwrap_err();
        assert_eq!(refused, ReadError::NotLeader);
    }
    let leader = leading.status().id;
    assert_eq!(follower.status().leader, Some((leader, peer(leader))));
}

#[tokio::test(start_paused = true)]
async fn leader_without_its_quorum_refuses_reads_before_another_can_lead() {
    let cluster = Cluster::in_memory();
    let ids = [id(1), id(2), id(3)];
    let nodes = cluster.bootstrap(&ids).await;
    let old = leader(&nodes).await;
    cluster.net.isolate(old.status().id, &ids);
    let new = leader(&without(&nodes, &old)).await;
    put(&new, "unseen by the old leader").await;
    for freshness in [Freshness::Lease, Freshness::Quorum] {
        let read = within(old.read_barrier(freshness)).await;
        assert_eq!(read, Err(ReadError::NoQuorum), "{freshness:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn lease_read_sends_nothing_while_the_lease_runs() {
    let cluster = Cluster::in_memory();
    let ids = [id(1), id(2), id(3)];
    let nodes = cluster.bootstrap(&ids).await;
    let leading = leader(&nodes).await;
    // A lease counts only if it began after the node started.
    tokio::time::sleep(Duration::from_secs(1)).await;
    leading.read_barrier(Freshness::Quorum).await.unwrap();
    // The isolated leader can only answer locally. No time passes, so its lease stays valid.
    cluster.net.isolate(leading.status().id, &ids);
    leading.read_barrier(Freshness::Lease).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn suspend_ends_the_lease_and_a_clock_jump_costs_one_round_trip() {
    let cluster = Cluster::in_memory();
    let ids = [id(1), id(2), id(3)];
    let nodes = cluster.bootstrap(&ids).await;
    let leading = leader(&nodes).await;
    let term = leading.status().term;
    for ahead in [7_200_000, 0] {
        cluster.wall_ahead.store(ahead, Ordering::Relaxed);
        leading.read_barrier(Freshness::Lease).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(leading.status().term, term);
    // During a suspend, only the wall clock moves.
    cluster.net.isolate(leading.status().id, &ids);
    leading.read_barrier(Freshness::Lease).await.unwrap();
    cluster.wall_ahead.store(300, Ordering::Relaxed);
    let reads = [(); 2].map(|()| leading.read_barrier(Freshness::Lease));
    for read in futures_util::future::join_all(reads).await {
        assert_eq!(read, Err(ReadError::NoQuorum));
    }
}

#[tokio::test(start_paused = true)]
async fn leadership_transfer_revokes_lease() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let old = leader(&nodes).await;
    old.read_barrier(Freshness::Quorum).await.unwrap();
    old.revoke_lease(old.status().term);
    let lease = Duration::from_millis(500);
    let metrics = old.inner.raft.metrics();
    let metrics = metrics.borrow_watched();
    let revoked = Some(metrics.current_term);
    assert!(super::super::lease::holds(&metrics, None, lease));
    assert!(!super::super::lease::holds(&metrics, revoked, lease));
}

#[tokio::test]
async fn restarted_voter_waits_out_read_lease() {
    let cluster = Cluster::on_disk();
    let ids = [id(1), id(2), id(3)];
    let nodes = cluster.bootstrap(&ids).await;
    let old = leader(&nodes).await;
    put(&old, "before").await;
    for voter in without(&nodes, &old) {
        until(&voter, "votes", |status| status.voters().count() == 3).await;
    }
    old.read_barrier(Freshness::Quorum).await.unwrap();
    cluster.net.isolate(old.status().id, &ids);
    let mut back = Vec::new();
    for voter in without(&nodes, &old) {
        let id = voter.status().id;
        cluster.stop(voter).await;
        back.push(cluster.start(id).await);
    }
    put_through_any(&back, "unseen by the old leader").await;
    let read = within(old.read_barrier(Freshness::Lease)).await;
    assert_eq!(read, Err(ReadError::NoQuorum));

    // The election above may outlast the lease even if nobody waits, so ask for a vote directly.
    // Load can only delay the answer.
    let voter = back.pop().unwrap();
    let target = voter.status().id;
    let last_log_id = old.inner.metrics.borrow_watched().last_applied;
    let request = VoteRequest::new(Vote::new(1, old.status().id), last_log_id);
    cluster.stop(voter).await;
    let began = tokio::time::Instant::now();
    let voter = cluster.start(target).await;
    within(voter.handle(vote_request(target, request)))
        .await
        .unwrap();
    let waited = began.elapsed();
    assert!(waited >= cluster.config.timers().restart(), "{waited:?}");
}
