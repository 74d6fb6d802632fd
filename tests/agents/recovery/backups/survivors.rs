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
    within(TRANSFER_TIMEOUT, "the store has the succession", || async {
        let listed = site.succeeds(3, "snapshot list URL").await;
        listed.contains("replaced").then_some(())
    })
    .await;
    assert_eq!(first_answer(&servers[2], "k").await, "early");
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
