//! A server that is cut off from the quorum reports the true age of its state.

use tokio::time::{Instant, sleep, timeout};

use super::*;

const CUT_OFF: Duration = Duration::from_secs(20);

#[tokio::test(start_paused = true)]
async fn isolated_leader_and_its_follower_report_the_time_since_the_quorum() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[1, 2, 3, 4, 5].map(id)).await;
    let old = leader(&nodes).await;
    put(&old, "before").await;
    assert_eq!(old.state_age(), Some(Duration::ZERO));
    let mut rest = without(&nodes, &old);
    let minority = [old, rest.remove(0)];
    let majority: Vec<_> = rest.iter().map(|node| node.status().id).collect();
    for node in &minority {
        cluster.net.isolate(node.status().id, &majority);
    }
    sleep(CUT_OFF).await;
    for node in &minority {
        let age = node.state_age().unwrap();
        assert!(age.abs_diff(CUT_OFF) < Duration::from_secs(2), "{age:?}");
        assert_eq!(node.contact().age, Some(age));
    }
    cluster.net.heal();
    put_through_any(&rest, "after").await;
    for node in &minority {
        shows(node, "after").await;
        assert!(node.state_age().unwrap() < Duration::from_secs(1));
    }
}

#[tokio::test(start_paused = true)]
async fn lost_quorum_resolves_after_a_partition_but_not_after_a_transfer() {
    let cluster = Cluster::in_memory();
    let ids = [1, 2, 3].map(id);
    let nodes = cluster.bootstrap(&ids).await;
    let old = leader(&nodes).await;
    sleep(CUT_OFF).await;
    let lost = futures_util::future::select_all(nodes.iter().map(|it| it.lost_quorum().boxed()));
    let (lost, transferred) = tokio::join!(timeout(CUT_OFF, lost), old.transfer_leader(None));
    transferred.unwrap();
    assert!(lost.is_err());

    let (new, began) = (leader(&nodes).await, Instant::now());
    cluster.net.isolate(new.status().id, &ids);
    within(new.lost_quorum()).await;
    assert!(began.elapsed() < Duration::from_millis(2_500));
}

#[tokio::test]
async fn restarted_server_without_contact_reports_an_unknown_age() {
    let cluster = Cluster::on_disk();
    let nodes = cluster.bootstrap(&[id(1), id(2)]).await;
    put(&leader(&nodes).await, "before").await;
    shows(&nodes[0], "before").await;
    for node in nodes {
        cluster.stop(node).await;
    }
    let alone = cluster.start(id(1)).await;
    until(&alone, "has its state", |status| status.applied.is_some()).await;
    assert!(alone.state_age().unwrap() > Duration::from_hours(24 * 365));
    assert_eq!(alone.contact().age, None);
    assert_eq!(alone.lost_quorum().now_or_never(), Some(()));
}
