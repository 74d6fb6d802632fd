//! Network partitions: which side accepts writes, how many elections occur, and that a single
//! cluster remains.

use super::{Cluster, HOSTS, Led, NOBODY, SERVERS, Watch, without};
use crate::support::{Net, eventually};

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn partition_has_one_writable_side_and_heals() {
    let name = "partition_has_one_writable_side_and_heals";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let cluster = Cluster::form(net).await;
    let watch = Watch::begin(&cluster);
    three_and_two_that_follow(&cluster).await;
    three_and_two_with_the_leader(&cluster).await;
    two_two_and_one(&cluster).await;
    the_leader_alone(&cluster).await;
    // Allow three elections: each of the last three partitions cut the leader off from the
    // majority.
    watch.end(3).await;
}

/// A 3-2 partition with the leader in the majority, which must not cause an election.
async fn three_and_two_that_follow(cluster: &Cluster) {
    let leader = cluster.leader().await;
    let others = without(leader, SERVERS);
    let term = cluster.term().await;
    let majority = [leader, others[0], others[1], 6, 7, 8];
    let minority = [others[2], others[3], 9, 10];
    cluster.net.cut(&[&minority, &majority]);
    only_one_side_writes(cluster, &majority, &minority, "3-with-leader").await;
    cluster
        .heal("3|2, the leader among three", Led::BySome)
        .await;
    assert_eq!(cluster.term().await, term, "an election without need");
    assert_eq!(cluster.leader().await, leader);
}

/// A 3-2 partition with the leader in the minority.
async fn three_and_two_with_the_leader(cluster: &Cluster) {
    let leader = cluster.leader().await;
    let others = without(leader, SERVERS);
    let minority = [leader, others[0], 6, 7];
    let majority = [others[1], others[2], others[3], 8, 9, 10];
    cluster.net.cut(&[&minority, &majority]);
    only_one_side_writes(cluster, &majority, &minority, "2-with-leader").await;
    cluster.heal("3|2, the leader among two", Led::BySome).await;
}

/// A 2-2-1 partition, in which no side has a majority.
async fn two_two_and_one(cluster: &Cluster) {
    let sides: [&[u8]; 3] = [&[1, 2, 6, 7], &[3, 4, 8, 9], &[5, 10]];
    cluster.net.cut(&sides);
    let everybody: Vec<u8> = (1..=HOSTS).collect();
    assert_eq!(
        cluster.writers(&everybody, "2-2-1").await,
        NOBODY,
        "no majority"
    );
    cluster.heal("2|2|1", Led::ByNobody).await;
}

async fn the_leader_alone(cluster: &Cluster) {
    let leader = cluster.leader().await;
    let rest = without(leader, HOSTS);
    cluster.net.cut(&[&[leader], &rest]);
    only_one_side_writes(cluster, &rest, &[leader], "leader-alone").await;
    cluster.heal("leader alone", Led::BySome).await;
}

/// Writes through every agent of one side succeed eventually, and none through the other side does.
async fn only_one_side_writes(cluster: &Cluster, one: &[u8], other: &[u8], key: &str) {
    eventually("the majority writes", || async {
        let writers = cluster.writers(one, key).await;
        (writers.len() == one.len()).then_some(())
    })
    .await;
    let key = format!("{key}-across");
    assert_eq!(cluster.writers(other, &key).await, NOBODY, "the minority");
}
