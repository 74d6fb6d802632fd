//! An operator recovers a cluster that has both a survivor and a store.

use super::*;

/// Starts a cluster of three, and returns once its third server has `k`.
async fn three(site: &Site) -> Vec<Agent> {
    let list = site.world.list(1..=3);
    let mut flags = vec!["-bootstrap-expect=3"];
    flags.extend(list.iter().map(String::as_str));
    let servers: Vec<_> = (1..=3).map(|n| site.server_with(n, &flags)).collect();
    back_up(&servers[0], "k", "early").await;
    servers[2].holds("k").await;
    servers
}

/// Waits until the server's cluster is the only current one in the store, and returns its id.
async fn store_passes_to(site: &Site, server: &Agent) -> String {
    server.write("after", "1").await;
    let id = server.cluster_id().await;
    within(TRANSFER_TIMEOUT, "the store has the succession", || async {
        let listed = site.succeeds(1, "snapshot list URL").await;
        let mut current = listed
            .lines()
            .filter(|line| line.contains("current"))
            .peekable();
        (current.peek().is_some() && current.all(|line| line.contains(&id))).then_some(())
    })
    .await;
    id
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn recovered_survivor_takes_the_store_over_without_a_second_command() {
    let site = Site::new();
    let mut servers = three(&site).await;
    for server in &mut servers[..2] {
        server.kill().await;
    }
    let output = site.world.recover(3, "-keep").await;
    assert!(output.contains("continue from n3"), "{output}");
    store_passes_to(&site, &servers[2]).await;
    assert_eq!(first_answer(&servers[2], "k").await, "early");
}

#[tokio::test]
#[ignore = "waits twice for an objection"]
async fn kept_server_takes_the_store_from_the_successor_that_is_given_up() {
    let site = Site::new();
    let mut servers = three(&site).await;
    servers[0].holds("k").await;
    for server in &mut servers[..2] {
        server.kill().await;
    }
    site.world.recover(3, "-keep").await;
    let given_up = store_passes_to(&site, &servers[2]).await;
    servers[2].kill().await;

    servers[0].restart();
    let output = site.world.recover(1, "-keep -force").await;
    assert!(
        output.contains(&format!("of cluster {given_up}")),
        "{output}"
    );
    let kept = store_passes_to(&site, &servers[0]).await;
    servers[2].restart();
    servers[2].logged("setting this server's data aside").await;
    servers[2].write("back", "1").await;
    assert_eq!(servers[2].cluster_id().await, kept);
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn backup_that_is_newer_than_the_survivor_is_restored() {
    let site = Site::new();
    let mut servers = three(&site).await;
    servers[2].kill().await;
    back_up(&servers[0], "k", "late").await;
    for (n, server) in (1..).zip(&mut servers[..2]) {
        server.kill().await;
        site.world.wipe(n);
    }
    servers.iter_mut().for_each(Agent::restart);
    let output = site.world.recover(3, "").await;
    assert!(output.contains("aside, and restore"), "{output}");
    servers[2].logged("setting this server's data aside").await;
    assert_eq!(first_answer(&servers[0], "k").await, "late");
}
