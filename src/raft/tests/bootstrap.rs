//! Bootstrapping a cluster.

use super::*;
use crate::RaftError;

#[tokio::test]
async fn bootstrap_of_three_replicates_writes() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    put(&leader(&nodes).await, "a").await;
    for node in &nodes {
        shows(node, "a").await;
    }
}

#[tokio::test(start_paused = true)]
async fn bootstrap_elects_without_timeout() {
    let cluster = Cluster::in_memory();
    let began = tokio::time::Instant::now();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    assert_eq!(nodes[0].status().term, 1, "one election");
    assert!(
        began.elapsed() < Duration::from_millis(100),
        "{:?}",
        began.elapsed()
    );
}

#[tokio::test]
async fn node_is_pristine_until_first_raft_message() {
    let cluster = Cluster::on_disk();
    let (one, two) = (cluster.start(id(1)).await, cluster.start(id(2)).await);
    assert!(one.is_pristine().await.unwrap());
    one.initialize(voters(&[id(1), id(2)])).await.unwrap();
    assert!(!one.is_pristine().await.unwrap());
    leader(&[one, two.clone()]).await;
    assert!(!two.is_pristine().await.unwrap());

    cluster.stop(two).await;
    let again = cluster.start(id(2)).await;
    assert!(!again.is_pristine().await.unwrap());
}

#[tokio::test]
async fn unused_node_is_pristine_after_restart() {
    let cluster = Cluster::on_disk();
    let node = cluster.start(id(1)).await;
    cluster.stop(node).await;
    assert!(cluster.start(id(1)).await.is_pristine().await.unwrap());
}

#[tokio::test]
async fn second_initialize_is_rejected() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1)]).await;
    let again = nodes[0].initialize(voters(&[id(1)])).await;
    assert!(matches!(again, Err(RaftError::Initialize(_))), "{again:?}");
}

#[tokio::test]
async fn initialize_without_local_node_is_rejected() {
    let cluster = Cluster::in_memory();
    let node = cluster.start(id(1)).await;
    for set in [voters(&[id(2)]), BTreeMap::new()] {
        let founded = node.initialize(set).await;
        assert!(
            matches!(founded, Err(RaftError::Initialize(_))),
            "{founded:?}"
        );
    }
    assert!(node.is_pristine().await.unwrap());
}

#[tokio::test]
async fn status_lists_voters_and_leader() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[id(1), id(2), id(3)]).await;
    let leading = leader(&nodes).await.status();
    assert_eq!(leading.voters().count(), 3);
    assert_eq!(leading.last_contact, Some(Duration::ZERO));
    assert_eq!(leading.membership_index, Some(0));
    let follower = nodes
        .iter()
        .find(|node| node.status().id != leading.id)
        .unwrap();
    let known = until(follower, "knows the leader", |status| {
        status.leader.is_some()
    })
    .await;
    assert_eq!(known.leader, Some((leading.id, peer(leading.id))));
    assert_eq!(known.peer(leading.id).unwrap().matched, None);
    assert!(follower.status().last_contact.is_some());
}
