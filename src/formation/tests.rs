//! Whole formations in one process: from the join sources to a leader.

use std::path::Path;

use quorate_autojoin::why::Readiness;
use quorate_base::acl::ApiCaller;
use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, NodeId, Reason};

use crate::testing::{TestAgent, soon};

const SERVER: [&str; 2] = ["--server", "--bootstrap-expect=3"];

async fn server_joining(name: &str, folder: &Path, first: &TestAgent) -> TestAgent {
    let join = format!("--retry-join={}", first.addr());
    TestAgent::start(name, folder, &[SERVER[0], SERVER[1], &join]).await
}

async fn lone_server(name: &str, folder: &Path) -> TestAgent {
    TestAgent::start(name, folder, &["--server", "--bootstrap-expect=1"]).await
}

#[tokio::test]
async fn servers_wait_for_the_expected_number_and_then_form_one_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let first = TestAgent::start("s1", folder.path(), &SERVER).await;
    let second = server_joining("s2", folder.path(), &first).await;

    let mut readiness = second.formation.bootstrap().unwrap().watch();
    let waits = readiness.wait_for(|now| now.reason == Reason::WaitingForServers);
    soon(waits).await.unwrap();
    assert_eq!(first.cluster.membership.cluster(), None);
    assert_eq!(second.cluster.membership.cluster(), None);

    let third = server_joining("s3", folder.path(), &first).await;
    let id = first.formed().await;
    assert_eq!(second.formed().await, id);
    assert_eq!(third.formed().await, id);
    assert_eq!(third.cluster.raft().unwrap().status().voters().count(), 3);
}

#[tokio::test]
async fn client_adopts_the_cluster_of_the_server_that_it_joins() {
    let folder = tempfile::tempdir().unwrap();
    let server = lone_server("s1", folder.path()).await;
    let join = format!("--retry-join={}", server.addr());
    let client = TestAgent::start("c1", folder.path(), &[&join]).await;

    assert_eq!(client.formed().await, server.formed().await);
    let status = client.formation.status();
    assert_eq!(status.sources.len(), 1);
    assert_eq!(status.bootstrap, None);
}

#[tokio::test]
async fn manual_join_does_not_merge_two_clusters() {
    let folder = tempfile::tempdir().unwrap();
    let one = lone_server("s1", folder.path()).await;
    let other = lone_server("s2", folder.path()).await;
    assert_ne!(one.formed().await, other.formed().await);

    let address = other.addr().to_string();
    let joined = one.formation.join(&address, ApiCaller::default()).await;
    let error = joined.unwrap_err().to_string();
    assert!(error.contains("cluster"), "{error}");
    assert_eq!(one.cluster.gossip.members().len(), 1);
}

/// Forms a cluster of one server that has met another agent, and resets that server.
async fn reset_server(name: &str, folder: &Path) -> ClusterId {
    let server = lone_server(name, folder).await;
    let old = server.formed().await;
    server.stop().await;
    let dir = DataDir::unlocked(Location::real(folder.join(name)));
    let peer = (NodeId::new(2), ([127, 0, 0, 1], 0).into());
    dir.store_peers(&[peer]).unwrap();
    dir.request_reset().unwrap();
    dir.finish_reset().unwrap();
    old
}

#[tokio::test]
async fn server_that_was_reset_forms_no_cluster_but_accepts_another_that_runs() {
    let folder = tempfile::tempdir().unwrap();
    let old = reset_server("s1", folder.path()).await;
    let server = lone_server("s1", folder.path()).await;
    let bootstrap = server.formation.bootstrap().unwrap();
    let mut readiness = bootstrap.watch();
    soon(readiness.wait_for(|now| now.reason == Reason::Joining))
        .await
        .unwrap();
    assert_eq!(bootstrap.clusters().await, [old]);
    assert!(server.formation.status().remembers_cluster);

    let other = lone_server("s2", folder.path()).await;
    let new = other.formed().await;
    let address = other.addr().to_string();
    server
        .formation
        .join(&address, ApiCaller::default())
        .await
        .unwrap();
    let is_joining =
        |now: &Readiness| now.reason == Reason::Joining && now.line.contains(&new.to_string());
    soon(readiness.wait_for(is_joining)).await.unwrap();
    assert_eq!(bootstrap.clusters().await, [new]);
}
