//! Nodes that return with an older log, or with a configuration that nobody else has.

use quorate_base::host::testing::Faulty;
use tempfile::TempDir;
use tokio::time::timeout;

use super::*;

/// A data directory whose log is written by a task, so that the paused clock waits for it.
fn location(dir: &TempDir) -> Location {
    Faulty::healthy().at(dir.path())
}

/// Copies what the log's files would hold if the node were killed now.
fn copy_log(from: &TempDir, to: &TempDir) {
    let log = to.path().join("raft/log");
    std::fs::create_dir_all(&log).unwrap();
    for file in from.path().join("raft/log").read_dir().unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), log.join(file.file_name())).unwrap();
    }
}

/// Makes the first of three nodes their leader, and gives all of them a key.
async fn begin(nodes: &[Raft]) {
    let ids = [1, 2, 3].map(id);
    nodes[0].initialize(voters(&ids)).await.unwrap();
    put(&leader(nodes).await, "early").await;
    for node in nodes {
        shows(node, "early").await;
    }
}

/// Starts three nodes, and commits the key `late` on the first two. Then stops the second, and returns
/// its directory as it was before that write. The leader cannot reach the third.
async fn revert_second(cluster: &Cluster) -> (Vec<Raft>, TempDir) {
    let [dir, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let nodes = vec![
        cluster.start(id(1)).await,
        cluster.start_on(id(2), Some(location(&dir))).await,
        cluster.start(id(3)).await,
    ];
    begin(&nodes).await;
    copy_log(&dir, &copy);
    cluster.net.cut(id(1), id(3));
    put(&nodes[0], "late").await;
    cluster.stop(nodes[1].clone()).await;
    (nodes, copy)
}

#[tokio::test(start_paused = true)]
async fn reverted_follower_catches_up_under_the_same_leader() {
    let cluster = Cluster::in_memory();
    let (nodes, copy) = revert_second(&cluster).await;
    let term = nodes[0].status().term;
    let reverted = cluster.start_on(id(2), Some(location(&copy))).await;
    shows(&reverted, "late").await;
    put(&nodes[0], "after").await;
    assert_eq!(nodes[0].status().term, term);
}

#[tokio::test(start_paused = true)]
async fn reverted_follower_elects_nobody_who_lacks_what_it_has_forgotten() {
    let cluster = Cluster::in_memory();
    let (mut nodes, copy) = revert_second(&cluster).await;
    // The leader gets no answer, so it sends no entries.
    cluster.net.cut(id(2), id(1));
    nodes[1] = cluster.start_on(id(2), Some(location(&copy))).await;
    until(&nodes[1], "a heartbeat", |status| {
        status.last_contact.is_some()
    })
    .await;
    cluster.net.isolate(id(1), &[id(2), id(3)]);
    assert_eq!(get(&nodes[1], "late"), None);

    let elected = timeout(DEADLINE / 2, leader(&nodes[1..])).await;
    assert!(elected.is_err(), "{elected:?} leads without the write");
    cluster.net.heal();
    for node in &nodes {
        shows(node, "late").await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_node_with_a_write_refuses_a_later_snapshot_that_lacks_it() {
    let mut cluster = Cluster::in_memory();
    cluster.config.trailing_logs = 0;
    let (mut nodes, copy) = revert_second(&cluster).await;
    cluster.net.isolate(id(1), &[id(2), id(3)]);
    nodes[1] = cluster.start_on(id(2), Some(location(&copy))).await;
    for key in ["a", "b", "c"] {
        put_through_any(&nodes[1..], key).await;
    }
    for node in &nodes[1..] {
        shows(node, "c").await;
        purge_log(node).await;
    }

    cluster.net.heal();
    within(nodes[0].contradicted()).await;
    assert!(get(&nodes[0], "late").is_some());
}

struct Failover {
    /// The old leader's directory.
    killed: TempDir,
    /// What the running nodes need.
    _running: (Vec<Raft>, TempDir),
}

/// Kills the leader right after it has taken the write `late`, and lets the others go on without
/// that write. It was acknowledged only if the second node is `reverted`.
async fn kill_leader(cluster: &Cluster, reverted: bool) -> Failover {
    let [first, second, killed, snapshot] = [(); 4].map(|()| tempfile::tempdir().unwrap());
    let mut nodes = vec![
        cluster.start_on(id(1), Some(location(&first))).await,
        cluster.start_on(id(2), Some(location(&second))).await,
        cluster.start(id(3)).await,
    ];
    begin(&nodes).await;
    copy_log(&second, &snapshot);
    cluster.net.cut(id(1), id(3));
    if reverted {
        put(&nodes[0], "late").await;
        // The log's writer works while the acknowledgement is on its way to the caller.
        tokio::time::sleep(Duration::from_millis(1)).await;
    } else {
        cluster.net.cut(id(1), id(2));
        timeout(Duration::from_millis(50), put(&nodes[0], "late"))
            .await
            .unwrap_err();
    }
    copy_log(&first, &killed);
    // A stop hands leadership over, and the second node would then pass the write on.
    cluster.net.isolate(id(3), &[id(1), id(2)]);
    cluster.stop(nodes.remove(0)).await;
    cluster.stop(nodes.remove(0)).await;
    cluster.net.heal();
    nodes.push(cluster.start_on(id(2), Some(location(&snapshot))).await);
    put_through_any(&nodes, "after").await;

    Failover {
        killed,
        _running: (nodes, snapshot),
    }
}

#[tokio::test(start_paused = true)]
async fn leader_that_was_killed_right_after_a_write_notices_its_loss() {
    let cluster = Cluster::in_memory();
    let failover = kill_leader(&cluster, true).await;
    let returned = cluster
        .start_on(id(1), Some(location(&failover.killed)))
        .await;
    within(returned.contradicted()).await;
    assert!(get(&returned, "late").is_some());
}

#[tokio::test(start_paused = true)]
async fn leader_that_was_killed_before_a_commit_follows_its_successor() {
    let cluster = Cluster::in_memory();
    let failover = kill_leader(&cluster, false).await;
    let returned = cluster
        .start_on(id(1), Some(location(&failover.killed)))
        .await;
    shows(&returned, "after").await;
    assert_eq!(get(&returned, "late"), None);
}

#[tokio::test(start_paused = true)]
async fn only_node_that_has_its_demotion_stands_for_election() {
    let cluster = Cluster::in_memory();
    let nodes = cluster.bootstrap(&[1, 2, 3, 4].map(id)).await;
    put(&nodes[0], "before").await;
    for node in &nodes {
        shows(node, "before").await;
    }
    cluster.net.isolate(id(1), &[id(2), id(3)]);
    let change = nodes[0].demote(id(4));
    let arrived = until(&nodes[3], "the change", |status| {
        status.voters().count() == 3
    });
    tokio::select! {
        result = change => panic!("the change has ended without a quorum: {result:?}"),
        _ = arrived => {}
    }
    cluster.stop(nodes[0].clone()).await;
    leader(&nodes[1..]).await;
}
